// Reading one segment file: shared by recovery and by reads of old entries. Everything here blocks.
#pragma once

#include <string>
#include <vector>

#include "wal/format.h"

namespace quorate::wal {

// [serial] Reads a file forward in large pieces.
class Reader {
 public:
  explicit Reader(uint64_t read_ahead = 1 << 20) : read_ahead_(read_ahead) {}

  Status open(FileSystem* files, const std::string& path);
  uint64_t size() const { return size_; }
  // Bytes [offset, offset + n) of the file, fewer at its end; valid until the next call.
  Status at(uint64_t offset, uint64_t n, plugin::ByteView* out);

 private:
  uint64_t read_ahead_;
  plugin::Ref<File> file_;
  uint64_t size_ = 0;
  std::vector<uint8_t> buffer_;
  uint64_t begin_ = 0;
  uint64_t got_ = 0;
};

// Decodes either copy of the segment's header. *failed is set if a read failed.
HeaderCheck find_header(Reader* reader, SegmentHeader* out, Status* failed);
// Whether `sector`, read at offset `at`, is the header of batch `number` of this segment.
bool begins_batch(plugin::ByteView sector, const SegmentHeader& header, uint64_t at, uint64_t number,
                  BatchHeader* batch);

}  // namespace quorate::wal
