// Decides what in a cluster needs attention. No I/O.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tools/ctl/status/cluster.h"

namespace quorate::ctl::status {

struct Finding {
  bool is_error = false;  // something does not work now; otherwise a warning
  std::string kind;       // a fixed word for scripts, such as "unreachable"
  uint64_t member = 0;    // 0: it concerns no single member
  std::string text;       // printable sentences on one line: the problem, and what to do
};

// Errors come first.
std::vector<Finding> find_problems(const Cluster& cluster, int64_t now_unix_s);

}  // namespace quorate::ctl::status
