#include "server/replication/leader_preference.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace quorate::server {

const char* LeaderPreference::name_of(Obstacle obstacle) {
  constexpr const char* kNames[] = {"none",   "unreachable", "partitioned", "unhealthy",
                                    "behind", "moved",       "waiting",     "busy"};
  return kNames[static_cast<size_t>(obstacle)];
}

void LeaderPreference::on_leader(MemberId leader, uint64_t now_ns) {
  const MemberId previous = std::exchange(leader_, leader);
  if (previous == leader) return;
  const uint64_t led_ns = now_ns - std::exchange(leader_since_ns_, now_ns);
  for (auto& [id, member] : members_) member.fit_since_ns.reset();
  if (leader != raft_.id()) suspended_until_ns_ = 0;
  const bool is_counted = std::exchange(handed_to_, MemberId()) == leader;
  if (!previous) return;
  if (led_ns >= TransferBackoff::kMaxPauseNs) forget(previous);
  if (!is_counted && raft_.priority(leader) > raft_.priority(previous)) members_[leader].hand_overs.add();
}

void LeaderPreference::observe(MemberId id, Obstacle obstacle, uint64_t now_ns) {
  Member& member = members_[id];
  member.obstacle = obstacle;
  if (obstacle != Obstacle::kNone)
    member.fit_since_ns.reset();
  else if (!member.fit_since_ns)
    member.fit_since_ns = now_ns;
}

void LeaderPreference::on_transfer(MemberId target) {
  handed_to_ = target;
  members_[target].hand_overs.add();
  members_[target].fit_since_ns.reset();
}

bool LeaderPreference::is_fit(MemberId member) const {
  const auto at = members_.find(member);
  return at != members_.end() && at->second.fit_since_ns;
}

std::vector<LeaderPreference::Verdict> LeaderPreference::preferred(uint64_t now_ns) const {
  std::vector<Verdict> verdicts;
  if (!raft_.is_leader()) return verdicts;
  for (const auto& [id, member] : members_) {
    if (raft_.priority(id) <= raft_.priority(raft_.id()) || !raft_.config().voters.contains(id)) continue;
    const uint64_t pause_ns = member.hand_overs.pause_ns();
    const uint64_t due_ns =
        std::max({now_ns, suspended_until_ns_, member.fit_since_ns.value_or(now_ns) + pause_ns});
    Obstacle obstacle = is_busy_ ? Obstacle::kBusy : Obstacle::kNone;
    if (now_ns < due_ns) obstacle = now_ns < suspended_until_ns_ ? Obstacle::kMoved : Obstacle::kWaiting;
    if (!member.fit_since_ns && member.obstacle != Obstacle::kNone) obstacle = member.obstacle;
    verdicts.push_back({id, obstacle, due_ns - now_ns});
  }
  std::ranges::sort(verdicts, {}, [this](const Verdict& v) {
    return std::tuple(UINT32_MAX - raft_.priority(v.member), v.wait_ns, v.member);
  });
  return verdicts;
}

MemberId LeaderPreference::target(uint64_t now_ns) const {
  for (const Verdict& verdict : preferred(now_ns)) {
    if (verdict.obstacle == Obstacle::kNone) return verdict.member;
    // One transfer soon is better than two.
    if (verdict.obstacle == Obstacle::kWaiting && verdict.wait_ns <= TransferBackoff::kMinPauseNs) break;
  }
  return MemberId();
}

}  // namespace quorate::server
