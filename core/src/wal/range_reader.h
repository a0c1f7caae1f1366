// Reading old entries back while the log is being written.
#pragma once

#include "wal/segments.h"

namespace quorate::wal {

// [thread-safe] Blocks. Searches from `from` (offset 0: the start of that segment) through segment
// `last_sequence`, and fills *out as Wal::read() says. Entries of other terms, which were overwritten, are
// skipped. Errors: busy (no free file descriptor), not_found, corruption, io.
Status read_range(const SegmentDirectory& directory, const EntryRange& range, const ReadCursor& from,
                  uint64_t last_sequence, uint64_t bytes, ReadResult* out);

}  // namespace quorate::wal
