// What a data directory holds, read without starting a member.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::test {

struct DirectoryFacts {
  uint32_t last_segment_version = 0;
  int64_t unapplied_entries = 0;  // in the WAL, and not in the engine's files
  int blob_files = 0;
  bool has_partial_entry = false;
};

// Opens the engine ("rocksdb"), which changes its files: pass a copy. Errors throw std::runtime_error.
DirectoryFacts inspect_directory(const std::string& data_dir, const std::string& engine);

}  // namespace quorate::test
