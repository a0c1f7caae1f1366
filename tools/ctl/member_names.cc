#include "tools/ctl/member_names.h"

#include <algorithm>

namespace quorate::ctl {

uint64_t find_member(const pb::MemberListResponse& list, const std::string& text) {
  const std::optional<uint64_t> id = to_uint(text, 16);
  std::vector<std::string> names, matches, unstarted;
  uint64_t match = 0;
  for (const pb::Member& member : list.members()) {
    if (member.id() == id) return *id;
    if (member.name().empty()) {
      unstarted.push_back(hex(member.id()));
    } else if (member.name() == text) {
      match = member.id();
      matches.push_back(hex(match));
    } else {
      names.push_back(go_quote(member.name()));
    }
  }
  if (matches.size() == 1) return match;
  if (!matches.empty())
    throw Failure(kBadArguments, "several members are named " + go_quote(text) +
                                     "; give one of their IDs: " + join(matches, ", "));
  if (id) return *id;
  std::string message = "no member is named " + go_quote(text);
  if (!names.empty()) message += "; the names are " + join(names, ", ");
  if (!unstarted.empty())
    message += "; a member that has not started has only its ID: " + join(unstarted, ", ");
  if (std::any_of(list.members().begin(), list.members().end(),
                  [](const pb::Member& member) { return member.islearner() && member.name().empty(); }))
    message += ". A learner has not started yet; `member promote --wait` waits for it";
  throw Failure(kBadArguments, message);
}

uint64_t resolve_member(const Context& context, const std::string& text) {
  // Longer than a container's host name, which has 12 digits, and shorter than nearly every ID.
  constexpr size_t kIdDigits = 13;
  const std::optional<uint64_t> id = to_uint(text, 16);
  if (id && text.size() >= kIdDigits) return *id;
  // Need not be linearizable: IDs are not reused, so an old list cannot yield another member.
  pb::MemberListResponse list;
  const client::Status status = context.try_call("Cluster/MemberList", pb::MemberListRequest(), list);
  if (status.ok()) return find_member(list, text);
  check_login(status);
  // Without a connection, the command's own request would only fail in the same way, one timeout later.
  if (status.endpoint.empty()) check(status);
  if (id) return *id;
  throw Failure(kError, "cannot look up the member " + go_quote(text) + " (" + describe(status) + ")");
}

}  // namespace quorate::ctl
