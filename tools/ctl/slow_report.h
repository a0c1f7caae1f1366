// The report of `quoratectl top --slow` as text and as JSON. docs/operate/slow-requests.md describes both. No
// I/O.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "inspect.pb.h"

namespace quorate::ctl {

struct SlowSelection {
  std::chrono::nanoseconds since;  // older requests are left out; 0: none is
  uint64_t limit;                  // of the others, the slowest are printed
};

// If a line would be wider than `width`, each request's steps get a line of their own. A width of 0 is no
// limit.
std::string slow_text(const quoratepb::LoadResponse& response, const SlowSelection& selection, size_t width);
// Returns one line, without its end.
std::string slow_json(const quoratepb::LoadResponse& response, const SlowSelection& selection);

}  // namespace quorate::ctl
