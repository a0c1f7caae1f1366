#include "server/ready_gate.h"

#include <utility>

#include "server/state/entry_kinds.h"
#include "server/state/members_record.h"

namespace quorate::server {
namespace {

// How long a member that has just started waits for a leader before it serves what it has; etcd's default.
constexpr uint64_t kLeaderWaitNs = 5'000'000'000;
constexpr uint64_t kPublishRetryNs = 500'000'000;

}  // namespace

void ReadyGate::catch_up() {
  caught_up_ = false;
  context_.local_reads().allow(false);
  arm_early_timer();
  first_read(++attempts_);
}

void ReadyGate::first_read(uint64_t attempt) {
  parts_.reads->wait([this, attempt](const std::optional<api::RpcError>& error) {
    if (parts_.status.is_halted() || attempt != attempts_) return;
    if (error) return first_read(attempt);
    if (awaits_bump()) return;  // on_synced() goes on
    parts_.tokens.confirm(parts_.env.now_ns());
    if (parts_.cluster->alone()) return on_caught_up();
    // The log may be of another history with the same terms and indexes. Equal state hashes rule that out.
    parts_.apply_queue->when_applied(parts_.state.store().applied(), [this, attempt] {
      repair_.self_check().compare_now(parts_.state.store().applied(), parts_.state.store().state_hash(),
                                       parts_.env.now_ns(), [this, attempt] {
                                         if (!parts_.status.is_halted() && attempt == attempts_)
                                           on_caught_up();
                                       });
    });
  });
}

void ReadyGate::on_caught_up() {
  caught_up_ = true;
  parts_.status.on_caught_up();
  context_.local_reads().allow(true);
  if (!root_setup_.is_pending()) admit_clients();
  parts_.env.runtime.executor->cancel(std::exchange(early_timer_, 0));
  context_.local_reads().release({});
  if (publishing_ == 0) publish_self();
  if (publishing_ == 0 && !parts_.cluster->alone()) mark_start();
  root_setup_.start();
  maybe_ready();
}

void ReadyGate::on_root_set_up() {
  admit_clients();
  maybe_ready();
}

// A member without a leader serves what it has after a while, unless that may be older than what it served
// before. A member that has lost its log has nothing to serve.
void ReadyGate::arm_early_timer() {
  Executor& executor = *parts_.env.runtime.executor;
  executor.cancel(early_timer_);
  early_timer_ = executor.at(parts_.env.now_ns() + kLeaderWaitNs, [this] {
    early_timer_ = 0;
    if (awaits_bump()) return;
    // These watches came before it was known how far behind the member is.
    if (parts_.member_health->must_refuse_streams()) {
      context_.calls().finish_if([](const Call& call) { return api::is_watch(call.method().id); },
                                 member_is_behind());
    }
    // While no client is admitted, client libraries use the other members. That is better where this member
    // has a leader and much to apply, or is cut off from members that may have one.
    if (parts_.member_health->must_proxy() || (!parts_.raft->leader() && !parts_.cluster->others_may_lead()))
      admit_clients();
    const bool readable = parts_.metadata.config != kRelearns && !may_lack_writes();
    context_.local_reads().allow(readable);
    std::optional<api::RpcError> error;
    if (!context_.local_reads().are_served())
      error = readable ? member_has_no_data() : api::rpc_error(api::Error::kNoLeader);
    context_.local_reads().release({error});
    if (error || !serving_) arm_early_timer();
  });
}

// After a crash the engine is behind the log. The entries in between may have been acknowledged, and without
// a leader it is unknown which of them are committed.
bool ReadyGate::may_lack_writes() const {
  const raft::RaftLog& log = parts_.raft->log();
  const Index applied = parts_.state.store().applied();
  if (applied < log.base().index) return true;
  for (Index i = applied + 1; i <= log.last().index; i = i + 1) {
    const raft::Entry& entry = log.at(i);
    if (entry.type != raft::EntryType::kNormal) continue;
    const std::optional<EntryView> view = decode_entry(entry.data);
    if (view && info_of(view->kind).at_start == EntryKindInfo::AtStart::kHoldsReads) return true;
  }
  return false;
}

void ReadyGate::admit_clients() {
  if (!std::exchange(serving_, true)) hooks_.on_serving();
}

void ReadyGate::maybe_ready() {
  if (ready_ || !caught_up_ || publishing_ != 0 || root_setup_.is_pending()) return;
  ready_ = true;
  repair_.on_ready();
  hooks_.on_ready();
}

void ReadyGate::on_leading() {
  drop_members();
  publish_self();
  publish_version();
}

void ReadyGate::tick() {
  if (ready_ && caught_up_ && publishing_ == 0 && !parts_.status.is_halted()) publish_self();
}

// Publishes this member's name and client URLs, unless the cluster has them.
void ReadyGate::publish_self() {
  const MemberInfo* known = parts_.state.membership.find(parts_.state.membership.self);
  if (known == nullptr) return;  // removed, or not applied here yet
  MemberInfo info = *known;
  info.name = parts_.env.options.name;
  info.client_urls = parts_.env.options.client_urls;
  info.node_id = parts_.metadata.node_id;
  if (info == *known) return;
  ++publishing_;
  const auto done = [this](bool published) {
    if (published) {
      --publishing_;
      return maybe_ready();
    }
    // There is no leader, or it is busy.
    publish_timer_ = parts_.env.runtime.executor->at(parts_.env.now_ns() + kPublishRetryNs, [this] {
      publish_timer_ = 0;
      --publishing_;
      if (!parts_.status.is_halted()) publish_self();
      maybe_ready();
    });
  };
  const auto error = parts_.proposals->propose(encode_entry(EntryKind::kPublish, encode_member(info)),
                                               [this, done](Outcome& outcome) {
                                                 if (!parts_.status.is_halted()) done(!outcome.error);
                                               });
  if (error) done(false);
}

void ReadyGate::publish_version() {
  if (parts_.state.membership.cluster_version == kEtcdMinorVersion) return;
  ++publishing_;
  const auto done = [this] {
    --publishing_;
    maybe_ready();
  };
  const auto error = parts_.proposals->propose(encode_entry(EntryKind::kClusterVersion, kEtcdMinorVersion),
                                               [done](Outcome&) { done(); });
  if (error) done();
}

// Each start leaves an entry, as in etcd, even if it changes nothing. The other members remember that this
// one acknowledged it, and so notice a disk that is rolled back to before this start although no client has
// written since (promises.h). Nothing waits for it.
void ReadyGate::mark_start() {
  if (const MemberInfo* self = parts_.state.membership.find(parts_.state.membership.self))
    (void)parts_.proposals->propose(encode_entry(EntryKind::kPublish, encode_member(*self)), [](Outcome&) {});
}

// After --force-new-cluster the member is not ready before the engine has synced the removals: a start
// without the flag would look for the other members again.
void ReadyGate::drop_members() {
  const OpenResult& opened = parts_.opened;
  if (opened.dropped_members.members().empty() || std::exchange(drop_proposed_, true)) return;
  ++publishing_;
  const auto error = parts_.proposals->propose(
      encode_entry(EntryKind::kForgetMembers,
                   encode_forgotten(opened.dropped_members, opened.shared_log, opened.bump)),
      [this](Outcome& outcome) {
        if (parts_.status.is_halted()) return;
        if (outcome.error) return hooks_.on_fatal(outcome.error->text);
        drop_index_ = parts_.state.store().applied();
        if (parts_.env.engine_is_volatile()) on_synced(drop_index_);  // the log is all that it keeps
      });
  if (error) hooks_.on_fatal(error->text);
}

// No client may resume a watch before the bump, or see a revision that a crash could take back.
bool ReadyGate::awaits_bump() const {
  return parts_.opened.bump != 0 && !parts_.opened.dropped_members.members().empty() && !drop_synced_;
}

void ReadyGate::on_synced(Index index) {
  if (!drop_index_ || index < drop_index_) return;
  drop_index_ = Index();
  drop_synced_ = true;
  --publishing_;
  if (parts_.opened.bump != 0) catch_up();
  maybe_ready();
}

void ReadyGate::close() {
  for (const TimerId timer : {publish_timer_, early_timer_}) parts_.env.runtime.executor->cancel(timer);
  root_setup_.close();
  context_.local_reads().drop_waiters();
}

}  // namespace quorate::server
