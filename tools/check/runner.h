// Runs a check in a child process and reports how it ended. Implements the verdicts, step() and trace() of
// suite.h.
#pragma once

#include <functional>
#include <string>
#include <vector>

namespace quorate::check {

struct Outcome {
  enum Verdict { kProved, kNotProved, kNotOffered, kBroken, kRefused, kInterrupted } verdict = kBroken;
  std::string why;
  std::string step;                // the last one that the check named
  std::vector<std::string> calls;  // the last ones that it traced, oldest first
  std::vector<std::string> warnings, unchecked;
};

// The caller has one thread. The child and its own children are killed when one step takes longer than
// `timeout_seconds`, or when this process gets SIGINT, SIGTERM or SIGHUP (kInterrupted).
Outcome run_in_child(const std::function<void()>& check, int timeout_seconds);

}  // namespace quorate::check
