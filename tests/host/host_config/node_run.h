// The real binary, run by the tests.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "support/process.h"

namespace quorate::test {

// A Process of the node's binary, without this process's settings.
class NodeRun : private TempDir, public Process {
 public:
  using Environment = std::vector<std::pair<std::string, std::string>>;
  explicit NodeRun(const std::vector<std::string>& arguments, const Environment& environment = {},
                   const std::function<void()>& before_exec = {});

  // Waits until standard error contains `text`. False: it ended, or 30 s are over.
  bool wait_for(const std::string& text);
  // As Process::wait, for 30 s. -1: it runs on.
  int wait();
};

// Runs it to its end.
Ended run(const std::vector<std::string>& arguments, const NodeRun::Environment& environment = {});

}  // namespace quorate::test
