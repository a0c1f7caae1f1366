import { escapeBytes } from "../lib/bytes";
import { formatBytes, formatCount, formatDuration, formatLatency } from "../lib/format";
import { ALL_KEYS } from "../lib/ranges";
import { href } from "../lib/route";
import { Card, KeyText } from "../ui/layout";
import type { Count, Entry, Load } from "./load";

const COMPACT = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

function formatNumber(value: number): string {
  if (value >= 10_000) return COMPACT.format(value);
  return formatCount(value >= 10 ? Math.round(value) : Number(value.toPrecision(value < 1 ? 1 : 2)));
}

// The largest unit alone, for the narrow column.
const formatTime = (ns: number) =>
  ns < 1000e9
    ? formatLatency(ns / 1e9)
    : formatDuration(ns / 1e9)
        .split(" ", 2)
        .join(" ");

const COLUMNS: { count: Count; label: string; meaning: string; format?: (value: number) => string }[] = [
  { count: "calls", label: "Calls", meaning: "Unary calls, and requests on streams" },
  { count: "reads", label: "Reads", meaning: "Calls that a limit counts as reads" },
  { count: "writes", label: "Writes", meaning: "Calls that a limit counts as writes" },
  { count: "bytes", label: "Bytes", meaning: "Of requests, responses and events", format: formatBytes },
  { count: "scanned_keys", label: "Scanned", meaning: "Keys scanned" },
  { count: "watches", label: "Watches", meaning: "Watches that are open now" },
  { count: "events", label: "Events", meaning: "Events sent to watches" },
  { count: "lease_grants", label: "Leases", meaning: "Leases granted" },
  { count: "time_ns", label: "Time", meaning: "From request to response, summed", format: formatTime },
  { count: "limited", label: "Limited", meaning: "Calls that a limit has delayed or refused, or would if enforced" },
  { count: "behind", label: "Behind", meaning: "Open watches that have not caught up for a second or more" },
];

/** These counts describe the present, so they are not divided by the window. */
const GAUGES: Count[] = ["watches", "behind"];

function Caller({ entry: { caller, isAddress } }: { entry: Entry }) {
  if (caller === "") return <span className="muted">(unknown)</span>;
  return (
    <>
      <span className="ellipsis" title={escapeBytes(caller)}>
        <bdi>{escapeBytes(caller)}</bdi>
      </span>
      {isAddress && <span className="badge">address</span>}
    </>
  );
}

// As a search, because the tree has no level for a prefix that was cut or is a whole key.
function Prefix({ entry: { prefix } }: { entry: Entry }) {
  if (prefix === "") return <span className="muted">(no prefix)</span>;
  if (prefix === ALL_KEYS.begin) return <a href={href("keys")}>(all keys)</a>;
  return (
    <a href={href("keys", { search: prefix })}>
      <KeyText name={prefix} />
    </a>
  );
}

function Cells({ entry, seconds }: { entry: Entry; seconds: number }) {
  return COLUMNS.map(({ count, label, format = formatNumber }) => {
    const value = Number(entry.counts[count] ?? 0) / (GAUGES.includes(count) ? 1 : seconds || 1);
    return (
      <td key={count} data-label={label} className={value === 0 ? "number muted" : "number"}>
        {value === 0 ? "0" : format(value)}
      </td>
    );
  });
}

interface TableProps {
  kind: "callers" | "prefixes";
  load: Load;
  order?: Count;
  link: (order?: Count) => string;
}

export function LoadTable({ kind, load, order, link }: TableProps) {
  const isCallers = kind === "callers";
  const [Name, Partner] = isCallers ? [Caller, Prefix] : [Prefix, Caller];
  const unit = load.seconds > 0 ? `Per second over the last ${load.seconds} s` : "Since each member's start";
  const heading = (count: Count | undefined, label: string, meaning: string) => (
    <th key={label} className={count} aria-sort={count === order ? "descending" : undefined}>
      <a href={link(count)} title={meaning}>
        {label}
      </a>
    </th>
  );
  return (
    <Card
      title={isCallers ? "Callers" : "Prefixes"}
      aside={<small className="muted">{unit}. Watches and Behind are current counts.</small>}
    >
      <div className="load">
        <table className="fixed stacked">
          <thead>
            <tr>
              {heading(
                undefined,
                isCallers ? "Caller, by cost" : "Prefix, by cost",
                "Sort by an estimate of the cost, from all counts",
              )}
              {COLUMNS.map(({ count, label, meaning }) => heading(count, label, meaning))}
            </tr>
          </thead>
          <tbody>
            {load[kind].map((entry) => (
              <tr key={`${entry.isOther} ${isCallers ? `${entry.isAddress} ${entry.caller}` : entry.prefix}`}>
                <th scope="row">
                  <div>
                    {entry.isOther ? <span className="muted">(other)</span> : <Name entry={entry} />}
                    {isCallers && Number(entry.counts.limited) > 0 && <span className="badge warning">limited</span>}
                  </div>
                  {(isCallers ? entry.prefix : entry.caller) !== "" && (
                    <div className="muted">
                      <span>{isCallers ? "most on" : "most by"}</span>
                      <Partner entry={entry} />
                    </div>
                  )}
                </th>
                <Cells entry={entry} seconds={load.seconds} />
              </tr>
            ))}
          </tbody>
          <tfoot>
            <tr>
              <th scope="row" title="Also of those that are not listed">
                Total
              </th>
              <Cells entry={load.total} seconds={load.seconds} />
            </tr>
          </tfoot>
        </table>
      </div>
    </Card>
  );
}
