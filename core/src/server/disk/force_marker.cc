#include "server/disk/force_marker.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <sstream>

#include "base/crc32c.h"
#include "server/state/members_record.h"

namespace quorate::server {
namespace {

using MembersById = std::map<uint64_t, MemberInfo>;

// The change may or may not be committed, so it only adds members, votes and URLs. False: it is malformed, or
// removes `self`.
bool add_possible_members(const raft::Entry& entry, uint64_t self, MembersById* members) {
  using Kind = raft::ChangeItem::Kind;
  const std::optional<raft::ConfChange> change = raft::decode_conf_change(entry.data);
  if (!change) return false;
  MemberInfo given;
  const bool has_urls = decode_member({change->context.chars(), change->context.size()}, &given);
  for (const raft::ChangeItem& item : change->items) {
    const uint64_t id = item.member.value;
    if (item.kind == Kind::kRemove && id == self) return false;
    if (item.kind == Kind::kRemove || id == 0) continue;
    MemberInfo& member = members->try_emplace(id, MemberInfo{.id = id, .is_learner = true}).first->second;
    if (item.kind == Kind::kAddVoter) member.is_learner = false;
    if (has_urls && given.id == id)
      member.peer_urls.insert(member.peer_urls.end(), given.peer_urls.begin(), given.peer_urls.end());
  }
  return true;
}

// The other members, with the changes that the log has after `listed` and after `since`. Empty: unknown.
std::optional<MembersById> possible_peers(const wal::Recovered& log, const Membership& listed, Index since) {
  const uint64_t self = log.metadata.member.value;
  const Index listed_at = std::max({since, log.base.index, index_of_change(log.members)});
  MembersById members = listed.members();
  for (const raft::Entry& entry : log.entries) {
    if (entry.index > listed_at && entry.type == raft::EntryType::kConfChange &&
        !add_possible_members(entry, self, &members))
      return std::nullopt;
  }
  return members.erase(self) == 0 ? std::nullopt : std::optional(std::move(members));
}

// Of two voters, each has every committed entry, and neither can go on alone. So forcing one of them loses no
// acknowledged write, and does not split the cluster.
ForceDecision decide_second_force(const wal::Recovered& log, const Membership& listed, Index forced_at) {
  const std::optional<MembersById> peers = possible_peers(log, listed, forced_at);
  if (!peers) return {.obeys = false};
  std::vector<MemberInfo> voters, learners;
  for (const auto& [id, member] : *peers) (member.is_learner ? learners : voters).push_back(member);
  if (voters.size() > 1) return {.obeys = false};
  // A forgotten flag must not remove the running learners of a single voter either.
  return {.obeys = true, .if_silent = voters.empty() ? learners : voters};
}

}  // namespace

bool peers_may_be_majority(const wal::Recovered& log, const Membership& members) {
  const std::optional<MembersById> peers = possible_peers(log, members, Index());
  const MemberInfo* self = members.find(log.metadata.member.value);
  if (!peers || self == nullptr || self->is_learner) return true;
  return std::ranges::count_if(*peers, [](const auto& peer) { return !peer.second.is_learner; }) > 1;
}

plugin::Status ForceMarker::write(Index last, const std::vector<uint64_t>& members) const {
  return replace_file(files_, path_, [&](const std::string& temporary, File& file) {
    plugin::FileStat stat;
    if (plugin::Status s = files_.stat(temporary.c_str(), &stat); !s.ok()) return s;
    std::ostringstream fields;
    fields << ' ' << stat.born_unix_ns << ' ' << last.value;
    for (const uint64_t id : members) fields << ' ' << id;
    std::string text = fields.str();
    text = std::to_string(crc32c(text.data(), text.size())) + text;
    return file.write_at(0, {text.data(), text.size()});
  });
}

plugin::Status ForceMarker::remove() const {
  if (plugin::FileStat stat; files_.stat(path_.c_str(), &stat).code() == plugin::Code::kNotFound) return {};
  if (plugin::Status s = files_.remove(path_.c_str()); !s.ok()) return s;
  return files_.sync_dir(directory_.c_str());
}

plugin::Status ForceMarker::decide(const wal::Recovered& log, const Membership& members,
                                   ForceDecision* out) const {
  constexpr uint64_t kMaxBytes = 1 << 20;
  *out = {};
  plugin::FileStat stat;
  std::string text;
  plugin::Status status = files_.stat(path_.c_str(), &stat);
  if (status.ok()) status = read_file(files_, path_, kMaxBytes, &text);
  if (!status.ok()) return status.code() == plugin::Code::kNotFound ? plugin::Status() : status;

  std::istringstream fields(text);
  uint64_t checksum = 0, born_ns = 0;
  Index last;
  text.erase(0, text.find(' '));
  if (!(fields >> checksum >> born_ns >> last.value) || checksum != crc32c(text.data(), text.size())) {
    return {plugin::Code::kCorruption, path_ +
                                           " is damaged, so --force-new-cluster may be left over from an "
                                           "earlier start; start once without it"};
  }
  if (born_ns != stat.born_unix_ns) return {};
  std::set<uint64_t> known;
  for (uint64_t id = 0; fields >> id;) known.insert(id);
  bool has_changed = false;
  for (const auto& [id, info] : members.members()) has_changed |= !known.contains(id);
  // The list lags behind the entries.
  for (const raft::Entry& entry : log.entries)
    has_changed |= entry.index > last && entry.type == raft::EntryType::kConfChange;
  // Members that began empty may share a unit file, and would each take the other for lost.
  if (has_changed)
    *out = known.empty() ? ForceDecision{.obeys = false} : decide_second_force(log, members, last);
  return {};
}

}  // namespace quorate::server
