// Within its life nothing in this process sees the system's clock: no_clocks.cc.
#pragma once

#include "support/virtual_time.h"

namespace quorate::sim {

class OwnClocks {
 public:
  explicit OwnClocks(const test::VirtualTime* time);
  ~OwnClocks();
  OwnClocks(const OwnClocks&) = delete;
};

}  // namespace quorate::sim
