import { useCallback, useState } from "react";

import { list, type Listing } from "../api/kv";
import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatBytes, formatCount, plural } from "../lib/format";
import { useLoad } from "../lib/load";
import { clip, covers, type KeyRange, prefixRange } from "../lib/ranges";
import { readSize } from "../space/usage";
import { Icon } from "../ui/icon";
import { Breadcrumbs, Tabs } from "../ui/layout";
import { RangeLink } from "../ui/range";
import { Await, Placeholder } from "../ui/states";
import { useKeys } from "./context";
import { DeletePrefixDialog } from "./delete";
import { Editor } from "./editor";
import { LiveView } from "./live";

const LISTED = 50;
/** A size costs a scan of the index, so larger prefixes are left to the Space page. */
const MAX_SIZED = 100_000;

function KeyTable({ prefix, listing: { keys, count } }: { prefix: Bytes; listing: Listing }) {
  const { link } = useKeys();
  // What the user has typed may be the name of a deleted key, which no listing has.
  const history = prefix !== "" && keys[0]?.key !== prefix && (count === 0 || !prefix.endsWith("/")) && (
    <a href={link({ key: prefix, view: "history" })}>Look for a deleted key of this name</a>
  );
  if (count === 0)
    return (
      <Placeholder icon="key" title="There are no keys here">
        {history}
      </Placeholder>
    );
  return (
    <>
      <table className="fixed">
        <thead>
          <tr>
            <th>Key</th>
            <th className="number narrow">Version</th>
            <th className="number narrow">Revision</th>
          </tr>
        </thead>
        <tbody>
          {keys.map(({ key, version, modRevision }) => (
            <tr key={key}>
              <td className="mono ellipsis">
                <a href={link({ key })}>{escapeBytes(key.slice(prefix.lastIndexOf("/") + 1) || key)}</a>
              </td>
              <td className="number">{formatCount(version)}</td>
              <td className="number">{formatCount(modRevision)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {count > keys.length && (
        <p className="muted footnote">The tree has the other {plural(count - keys.length, "key")}.</p>
      )}
      {history && <p className="footnote">{history}</p>}
    </>
  );
}

function Restricted({ parts }: { parts: KeyRange[] }) {
  if (parts.length === 0) {
    return (
      <Placeholder icon="lock" title="Permission denied">
        Your roles do not let you read these keys.
      </Placeholder>
    );
  }
  return (
    <Placeholder icon="lock" title="You may read only some of these keys">
      {parts.slice(0, LISTED).map((range) => (
        <p key={range.begin}>
          <RangeLink range={range} />
        </p>
      ))}
    </Placeholder>
  );
}

function Size({ prefix }: { prefix: Bytes }) {
  const load = useCallback((signal: AbortSignal) => readSize(prefix, signal), [prefix]);
  const { data } = useLoad(load, { version: useKeys().version });
  return data ? <span title="Without history">{formatBytes(data)}</span> : null;
}

export function PrefixPane({ prefix, view }: { prefix: Bytes; view?: string }) {
  const { link, readable, writable, isRoot, version } = useKeys();
  const [isDeleting, setDeleting] = useState(false);
  const isReadable = covers(readable, prefixRange(prefix));
  const load = useCallback(
    async (signal: AbortSignal) => (isReadable ? list(prefixRange(prefix), LISTED, signal) : undefined),
    [prefix, isReadable],
  );
  const listing = useLoad(load, { version });
  return (
    <>
      <header>
        <div>
          <h2>{prefix ? <Breadcrumbs path={prefix} link={(parent) => link({ prefix: parent })} /> : "All keys"}</h2>
          <p className="muted facts">
            {listing.data && <span>{plural(listing.data.count, "key")}</span>}
            {isRoot && listing.data && listing.data.count <= MAX_SIZED && <Size prefix={prefix} />}
          </p>
        </div>
        {clip(writable, prefixRange(prefix)).length > 0 && (
          <a className="button" href={link({ prefix, view: "new" })}>
            <Icon name="plus" />
            New key
          </a>
        )}
        {prefix && isReadable && covers(writable, prefixRange(prefix)) && (
          <button className="button danger" onClick={() => setDeleting(true)}>
            Delete prefix
          </button>
        )}
      </header>
      <Tabs
        tabs={[
          { label: "Contents", href: link({ prefix }), isCurrent: view !== "live" && view !== "new" },
          { label: "Live", href: link({ prefix, view: "live" }), isCurrent: view === "live" },
        ]}
      />
      <div className="pane-body">
        {view === "new" ? (
          <Editor name={prefix} />
        ) : !isReadable ? (
          <Restricted parts={clip(readable, prefixRange(prefix))} />
        ) : view === "live" ? (
          <LiveView range={prefixRange(prefix)} />
        ) : (
          <Await loaded={listing}>{(data) => data && <KeyTable prefix={prefix} listing={data} />}</Await>
        )}
      </div>
      {isDeleting && <DeletePrefixDialog prefix={prefix} onClose={() => setDeleting(false)} />}
    </>
  );
}
