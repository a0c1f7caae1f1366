// Decides when RocksDB copies live values out of old blob files.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace quorate::rocks {

struct BlobFileUsage {
  uint64_t bytes = 0;
  uint64_t garbage = 0;  // the part of `bytes` that belongs to deleted values
};

// RocksDB removes a blob file once all of its values are deleted. A few long-lived values can therefore keep
// any number of files, and the cure is to copy them, oldest file first. Copying is put off until the garbage
// exceeds both the live bytes and `slack`, because most values of a busy store are deleted before that.
//
// `files` are ordered by age, oldest first. Returns how many of them to clean so that half of the allowed
// garbage remains, or 0 if there is no need.
inline size_t blob_files_to_clean(std::span<const BlobFileUsage> files, uint64_t slack) {
  uint64_t live = 0;
  uint64_t garbage = 0;
  for (const BlobFileUsage& file : files) {
    live += file.bytes - file.garbage;
    garbage += file.garbage;
  }
  const uint64_t allowed = live > slack ? live : slack;
  if (garbage <= allowed) return 0;
  size_t count = 0;
  while (garbage > allowed / 2) garbage -= files[count++].garbage;
  return count;
}

}  // namespace quorate::rocks
