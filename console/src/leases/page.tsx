import "./leases.css";

import { useCallback, useState } from "react";

import { call } from "../api/session";
import { type Bytes, escapeBytes, fromBase64 } from "../lib/bytes";
import { formatClock, formatCount, formatDuration, formatId, plural } from "../lib/format";
import { useLoad } from "../lib/load";
import { href, type Route } from "../lib/route";
import { useNow } from "../lib/time";
import { Card, Meter, PageHeader, pageOf, Pager } from "../ui/layout";
import { Await, Placeholder } from "../ui/states";

const POLL_MS = 3000;
const PAGE_LEASES = 20;
const PAGE_KEYS = 200;
const LEASES_PER_POLL = 100;

interface WireLease {
  TTL?: string;
  grantedTTL?: string;
  keys?: string[];
}

interface Term {
  /** Undefined if the lease has ended. */
  leftSeconds?: number;
  grantedSeconds: number;
  receivedMs: number;
}

interface Listing {
  ids: string[];
  time: number;
}

async function listLeases(signal: AbortSignal): Promise<Listing> {
  const { leases = [] } = await call<{ leases?: { ID: string }[] }>("lease/leases", {}, signal);
  // The server sorts by expiry, which would make the rows jump with each renewal.
  const ids = leases.map(({ ID }) => ID).sort((a, b) => a.length - b.length || Number(a > b) - Number(a < b));
  return { ids, time: Date.now() };
}

/** The API can only list all leases. A longer list is read less often, so that its cost per second does not grow. */
const listPause = ({ ids }: Listing) => POLL_MS * Math.max(ids.length / LEASES_PER_POLL, 1);

/** Polls the time, but reads the keys only once, because a lease may have very many. */
function useLease(id: string) {
  const loadTerm = useCallback(
    async (signal: AbortSignal): Promise<Term> => {
      const { TTL = 0, grantedTTL = 0 } = await call<WireLease>("lease/timetolive", { ID: id }, signal);
      const leftSeconds = Number(TTL) < 0 ? undefined : Number(TTL);
      return { leftSeconds, grantedSeconds: Number(grantedTTL), receivedMs: performance.now() };
    },
    [id],
  );
  const loadKeys = useCallback(
    async (signal: AbortSignal): Promise<Bytes[]> => {
      const { keys = [] } = await call<WireLease>("lease/timetolive", { ID: id, keys: true }, signal);
      return keys.map((key) => fromBase64(key)).sort();
    },
    [id],
  );
  return { term: useLoad(loadTerm, { everyMs: POLL_MS }), keys: useLoad(loadKeys) };
}

function TimeLeft({ term: { leftSeconds, grantedSeconds, receivedMs } }: { term: Term }) {
  const now = useNow();
  if (leftSeconds === undefined) return <span className="badge error">expired or revoked</span>;
  const left = Math.max(leftSeconds - Math.floor((now - receivedMs) / 1000), 0);
  return (
    <div className="time-left">
      {formatDuration(left)} <span className="muted">of {formatDuration(grantedSeconds)}</span>
      <Meter fraction={left / grantedSeconds} tone={left < grantedSeconds / 5 ? "warning" : ""} />
    </div>
  );
}

const KeyLink = ({ name }: { name: Bytes }) => (
  <a className="mono" href={href("keys", { key: name })}>
    {escapeBytes(name)}
  </a>
);

function LeaseRow({ id }: { id: string }) {
  const { term, keys } = useLease(id);
  const [first] = keys.data ?? [];
  return (
    <tr>
      <td className="mono">
        <a href={href("leases", { id: formatId(id) })}>{formatId(id)}</a>
      </td>
      <td>{term.data ? <TimeLeft term={term.data} /> : (term.error?.message ?? "…")}</td>
      <td className="number">{keys.data && formatCount(keys.data.length)}</td>
      <td className="ellipsis">{first === undefined ? keys.error?.message : <KeyLink name={first} />}</td>
    </tr>
  );
}

function LeaseTable({ ids, time, page: parameter, onRefresh }: Listing & { page?: string; onRefresh: () => void }) {
  if (ids.length === 0) {
    return (
      <Placeholder icon="clock" title="There are no leases">
        A lease deletes its keys when it is not renewed in time.
      </Placeholder>
    );
  }
  const page = pageOf(parameter, PAGE_LEASES, ids.length);
  const age = ids.length > LEASES_PER_POLL && (
    <div className="toolbar">
      <span className="muted">Listed at {formatClock(time)}</span>
      <button className="button" onClick={onRefresh}>
        Refresh
      </button>
    </div>
  );
  return (
    <Card title={plural(ids.length, "lease")} aside={age}>
      <table className="fixed leases">
        <thead>
          <tr>
            <th>ID</th>
            <th>Time left</th>
            <th className="number narrow">Keys</th>
            <th>First key</th>
          </tr>
        </thead>
        <tbody>
          {ids.slice(page * PAGE_LEASES, (page + 1) * PAGE_LEASES).map((id) => (
            <LeaseRow key={id} id={id} />
          ))}
        </tbody>
      </table>
      <Pager page={page} size={PAGE_LEASES} total={ids.length} link={(to) => href("leases", { page: `${to}` })} />
    </Card>
  );
}

function LeaseList({ page }: { page?: string }) {
  const [version, setVersion] = useState(0);
  const denied = "Listing the leases needs permission to read all of their keys. Each key links to its own lease.";
  return (
    <Await loaded={useLoad(listLeases, { everyMs: listPause, version })} denied={denied}>
      {(listing) => <LeaseTable {...listing} page={page} onRefresh={() => setVersion(version + 1)} />}
    </Await>
  );
}

function LeaseDetails({ id }: { id: string }) {
  const { term, keys } = useLease(id);
  const [shown, setShown] = useState(PAGE_KEYS);
  return (
    <div className="stack">
      <Card title="Time left">
        <div className="padded">
          <Await loaded={term}>{(data) => <TimeLeft term={data} />}</Await>
        </div>
      </Card>
      <Card title={keys.data ? plural(keys.data.length, "key") : "Keys"}>
        <Await loaded={keys} denied="The lease has a key that you may not read.">
          {(names) => (
            <div className="padded lease-keys">
              {names.length === 0 && <p className="muted">No key is attached to this lease.</p>}
              {names.slice(0, shown).map((name) => (
                <KeyLink key={name} name={name} />
              ))}
              {names.length > shown && (
                <button className="button" onClick={() => setShown(shown + PAGE_KEYS)}>
                  Show more
                </button>
              )}
            </div>
          )}
        </Await>
      </Card>
    </div>
  );
}

export function LeasesPage({ params: { id, page } }: Pick<Route, "params">) {
  const [, sign, digits] = /^(-?)([0-9a-f]{1,16})$/i.exec(id ?? "") ?? [];
  return (
    <>
      <PageHeader title="Leases">
        {id && <a href={href("leases")}>All leases</a>}
        {digits && <span className="mono">{id}</span>}
      </PageHeader>
      {digits ? (
        <LeaseDetails key={id} id={`${sign ?? ""}${BigInt("0x" + digits)}`} />
      ) : id ? (
        <Placeholder icon="warning" title="A lease ID has up to 16 hexadecimal digits" />
      ) : (
        <LeaseList page={page} />
      )}
    </>
  );
}
