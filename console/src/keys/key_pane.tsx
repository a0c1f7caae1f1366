import { useMemo, useState } from "react";

import { get, type KeyValue, list } from "../api/kv";
import type { Bytes } from "../lib/bytes";
import { formatBytes, formatCount, formatLease } from "../lib/format";
import { pauseAfterBytes, useLoad } from "../lib/load";
import { covers, keyRange } from "../lib/ranges";
import { href } from "../lib/route";
import { Breadcrumbs, Tabs } from "../ui/layout";
import { Await, Placeholder } from "../ui/states";
import { type Decoded, decodeValue } from "../values/decode";
import { Masked, ValueView } from "../values/view";
import { useKeys } from "./context";
import { DeleteKeyDialog } from "./delete";
import { Editor } from "./editor";
import { History } from "./history";
import { LiveView } from "./live";
import { RestoreDialog } from "./restore";
import { useUnsaved } from "./unsaved";

const LARGE_BYTES = 20_000;

interface Latest {
  kv?: KeyValue;
  revision: bigint;
  /** The size of a value that had to be read once more. */
  rereadBytes: number;
}

/** A large value is read again only if its key has changed. */
async function readKey(name: Bytes, signal: AbortSignal, previous?: Latest): Promise<Latest> {
  const old = previous?.kv;
  if (old && old.value.length > LARGE_BYTES) {
    const { keys, revision } = await list(keyRange(name), 1, signal);
    const isSame = keys[0]?.modRevision === old.modRevision && keys[0].version === old.version;
    if (isSame) return { kv: old, revision, rereadBytes: 0 };
  }
  const read = await get(name, signal);
  return { ...read, rereadBytes: (old && read.kv?.value.length) ?? 0 };
}

function Facts({ kv, value }: { kv: KeyValue; value: Decoded }) {
  return (
    <>
      <span className="badge">{value.format}</span>
      <span>{formatBytes(kv.value.length)}</span>
      <span>version {formatCount(kv.version)}</span>
      <span title={`Created at revision ${formatCount(kv.createRevision)}`}>
        revision {formatCount(kv.modRevision)}
      </span>
      {kv.lease && <a href={href("leases", { id: formatLease(kv.lease) })}>lease {formatLease(kv.lease)}</a>}
    </>
  );
}

export function KeyPane({ name, view }: { name: Bytes; view?: string }) {
  const { link, readable, writable } = useKeys();
  const [deleting, setDeleting] = useState<KeyValue>();
  const [restoring, setRestoring] = useState<{ old: KeyValue; read?: KeyValue }>();
  // An editor must begin with the stored value, so it is not given one that was read before it was opened.
  const loaded = useLoad<Latest>((signal, previous) => readKey(name, signal, previous), {
    key: `${view === "edit"} ${covers(readable, keyRange(name))}`,
    version: view,
    everyMs: ({ rereadBytes }) => pauseAfterBytes(rereadBytes),
  });
  const unsaved = useUnsaved(name, false);
  const kv = loaded.data?.kv;
  // Only the tab Value shows what a poll has read. Elsewhere, Delete must ask about a version that came later.
  const [seen, setSeen] = useState<KeyValue>();
  if (seen !== kv && (view === undefined || !seen || !loaded.data)) setSeen(kv);
  const value = useMemo(() => kv && decodeValue(kv.key, kv.value), [kv]);
  const isWritable = covers(writable, keyRange(name));
  // An edit without the schema would damage these.
  const isEditable = isWritable && value && value.format !== "protobuf" && value.format !== "encrypted";

  const isDenied = loaded.error?.isDenied;
  const editor = (
    <Masked isSecret={Boolean(value?.isSecret || unsaved?.isSecret)}>
      <Editor name={name} stored={kv} isDenied={isDenied} />
    </Masked>
  );
  const body = (latest: Latest) => {
    if (view === "history") {
      const onRestore = isWritable ? (old: KeyValue, read?: KeyValue) => setRestoring({ old, read }) : undefined;
      return <History name={name} latest={latest} onRestore={onRestore} />;
    }
    // An editor stays, with its input, if the key is deleted meanwhile.
    if (view === "edit" && (isEditable || unsaved)) return editor;
    if (!kv || !value) {
      return (
        <Placeholder icon="key" title="This key does not exist">
          If it was deleted and not yet compacted, <a href={link({ key: name, view: "history" })}>its history</a> has
          its versions.
        </Placeholder>
      );
    }
    return <ValueView value={value} />;
  };
  return (
    <>
      <header>
        <div>
          <h2>
            <Breadcrumbs path={name} link={(prefix) => link({ prefix })} />
          </h2>
          <p className="muted facts">
            {kv && value && <Facts kv={kv} value={value} />}
            {loaded.data && !kv && <span className="badge">does not exist</span>}
          </p>
        </div>
        {isEditable && view !== "edit" && (
          <a className="button" href={link({ key: name, view: "edit" })}>
            Edit
          </a>
        )}
        {loaded.data && !isWritable && <span className="badge">read-only</span>}
        {kv && isWritable && (
          <button className="button danger" onClick={() => setDeleting(seen)}>
            Delete
          </button>
        )}
      </header>
      <Tabs
        tabs={[
          { label: "Value", href: link({ key: name }), isCurrent: view !== "history" && view !== "live" },
          { label: "History", href: link({ key: name, view: "history" }), isCurrent: view === "history" },
          { label: "Live", href: link({ key: name, view: "live" }), isCurrent: view === "live" },
        ]}
      />
      <div className="pane-body">
        {view === "live" ? (
          <LiveView range={keyRange(name)} />
        ) : view === "edit" && unsaved && isDenied ? (
          editor
        ) : (
          <Await loaded={loaded} denied="Your roles do not let you read this key.">
            {body}
          </Await>
        )}
      </div>
      {deleting && <DeleteKeyDialog read={deleting} onClose={() => setDeleting(undefined)} />}
      {restoring && <RestoreDialog {...restoring} onClose={() => setRestoring(undefined)} />}
    </>
  );
}
