import "./space.css";

import { useMemo } from "react";

import { Code } from "../api/error";
import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatBytes, formatCount, formatPercent, formatRate } from "../lib/format";
import { useLoad } from "../lib/load";
import { href, type Route } from "../lib/route";
import { pause } from "../lib/time";
import { Breadcrumbs, Card, KeyText, Meter, PageHeader, Stat } from "../ui/layout";
import { Await, Placeholder } from "../ui/states";
import { Quotas } from "./quotas";
import { colourOf, linkOf, nameOf, Treemap } from "./treemap";
import { bytesOf, mostWritten, NAMED_PARTS, partsOf, readUsage, type Usage, type UsageNode } from "./usage";

const WRITTEN_ROWS = 5;

/** `seconds` is the time in which the writes were counted. The first scan counts none. */
type Scan = Usage & { seconds?: number };

/** Each call of the result scans once, after a pause that keeps the member's share of time for scans below a tenth. */
function scanner(prefix: Bytes): (signal: AbortSignal) => Promise<Scan> {
  let last: { revision: string; startMs: number; pauseMs: number } | undefined;
  return async (signal) => {
    if (last) await pause(last.pauseMs, signal);
    const startMs = performance.now();
    const usage = await readUsage(prefix, last?.revision, signal);
    const seconds = last && (startMs - last.startMs) / 1000;
    const pauseMs = Math.max(last ? 5000 : 2000, 10 * (performance.now() - startMs));
    last = { revision: usage.revision, startMs, pauseMs };
    return { ...usage, seconds };
  };
}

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
  const nodes = mostWritten(root, kind).slice(0, WRITTEN_ROWS);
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

export function SpacePage({ params: { prefix = "" } }: Pick<Route, "params">) {
  const load = useMemo(() => scanner(prefix), [prefix]);
  const loaded = useLoad(load, { everyMs: 0 });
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
      {loaded.error?.code === Code.unimplemented ? (
        <Placeholder icon="space" title="This server cannot sum sizes by prefix">
          It lacks the call Inspect.Usage, which etcd does not have.
        </Placeholder>
      ) : (
        <Await loaded={loaded} denied="This page needs the role root.">
          {(scan) => <Report scan={scan} />}
        </Await>
      )}
    </>
  );
}
