import "./leases.css";

import { type ReactNode, useState } from "react";

import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatCount, formatDuration, formatLease, plural } from "../lib/format";
import { pauseAfterBytes, useLoad } from "../lib/load";
import { href, type Route } from "../lib/route";
import { Card, Meter, PageHeader, pageOf, Pager, Search } from "../ui/layout";
import { Await, Placeholder } from "../ui/states";
import { findLeases, type Found, listLeases, PAGE_LEASES, parseId, readKeys, readTerm, type Term } from "./leases";

const POLL_MS = 3000;
const PAGE_KEYS = 200;

/**
 * The API cannot divide a list into pages. A longer one is read less often, so that its cost does not grow. The time
 * that a read takes says little of its cost, because it waits behind the calls of all rows.
 */
const AS_LIST = { everyMs: (list: unknown[]) => Math.max(50 * list.length, 5000), isCheap: true };

/** The time is shown as it was read. Counting it down would end leases that are renewed, or that an outage extends. */
function useLease(id: string) {
  const term = useLoad((signal) => readTerm(id, signal), { everyMs: POLL_MS, isCheap: true });
  const hasEnded = term.data !== undefined && term.data.leftSeconds === undefined;
  return { term, keys: useLoad((signal) => readKeys(id, signal), { ...AS_LIST, version: hasEnded }) };
}

function TimeLeft({ term: { leftSeconds: left, grantedSeconds } }: { term: Term }) {
  if (left === undefined) return <span className="badge error">expired or revoked</span>;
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

function LeaseRow({ id, found }: { id: string; found?: Bytes }) {
  const { term, keys } = useLease(id);
  const key = found ?? keys.data?.[0];
  return (
    <tr>
      <th scope="row" className="mono">
        <a href={href("leases", { id: formatLease(id) })}>{formatLease(id)}</a>
      </th>
      <td>{term.data ? <TimeLeft term={term.data} /> : (term.error?.message ?? "…")}</td>
      <td data-label="Keys" className="number">
        {keys.data && formatCount(keys.data.length)}
      </td>
      <td className="ellipsis">{key === undefined ? keys.error?.message : <KeyLink name={key} />}</td>
    </tr>
  );
}

function LeaseTable(props: { title: string; leases: Found["leases"]; children: ReactNode }) {
  return (
    <Card title={props.title}>
      <table className="fixed stacked leases">
        <thead>
          <tr>
            <th>ID</th>
            <th>Time left</th>
            <th className="number narrow">Keys</th>
            <th>First key</th>
          </tr>
        </thead>
        <tbody>
          {props.leases.map(({ id, key }) => (
            <LeaseRow key={id} id={id} found={key} />
          ))}
        </tbody>
      </table>
      {props.children}
    </Card>
  );
}

function AllLeases({ page: parameter }: { page?: string }) {
  const denied = "Listing the leases needs permission to read all of their keys. Search for a key to find its lease.";
  return (
    <Await loaded={useLoad(listLeases, AS_LIST)} denied={denied}>
      {(ids) => {
        const page = pageOf(parameter, PAGE_LEASES, ids.length);
        const leases = ids.slice(page * PAGE_LEASES, (page + 1) * PAGE_LEASES).map((id) => ({ id }));
        return ids.length === 0 ? (
          <Placeholder icon="clock" title="There are no leases">
            A lease deletes its keys when it is not renewed in time.
          </Placeholder>
        ) : (
          <LeaseTable title={plural(ids.length, "lease")} leases={leases}>
            <Pager page={page} size={PAGE_LEASES} total={ids.length} link={(to) => href("leases", { page: `${to}` })} />
          </LeaseTable>
        );
      }}
    </Await>
  );
}

function describeKeys({ keyCount, leases }: Found): string {
  if (keyCount === undefined) return "Your roles do not let you read such a key.";
  if (keyCount === 0) return "No lease has this ID, and no key begins with it.";
  if (keyCount <= PAGE_LEASES) return leases.length > 0 ? "" : `${plural(keyCount, "key")} found, without a lease.`;
  return `Only the first ${PAGE_LEASES} of ${plural(keyCount, "key")} were looked at. Type more of the name.`;
}

function FoundLeases({ search }: { search: Bytes }) {
  // Each denial is a record in the audit log.
  const everyMs = ({ bytes }: Found) => (bytes === undefined ? Infinity : pauseAfterBytes(bytes));
  return (
    <Await loaded={useLoad((signal) => findLeases(search, signal), { key: search, everyMs })}>
      {(found) =>
        found.leases.length === 0 ? (
          <Placeholder icon="search" title="No lease was found">
            {describeKeys(found)}
          </Placeholder>
        ) : (
          <LeaseTable title={`${plural(found.leases.length, "lease")} found`} leases={found.leases}>
            {(found.keyCount ?? 0) > PAGE_LEASES && <p className="padded muted">{describeKeys(found)}</p>}
          </LeaseTable>
        )
      }
    </Await>
  );
}

function LeaseDetails({ id }: { id: string }) {
  const { term, keys } = useLease(id);
  const [shown, setShown] = useState(PAGE_KEYS);
  return (
    <div className="stack">
      <Card title="Time left" aside={<span className="mono">{formatLease(id)}</span>}>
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

export function LeasesPage({ params: { id, page, search = "" } }: Pick<Route, "params">) {
  const decimal = parseId(id ?? "");
  return (
    <>
      <PageHeader title="Leases">{(id || search) && <a href={href("leases")}>All leases</a>}</PageHeader>
      <Search label="Search by key or lease ID" value={search} link={(text) => href("leases", { search: text })} />
      {decimal ? (
        <LeaseDetails key={decimal} id={decimal} />
      ) : id ? (
        <Placeholder icon="warning" title="A lease ID has up to 16 hexadecimal digits" />
      ) : search ? (
        <FoundLeases search={search} />
      ) : (
        <AllLeases page={page} />
      )}
    </>
  );
}
