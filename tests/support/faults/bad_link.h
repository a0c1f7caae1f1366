// A TCP proxy on loopback that stands for a distant, narrow or broken network.
#pragma once

#include <atomic>
#include <thread>

#include "support/process.h"

namespace quorate::test {

// The settings may be changed from any thread, and hold for each direction of each connection.
class BadLink {
 public:
  BadLink(uint16_t port, uint16_t target);
  ~BadLink();

  std::atomic<int> delay_ms = 0;
  std::atomic<int> bytes_per_second = 0;  // 0: any
  // A larger packet is lost, and with it all that follows on its connection. 0 blocks the link.
  std::atomic<size_t> largest_packet = SIZE_MAX;

 private:
  struct Flow;
  void run(const std::stop_token& stop);
  bool advance(Flow& flow) const;

  const uint16_t target_;
  int listener_;
  std::jthread thread_;
};

}  // namespace quorate::test
