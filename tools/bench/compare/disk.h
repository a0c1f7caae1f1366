// What a data directory costs its device. `compare` and `engine` count alike, through these.
#pragma once

#include <optional>

#include "result.h"

namespace quorate::bench {

// What the block device under `directory` has written for anybody, after a sync. Empty if there is none.
std::optional<uint64_t> written_by_device_of(const std::string& directory);

// The allocated blocks below `directory`. Without `with_wal`, a member's write-ahead log is left out.
uint64_t allocated_bytes(const std::string& directory, bool with_wal = true);

// Reads every file below `directory` into the page cache.
void warm_page_cache(const std::string& directory);

// Counts since some earlier time.
struct WrittenBytes {
  std::optional<uint64_t> by_device;  // includes other programs
  uint64_t by_process = 0;            // rounds up to whole cached folios
};

// Adds both figures of write amplification. The process's count stands in if the device has none. Warns if
// the device's count is far above it.
void add_write_amplification(const WrittenBytes& before, const WrittenBytes& after, uint64_t put_bytes,
                             std::vector<Figure>& figures, std::vector<std::string>& warnings);

}  // namespace quorate::bench
