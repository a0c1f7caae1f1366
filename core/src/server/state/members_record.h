// The members of a cluster as bytes: what the log's Base and a snapshot's head say of them.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "raft/config.h"
#include "server/state/membership.h"

namespace quorate::server {

// Meta records of the store. member/<id in hex>: encode_member(). removed/<id in hex>: the member was removed
// for good; Membership::removed() as text, the term and the index.
inline constexpr std::string_view kMemberRecord = "member/";
inline constexpr std::string_view kRemovedRecord = "removed/";

// One api::MemberListResponse.
std::string encode_members(const Membership& membership);
// The same, once the change at `index` was applied; and that index, 0 where none is said.
std::string encode_changed_members(const Membership& membership, Index index);
Index index_of_change(std::string_view bytes);
// Adds them to *membership. False: malformed.
bool decode_members(std::string_view bytes, Membership* membership);
// The same members, as gone for good; and where the log ended that was theirs, too. `bump` is
// added to the revision.
std::string encode_forgotten(const Membership& gone, const peer::Promised& shared, uint64_t bump);
peer::Promised shared_log(std::string_view bytes);
uint64_t forced_bump(std::string_view bytes);
// Who votes and who learns.
raft::Config config_of(const Membership& membership);
// The members of `base`, changed by what the meta records say: false when one is malformed.
bool overlay_members(const std::vector<std::pair<std::string, std::string>>& meta, Membership* membership);

}  // namespace quorate::server
