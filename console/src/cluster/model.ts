// What one poll shows of the cluster. No I/O. IDs are in decimal.
import type { WireHeader } from "../api/kv";
import { decodeUtf8, escapeText, fromBase64 } from "../lib/bytes";
import { formatId } from "../lib/format";
import { named, parseMetrics, type Sample, total } from "./metrics";

/** The beginnings of the names of the metrics that a poll asks for. */
export const METRICS = [
  "etcd_debugging_mvcc_compact_revision",
  "etcd_debugging_mvcc_current_revision",
  "etcd_debugging_mvcc_db_compaction_last",
  "etcd_debugging_mvcc_keys_total",
  "etcd_debugging_mvcc_watcher_total",
  "etcd_disk_wal_fsync_duration_seconds_bucket",
  "etcd_mvcc_delete_total",
  "etcd_mvcc_put_total",
  "etcd_mvcc_range_total",
  "etcd_server_go_version",
  "etcd_server_quota_backend_bytes",
  "etcd_server_request_duration_seconds",
  "process_start_time_seconds",
  "quorate_auth_plugin_call_seconds",
  "quorate_auth_plugin_failing_seconds",
  "quorate_auth_plugin_latency_seconds",
  "quorate_authorizer_inactive",
  "quorate_auto_compaction",
  "quorate_build_info",
  "quorate_certificate_expiry_timestamp_seconds",
  "quorate_client_certificate_",
  "quorate_client_connections",
  "quorate_heartbeat_interval_seconds",
  "quorate_leader_priority",
  "quorate_limited_callers",
  "quorate_limits_file_",
  "quorate_root_password_unused",
  "quorate_longest_wait_seconds",
  "quorate_member_copy",
  "quorate_membership_conflict",
  "quorate_peer_clock_offset_seconds",
  "quorate_peer_round_trip_seconds",
  "quorate_prefix_quota_used_ratio",
  "quorate_plugin_info",
  "quorate_preferred_leader_wait_seconds",
  "quorate_quota_used_bytes",
  "quorate_standby_lag_",
  "quorate_standby_role",
  "quorate_tls_",
  "quorate_watch_lag_seconds",
];

export interface Report {
  leader?: string;
  term: number;
  committed: number;
  applied: number;
  revision: bigint;
  version: string;
  engine: string;
  isEtcd: boolean;
  /** What counts against the quota. A quota of 0 is unknown or off. */
  used: number;
  quota: number;
  onDisk: number;
  /** Of all members. */
  alarms: { member: string; type: string }[];
  errors: string[];
  /** When each file of certificates needs renewal, and when it expires. */
  expiries: { dueMs: number; endMs: number }[];
  metrics: Sample[];
  /** performance.now() at its arrival. */
  receivedMs: number;
}

export interface Member {
  id: string;
  name: string;
  isLearner: boolean;
  clientUrls: string[];
  state: "up" | "unreachable" | "not started";
  report?: Report;
  /** Why an unreachable member has no report. */
  error?: string;
}

export interface Cluster {
  id: string;
  /** The member that served the poll. */
  self: string;
  members: Member[];
  leader?: string;
  /** Why a linearizable read through `self` failed. */
  readError?: string;
  /** Several members have claimed to lead since then, in the same terms. */
  rivals?: { claims: string; since: number };
  time: number;
}

export interface WireMember {
  ID: string;
  name?: string;
  clientURLs?: string[];
  isLearner?: boolean;
}

type WireNumbers = "leader" | "raftTerm" | "raftIndex" | "raftAppliedIndex" | "dbSize" | "dbSizeInUse" | "dbSizeQuota";
type WireStatus = Partial<Record<WireNumbers, string>> & { header: WireHeader; version?: string; errors?: string[] };

/** The response of Inspect.Member. */
export interface WireInspection {
  status?: WireStatus;
  metrics?: string;
  error?: string;
}

const textOf = (base64?: string) => decodeUtf8(fromBase64(base64)) ?? fromBase64(base64);

const LONGEST_NOTICE_SECONDS = 14 * 86_400;

/** A channel plugin may report only the earliest expiry in each file. */
function expiriesOf(metrics: Sample[]): Report["expiries"] {
  const due = named(metrics, "quorate_tls_file_due_timestamp_seconds");
  const ends =
    due.length > 0 ? "quorate_tls_file_expiry_timestamp_seconds" : "quorate_certificate_expiry_timestamp_seconds";
  return named(metrics, ends).map(({ labels, value }) => ({
    dueMs: 1000 * (due.find((one) => one.labels.option === labels.option)?.value ?? value - LONGEST_NOTICE_SECONDS),
    endMs: 1000 * value,
  }));
}

function toReport(status: WireStatus, metrics: Sample[]): Report {
  const isEtcd = named(metrics, "etcd_server_go_version").length > 0;
  const plugins = named(metrics, "quorate_plugin_info").map(({ labels }) => labels.plugin ?? "");
  // An alarm is among the errors, in protobuf's text form.
  const errors = (status.errors ?? []).map((text) => ({ text, alarm: /^(?:memberID:(\d+) +)?alarm:(\w+)/.exec(text) }));
  return {
    leader: status.leader,
    term: Number(status.raftTerm ?? 0),
    committed: Number(status.raftIndex ?? 0),
    applied: Number(status.raftAppliedIndex ?? 0),
    revision: BigInt(status.header.revision ?? 0),
    version:
      named(metrics, "quorate_build_info")[0]?.labels.version ?? `${isEtcd ? "etcd" : "API"} ${status.version ?? ""}`,
    engine: isEtcd ? "bbolt" : (plugins.find((name) => name.startsWith("storage-"))?.slice("storage-".length) ?? ""),
    isEtcd,
    // etcd's quota limits its file, and Quorate's the data.
    used: total(metrics, "quorate_quota_used_bytes") || Number((isEtcd ? status.dbSize : status.dbSizeInUse) ?? 0),
    quota: Math.max(total(metrics, "etcd_server_quota_backend_bytes") || Number(status.dbSizeQuota ?? 0), 0),
    onDisk: Number(status.dbSize ?? 0),
    alarms: errors.flatMap(({ alarm }) => (alarm ? [{ member: alarm[1] ?? "0", type: alarm[2] ?? "" }] : [])),
    errors: errors.flatMap(({ text, alarm }) => (alarm || text === "etcdserver: no leader" ? [] : [text])),
    expiries: expiriesOf(metrics),
    metrics,
    receivedMs: performance.now(),
  };
}

export function toMember(listed: WireMember, response: WireInspection): Member {
  const { ID: id, name = "", clientURLs: clientUrls = [], isLearner = false } = listed;
  const member = { id, name, clientUrls, isLearner };
  if (response.status) {
    return { ...member, state: "up", report: toReport(response.status, parseMetrics(textOf(response.metrics))) };
  }
  const state = name || clientUrls.length > 0 ? "unreachable" : "not started";
  return { ...member, state, error: textOf(response.error) };
}

/** The leader of the latest term that has one. */
export function leaderOf(members: Member[]): string | undefined {
  const reports = members.flatMap(({ report }) => (report?.leader ? [report] : []));
  return reports.sort((a, b) => b.term - a.term)[0]?.leader;
}

export const claimantsOf = (members: Member[]): Member[] => members.filter(({ id, report }) => report?.leader === id);

/** Adds `rivals`, which continue those of the poll `before`. */
export function withRivals(cluster: Cluster, before: Cluster | undefined): Cluster {
  const leaders = claimantsOf(cluster.members);
  if (leaders.length < 2) return cluster;
  const claims = JSON.stringify(leaders.map(({ id, report }) => [id, report?.term]));
  return { ...cluster, rivals: before?.rivals?.claims === claims ? before.rivals : { claims, since: cluster.time } };
}

export const labelOf = (member: Member): string => (member.name ? escapeText(member.name) : formatId(member.id));

export const reportsOf = (cluster: Cluster): Report[] => cluster.members.flatMap(({ report }) => report ?? []);

/** The leader's report, or else that of the member which has committed most. */
export function bestReport(cluster: Cluster): Report | undefined {
  const leader = cluster.members.find(({ id }) => id === cluster.leader);
  return leader?.report ?? reportsOf(cluster).sort((a, b) => b.committed - a.committed)[0];
}

/** The report of the member that is closest to its quota, if any has one. */
export const fullestOf = (cluster: Cluster): Report | undefined =>
  reportsOf(cluster)
    .filter(({ quota }) => quota > 0)
    .sort((a, b) => b.used / b.quota - a.used / a.quota)[0];

/** The committed entries that a member has not applied. */
export const lagOf = (cluster: Cluster, report: Report): number =>
  Math.max((bestReport(cluster)?.committed ?? 0) - report.applied, 0);

/** The version of each plugin, by name. Empty if they are unknown. */
export function pluginsOf({ report }: Member): Map<string, string> {
  const samples = named(report?.metrics ?? [], "quorate_plugin_info");
  return new Map(samples.map(({ labels }) => [labels.plugin ?? "", labels.version ?? ""]));
}

const DEFAULT_PRIORITY = 5;

/** Undefined if it is unknown, or if no member has another than the default. */
export function priorityOf(cluster: Cluster, member: Member): number | undefined {
  const of = ({ report }: Member) => named(report?.metrics ?? [], "quorate_leader_priority")[0]?.value;
  return cluster.members.some((one) => (of(one) ?? DEFAULT_PRIORITY) !== DEFAULT_PRIORITY) ? of(member) : undefined;
}

export function roleOf(cluster: Cluster, member: Member): string {
  if (member.state === "unreachable" || member.state === "not started") return member.state;
  return member.isLearner ? "learner" : member.id === cluster.leader ? "leader" : "follower";
}
