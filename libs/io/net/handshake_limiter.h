// Limits the TLS handshakes that accepted connections have in progress, because each costs CPU time and
// memory before the other side has proved anything.
//
// There is a limit for each remote host and one for all. A host with only a few handshakes may exceed the
// latter, so that a flood from elsewhere cannot lock it out. Peer and client listeners count a host
// separately, so that clients on a member's machine cannot lock out that member.
//
// [loop] Internal to net. The limiter must outlive its tickets.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

namespace quorate::host {

class HandshakeLimiter {
  struct Count {
    HandshakeLimiter* limiter = nullptr;
    uint64_t handshakes = 0;
  };
  using Host = std::pair<const std::string, Count>;
  struct Release {
    void operator()(Host* host) const;
  };

 public:
  // Counts as one handshake until it is reset or destroyed.
  using Ticket = std::unique_ptr<Host, Release>;
  static constexpr uint64_t kAlwaysAllowedPerHost = 8;

  HandshakeLimiter(uint64_t max_total, uint64_t max_per_host)
      : max_total_(max_total), max_per_host_(max_per_host) {}
  HandshakeLimiter(const HandshakeLimiter&) = delete;
  HandshakeLimiter& operator=(const HandshakeLimiter&) = delete;

  // Returns null if a limit is reached. The port of `remote_address` is ignored.
  Ticket try_begin(const std::string& remote_address, bool is_peer);

 private:
  const uint64_t max_total_, max_per_host_;
  uint64_t total_ = 0;
  std::map<std::string, Count> hosts_;  // only those with a handshake
};

}  // namespace quorate::host
