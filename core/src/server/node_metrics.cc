// NodeMonitor's metrics: what the components have counted, and their figures as of now.
#include <algorithm>
#include <numeric>

#include "server/node_monitor.h"
#include "server/repair.h"
#include "server/root_setup.h"
#include "server/rpc/service_context.h"
#include "server/standby/standby.h"
#include "server/state/entry_kinds.h"
#include "telemetry/node_metrics.h"

namespace quorate::server {
namespace {

using telemetry::Histogram;
using telemetry::Label;
using telemetry::MetricsWriter;
using telemetry::NodeMetrics;
using telemetry::PeerMetrics;

static_assert(kEntryKinds.size() < NodeMetrics::kEntryKinds);

const telemetry::ByResult& applies(const NodeMetrics& metrics, EntryKind kind) {
  return metrics.applied[static_cast<size_t>(kind)].duration;
}

// These exist while the member joins, too.
void write_identity(const NodeMonitor::Parts& parts, MetricsWriter* out) {
  const Membership& membership = parts.state.membership;
  const std::string self = api::to_hex(membership.self);
  out->gauge("etcd_server_version", "The etcd version whose API is served.", 1,
             {{"server_version", kEtcdVersion}});
  if (const std::string& version = membership.cluster_version; !version.empty())
    out->gauge("etcd_cluster_version", "The cluster's version.", 1,
               {{"cluster_version", version.substr(0, version.rfind('.'))}});
  if (membership.self != 0) out->gauge("etcd_server_id", "This member's id.", 1, {{"server_id", self}});
  out->gauge("quorate_member_info", "This member's name.", 1, {{"name", parts.env.options.name}});
  out->gauge("etcd_server_has_leader", "1 if a leader is known.",
             !parts.status.is_joining() && parts.raft->leader());
  out->gauge("etcd_server_is_leader", "1 if this member leads.",
             !parts.status.is_joining() && parts.raft->is_leader());
  out->gauge("quorate_leader_priority", "This member's --leader-priority.",
             parts.env.options.leader_priority);
  if (!parts.status.is_joining()) {
    for (const auto& [id, obstacle, wait_ns] :
         parts.member_health->preference().preferred(parts.env.now_ns()))
      out->gauge("quorate_preferred_leader_wait_seconds",
                 "The least time until this leader hands over to a voter of higher priority.",
                 (wait_ns + 999'999'999) / 1'000'000'000,
                 {{"member", api::to_hex(id.value)}, {"reason", LeaderPreference::name_of(obstacle)}});
  }
  out->gauge("etcd_server_is_learner", "1 if this member is a learner.", parts.state.is_learner());
  size_t learners = 0;
  for (const auto& [id, member] : membership.members()) learners += member.is_learner ? 1 : 0;
  out->gauge("quorate_learners", "Members without a vote, started or not.", learners);
  out->gauge("quorate_voters", "Members with a vote.", membership.members().size() - learners);
  for (const auto& [id, member] : membership.members())
    out->gauge("etcd_network_known_peers", "1 for each member.", 1,
               {{"Local", self}, {"Remote", api::to_hex(id)}});
  for (const Alarms::Alarm& alarm : parts.state.alarms.get(api::AlarmType::kNone)) {
    if (alarm.type != api::AlarmType::kCorrupt && alarm.type != api::AlarmType::kNoSpace) continue;
    out->gauge("etcd_debugging_server_alarms", "1 for each active alarm.", 1,
               {{"alarm_type", alarm.type == api::AlarmType::kCorrupt ? "CORRUPT" : "NOSPACE"},
                {"server_id", api::to_hex(alarm.member)}});
  }
}

void write_raft(const NodeMonitor::Parts& parts, MetricsWriter* out) {
  const NodeMetrics& m = *parts.env.metrics;
  out->counter("etcd_server_leader_changes_seen_total", "Leader changes.", m.leader_changes);
  out->counter("etcd_server_heartbeat_send_failures_total", "Heartbeats sent an interval or more late.",
               m.late_heartbeats);
  out->gauge("etcd_server_proposals_committed_total", "The commit index.", parts.raft->commit_index().value);
  out->gauge("etcd_server_proposals_applied_total", "The applied index.",
             parts.state.store().applied().value);
  out->gauge("etcd_server_proposals_pending", "Proposals that await their outcome.", parts.proposals->size());
  out->counter("etcd_server_proposals_failed_total", "Proposals refused, lost, timed out or cancelled.",
               m.failed_proposals);
  out->counter("etcd_server_read_indexes_failed_total", "Linearizable reads that got no read index in time.",
               m.failed_read_indexes);
  out->counter("etcd_server_slow_read_indexes_total", "Read indexes that took more than 500 ms.",
               m.slow_read_indexes);
  out->counter("etcd_server_slow_apply_total", "Applies slower than --warning-apply-duration.",
               m.slow_applies);
  out->gauge("etcd_debugging_auth_revision", "The revision of users and roles.", parts.state.auth.revision());
  out->gauge("quorate_heartbeat_interval_seconds", "This member's --heartbeat-interval.",
             static_cast<double>(parts.env.options.heartbeat_ms) / 1000);
  out->gauge("quorate_raft_term", "The current term.", parts.raft->term().value);
  for (const EntryKindInfo& row : kEntryKinds) {
    const std::string_view op = row.metric_label;
    applies(m, row.kind).for_each([&](const Histogram& histogram, Label success) {
      out->histogram("etcd_server_apply_duration_seconds", "Time to apply an entry.", histogram,
                     {{"op", op}, success, {"version", op.starts_with("V2") ? "v2" : "v3"}});
    });
  }
  const wal::Stats wal = parts.wal->stats();
  out->histogram("etcd_disk_wal_fsync_duration_seconds", "Time to sync the WAL.", m.wal.sync_duration);
  out->histogram("etcd_disk_wal_write_duration_seconds", "Time to write a WAL batch.", m.wal.write_duration);
  out->gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the WAL.", wal.bytes_written);
  out->gauge("quorate_wal_size_bytes", "Disk space of the WAL's segments and spares.", wal.bytes_on_disk);
  out->gauge("quorate_wal_retained_bytes", "Old WAL segments that are kept for members that are behind.",
             wal.retained_bytes);
  out->gauge("quorate_disk_full", "1 while the disk of the WAL or of the engine is full.",
             parts.appender->is_full() || parts.member_health->facts().engine_is_full);
  out->gauge("quorate_data_directory_lost",
             "1 while the member's directory or that of its WAL is moved or deleted.",
             parts.member_health->facts().directory_is_lost);
}

void write_store(const NodeMonitor::Parts& parts, ServiceContext& context, MetricsWriter* out) {
  const StorageQuota& quota = context.storage_quota();
  const mvcc::Store& store = parts.state.store();
  parts.env.metrics->store.write(out);
  out->counter("etcd_mvcc_txn_total", "Transactions applied from the log.",
               applies(*parts.env.metrics, EntryKind::kTxn).succeeded.count());
  out->gauge("etcd_debugging_mvcc_current_revision", "The current revision.", store.revision());
  out->gauge("etcd_debugging_mvcc_compact_revision", "The compacted revision.", store.compacted());
  out->gauge("quorate_auto_compaction", "1 if --auto-compaction-retention is set.",
             parts.env.options.compaction_retention != 0);
  out->gauge("etcd_debugging_mvcc_keys_total", "Live keys.", store.keys());
  const uint64_t in_use = store.logical_size() + 4096;  // both sizes as Maintenance.Status has them
  out->gauge("etcd_mvcc_db_total_size_in_bytes", "Disk space of the storage engine.",
             std::max(context.admin().disk_size(), in_use));
  out->gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Size of the records that are not compacted.",
             in_use);
  out->gauge("etcd_disk_defrag_inflight", "1 during a defragmentation.", store.is_compacting_engine());
  out->gauge("etcd_server_quota_backend_bytes", "The storage quota; negative: none.", quota.limit());
  out->gauge("quorate_quota_used_bytes", "What counts against the storage quota.", quota.used());
  const DiskHealth& health = parts.member_health->disks();
  for (const DiskHealth::Disk* disk : {&health.wal(), &health.engine()})
    out->gauge("quorate_disk_delay_seconds", "The longest wait for the disk in the last few seconds.",
               static_cast<double>(disk->delay_ns) / 1e9, {{"disk", disk->label}});
  out->gauge("quorate_cache_size_bytes", "Memory of the record cache.", store.cache_bytes());
  out->gauge("quorate_cache_limit_bytes", "The budget of the record cache.", parts.env.options.cache_bytes);
  out->gauge("quorate_engine_healthy", "1 if the storage engine accepts writes.",
             store.engine_state() == mvcc::EngineState::kHealthy);
  out->gauge("quorate_engine_unsynced_bytes", "Batches kept in memory until the engine has synced them.",
             store.retained_bytes());
  for (const auto& [name, value] : store.engine_statistics())
    out->gauge("quorate_engine_statistic", "The storage engine's own figures, as of the previous scrape.",
               value, {{"engine", parts.env.options.engine_name}, {"name", name}});
}

void write_leases_and_watches(const NodeMonitor::Parts& parts, MetricsWriter* out) {
  const NodeMetrics& m = *parts.env.metrics;
  out->counter("etcd_debugging_lease_granted_total", "Leases granted.", m.lease_ttl.count());
  out->counter("etcd_debugging_lease_revoked_total", "Leases revoked, expired ones included.",
               applies(m, EntryKind::kLeaseRevoke).succeeded.count());
  out->counter("etcd_debugging_lease_renewed_total", "Leases renewed as the leader.", m.renewed_leases);
  out->counter("etcd_debugging_server_lease_expired_total", "Leases expired as the leader.",
               m.expired_leases);
  out->histogram("etcd_debugging_lease_ttl_total", "Granted TTLs in seconds.", m.lease_ttl);
  out->gauge("quorate_leases", "Leases that exist.", parts.state.lessor.size());

  const watch::Hub& hub = *parts.hub;
  const telemetry::RpcMetrics::Method& calls = m.rpc.of(api::MethodId::kWatch);
  out->gauge("etcd_debugging_mvcc_watch_stream_total", "Open watch streams.",
             calls.started - std::accumulate(calls.handled.begin(), calls.handled.end(), uint64_t{0}));
  out->gauge("etcd_debugging_mvcc_watcher_total", "Watchers.", hub.watchers());
  out->gauge("etcd_debugging_mvcc_slow_watcher_total", "Watchers that are catching up.", hub.unsynced());
  out->counter("etcd_debugging_mvcc_events_total", "Events sent to watchers.", hub.sent_events());
  out->gauge("etcd_debugging_mvcc_pending_events_total", "Events that await the next round of sending.",
             hub.pending_events());
  out->gauge("quorate_watch_lag_revisions", "How far the slowest watcher is behind.", hub.lag());
  out->gauge("quorate_watch_lag_seconds", "The longest time for which a watcher has not caught up.",
             static_cast<double>(hub.lag_ns()) / 1e9);
}

void write_peers(const NodeMonitor::Parts& parts, MetricsWriter* out) {
  const peer::Peers* peers = parts.cluster->peers();
  if (peers == nullptr) return;
  for (const MemberId other :
       peers->conflicts().lasting(parts.env.options.election_ms * 1'000'000ull, parts.env.now_ns()))
    out->gauge("quorate_membership_conflict", "1 for each member that disagrees about who is a member.", 1,
               {{"member", api::to_hex(other.value)}});
  for (const auto& [member, address] : peers->twins().copies())
    out->gauge("quorate_member_copy", "1 for each copy of a member that this one refuses.", 1,
               {{"member", api::to_hex(member.value)}, {"address", address}});
  const std::string self = api::to_hex(parts.state.membership.self);
  const auto for_each = [&](const auto& visit) {
    for (const auto& [id, member] : parts.state.membership.members())
      if (const PeerMetrics* m = peers->metrics(MemberId(id))) visit(MemberId(id), api::to_hex(id), *m);
  };
  const auto counter = [&](std::string_view name, std::string_view help, std::string_view label,
                           uint64_t PeerMetrics::*field) {
    for_each([&](MemberId, const std::string& id, const PeerMetrics& m) {
      out->counter(name, help, m.*field, {{label, id}});
    });
  };
  counter("etcd_network_peer_sent_bytes_total", "Bytes sent to a member.", "To", &PeerMetrics::sent_bytes);
  counter("etcd_network_peer_received_bytes_total", "Bytes received from a member.", "From",
          &PeerMetrics::received_bytes);
  counter("etcd_network_peer_sent_failures_total", "Messages that could not be sent to a member.", "To",
          &PeerMetrics::send_failures);
  counter("etcd_network_peer_received_failures_total", "Damaged messages from a member.", "From",
          &PeerMetrics::receive_failures);
  for_each([&](MemberId member, const std::string& id, const PeerMetrics&) {
    out->gauge("etcd_network_active_peers", "1 while connected to a member.",
               peers->connected_since_ns(member) != 0, {{"Local", self}, {"Remote", id}});
  });
  for_each([&](MemberId, const std::string& id, const PeerMetrics& m) {
    out->counter("etcd_network_disconnected_peers_total", "Lost connections to a member.", m.disconnects,
                 {{"Local", self}, {"Remote", id}});
  });
  for_each([&](MemberId, const std::string& id, const PeerMetrics& m) {
    out->histogram("etcd_network_peer_round_trip_time_seconds", "Round trips to a member.", m.round_trip,
                   {{"To", id}});
  });
  for_each([&](MemberId member, const std::string& id, const PeerMetrics& m) {
    if (peers->connected_since_ns(member) == 0 || m.round_trip.count() < 2) return;
    out->gauge("quorate_peer_round_trip_seconds", "The shorter of the last two round trips to a member.",
               static_cast<double>(std::ranges::min(m.recent_round_trips)) / 1e9, {{"member", id}});
  });
  for_each([&](MemberId member, const std::string& id, const PeerMetrics& m) {
    if (peers->connected_since_ns(member) == 0) return;
    out->gauge("quorate_peer_clock_offset_seconds",
               "How far a member's clock is at least ahead of this one's.",
               static_cast<double>(m.clock_offset_ms) / 1000, {{"member", id}});
  });
}

void write_v2(v2::Store& store, MetricsWriter* out) {
  using v2::Action;
  using Results = v2::Counters::Results;
  const auto by_action = [&](std::string_view name, std::string_view help,
                             std::initializer_list<Action> actions, uint64_t Results::*field) {
    for (const Action action : actions)
      out->counter(name, help, store.counters().of(action).*field, {{"action", v2::name_of(action)}});
  };
  const auto writes = {Action::kSet,    Action::kCreate,          Action::kUpdate, Action::kCompareAndSwap,
                       Action::kDelete, Action::kCompareAndDelete};
  by_action("etcd_debugging_store_reads_total", "Successful v2 reads.", {Action::kGet}, &Results::succeeded);
  by_action("etcd_debugging_store_reads_failed_total", "Failed v2 reads.", {Action::kGet}, &Results::failed);
  by_action("etcd_debugging_store_writes_total", "Successful v2 writes.", writes, &Results::succeeded);
  by_action("etcd_debugging_store_writes_failed_total", "Failed v2 writes.", writes, &Results::failed);
  out->counter("etcd_debugging_store_expires_total", "Expired v2 keys.", store.counters().expired);
  out->counter("etcd_debugging_store_watch_requests_total", "v2 watches begun.",
               store.counters().watch_requests);
  out->gauge("etcd_debugging_store_watchers", "Open v2 watches.", store.watchers().size());
  out->gauge("quorate_v2_nodes", "Keys and directories of the v2 API.", store.nodes());
}

// `direction`: "send" or "receive".
void write_transfers(const std::string& direction, std::string_view label,
                     const Snapshots::Transfers& transfers, const std::function<bool(MemberId)>& is_active,
                     MetricsWriter* out) {
  const std::string prefix = "etcd_network_snapshot_" + direction;
  const std::string success = prefix + "_success", failures = prefix + "_failures",
                    active = prefix + "_inflights_total", duration = prefix + "_total_duration_seconds";
  for (const auto& [id, m] : transfers)
    out->counter(success, "Snapshots transferred.", m.succeeded, {{label, api::to_hex(id.value)}});
  for (const auto& [id, m] : transfers)
    out->counter(failures, "Snapshot transfers that failed.", m.failed, {{label, api::to_hex(id.value)}});
  for (const auto& [id, m] : transfers)
    out->gauge(active, "1 during a snapshot transfer.", is_active(id), {{label, api::to_hex(id.value)}});
  for (const auto& [id, m] : transfers)
    out->histogram(duration, "Time to transfer a snapshot.", m.duration, {{label, api::to_hex(id.value)}});
}

void write_integrity(const NodeMonitor::Parts& parts, const Snapshots& snapshots, const SelfCheck& check,
                     MetricsWriter* out) {
  const NodeMetrics& m = *parts.env.metrics;
  write_transfers(
      "send", "To", snapshots.sent(), [&](MemberId id) { return snapshots.is_sending(id); }, out);
  write_transfers(
      "receive", "From", snapshots.received(), [&](MemberId id) { return snapshots.is_receiving(id); }, out);
  out->gauge("etcd_server_snapshot_apply_in_progress_total", "1 while a snapshot is fetched and installed.",
             snapshots.fetching());
  out->counter("quorate_snapshots_installed_total", "Snapshots that replaced the local state.",
               m.installed_snapshots);
  out->gauge("quorate_state_valid", "0 while clients are refused because the state is or may be wrong.",
             parts.status.is_state_good());
  for (const auto& [name, verdict] : {std::pair{"agreed", Verdict::kAgreed},
                                      {"diverged", Verdict::kDiverged},
                                      {"unsettled", Verdict::kUnsettled}})
    out->counter("quorate_state_checks_total", "Comparisons of the state hash with other members.",
                 check.count(verdict), {{"result", name}});
  out->counter("quorate_scrubbed_ranges_total", "Revision ranges read back from the engine and found intact.",
               m.scrubbed_ranges);
  out->counter("quorate_storage_damage_total", "Reports of damaged or missing records.", m.damage_reports);
  out->counter("quorate_state_repairs_total", "Times that the local state was given up for a snapshot.",
               m.repairs);
}

void write_waits(const Limits& limits, uint64_t now_ns, MetricsWriter* out) {
  const auto for_each = [&](const auto& visit) {
    for (size_t i = 0; i < flow::kWaitReasons.size(); ++i)
      visit(flow::kWaitReasons[i], limits.waits.of(static_cast<flow::WaitReason>(i), now_ns));
  };
  using Figures = flow::WaitStats::Figures;
  for_each([&](std::string_view reason, const Figures& f) {
    out->gauge("quorate_waiting_calls", "Calls that wait for memory, the engine or a quota.", f.waiting,
               {{"reason", reason}});
  });
  for_each([&](std::string_view reason, const Figures& f) {
    out->gauge("quorate_longest_wait_seconds", "How long the oldest of those calls has waited.",
               static_cast<double>(f.longest_ns) / 1e9, {{"reason", reason}});
  });
  for_each([&](std::string_view reason, const Figures& f) {
    out->counter("quorate_wait_seconds_total", "The time that calls have waited so.", f.total_seconds,
                 {{"reason", reason}});
  });
  for (const auto& [use, budget] :
       {std::pair{"records", &limits.kept_records}, {"requests", &limits.kept_requests}})
    out->gauge("quorate_slow_client_bytes", "Memory that is kept for clients that read slowly.",
               (*budget)->used(), {{"use", use}});
}

// Authentication is enabled, or this member cannot know yet.
bool may_need_login(const NodeMonitor::Parts& parts) {
  return parts.state.auth.enabled() || parts.status.is_auth_replay_pending() ||
         parts.status.is_root_setup_pending() || !parts.status.is_state_good() || !parts.state.has_store() ||
         parts.state.store().applied() == Index(0);
}

}  // namespace

void NodeMonitor::enable_extensive_metrics() { parts_.env.metrics->rpc.extensive = true; }

void NodeMonitor::share_metrics(std::function<void(MetricsWriter*)> host_metrics) {
  context_.set_metrics_source([this, host_metrics = std::move(host_metrics)](MetricsWriter* out) {
    write_metrics(out);
    if (may_need_login(parts_)) context_.quotas().write_prefixes(out);
    host_metrics(out);
  });
}

void NodeMonitor::write_metrics(MetricsWriter* out) {
  write_identity(parts_, out);
  parts_.env.metrics->rpc.write(out);
  if (parts_.status.is_joining()) return;
  write_raft(parts_, out);
  write_store(parts_, context_, out);
  write_leases_and_watches(parts_, out);
  write_v2(parts_.state.v2, out);
  write_peers(parts_, out);
  write_integrity(parts_, *repair_.snapshots(), repair_.self_check(), out);
  write_waits(context_.limits(), parts_.env.now_ns(), out);
  context_.load().write_metrics(out);
  context_.timing().write_metrics(out);
  context_.quotas().write_metrics(may_need_login(parts_), out);
  out->gauge("quorate_authorizer_inactive",
             "1 if an authorizer plugin is loaded and authentication is disabled.",
             context_.authorizer().has_inactive_plugin());
  out->gauge("quorate_root_password_unused", "1 if ETCD_ROOT_PASSWORD is set and authentication is disabled.",
             is_root_password_unused(parts_.env, parts_.status, parts_.state.auth));
  context_.standby().write_metrics(out);
  if (!parts_.status.is_halted()) parts_.state.store().refresh_engine_statistics();
}

}  // namespace quorate::server
