// Collects the facts of a support bundle from the members.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tools/ctl/bundle/redactor.h"
#include "tools/ctl/context.h"
#include "tools/ctl/status/findings.h"

namespace quorate::ctl::bundle {

// A member's metrics at one moment.
struct Scrape {
  std::string page;   // empty after a failure
  std::string error;  // of that failure
  std::chrono::steady_clock::time_point time;
  bool is_proxied = false;  // another member has fetched it over the peer port
};

// All of it is redacted. Texts come from servers, and may hold any bytes.
struct Facts {
  int64_t start_unix_s = 0;
  std::chrono::nanoseconds interval{};
  bool has_names = false;
  std::optional<status::Cluster> cluster;  // absent if no endpoint accepted a connection
  std::vector<status::Finding> findings;
  std::map<uint64_t, Scrape> start, end;  // by member ID
  std::optional<quoratepb::LoadResponse> load;
  std::vector<std::string> missing;  // each says what could not be collected, and why
};

// The status may take four request timeouts, and each round of metrics one. The load report is fetched beside
// the second round.
inline constexpr int kStatusTimeouts = 4, kAllTimeouts = kStatusTimeouts + 2;

// Returns within `interval` plus kAllTimeouts request timeouts, whatever the members do. Throws a Failure
// only for a wrong password. REQUIRES: the request timeout is positive, and at most an hour.
Facts collect(const Context& context, std::chrono::nanoseconds interval, Redactor* redactor);

}  // namespace quorate::ctl::bundle
