// The quotas of prefixes, the fullest first.
import { QUOTA_WARNING } from "../cluster/findings";
import { formatBytes, formatCount, formatPercent, formatQuota } from "../lib/format";
import { href } from "../lib/route";
import { Card, KeyText, Meter } from "../ui/layout";
import { bytesOf, type Quota } from "./usage";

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
      <td>
        <a href={href("space", { prefix: use.path })}>
          <KeyText name={use.path} />
        </a>
      </td>
      <td className="number">{ofLimit(bytesOf(use), maxBytes, formatBytes, formatQuota)}</td>
      <td className="number">{ofLimit(use.keys, maxKeys, formatCount)}</td>
      <td className="number">
        {isEnforced ? "" : "not enforced, "}
        {formatPercent(share, 1)}
        <Meter fraction={share} tone={share >= QUOTA_WARNING ? "warning" : ""} />
      </td>
    </tr>
  );
}

export function Quotas({ quotas }: { quotas: Quota[] }) {
  const sorted = [...quotas].sort((a, b) => shareOf(b) - shareOf(a));
  return (
    <Card title="Quotas">
      <table className="fixed">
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
