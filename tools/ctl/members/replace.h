// `member replace`, and its last step, `member promote --wait`. Errors are thrown as Failure.
#pragma once

#include <string>
#include <vector>

#include "tools/ctl/context.h"

namespace quorate::ctl::members {

struct ReplaceOptions {
  std::vector<std::string> peer_urls;  // of the new member; empty: those of the old one
  bool force = false;
  bool waits = true;  // until the new member votes; otherwise only until it is added
};
void replace(const Context& context, const std::string& name, const ReplaceOptions& options);

// `member` is a name or an ID. Waits without a time limit, with its progress on standard error. Sets *id, and
// returns the list in which the member votes.
pb::MemberListResponse promote_when_ready(const Context& context, const std::string& member, uint64_t* id);

// The environment variables with which the member `id` joins as `name`.
std::string join_settings(const google::protobuf::RepeatedPtrField<pb::Member>& members, uint64_t id,
                          const std::string& name, const std::string& peer_urls);

}  // namespace quorate::ctl::members
