// What needs attention. tools/ctl/status/findings.cc has the same rules, and the reasons for their limits.
// tests/tools/testdata/findings.json tests both.
import { formatCount, formatDate, formatId, formatQuota, formatUse, plural } from "../lib/format";
import { error, type Finding, warning } from "./finding";
import { named, type Sample, total } from "./metrics";
import {
  claimantsOf,
  type Cluster,
  fullestOf,
  labelOf,
  lagOf,
  type Member,
  pluginsOf,
  type Report,
  reportsOf,
} from "./model";
import { checkTls } from "./tls_findings";

export const QUOTA_WARNING = 0.85;
export const MAX_LAG = 5000;
const CONNECTION_PERCENT = 80;
const WATCH_LAG_SECONDS = 10;
const CALL_WAIT_SECONDS = 5;
const WAIT_REASONS = new Map([
  ["engine", ["the storage engine", "Check the member's disk."]],
  ["quota", ["other writes to a prefix that is nearly full", "Raise its quota."]],
]);
const WAIT_FOR_MEMORY = ["memory, because a client reads slowly or not at all", "See who asks for much under Clients."];
const PLUGIN_CALL_SECONDS = 10;
const PLUGIN_FAILING_SECONDS = 10;
const PLUGIN_SLOW_SECONDS = 0.5;
const CLOCK_SECONDS = 2;
const RIVAL_MS = 3000;
const DAY_MS = 86_400_000;
const MAX_OLD_VERSIONS = 100_000;
const [FIRST_COMPACTION_WAIT_MS, NEXT_COMPACTION_WAIT_MS] = [DAY_MS + 7_200_000, 8 * DAY_MS];

const isLeaderless = ({ leader, members }: Cluster) =>
  leader === undefined && members.some(({ isLearner, report }) => !isLearner && report);

const hasLastingRivals = ({ rivals, time }: Cluster) => rivals !== undefined && time - rivals.since >= RIVAL_MS;

function* checkSplit(cluster: Cluster): Generator<Finding> {
  const advice =
    "The cluster may have split into two that take different writes. Delete no data, and follow " +
    "QuorateClusterSplit in docs/operate/runbooks.md.";
  if (hasLastingRivals(cluster)) {
    const leaders = claimantsOf(cluster.members).map(labelOf).join(", ");
    yield error("two-leaders", `Several members lead at once: ${leaders}.`, advice);
  }
  const nameOf = (hex = "") =>
    cluster.members.filter(({ id }) => BigInt(id).toString(16) === hex).map(labelOf)[0] ?? hex;
  for (const member of cluster.members) {
    const conflicts = named(member.report?.metrics ?? [], "quorate_membership_conflict");
    const others = conflicts.map(({ labels }) => nameOf(labels.member)).join(", ");
    const problem = `${labelOf(member)} disagrees with ${others} about who is a member.`;
    if (others) yield { ...error("members-disagree", problem, advice), member: member.id };
  }
}

// Members publish their names after the first election.
function isFounding(cluster: Cluster): boolean {
  return cluster.members.every(({ name, clientUrls }) => !name && clientUrls.length === 0);
}

function* checkQuorum(cluster: Cluster): Generator<Finding> {
  const voters = cluster.members.filter((member) => !member.isLearner);
  const up = voters.filter(({ state }) => state === "up").length;
  const quorum = Math.floor(voters.length / 2) + 1;
  const count = `${up} of ${voters.length} voting members respond, and a quorum is ${quorum}.`;
  if (isLeaderless(cluster)) {
    const advice = isFounding(cluster)
      ? "It is empty, and waits for all of its founders. If it has had data, see docs/operate/recovery.md."
      : up < quorum
        ? "Start the others. If a majority is lost for good, see docs/operate/recovery.md."
        : "If this lasts, check the network between them.";
    yield error("no-leader", "The cluster has no leader and accepts no writes.", `${count} ${advice}`);
  } else if (up < quorum) {
    yield error("no-quorum", count, "Unless the others are unreachable only from here, writes fail.");
  } else if (up === quorum && up < voters.length) {
    yield warning("no-spare", "One more failure would stop the cluster.", count);
  }
  if (voters.length % 2 === 0) {
    const problem = `${voters.length} voting members are no safer than ${voters.length - 1}.`;
    yield warning("even-size", problem, "Add or remove one.");
  }
}

// The ID of the alarm with which a promoted standby seals its source.
const SEAL_ID = String(0x5ea1ed);

function isSealed(cluster: Cluster): boolean {
  const alarms = reportsOf(cluster).flatMap((report) => report.alarms);
  return alarms.some(({ type, member }) => type === "CORRUPT" && member === SEAL_ID);
}

function* checkAlarms(cluster: Cluster): Generator<Finding> {
  const alarms = reportsOf(cluster).flatMap((report) => report.alarms);
  if (isSealed(cluster)) {
    yield error(
      "alarm",
      "A standby has replaced and sealed this cluster.",
      "It refuses writes, linearizable reads and renewals. Move its clients to the new primary, and stop it. Only " +
        "if no other cluster is the primary, as after a restore, run “quoratectl alarm disarm --fence”.",
    );
    return;
  }
  // A fence is an alarm for a random ID.
  const fence = alarms.find(
    ({ type, member }) => type === "CORRUPT" && member !== "0" && !cluster.members.some(({ id }) => id === member),
  );
  if (fence) {
    yield error(
      "alarm",
      `The alarm CORRUPT is active for ${formatId(fence.member)}, which is no member.`,
      "A standby has fenced this cluster, which refuses writes. Do not disarm any alarm: if the standby has taken " +
        "over, there would be two primaries. Run “quoratectl standby status” on the standby; if it is the primary, " +
        "stop this cluster.",
    );
    return;
  }
  for (const type of new Set(alarms.map((alarm) => alarm.type))) {
    const ids = new Set(alarms.filter((alarm) => alarm.type === type).map((alarm) => alarm.member));
    const labels = [...ids].map((id) => cluster.members.filter((m) => m.id === id).map(labelOf)[0] ?? formatId(id));
    const isFull = type === "NOSPACE";
    const advice = isFull
      ? "The cluster accepts only reads and deletes. Raise --quota-backend-bytes, or save a snapshot and then " +
        "delete keys, compact and defragment. Then run “quoratectl alarm disarm”."
      : "The data there may be wrong. Read the member's log before you disarm the alarm.";
    const problem = `The alarm ${type} is active for ${labels.join(", ")}.`;
    yield { ...error("alarm", problem, advice), page: isFull ? "space" : undefined };
  }
}

function explainAbsence(cluster: Cluster, member: Member): Finding {
  const label = labelOf(member);
  if (member.state === "unreachable")
    return error("unreachable", `${label} is unreachable.`, member.error && `Cause: ${member.error}.`);
  if (isFounding(cluster))
    return error("not-started", `The founder ${label} was not reached.`, "Start it, or check its peer URL.");
  const remove = `quoratectl member remove ${formatId(member.id)}`;
  const advice = `Start it, or run “${remove}”. If it is running, its log says why it has no data yet.`;
  const problem = `The member ${label} was added but has not started.`;
  return { ...error("not-started", problem, advice), isError: !member.isLearner };
}

function* checkRaft(cluster: Cluster, member: Member, report: Report): Generator<Finding> {
  const label = labelOf(member);
  const lag = lagOf(cluster, report);
  if (report.leader === undefined) {
    const advice = "Check that it can reach a quorum of the members.";
    if (!isLeaderless(cluster)) yield error("no-leader", `${label} has no leader and accepts no writes.`, advice);
  } else if (report.leader !== cluster.leader) {
    if (!hasLastingRivals(cluster))
      yield warning("old-leader", `${label} is still in term ${report.term}.`, "If this lasts, check its connections.");
  } else if (member.isLearner && lag <= MAX_LAG) {
    const advice = `To give it a vote, run “quoratectl member promote ${formatId(member.id)}”.`;
    yield warning("learner", `${label} is a learner that has caught up.`, advice);
  }
  const hasFailedRead = member.id === cluster.self && report.leader !== undefined && cluster.readError !== undefined;
  if (hasFailedRead && !isSealed(cluster)) {
    // No name, because `quoratectl console` may have sent the read to another of its endpoints.
    const advice = `Cause: ${cluster.readError}. Run “quoratectl status”, which reads through each member.`;
    yield error("read-failed", "A linearizable read failed.", advice);
  }
  if (lag > MAX_LAG) {
    const advice = "If this lasts, check its disk and network.";
    yield warning("lag", `${label} is ${formatCount(lag)} entries behind.`, advice);
  }
}

function* checkHistory(metrics: Sample[], now: number): Generator<Finding> {
  const compacted = Math.max(total(metrics, "etcd_debugging_mvcc_compact_revision"), 0);
  const revisions = total(metrics, "etcd_debugging_mvcc_current_revision") - compacted;
  if (revisions <= total(metrics, "etcd_debugging_mvcc_keys_total") + MAX_OLD_VERSIONS) return;
  const compactsItself = named(metrics, "quorate_auto_compaction")[0]?.value;
  if (compactsItself === 1) return;
  const isFirst = compacted === 0;
  const start = total(metrics, "process_start_time_seconds");
  const last = named(metrics, "etcd_debugging_mvcc_db_compaction_last")[0]?.value;
  if (start === 0 || (!isFirst && last === undefined)) return;
  const since = 1000 * Math.max(start, last ?? 0);
  const isCertain = isFirst && compactsItself === 0;
  if (!isCertain && now - since <= (isFirst ? FIRST_COMPACTION_WAIT_MS : NEXT_COMPACTION_WAIT_MS)) return;
  const when = isFirst ? "has never been compacted" : `has not been compacted since ${formatDate(since)}`;
  const problem = `The history has ${formatCount(revisions)} revisions, and ${when}.`;
  const advice =
    "It grows until the quota is full. Set --auto-compaction-retention, or run “quoratectl compaction” regularly.";
  yield { ...warning("uncompacted", problem, advice), page: "space" };
}

const PREFERRED_REASONS = new Map([
  ["unreachable", "the leader cannot reach it"],
  ["partitioned", "it cannot reach all members that the leader reaches"],
  ["unhealthy", "its disk is slow or full, or it is repairing its data"],
  ["behind", "it does not keep up with the writes"],
  ["moved", "an operator has moved the leadership"],
  ["waiting", "it has not been healthy for long enough"],
  ["busy", "a membership change, a snapshot transfer or a standby's check is under way"],
]);

function* checkPreferred(cluster: Cluster, metrics: Sample[]): Generator<Finding> {
  for (const { labels, value } of named(metrics, "quorate_preferred_leader_wait_seconds")) {
    const member = cluster.members.find(({ id }) => BigInt(id).toString(16) === labels.member);
    const reason = PREFERRED_REASONS.get(labels.reason ?? "");
    if (!member || !reason) continue;
    const problem = `${labelOf(member)} has a higher priority than the leader, but ${reason}.`;
    const advice = value > 0 ? `It can take over in ${formatCount(value)} s at the earliest.` : "";
    yield { ...warning("preferred-leader", problem, advice), member: member.id };
  }
}

function* checkClients(label: string, metrics: Sample[]): Generator<Finding> {
  const open = total(metrics, "quorate_client_connections");
  const limit = total(metrics, "quorate_client_connections_limit");
  if (limit > 0 && 100 * open >= CONNECTION_PERCENT * limit) {
    const problem = `${label} has ${formatCount(open)} client connections, and new ones wait at ${formatCount(limit)}.`;
    yield warning("connections", problem, "Raise its hard limit on open files (LimitNOFILE=, ulimit -Hn).");
  }
  const lag = Math.floor(total(metrics, "quorate_watch_lag_seconds"));
  if (lag >= WATCH_LAG_SECONDS) {
    const problem = `A watch on ${label} has been behind for ${formatCount(lag)} s.`;
    yield warning("watch-lag", problem, "Run “quoratectl top”, and see the column BEHIND.");
  }
  const wait = named(metrics, "quorate_longest_wait_seconds").find(({ value }) => value >= CALL_WAIT_SECONDS);
  if (wait) {
    const [cause = "", advice] = WAIT_REASONS.get(wait.labels.reason ?? "") ?? WAIT_FOR_MEMORY;
    const problem = `A call to ${label} has waited ${formatCount(Math.floor(wait.value))} s for ${cause}.`;
    yield warning("calls-wait", problem, advice);
  }
}

function* checkPrefixQuotas(cluster: Cluster): Generator<Finding> {
  const ofMembers = reportsOf(cluster)
    .filter(({ metrics }) => named(metrics, "quorate_build_info").length > 0)
    .map(({ metrics }) => named(metrics, "quorate_prefix_quota_used_ratio"));
  const ascending = ofMembers.flat().sort((a, b) => a.value - b.value);
  for (const [prefix, { labels, value }] of new Map(ascending.map((sample) => [sample.labels.prefix ?? "", sample]))) {
    if (value < QUOTA_WARNING) continue;
    const effect = labels.enforced !== "true" ? ", which is not enforced" : value >= 1 ? ", and refuses new keys" : "";
    const subject = /^\d+$/.test(prefix) ? `of quota ${prefix}` : prefix;
    const problem = `The prefix ${subject} uses ${formatUse(value, 1)} of its quota${effect}.`;
    yield { ...warning("prefix-quota", problem), page: "space" };
  }
  const byDigest = new Map<string, string[]>();
  for (const member of cluster.members) {
    const digest = named(member.report?.metrics ?? [], "quorate_limits_file_info")[0]?.labels.digest;
    if (digest) byDigest.set(digest, [...(byDigest.get(digest) ?? []), labelOf(member)]);
  }
  if (byDigest.size > 1) {
    const files = [...byDigest].map(([digest, labels]) => `${digest} on ${labels.join(", ")}`).join("; ");
    const problem = `The members have different limits files: ${files}.`;
    yield warning("limits-differ", problem, "Give all the same --limits-file.");
  }
}

function* checkAccess(label: string, metrics: Sample[]): Generator<Finding> {
  for (const [kind, gauge, limit] of [
    ["limited", "quorate_limited_callers", "a limit"],
    ["limited-unenforced", "quorate_limited_callers_unenforced", "an unenforced limit"],
  ] as const) {
    const callers = total(metrics, gauge);
    const problem = `${plural(callers, "caller")} ${callers === 1 ? "is" : "are"} over ${limit} on ${label}.`;
    if (callers > 0) yield { ...warning(kind, problem), page: "clients" };
  }
  if (total(metrics, "quorate_limits_file_invalid") > 0) {
    const advice = "The last valid one is in force. Correct the line that the member's log names.";
    yield warning("limits-file", `The --limits-file of ${label} is invalid.`, advice);
  }
  for (const { labels, value } of named(metrics, "quorate_auth_plugin_call_seconds")) {
    if (value < PLUGIN_CALL_SECONDS) continue;
    const age = formatCount(Math.floor(value));
    const problem = `A call to ${labels.plugin ?? ""} on ${label} has been running for ${age} s, so logins may fail.`;
    yield warning("plugin-hangs", problem, "Check the service behind the plugin, or restart the member.");
  }
  for (const { labels, value } of named(metrics, "quorate_auth_plugin_failing_seconds")) {
    if (value < PLUGIN_FAILING_SECONDS) continue;
    const age = formatCount(Math.floor(value));
    const plugin = labels.plugin ?? "";
    const problem = `Calls to ${plugin} on ${label} have had errors and no success for ${age} s.`;
    yield warning("plugin-fails", problem, "Check the service behind the plugin; the member's log has the error.");
  }
  for (const { labels, value } of named(metrics, "quorate_auth_plugin_latency_seconds")) {
    if (value < PLUGIN_SLOW_SECONDS) continue;
    const problem = `Calls to ${labels.plugin ?? ""} on ${label} take ${value.toFixed(1)} s.`;
    yield warning("plugin-slow", problem, "Logins and new tokens wait for them. Check the service behind the plugin.");
  }
  if (total(metrics, "quorate_root_password_unused") > 0) {
    const problem = `Authentication is off, although ${label} has ETCD_ROOT_PASSWORD.`;
    const advice = "It applies only to a new cluster. Run “quoratectl user add root” and “quoratectl auth enable”.";
    yield warning("root-password-unused", problem, advice);
  }
  if (total(metrics, "quorate_authorizer_inactive") > 0) {
    const problem = `The authorizer plugin of ${label} enforces nothing, because authentication is off.`;
    yield warning("authorizer-inactive", problem, "Run “quoratectl auth enable”.");
  }
}

function* checkClock(label: string, metrics: Sample[]): Generator<Finding> {
  const offsets = named(metrics, "quorate_peer_clock_offset_seconds").map(({ value }) => value);
  const far = offsets.filter((seconds) => Math.abs(seconds) >= CLOCK_SECONDS);
  if (2 * far.length <= offsets.length) return;
  const [seconds = 0] = far;
  const offset = `${formatCount(Math.round(Math.abs(seconds)))} s ${seconds > 0 ? "behind" : "ahead of"}`;
  const advice = "Tokens and certificates may be refused. Synchronize the clocks.";
  yield warning("clock", `The clock of ${label} is ${offset} the others.`, advice);
}

/** The round trip in seconds and whether it is slow, as `from` measures it. */
function linkOf(from: Member, to: Member): { seconds: number; isSlow: boolean } | undefined {
  const metrics = from.report?.metrics ?? [];
  const id = BigInt(to.id).toString(16);
  const seconds = named(metrics, "quorate_peer_round_trip_seconds").find(({ labels }) => labels.member === id)?.value;
  const heartbeat = total(metrics, "quorate_heartbeat_interval_seconds");
  return seconds === undefined ? undefined : { seconds, isSlow: heartbeat > 0 && seconds > heartbeat };
}

function* checkLinks({ members }: Cluster): Generator<Finding> {
  const advice =
    "Writes and linearizable reads may wait for it. Check the network between them, and whether one of them is too " +
    "busy to respond.";
  for (const [index, one] of members.entries()) {
    for (const other of members.slice(index + 1)) {
      const ends = [linkOf(one, other), linkOf(other, one)].flatMap((end) => end ?? []);
      if (!ends[0] || !ends.every(({ isSlow }) => isSlow)) continue;
      const time = `${formatCount(Math.round(1000 * ends[0].seconds))} ms, which is more than the heartbeat interval`;
      yield warning("slow-link", `A round trip between ${labelOf(one)} and ${labelOf(other)} takes ${time}.`, advice);
    }
  }
}

function* checkCopies(cluster: Cluster, member: Member): Generator<Finding> {
  const copies = reportsOf(cluster)
    .flatMap(({ metrics }) => named(metrics, "quorate_member_copy"))
    .filter(({ labels }) => labels.member === BigInt(member.id).toString(16));
  const advice = "Stop it. If the member has moved there, run “quoratectl member update”.";
  for (const address of new Set(copies.map(({ labels }) => labels.address ?? ""))) {
    yield warning("copy", `A copy of ${labelOf(member)} calls from ${address}, and is refused.`, advice);
  }
}

function* checkMember(cluster: Cluster, member: Member, report: Report): Generator<Finding> {
  const label = labelOf(member);
  yield* checkRaft(cluster, member, report);
  for (const text of report.errors) yield error("member-error", `${label} reports: ${text}.`);
  if (report.quota > 0 && report.used >= QUOTA_WARNING * report.quota) {
    const share = `${formatUse(report.used, report.quota)} of its quota of ${formatQuota(report.quota)}`;
    const compact = report.isEtcd ? "Compact and defragment" : "Compact";
    const advice = `${compact}, delete unneeded keys, or raise --quota-backend-bytes.`;
    yield { ...warning("quota", `${label} uses ${share}.`, advice), page: "space" };
  }
  yield* checkClock(label, report.metrics);
  yield* checkClients(label, report.metrics);
  yield* checkAccess(label, report.metrics);
  if (report.metrics.length === 0) {
    yield warning("no-metrics", `Cannot read the metrics of ${label}.`, "Some of its problems may not be shown.");
  }
}

function* checkPlugins({ members }: Cluster): Generator<Finding> {
  const known = members.filter((member) => pluginsOf(member).size > 0);
  const names = [...new Set(known.flatMap((member) => [...pluginsOf(member).keys()]))];
  for (const member of known) {
    const missing = names.filter((name) => name.startsWith("auth-") && !pluginsOf(member).has(name)).join(", ");
    if (!missing) continue;
    const problem = `${labelOf(member)} lacks ${missing}, so it may accept or refuse other requests than the rest.`;
    yield { ...warning("auth-plugins", problem, "Give all members the same auth plugins."), member: member.id };
  }
  for (const release of new Set(known.map(({ report }) => report?.version))) {
    const peers = known.filter(({ report }) => report?.version === release);
    for (const name of names) {
      const versions = [...new Set(peers.flatMap((member) => pluginsOf(member).get(name) ?? []))];
      const problem = `The members have different versions of ${name}: ${versions.join(", ")}.`;
      if (versions.length > 1) yield warning("plugin-versions", problem, "Install the same one, and restart them.");
    }
  }
}

/** Errors come first. */
export function findProblems(cluster: Cluster, now: number): Finding[] {
  const findings = [...checkSplit(cluster), ...checkQuorum(cluster), ...checkAlarms(cluster), ...checkPlugins(cluster)];
  for (const member of cluster.members) {
    const { id, report } = member;
    const own = report ? [...checkMember(cluster, member, report)] : [explainAbsence(cluster, member)];
    own.push(...checkCopies(cluster, member));
    findings.push(...own.map((finding) => ({ ...finding, member: id })));
    if (report && id === cluster.leader) {
      findings.push(...checkHistory(report.metrics, now), ...checkPreferred(cluster, report.metrics));
    }
  }
  findings.push(...checkTls(cluster, now), ...checkPrefixQuotas(cluster), ...checkLinks(cluster));
  const versions = new Set(reportsOf(cluster).flatMap(({ version, metrics }) => (metrics.length > 0 ? version : [])));
  if (versions.size > 1) {
    const problem = `The members run different versions: ${[...versions].join(", ")}.`;
    findings.push(warning("versions", problem, "Finish the upgrade."));
  }
  return findings.sort((a, b) => Number(b.isError) - Number(a.isError));
}

/** As findProblems, but a full store is one problem, although each member reports it and it may raise an alarm. */
export function distinctProblems(cluster: Cluster, now: number): Finding[] {
  const findings = findProblems(cluster, now);
  const full = findings.filter(({ kind }) => kind === "quota");
  const fullest = fullestOf(cluster);
  const first = findings.find(({ kind, page }) => kind === "alarm" && page === "space") ?? full[0];
  if (!fullest || !first || full.length === 0 || (full.length === 1 && first === full[0])) return findings;
  const use = `The store uses ${formatUse(fullest.used, fullest.quota)} of its quota of ${formatQuota(fullest.quota)}.`;
  const merged = { ...first, member: undefined, problem: first.isError ? `${first.problem} ${use}` : use };
  return findings.flatMap((finding) => (finding === first ? merged : full.includes(finding) ? [] : finding));
}
