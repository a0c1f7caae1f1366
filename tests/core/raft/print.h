// Messages and outputs as one line of text each.
#pragma once

#include <string>

#include "core/raft/cluster.h"

namespace quorate::raft::testing {

const char* message_name(const Message&);
const char* role_name(RoleKind);
// A picture for people: one line per voter, with a bar as long as the number of voters that are behind it.
std::string describe_reached(const MemberSet& voters, const std::map<MemberId, uint64_t>& acked);

std::string print(const Entry&);
std::string print(const Flying&);
std::string print(const Ready&, MemberId self);

}  // namespace quorate::raft::testing
