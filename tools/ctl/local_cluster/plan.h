// The members of a local cluster: chosen at its first start, and kept in a file for the later ones. No I/O.
// Errors are thrown as Failure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::ctl::local_cluster {

// The flags that shape a cluster. Unset or empty: not given.
struct Request {
  std::optional<int64_t> members;
  std::vector<std::string> engines;  // without "storage-"; the members take them in turn
  std::optional<bool> tls;
  std::optional<int64_t> port;
};

struct Plan {
  struct Member {
    std::string engine;
    uint16_t client_port = 0, peer_port = 0;
  };
  bool tls = false;
  uint16_t first_port = 0;  // where the search for free ports began
  std::vector<Member> members;

  static std::string name(size_t member) { return "n" + std::to_string(member + 1); }
  std::string url(uint16_t port) const;
  std::string endpoints() const;  // the client URLs, with commas
};

// Throws if a value is out of range.
void check_request(const Request& request);

// Gives each member the next two free ports. REQUIRES: check_request() has passed.
Plan make_plan(const Request& request, const std::function<bool(uint16_t)>& is_free);

// The flags of `request` that `plan` contradicts, with the plan's values, such as "--members=3". Empty: none.
std::string conflicts(const Plan& plan, const Request& request);

std::string format_plan(const Plan& plan);
std::optional<Plan> parse_plan(std::string_view text);  // nothing if it is malformed

}  // namespace quorate::ctl::local_cluster
