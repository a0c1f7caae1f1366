// The quota of the store, and those of prefixes.
import { QUOTA_WARNING } from "../cluster/findings";
import { fullestOf, reportsOf } from "../cluster/model";
import { useMonitor } from "../cluster/monitor";
import { formatBytes, formatCount, formatQuota, formatUse } from "../lib/format";
import { href } from "../lib/route";
import { Card, KeyText, Meter } from "../ui/layout";
import { bytesOf, type Quota, type Usage } from "./usage";

const fraction = (used: number, limit: number) => (limit === 0 ? 1 : Math.max(used / limit, 0));
const shareOf = ({ use, maxBytes, maxKeys }: Quota) =>
  Math.max(fraction(bytesOf(use), maxBytes), fraction(use.keys, maxKeys));
const ofLimit = (used: number, limit: number, format: (value: number) => string, formatLimit = format) =>
  limit < 0 ? format(used) : `${format(used)} of ${formatLimit(limit)}`;

function QuotaRow({ quota }: { quota: Quota }) {
  const { use, maxBytes, maxKeys, isEnforced } = quota;
  const share = shareOf(quota);
  return (
    <tr>
      <th scope="row">
        <a href={href("space", { prefix: use.path })}>
          <KeyText name={use.path} />
        </a>
      </th>
      <td data-label="Size" className="number">
        {ofLimit(bytesOf(use), maxBytes, formatBytes, formatQuota)}
      </td>
      <td data-label="Keys" className="number">
        {ofLimit(use.keys, maxKeys, formatCount)}
      </td>
      <td data-label="Used" className="number">
        {isEnforced ? "" : "not enforced, "}
        {formatUse(share, 1)}
        <Meter fraction={share} tone={share >= QUOTA_WARNING ? "warning" : ""} />
      </td>
    </tr>
  );
}

/** The fullest first. */
export function Quotas({ quotas }: { quotas: Quota[] }) {
  const sorted = [...quotas].sort((a, b) => shareOf(b) - shareOf(a));
  return (
    <Card title="Quotas of prefixes">
      <table className="fixed stacked quotas">
        <thead>
          <tr>
            <th>Prefix</th>
            <th className="number">Size</th>
            <th className="number">Keys</th>
            <th className="number">Used</th>
          </tr>
        </thead>
        <tbody>
          {sorted.map((quota) => (
            <QuotaRow key={quota.use.path} quota={quota} />
          ))}
        </tbody>
      </table>
    </Card>
  );
}

/** `usage` may be that of a prefix, whose history is only a part of what a compaction frees. */
export function StoreQuota({ usage: { root, revision } }: { usage: Usage }) {
  const cluster = useMonitor().data?.cluster;
  const report = cluster && fullestOf(cluster);
  if (!report) return null;
  const { used, quota } = report;
  const hasAlarm = reportsOf(cluster).some(({ alarms }) => alarms.some(({ type }) => type === "NOSPACE"));
  const tone = hasAlarm ? "error" : used >= QUOTA_WARNING * quota ? "warning" : "";
  if (root.path !== "" && tone === "") return null;
  return (
    <Card title="Quota" aside={hasAlarm && <span className="badge error">NOSPACE: writes are refused</span>}>
      <div className="padded store-quota">
        <div>
          The store uses {formatBytes(used)} of {formatQuota(quota)} (<strong>{formatUse(used, quota)}</strong>).
          <Meter fraction={used / quota} tone={tone} />
        </div>
        <p>
          A compaction would free {formatBytes(root.history)}
          {root.path !== "" && " in this prefix"}.{" "}
          {tone !== "" &&
            (root.history > 0
              ? "It removes the history of all keys for good, so save a snapshot first:"
              : "Delete keys and then compact, or raise --quota-backend-bytes.")}
        </p>
        {tone !== "" && root.history > 0 && <p className="mono subject">quoratectl compaction --physical {revision}</p>}
        {hasAlarm && (
          <p>
            Once there is space, allow writes again with <code>quoratectl alarm disarm</code>.
          </p>
        )}
      </div>
    </Card>
  );
}
