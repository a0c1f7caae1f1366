#include "server/replication/cluster.h"

#include <algorithm>
#include <variant>

#include "api/ids.h"
#include "peer/methods.h"
#include "telemetry/etcd_phrase.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kTickNs = Cluster::kTickMs * kMillisecond;
// Ticks made up for when the loop was late. A longer stop is no silence of the others.
constexpr uint64_t kMaxTicks = 5;

constexpr char kTransferPhrase[] = "leadership transfer starting";

api::RpcError timeout() { return api::rpc_error(api::Error::kTimeout); }

}  // namespace

Cluster::Cluster(Parts parts, Hooks hooks) : parts_(std::move(parts)), hooks_(std::move(hooks)) {
  parts_.raft.set_priority(parts_.raft.id(), parts_.options.leader_priority);
  if (parts_.dialer == nullptr) return;
  peers_ = std::make_unique<peer::Peers>(
      parts_.runtime, *parts_.dialer,
      peer::Self{ClusterId(parts_.membership.cluster_id), MemberId(parts_.membership.self), parts_.node_id,
                 QUORATE_VERSION, parts_.options.leader_priority, parts_.is_copy},
      peer_hooks());
}

Cluster::~Cluster() { parts_.runtime.executor->cancel(timer_); }

peer::Peers::Hooks Cluster::peer_hooks() {
  peer::Peers::Hooks hooks;
  hooks.on_message = [this](MemberId from, raft::Message m) { on_message(from, std::move(m)); };
  hooks.on_request = [this](peer::Request r, peer::Answer a) {
    return on_request(std::move(r), std::move(a));
  };
  hooks.own_promises = [this] { return peer::Promised{parts_.raft.term(), parts_.raft.durable_index()}; };
  hooks.remembered = [this](MemberId from) { return parts_.votes.acknowledged_by(from); };
  hooks.tell_log = [this](MemberId from, peer::Welcome* welcome) {
    parts_.votes.fill_welcome(from, welcome);
  };
  hooks.own_urls = [this] {
    const MemberInfo* self = parts_.membership.find(parts_.membership.self);
    return self == nullptr ? std::vector<std::string>() : self->peer_urls;
  };
  hooks.on_copy = hooks_.on_copy;
  hooks.had_leader = [this] { return bool(leader_); };
  hooks.known_node = [this](MemberId member) {
    const MemberInfo* known = parts_.membership.find(member.value);
    return known == nullptr ? std::string() : known->node_id;
  };
  hooks.on_welcome = [this](MemberId from, const peer::Welcome& w) { on_welcome(from, w); };
  hooks.on_greeted = [this](MemberId from, const peer::Hello& hello) { on_greeted(from, hello); };
  hooks.on_gone = [this](MemberId from) {
    parts_.votes.on_peer_down(from);
    count_idle_ticks();
    parts_.raft.peer_connection_lost(from);
    parts_.scheduler.schedule();
  };
  hooks.on_doubted = [this](MemberId from) { parts_.votes.on_welcome_postponed(from); };
  hooks.on_unreachable = [this](MemberId from) {
    parts_.raft.report_unreachable(from);
    parts_.scheduler.schedule();
  };
  hooks.on_removed = [this](MemberId from, bool left_behind) {
    const bool was_superseded = parts_.removal.is_superseded();
    parts_.removal.on_report(from, left_behind, parts_.health.time_without_leader_ns());
    if (parts_.removal.is_superseded() != was_superseded) restrict_core();
  };
  hooks.on_other_directory = [this](MemberId from) {
    if (parts_.raft.leader()) return;
    const std::string self = api::to_hex(parts_.membership.self);
    hooks_.on_fatal(
        "member " + self + " has already been bootstrapped, and member " + api::to_hex(from.value) +
        " refuses this one: " + std::string(peer::kOtherDirectoryText) +
        ". Check --data-dir, and that its disk is mounted. If you are restoring a backup, that member still "
        "has its old data: stop it, move its data aside and restore it, too. If this member's data is lost "
        "and `quoratectl status` shows a healthy majority, it must be removed and added again: move "
        "this --data-dir aside, run `quoratectl member replace` with this member's name, and start with the "
        "settings that it prints. "
        "If a majority has lost its data, stop all members, and start only the most up-to-date one with "
        "--force-new-cluster (docs/operate/recovery.md)");
  };
  return hooks;
}

void Cluster::begin() {
  members_changed();
  if (alone()) {
    parts_.raft.campaign();
    return parts_.scheduler.schedule();
  }
  parts_.votes.start();
  restrict_core();  // before anybody can ask for a vote
  if (!parts_.options.early_first_election) return;
  // Nobody has been heard yet, so there is no reason to wait for a whole timeout of silence: a leader that is
  // there has two heartbeats' time to be heard, and a pre-vote disturbs nobody.
  const uint64_t heartbeats = 2 * parts_.options.heartbeat_ms;
  for (uint64_t ms = heartbeats; ms + kTickMs <= parts_.options.election_ms; ms += kTickMs)
    parts_.raft.tick();
}

void Cluster::members_changed() {
  if (stopped_) return;
  parts_.votes.on_members_changed();
  for (const auto& [id, shared] : parts_.membership.removed()) {
    parts_.health.forget(MemberId(id));
  }
  if (peers_) {
    for (const auto& [id, info] : parts_.membership.members()) peers_->set(MemberId(id), info.peer_urls);
    for (const auto& [id, shared] : parts_.membership.removed()) peers_->remove(MemberId(id), shared);
  }
  start_clock();
}

// ---- The clock
// -------------------------------------------------------------------------------------------------------

// Who leads alone needs no clock. One that is left alone by the leader's removal still has to win its
// election.
void Cluster::start_clock() {
  if (stopped_ || timer_ != 0 || (alone() && parts_.raft.is_leader())) return;
  last_tick_ns_ = now_ns();
  arm();
}

void Cluster::arm() {
  idle_ticks_ = idle_ticks();
  timer_ = parts_.runtime.executor->at(last_tick_ns_ + (idle_ticks_ + 1) * kTickNs, [this] {
    count_idle_ticks();
    timer_ = 0;
    // Whoever is left alone has still to become the leader.
    if (stopped_ || (alone() && parts_.raft.is_leader())) return;
    tick();
    arm();
  });
}

// Who leads or hears a leader, and has nothing to do, sleeps until the next heartbeat is due, or the end of
// its patience: a hundred wake-ups a second would be most of what an idle member costs.
uint32_t Cluster::idle_ticks() const {
  const bool rests = !parts_.votes.has_persisted_target() && transfers_.empty() && parts_.pipeline.at_rest();
  return rests ? std::min(parts_.raft.idle_ticks(), kMostIdleTicks) : 0;
}

void Cluster::count_idle_ticks() {
  if (timer_ == 0 || idle_ticks_ == 0) return;
  const uint64_t now = now_ns();
  const uint64_t due = std::min<uint64_t>((now - last_tick_ns_) / kTickNs, idle_ticks_);
  if (due == 0) return;
  idle_ticks_ -= static_cast<uint32_t>(due);
  last_tick_ns_ += due * kTickNs;
  for (uint64_t i = due; i > 0; --i) parts_.raft.tick();
  restrict_core();
}

void Cluster::restrict_core() {
  const VoteGuard::Rights rights = parts_.votes.update_rights();
  parts_.raft.trust(parts_.removal.is_superseded() ? MemberId() : rights.trusted);
  parts_.raft.restrict(rights.may_vote && !parts_.removal.is_superseded(),
                       rights.may_campaign && parts_.health.may_campaign(),
                       parts_.health.declines_leadership());
}

void Cluster::tick() {
  const uint64_t now = now_ns();
  const uint64_t due = (now - last_tick_ns_) / kTickNs;
  if (due * kTickMs >= 2 * std::max<uint64_t>(parts_.options.heartbeat_ms, kTickMs) &&
      parts_.raft.is_leader())
    ++parts_.metrics.late_heartbeats;
  last_tick_ns_ = due > kMaxTicks ? now : last_tick_ns_ + due * kTickNs;
  for (uint64_t i = std::min(due, kMaxTicks); i > 0; --i) parts_.raft.tick();
  parts_.votes.check_copy();
  parts_.health.sample_disks();
  measure_distance();
  restrict_core();
  parts_.votes.persist_if_due(parts_.health.is_out_of_space());
  parts_.pipeline.tick();
  parts_.scheduler.schedule();
  parts_.removal.tick();
  if (parts_.health.sample_leader()) {
    log_leaderless();
    hooks_.on_leaderless();
  }
  watch_disk();
  watch_commits();
  parts_.health.sample_members();
  watch_priorities();
  for (size_t i = 0; i < transfers_.size();) {
    if (transfers_[i].deadline_ns > now) {
      ++i;
      continue;
    }
    auto done = std::move(transfers_[i].done);
    transfers_.erase(transfers_.begin() + static_cast<ptrdiff_t>(i));
    done(false);
  }
}

void Cluster::log_leaderless() {
  constexpr char kMessage[] = "no leader has been elected; writes and linearizable reads fail";
  const std::set<MemberId> missing = parts_.votes.missing_founders();
  if (missing.empty())
    return log_warn(parts_.runtime.log, kMessage,
                    {{"action", "check that a majority of the members is running and connected"}});
  // A founder's name enters the log only after the first election, so it comes from the flag.
  std::vector<std::string> founders;
  for (const auto& [id, info] : parts_.membership.members()) {
    if (!missing.contains(MemberId(id)) || info.peer_urls.empty()) continue;
    std::string& founder = founders.emplace_back(info.peer_urls.front());
    for (const auto& [name, urls] : parts_.options.initial_cluster) {
      if (std::ranges::is_permutation(urls, info.peer_urls)) founder.insert(0, name + "=");
    }
  }
  log_warn(parts_.runtime.log, kMessage,
           {{"missing-founders", founders},
            {"action",
             "start the missing founders, and check their peer URLs: this member is empty, and waits for all "
             "of them. If this cluster has had data, see docs/operate/recovery.md"}});
}

void Cluster::watch_disk() {
  if (parts_.health.take_log_probe())
    parts_.wal.append({}, [](const plugin::Status&, const wal::Appended&) {});
  const auto [reason, target] = parts_.health.wanted_transfer();
  if (!target) return;
  const bool stalls = reason == health_rules::TransferReason::kSlowDisk;
  parts_.health.on_transfer_started();
  log_warn(parts_.runtime.log,
           stalls ? parts_.health.disks().slowest().name + " is stalled; transferring leadership"
           : parts_.health.facts().directory_is_lost ? "the data directory is gone; transferring leadership"
                                                     : "the disk is full; transferring leadership",
           {{"transferee-member-id", target}, telemetry::etcd_phrase(kTransferPhrase)});
  parts_.raft.transfer_leadership(target);
  parts_.scheduler.schedule();
}

void Cluster::watch_priorities() {
  const raft::Leader* leader = parts_.raft.as_leader();
  if (leader == nullptr || leader->transfer_to) return;
  LeaderPreference& preference = parts_.health.preference();
  preference.set_busy(leader->pending_change > parts_.apply_queue.applied() || hooks_.is_busy());
  const MemberId target = preference.target(now_ns());
  if (!target || !transfer(target, now_ns(), [](bool) {})) return;
  preference.on_transfer(target);
  log_info(parts_.runtime.log, "a member with a higher priority is healthy; transferring leadership",
           {{"transferee-member-id", target}, telemetry::etcd_phrase(kTransferPhrase)});
}

void Cluster::watch_commits() {
  parts_.health.sample_commits();
  if (!parts_.health.must_resign()) return;
  const raft::RaftLog& log = parts_.raft.log();
  const Index commit = parts_.raft.commit_index();
  log_warn(parts_.runtime.log, "no entry commits although followers respond; stepping down as leader",
           {{"commit-index", commit},
            {"last-index", log.last().index},
            {"action", "check the MTU between the members, and the size limits of any proxy there"}});
  parts_.health.on_resigned();
  restrict_core();
  parts_.raft.resign();
  parts_.scheduler.schedule();
}

// ---- Messages
// --------------------------------------------------------------------------------------------------------

void Cluster::send(raft::Envelope envelope) {
  if (std::holds_alternative<raft::AppendEntries>(envelope.message)) ++parts_.metrics.sent_appends;
  parts_.health.annotate(envelope);
  if (auto* timeout_now = std::get_if<raft::TimeoutNow>(&envelope.message)) {
    timeout_now->is_requested = std::ranges::any_of(
        transfers_, [&](const Transfer& one) { return one.is_requested && one.target == envelope.to; });
  }
  if (peers_) peers_->send(std::move(envelope));
}
void Cluster::flush() {
  if (peers_) peers_->flush();
  // Something may be due sooner than the clock was set for.
  if (timer_ == 0 || idle_ticks_ == 0 || idle_ticks() >= idle_ticks_) return;
  parts_.runtime.executor->cancel(timer_);
  arm();
}

void Cluster::on_message(MemberId from, raft::Message message) {
  if (std::holds_alternative<raft::AppendEntries>(message)) ++parts_.metrics.received_appends;
  parts_.votes.observe(from, message);
  parts_.health.on_received(from, message);
  count_idle_ticks();
  restrict_core();  // it may ask for a vote, or hand over the lead
  // An operator's request overrides a busy disk, but not a full one.
  if (std::holds_alternative<raft::TimeoutNow>(message) && parts_.health.is_out_of_space()) return;
  const uint64_t conflicts = parts_.raft.counters().conflict_committed;
  if (parts_.votes.admits(message)) parts_.raft.step(from, std::move(message));
  if (parts_.raft.counters().conflict_committed != conflicts) hooks_.on_contradicted();
  parts_.scheduler.schedule();
}

// On the lane that its acknowledgements come by, none can have overtaken the Hello. Who has forgotten what it
// acknowledged to this leader, or has other entries there again, would wait for ever for what comes behind.
void Cluster::on_greeted(MemberId from, const peer::Hello& hello) {
  if (hello.lane != plugin::Lane::kControl) return;
  parts_.raft.set_priority(from, hello.priority);
  parts_.raft.recheck_log(from, hello.last_index);
  parts_.scheduler.schedule();
}

void Cluster::on_welcome(MemberId from, const peer::Welcome& welcome) {
  parts_.votes.on_welcome(from, welcome);
  if (welcome.had_leader) parts_.removal.on_peer_had_leader();
  if (!parts_.votes.is_recovering()) return;
  count_idle_ticks();
  parts_.raft.learn_term(parts_.votes.highest_peer_term());
  parts_.scheduler.schedule();
}

void Cluster::on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                      plugin::StreamReader** out) {
  if (peers_) return peers_->on_call(info, writer, out);
  const api::RpcError error = api::rpc_error(api::Error::kStopped);
  writer->finish(static_cast<uint32_t>(error.grpc_code), {error.text.data(), error.text.size()}, {});
}

bool Cluster::on_request(peer::Request request, peer::Answer answer) {
  if (request.method == peer::kProposeMethod) {
    Task propose = [this, request = std::move(request), answer = std::move(answer)]() mutable {
      answer({}, encode(parts_.forwarded.accept(request.from, request.message)));
    };
    parts_.raft.is_leader() ? parts_.apply_queue.when_auth_is_applied(std::move(propose)) : propose();
    return true;
  }
  if (request.method == peer::kAskMethod) {
    AskCall call;
    if (!decode(request.message, &call)) {
      answer({api::GrpcCode::kInvalidArgument, "the request is malformed"}, {});
    } else if (!parts_.raft.is_leader()) {
      answer({}, encode(LeaderAnswer{LeaderAnswer::Kind::kNotLeader, {}, 0, {}}));
    } else {
      call.from = request.from;
      hooks_.answer(call, [answer = std::move(answer)](const LeaderAnswer& result) mutable {
        answer({}, encode(result));
      });
    }
    return true;
  }
  return hooks_.on_request && hooks_.on_request(request, answer);
}

// ---- Leadership
// ------------------------------------------------------------------------------------------------------

void Cluster::log_leader(const raft::SoftState& role) {
  const Term term = role.leader ? role.term : Term();
  const Term logged_term = std::exchange(logged_term_, term);
  if (logged_term == term) return;
  const std::string self = api::to_hex(parts_.membership.self), last = api::to_hex(leader_.value);
  const std::string node = "raft.node: " + self, at_term = " at term " + std::to_string(role.term.value);
  if (!role.leader)
    return log_info(parts_.runtime.log, "this member has no leader",
                    {{"last-leader-member-id", leader_},
                     {"term", role.term},
                     telemetry::etcd_phrase(node + " lost leader " + last + at_term)});
  const bool own = role.leader.value == parts_.membership.self;
  // Like etcd, a member that goes from one leader straight to another reports a change and no election.
  const bool is_change = logged_term != Term() && role.leader != leader_;
  const std::string phrase = (own ? self + " became leader" + at_term + "; " : "") + node +
                             (is_change ? " changed leader from " + last + " to " : " elected leader ") +
                             api::to_hex(role.leader.value) + at_term;
  log_info(parts_.runtime.log, own ? "this member became the leader" : "a leader was elected",
           {{"leader-member-id", role.leader}, {"term", role.term}, telemetry::etcd_phrase(phrase)});
}

void Cluster::on_role(const raft::SoftState& role) {
  log_leader(role);
  if (role.leader && std::exchange(leader_, role.leader) != role.leader) {
    leader_since_ns_ = now_ns();
    parts_.removal.on_leader_known();
    parts_.health.on_leader(role.leader);
  }
  start_clock();
  auto transfers = std::exchange(transfers_, {});
  for (Transfer& transfer : transfers) {
    if (role.leader == transfer.target)
      transfer.done(true);
    else
      transfers_.push_back(std::move(transfer));
  }
}

bool Cluster::transfer(MemberId target, uint64_t deadline_ns, UniqueFunction<void(bool)> done,
                       bool is_requested) {
  count_idle_ticks();
  const raft::Leader* leader = parts_.raft.as_leader();
  if (leader == nullptr) return false;
  // It would refuse, and writes would have waited for nothing.
  auto at = leader->members.find(target);
  if (at == leader->members.end()) return false;
  if (at->second.declines && !(is_requested && parts_.health.is_equally_slow(target))) return false;
  if (!parts_.raft.transfer_leadership(target)) return false;
  transfers_.push_back({target, deadline_ns, std::move(done), is_requested});
  parts_.scheduler.schedule();
  return true;
}

void Cluster::measure_distance() {
  constexpr uint64_t kDistantNs = 10 * kMillisecond;
  is_distant_ = false;
  for (const MemberId id : parts_.raft.config().voters) {
    if (const telemetry::PeerMetrics* peer = peers_ ? peers_->metrics(id) : nullptr)
      is_distant_ |= std::min(peer->recent_round_trips[0], peer->recent_round_trips[1]) >= kDistantNs;
  }
}

api::RpcError Cluster::timeout_error(uint64_t since_ns) const {
  using api::Error;
  if (alone()) return timeout();
  // The leader before was lost two election timeouts ago at the earliest.
  const uint64_t lost_ns =
      leader_since_ns_ - std::min(leader_since_ns_, 2 * parts_.options.election_ms * kMillisecond);
  if (since_ns > lost_ns && since_ns < leader_since_ns_)
    return api::rpc_error(Error::kTimeoutDueToLeaderFail);
  const MemberId leader = parts_.raft.leader();
  if (!leader) return timeout();
  bool connected = false;
  if (leader.value == parts_.membership.self) {
    connected = connected_voters(since_ns) * 2 > parts_.raft.config().voters.size();
  } else {
    const uint64_t connected_ns = connected_since_ns(leader);
    connected = connected_ns != 0 && connected_ns < since_ns;
  }
  return connected ? timeout() : api::rpc_error(Error::kTimeoutDueToConnectionLost);
}

size_t Cluster::connected_voters(uint64_t since_ns) const {
  size_t count = 0;
  for (const auto& [id, info] : parts_.membership.members()) {
    if (info.is_learner) continue;
    const uint64_t since = connected_since_ns(MemberId(id));
    count += id == parts_.membership.self || (since != 0 && since <= since_ns);
  }
  return count;
}

bool Cluster::others_may_lead() const {
  size_t voters = 0, others = 0;
  for (const auto& [id, info] : parts_.membership.members()) {
    if (info.is_learner) continue;
    ++voters;
    others += id != parts_.membership.self && peers_ && !peers_->is_down(MemberId(id));
  }
  return 2 * others > voters;
}

bool Cluster::lacks_leader() const {
  if (parts_.raft.leader() || alone()) return false;
  if (!leader_) return parts_.health.is_leaderless();  // it has just started, perhaps like the others
  const auto& voters = parts_.raft.config().voters;
  size_t down = 0;
  for (const MemberId id : voters) down += peers_ && peers_->is_down(id);
  return 2 * down >= voters.size() || !parts_.health.had_leader_recently();
}

void Cluster::stop(const api::RpcError& why) {
  if (std::exchange(stopped_, true)) return;
  parts_.votes.stop();
  parts_.runtime.executor->cancel(std::exchange(timer_, 0));
  auto transfers = std::exchange(transfers_, {});
  for (Transfer& transfer : transfers) transfer.done(false);
  if (peers_) peers_->stop(why);
}

}  // namespace quorate::server
