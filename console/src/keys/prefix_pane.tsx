import { useState } from "react";

import { list, type Listing } from "../api/kv";
import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatBytes, formatCount, plural } from "../lib/format";
import { useLoad } from "../lib/load";
import { clip, covers, type KeyRange, prefixRange } from "../lib/ranges";
import { href } from "../lib/route";
import { readSize } from "../space/usage";
import { Icon } from "../ui/icon";
import { Breadcrumbs, Tabs } from "../ui/layout";
import { RangeList } from "../ui/range";
import { Await, Placeholder } from "../ui/states";
import { useKeys } from "./context";
import { DeletePrefixDialog } from "./delete";
import { DeletedView } from "./deleted";
import { Editor } from "./editor";
import { LiveView } from "./live";

const LISTED = 50;
/** A size costs a scan of the index, so larger prefixes are left to the Space page. */
const MAX_SIZED = 100_000;

function KeyTable({ prefix, listing: { keys, count } }: { prefix: Bytes; listing: Listing }) {
  const { link } = useKeys();
  if (count === 0)
    return (
      <Placeholder icon="key" title="There are no keys here">
        <a href={link({ prefix, view: "deleted" })}>Look for a deleted key</a>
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
      <RangeList ranges={parts} />
    </Placeholder>
  );
}

function Size({ prefix }: { prefix: Bytes }) {
  const { data } = useLoad((signal) => readSize(prefix, signal));
  return data ? (
    <a href={href("space", { prefix })} title="Without history">
      {formatBytes(data)}
    </a>
  ) : null;
}

export function PrefixPane({ prefix, view }: { prefix: Bytes; view?: string }) {
  const { link, readable, writable } = useKeys();
  const [isDeleting, setDeleting] = useState(false);
  const isReadable = covers(readable, prefixRange(prefix));
  const listing = useLoad(async (signal) => (isReadable ? list(prefixRange(prefix), LISTED, signal) : undefined), {
    key: `${isReadable}`,
    version: view,
  });
  return (
    <>
      <header>
        <div>
          <h2>{prefix ? <Breadcrumbs path={prefix} link={(parent) => link({ prefix: parent })} /> : "All keys"}</h2>
          <p className="muted facts">
            {listing.data && <span>{plural(listing.data.count, "key")}</span>}
            {listing.data && listing.data.count <= MAX_SIZED && <Size prefix={prefix} />}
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
          { label: "Contents", href: link({ prefix }), isCurrent: view === undefined },
          { label: "Deleted", href: link({ prefix, view: "deleted" }), isCurrent: view === "deleted" },
          { label: "Live", href: link({ prefix, view: "live" }), isCurrent: view === "live" },
        ]}
      />
      <div className="pane-body">
        {view === "new" ? (
          <Editor name={prefix} isNew />
        ) : !isReadable ? (
          <Restricted parts={clip(readable, prefixRange(prefix))} />
        ) : view === "deleted" ? (
          <DeletedView prefix={prefix} />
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
