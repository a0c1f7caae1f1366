import "./space.css";

import { permittedRanges } from "../api/auth";
import { escapeBytes } from "../lib/bytes";
import { formatBytes, formatCount, formatPercent, formatRate } from "../lib/format";
import { useLoad } from "../lib/load";
import { covers, prefixRange } from "../lib/ranges";
import { href, type Route } from "../lib/route";
import { Breadcrumbs, Card, KeyText, Meter, PageHeader, Stat } from "../ui/layout";
import { Await, Placeholder } from "../ui/states";
import { Quotas, StoreQuota } from "./quotas";
import { colourOf, linkOf, nameOf, Treemap } from "./treemap";
import { bytesOf, mostWritten, NAMED_PARTS, partsOf, type Scan, scanUsage, type UsageNode } from "./usage";

const WRITTEN_ROWS = 5;
const [MEASURE_MS, SCAN_MS] = [2000, 5000];

function Largest({ root }: { root: UsageNode }) {
  return (
    <Card title="Largest">
      <table className="fixed">
        <thead>
          <tr>
            <th>Name</th>
            <th className="number narrow">Keys</th>
            <th className="number narrow">Current</th>
            <th className="number narrow">History</th>
            <th className="number share">Share</th>
          </tr>
        </thead>
        <tbody>
          {partsOf(root, NAMED_PARTS).map((part, i) => (
            <tr key={i}>
              <td className="ellipsis" title={escapeBytes(part.path)}>
                <span className="swatch" style={colourOf(part, i)} />
                <a className={part.kind === "rest" ? "muted" : "mono"} href={linkOf(part)}>
                  {nameOf(part, root.path)}
                </a>
              </td>
              <td className="number">{formatCount(part.keys)}</td>
              <td className="number">{formatBytes(part.current)}</td>
              <td className="number">{formatBytes(part.history)}</td>
              <td className="number">{formatPercent(bytesOf(part), bytesOf(root))}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}

function Written({ scan: { root, seconds }, kind }: { scan: Scan; kind: "prefix" | "key" }) {
  const nodes = seconds ? mostWritten(root, kind).slice(0, WRITTEN_ROWS) : [];
  return (
    <Card title={kind === "prefix" ? "Most written prefixes" : "Most written keys"}>
      <div className="written">
        {nodes.length === 0 && (
          <p className="muted">{seconds ? `No writes in the last ${Math.round(seconds)} s.` : "Measuring…"}</p>
        )}
        {nodes.map(({ path, writes }) => (
          <div key={path}>
            <a href={href("keys", { [kind]: path, view: "live" })}>{path ? <KeyText name={path} /> : "(no prefix)"}</a>
            <span className="number">{formatRate(writes / (seconds ?? 1))}</span>
            <Meter fraction={writes / root.writes} />
          </div>
        ))}
      </div>
    </Card>
  );
}

function Report({ scan }: { scan: Scan }) {
  const { root, seconds } = scan;
  if (bytesOf(root) === 0) return <Placeholder icon="space" title="Nothing is stored here" />;
  const legend = (
    <span className="muted key">
      <span className="swatch current" /> Current <span className="swatch history" /> History
    </span>
  );
  return (
    <div className="stack">
      <StoreQuota usage={scan} />
      <div className="stats">
        <Stat label="Current" value={formatBytes(root.current)} note={formatPercent(root.current, bytesOf(root))} />
        <Stat label="History" value={formatBytes(root.history)} note={formatPercent(root.history, bytesOf(root))} />
        <Stat label="Keys" value={formatCount(root.keys)} />
        <Stat label="Writes" value={seconds ? formatRate(root.writes / seconds) : "–"} />
      </div>
      <Card title="Bytes by prefix" aside={legend}>
        <Treemap root={root} />
      </Card>
      <div className="space-lists">
        <Largest root={root} />
        <div className="stack">
          <Written scan={scan} kind="prefix" />
          <Written scan={scan} kind="key" />
        </div>
      </div>
      {scan.quotas.length > 0 && <Quotas quotas={scan.quotas} />}
    </div>
  );
}

/** The prefixes that the user may look at instead. */
function ReadablePrefixes() {
  const { readable = [] } = useLoad(permittedRanges).data ?? {};
  const prefixes = readable
    .map(({ begin }) => begin)
    .filter((begin) => begin !== "\0" && covers(readable, prefixRange(begin)));
  return (
    <>
      This needs permission to read the whole prefix, or the role quorate:monitor.
      {prefixes.length > 0 && " You may look at:"}
      {prefixes.map((prefix) => (
        <p key={prefix}>
          <a className="mono" href={href("space", { prefix })}>
            {escapeBytes(prefix)}
          </a>
        </p>
      ))}
    </>
  );
}

export function SpacePage({ params: { prefix = "" } }: Pick<Route, "params">) {
  const loaded = useLoad<Scan>((signal, previous) => scanUsage(prefix, signal, previous), {
    key: prefix,
    everyMs: ({ seconds }) => (seconds ? SCAN_MS : MEASURE_MS),
  });
  return (
    <>
      <PageHeader title="Space">
        {prefix && (
          <>
            <a href={href("space")}>All keys</a>
            <span className="grow">
              <Breadcrumbs path={prefix} link={(parent) => href("space", { prefix: parent })} />
            </span>
            <a className="button" href={href("keys", { prefix })}>
              Browse these keys
            </a>
          </>
        )}
      </PageHeader>
      {loaded.error?.isUnsupported ? (
        <Placeholder icon="space" title="This server cannot sum sizes by prefix">
          It lacks the call Inspect.Usage, which etcd does not have.
        </Placeholder>
      ) : (
        <Await loaded={loaded} denied={<ReadablePrefixes />}>
          {(scan) => <Report scan={scan} />}
        </Await>
      )}
    </>
  );
}
