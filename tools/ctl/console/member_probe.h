// Inspect.Member for a cluster that lacks that call, such as etcd: asks the member's own client port.
#pragma once

#include <map>
#include <mutex>
#include <string>

#include "inspect.pb.h"
#include "tools/ctl/context.h"

namespace quorate::ctl::console {

// [thread-safe]
class MemberProbe {
 public:
  // Borrows `context`.
  explicit MemberProbe(const Context& context) : context_(context) {}

  // Blocks. As with the call, a member that does not respond is no error, but described in `response`.
  client::Status inspect(const quoratepb::MemberRequest& request, quoratepb::MemberResponse* response,
                         const std::stop_token& stop) const;

 private:
  client::Status status_at(const std::string& endpoint, pb::StatusResponse* status,
                           const std::stop_token& stop) const;
  std::vector<std::string> endpoints_of(const pb::Member& member, const std::stop_token& stop) const;

  const Context& context_;
  mutable std::once_flag identified_;
  mutable std::map<uint64_t, std::string> given_;  // --endpoints, by the member that each leads to
};

}  // namespace quorate::ctl::console
