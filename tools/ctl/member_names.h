// Commands take a member by its hexadecimal ID or by its name.
#pragma once

#include <cstdint>
#include <string>

#include "tools/ctl/context.h"

namespace quorate::ctl {

// The ID that `text` stands for. A name may look like an ID ("db1"): a member's ID comes first, then a name,
// and any other hexadecimal number is left for the server to judge. Throws Failure for an unknown name, and
// for one that several members have.
uint64_t find_member(const pb::MemberListResponse& list, const std::string& text);

// The same, with the cluster's list. A number of 13 digits or more is an ID, and costs no request. A shorter
// one also works if the endpoint refuses to list the members.
uint64_t resolve_member(const Context& context, const std::string& text);

}  // namespace quorate::ctl
