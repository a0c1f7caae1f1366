import "./cluster.css";

import {
  formatBytes,
  formatCount,
  formatDate,
  formatId,
  formatLatency,
  formatQuota,
  formatRate,
  formatUse,
} from "../lib/format";
import { href } from "../lib/route";
import { Card, Meter, PageHeader, Stat } from "../ui/layout";
import { Await, Notice } from "../ui/states";
import { LiveChart, type Series } from "./chart";
import { Diagram } from "./diagram";
import { distinctProblems, MAX_LAG, QUOTA_WARNING } from "./findings";
import { named, total } from "./metrics";
import { bestReport, type Cluster, labelOf, lagOf, type Member, priorityOf, reportsOf, roleOf } from "./model";
import { useMonitor } from "./monitor";
import { Plugins } from "./plugins";

const RATE: Series[] = [
  { label: "Writes", field: "writes" },
  { label: "Reads", field: "reads" },
];
const LATENCY: Series[] = [
  { label: "Mean", field: "meanLatency" },
  { label: "p99", field: "p99Latency" },
  { label: "Sync p99", field: "p99Sync" },
];
const SIZE: Series[] = [
  { label: "In use", field: "used" },
  { label: "On disk", field: "onDisk" },
];
const ROLE_TONES: Partial<Record<string, string>> = {
  leader: "accent",
  unreachable: "error",
  "not started": "warning",
};
const LINKS = { space: "See what holds the space", clients: "See which callers" };

function Findings({ cluster }: { cluster: Cluster }) {
  const findings = distinctProblems(cluster, Date.now());
  if (findings.length === 0) return <Notice tone="good">Nothing needs attention.</Notice>;
  return (
    <div className="findings">
      {findings.map(({ isError, problem, advice, page }, i) => (
        <Notice key={i} tone={isError ? "error" : "warning"}>
          <strong>{problem}</strong> {advice} {page && <a href={href(page)}>{LINKS[page]}</a>}
        </Notice>
      ))}
    </div>
  );
}

/** A promoted standby works like any other cluster. Only gRPC clients can ask a member for the source's URLs. */
function Standby({ cluster }: { cluster: Cluster }) {
  const metrics = bestReport(cluster)?.metrics ?? [];
  const role = named(metrics, "quorate_standby_role").find(({ value }) => value > 0)?.labels.role;
  if (role === undefined || role === "primary") return null;
  return (
    <Notice tone="info">
      <strong>This cluster is a standby.</strong> Role: {role}. Lag:{" "}
      {formatCount(total(metrics, "quorate_standby_lag_revisions"))} revisions,{" "}
      {Math.floor(total(metrics, "quorate_standby_lag_seconds"))} s. <code>quoratectl status</code> names its source.
    </Notice>
  );
}

function Summary({ cluster }: { cluster: Cluster }) {
  const report = bestReport(cluster);
  if (!report) return null;
  const { revision, term, used, quota, metrics } = report;
  const watches = reportsOf(cluster).reduce(
    (sum, one) => sum + total(one.metrics, "etcd_debugging_mvcc_watcher_total"),
    0,
  );
  const expiry = Math.min(...reportsOf(cluster).flatMap(({ expiries }) => expiries.map(({ endMs }) => endMs)));
  const known = (value: number) => (metrics.length > 0 ? formatCount(value) : "–");
  return (
    <div className="stats">
      <Stat label="Keys" value={known(total(metrics, "etcd_debugging_mvcc_keys_total"))} />
      <Stat label="Revision" value={formatCount(revision)} note={`term ${term}`} />
      <Stat label="Size" value={formatBytes(used)} note={quota > 0 ? `${formatUse(used, quota)} of quota` : ""} />
      <Stat label="Watches" value={known(watches)} />
      {expiry < Infinity && <Stat label="Next certificate expiry" value={formatDate(expiry)} />}
    </div>
  );
}

function MemberRow({ cluster, member }: { cluster: Cluster; member: Member }) {
  const { report } = member;
  const role = roleOf(cluster, member);
  const lag = report && lagOf(cluster, report);
  const share = report && report.quota > 0 ? report.used / report.quota : 0;
  const priority = priorityOf(cluster, member);
  return (
    <tr>
      <th scope="row" title={member.clientUrls.join(", ")}>
        {labelOf(member)}
        <small className="muted mono">{formatId(member.id)}</small>
      </th>
      <td data-label="Role">
        <span className={`badge ${ROLE_TONES[role] ?? ""}`}>{role}</span>
        {priority !== undefined && <small className="muted"> priority&nbsp;{priority}</small>}
      </td>
      <td data-label="Lag" className={`number ${lag && lag > MAX_LAG ? "text-warning" : ""}`}>
        {lag === undefined ? "–" : formatCount(lag)}
      </td>
      <td data-label="Engine">{report?.engine || "–"}</td>
      <td data-label="Version">{report?.version ?? "–"}</td>
      <td data-label="Quota" className="usage">
        {report ? formatBytes(report.used) : "–"}
        {report && report.quota > 0 && (
          <>
            <span className="muted"> / {formatQuota(report.quota)}</span>
            <Meter fraction={share} tone={share >= QUOTA_WARNING ? "warning" : ""} />
          </>
        )}
      </td>
    </tr>
  );
}

function Members({ cluster }: { cluster: Cluster }) {
  return (
    <Card title="Members">
      <div className="members">
        <Diagram cluster={cluster} />
        <table className="stacked">
          <thead>
            <tr>
              <th>Name</th>
              <th>Role</th>
              <th className="number" title="Committed log entries that the member has not applied">
                Lag
              </th>
              <th>Engine</th>
              <th>Version</th>
              <th>Quota</th>
            </tr>
          </thead>
          <tbody>
            {cluster.members.map((member) => (
              <MemberRow key={member.id} cluster={cluster} member={member} />
            ))}
          </tbody>
        </table>
      </div>
    </Card>
  );
}

export function ClusterPage() {
  const loaded = useMonitor();
  const { data, error } = loaded;
  return (
    <>
      <PageHeader title="Cluster">{data && <span className="muted mono">{formatId(data.cluster.id)}</span>}</PageHeader>
      <Await loaded={loaded}>
        {({ cluster, history }) => (
          <div className={`stack ${error ? "stale" : ""}`}>
            {!error && <Findings cluster={cluster} />}
            <Standby cluster={cluster} />
            <Summary cluster={cluster} />
            <Members cluster={cluster} />
            <div className="charts">
              <LiveChart title="Rate" series={RATE} format={formatRate} history={history} />
              <LiveChart title="Latency" series={LATENCY} format={formatLatency} history={history} />
              <LiveChart title="Size" series={SIZE} format={formatBytes} history={history} />
            </div>
            <Plugins cluster={cluster} />
          </div>
        )}
      </Await>
    </>
  );
}
