// The scripts and recordings of this folder.
#pragma once

#include <algorithm>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "support/process_server/transcript.h"

namespace quorate::test {

inline std::string testdata(std::string_view name) {
  return QUORATE_SOURCE_DIR "/tests/system/e2e/testdata/" + std::string(name);
}

inline bool is_ctl(const std::string& file) { return file.ends_with(".ctl"); }

inline std::vector<std::string> all_scripts() {
  std::vector<std::string> files;
  for (const auto& entry : std::filesystem::directory_iterator(testdata(""))) {
    const std::string name = entry.path().filename();
    if (name.ends_with(".grpc") || is_ctl(name)) files.push_back(name);
  }
  std::sort(files.begin(), files.end());
  return files;
}

// The file with what etcd 3.7.1 answered.
inline std::string recording_of(const std::string& file) {
  return testdata(is_ctl(file) ? "recorded-3.7.1-etcdctl-3.4.txt" : "recorded-3.7.1.txt");
}

inline Script load_script(const std::string& file) { return read_script(testdata(file)); }

}  // namespace quorate::test
