// Serves the health port while a pod has no data and therefore no server.
#pragma once

#include <string>
#include <thread>

namespace quorate::ctl::statefulset {

// While it exists, a thread answers kStatePath with `state`, /livez with 200 and all else with 503. So the
// kubelet neither restarts a waiting pod nor sends it clients.
class Placeholder {
 public:
  // As for the server, 0.0.0.0 covers IPv6 too. Throws Failure if it cannot listen.
  Placeholder(const std::string& ip, int port, std::string state);
  ~Placeholder();
  Placeholder(const Placeholder&) = delete;
  Placeholder& operator=(const Placeholder&) = delete;

 private:
  void respond(int connection) const;

  const std::string state_;
  int listener_ = -1;
  std::jthread thread_;
};

}  // namespace quorate::ctl::statefulset
