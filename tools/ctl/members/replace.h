// `member replace`, and its last step, `member promote --wait`. Errors are thrown as Failure.
#pragma once

#include <string>
#include <vector>

#include "tools/ctl/context.h"

namespace quorate::ctl::members {

// Without `peer_urls`, the new member has those of the old one. Returns when it votes.
void replace(const Context& context, const std::string& name, const std::vector<std::string>& peer_urls,
             bool force);

// `member` is a name or an ID. Waits without a time limit, with its progress on standard error. Sets *id, and
// returns the list in which the member votes.
pb::MemberListResponse promote_when_ready(const Context& context, const std::string& member, uint64_t* id);

// The environment variables with which the member `id` joins as `name`.
std::string join_settings(const google::protobuf::RepeatedPtrField<pb::Member>& members, uint64_t id,
                          const std::string& name, const std::string& peer_urls);

}  // namespace quorate::ctl::members
