// What needs attention. The rules and limits are those of `quoratectl status` (tools/ctl/status/findings.cc).
import { formatBytes, formatCount, formatId, formatPercent } from "../lib/format";
import { type Cluster, labelOf, lagOf, type Member, type Report, reportsOf } from "./model";

export const QUOTA_WARNING = 0.85;
export const MAX_LAG = 5000;
const EXPIRY_WARNING_MS = 14 * 86_400_000;

export interface Finding {
  /** Something does not work now. Otherwise it is a warning. */
  isError: boolean;
  problem: string;
  advice: string;
  /** The Space page helps with it. */
  concernsSpace?: boolean;
}

const error = (problem: string, advice = ""): Finding => ({ isError: true, problem, advice });
const warning = (problem: string, advice = ""): Finding => ({ isError: false, problem, advice });

function* checkQuorum(cluster: Cluster): Generator<Finding> {
  const voters = cluster.members.filter((member) => !member.isLearner);
  const up = voters.filter(({ state }) => state === "up" || state === "older release").length;
  const quorum = Math.floor(voters.length / 2) + 1;
  const count = `${up} of ${voters.length} voting members respond, and a quorum is ${quorum}.`;
  if (cluster.leader === undefined) {
    const advice = up < quorum ? "Start the others." : "If this lasts, check the network between them.";
    yield error("The cluster has no leader and accepts no writes.", `${count} ${advice}`);
  } else if (up < quorum) {
    yield error(count, "Unless the others are unreachable only from here, writes fail.");
  } else if (up === quorum && up < voters.length) {
    yield warning("One more failure would stop the cluster.", count);
  }
  if (voters.length % 2 === 0) {
    const problem = `${voters.length} voting members tolerate no more failures than ${voters.length - 1}.`;
    yield warning(problem, "Add or remove one.");
  }
}

function* checkAlarms(cluster: Cluster): Generator<Finding> {
  const alarms = reportsOf(cluster).flatMap((report) => report.alarms);
  // A fence is an alarm for a random ID.
  const fence = alarms.find(
    ({ type, member }) => type === "CORRUPT" && member !== "0" && !cluster.members.some(({ id }) => id === member),
  );
  if (fence) {
    yield error(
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
    const concernsSpace = type === "NOSPACE";
    const advice = concernsSpace
      ? "The cluster accepts only reads and deletes. Delete keys, compact and defragment, or raise " +
        "--quota-backend-bytes. Then run “quoratectl alarm disarm”."
      : "The data there may be wrong. Read the member's log before you disarm the alarm.";
    yield { ...error(`The alarm ${type} is active for ${labels.join(", ")}.`, advice), concernsSpace };
  }
}

function explainAbsence(member: Member): Finding {
  const label = labelOf(member);
  if (member.state === "unreachable")
    return error(`${label} is unreachable.`, member.error && `Cause: ${member.error}.`);
  if (member.state === "older release") return warning(`${label} runs an older release.`, "Finish the upgrade.");
  const remove = `quoratectl member remove ${formatId(member.id)}`;
  const advice = `Start it, or run “${remove}”. If it is running, its log says why it has no data yet.`;
  return { ...error(`The member ${label} was added but has not started.`, advice), isError: !member.isLearner };
}

function* checkMember(cluster: Cluster, member: Member, report: Report, now: number): Generator<Finding> {
  const label = labelOf(member);
  const lag = lagOf(cluster, report);
  if (report.leader === undefined && cluster.leader !== undefined) {
    yield error(`${label} has no leader and accepts no writes.`, "Check that it can reach a quorum of the members.");
  } else if (report.leader !== cluster.leader) {
    yield warning(`${label} is still in term ${report.term}.`, "If this lasts, check its connections.");
  }
  if (lag > MAX_LAG) {
    yield warning(`${label} is ${formatCount(lag)} entries behind.`, "If this lasts, check its disk and network.");
  } else if (member.isLearner) {
    const advice = `To give it a vote, run “quoratectl member promote ${formatId(member.id)}”.`;
    yield warning(`${label} is a learner that has caught up.`, advice);
  }
  for (const text of report.errors) yield error(`${label} reports: ${text}.`);
  if (report.quota > 0 && report.used >= QUOTA_WARNING * report.quota) {
    const share = `${formatPercent(report.used, report.quota)} of its quota of ${formatBytes(report.quota)}`;
    const advice = `Compact${report.isEtcd ? " and defragment" : ""}, delete keys, or raise --quota-backend-bytes.`;
    yield { ...warning(`${label} uses ${share}.`, advice), concernsSpace: true };
  }
  const expiry = report.certificateExpiryMs;
  if (expiry !== undefined && expiry < now + EXPIRY_WARNING_MS) {
    const when = `${expiry <= now ? "expired" : "expires"} on ${new Date(expiry).toISOString().slice(0, 10)}`;
    yield { ...warning(`A certificate of ${label} ${when}.`, "Replace it."), isError: expiry <= now };
  }
}

/** Errors come first. */
export function findProblems(cluster: Cluster, now: number): Finding[] {
  const findings = [...checkQuorum(cluster), ...checkAlarms(cluster)];
  for (const member of cluster.members) {
    findings.push(...(member.report ? checkMember(cluster, member, member.report, now) : [explainAbsence(member)]));
  }
  const versions = new Set(reportsOf(cluster).flatMap(({ version, metrics }) => (metrics.length > 0 ? version : [])));
  if (versions.size > 1) {
    findings.push(warning(`The members run different versions: ${[...versions].join(", ")}.`, "Finish the upgrade."));
  }
  return findings.sort((a, b) => Number(b.isError) - Number(a.isError));
}
