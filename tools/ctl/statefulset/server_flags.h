// The server's command line, as the pod agent was given it. [thread-safe]
#pragma once

#include <cstdlib>
#include <string>
#include <vector>

namespace quorate::ctl::statefulset {

// Takes the flag out of `argv`, and returns its last value, or "true" for a switch. Empty: it was not there.
inline std::string take_flag(std::vector<std::string>& argv, const std::string& name,
                             bool is_switch = false) {
  std::string value;
  for (auto word = argv.begin(); word != argv.end();) {
    const size_t equals = word->find('=');
    if (word->substr(0, equals) != "--" + name && word->substr(0, equals) != "-" + name) {
      ++word;
      continue;
    }
    const bool takes_next = equals == word->npos && !is_switch && word + 1 != argv.end();
    value = takes_next ? word[1] : equals == word->npos ? "true" : word->substr(equals + 1);
    word = argv.erase(word, word + (takes_next ? 2 : 1));
  }
  return value;
}

inline std::string wal_dir_of_environment() {
  for (const char* name : {"QUORATE_WAL_DIR", "ETCD_WAL_DIR"}) {
    if (const char* value = std::getenv(name); value != nullptr && *value != 0) return value;
  }
  return {};
}

struct ServerFlags {
  explicit ServerFlags(std::vector<std::string> argv)
      : common(argv), plugins(take_flag(argv, "plugins")), wal_dir(take_flag(argv, "wal-dir")) {
    for (const std::string name : {"restore-from", "bump-revision", "mark-compacted", "skip-hash-check"}) {
      const std::string value =
          take_flag(common, name, name == "mark-compacted" || name == "skip-hash-check");
      if (!value.empty()) restore.emplace_back("--").append(name).append("=").append(value);
    }
  }

  std::vector<std::string> common;   // the program, and the flags of every start
  std::vector<std::string> restore;  // only for the start that creates the cluster
  std::string plugins, wal_dir;      // values from `common`
};

}  // namespace quorate::ctl::statefulset
