import { useState } from "react";

import { type Conflict, type KeyValue, list, remove, removeRange } from "../api/kv";
import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatCount, plural } from "../lib/format";
import { refresh, useAction, useLoad } from "../lib/load";
import { ALL_KEYS, prefixRange } from "../lib/ranges";
import { navigate } from "../lib/route";
import { Confirm } from "../ui/confirm";
import { Dialog } from "../ui/dialog";
import { Await, Notice, WriteFailure } from "../ui/states";
import { ValueDiff } from "../values/diff";
import { parentOf, useKeys } from "./context";
import { listLevel } from "./level";

const NAMED_KEYS = 100;

function useLeave(path: Bytes, onClose: () => void): () => void {
  const { link } = useKeys();
  return () => {
    onClose();
    refresh();
    navigate(link({ prefix: parentOf(path) }));
  };
}

export function DeleteKeyDialog({ read, onClose }: { read: KeyValue; onClose: () => void }) {
  const [conflict, setConflict] = useState<Conflict>();
  const { run, busy, error } = useAction();
  const leave = useLeave(read.key, onClose);
  const current = conflict?.current;
  const confirm = () =>
    run(async () => {
      const refused = await remove(current ?? read);
      if (refused?.current) setConflict(refused);
      else leave();
    });
  return (
    <Dialog title="Delete this key?" onClose={onClose}>
      <div className="stack">
        <p className="mono subject">{escapeBytes(read.key)}</p>
        {current && (
          <>
            <Notice tone="error">
              <strong>Not deleted.</strong> The key was changed at revision {formatCount(current.modRevision)}, after
              you opened it.
            </Notice>
            <ValueDiff name={read.key} before={read.value} after={current.value} />
          </>
        )}
        <WriteFailure error={error} />
        <div className="actions">
          <button className="button" onClick={onClose}>
            Cancel
          </button>
          <Confirm question={conflict} tone="danger solid" disabled={busy} onClick={confirm}>
            {current ? "Delete anyway" : "Delete"}
          </Confirm>
        </div>
      </div>
    </Dialog>
  );
}

/** Names each key, or if they are too many, each entry of the prefix's first level. */
async function listNames(prefix: Bytes, signal: AbortSignal) {
  const { keys, count, revision } = await list(prefixRange(prefix), NAMED_KEYS, signal);
  const { entries } =
    count > keys.length
      ? await listLevel(prefix, [ALL_KEYS], () => undefined, signal, revision)
      : { entries: keys.map(({ key }) => ({ path: key, isPrefix: false, count: 1 })) };
  const names = entries.map((one) => escapeBytes(one.path) + (one.isPrefix ? ` (${plural(one.count, "key")})` : ""));
  const unnamed = entries.reduce((rest, one) => rest - one.count, count);
  return { count, revision, names: unnamed > 0 ? [...names, `and ${formatCount(unnamed)} more`] : names };
}

/** Deletes no more keys than it has shown, unless the user allows that for a prefix that keeps growing. */
export function DeletePrefixDialog({ prefix, onClose }: { prefix: Bytes; onClose: () => void }) {
  const [refusals, setRefusals] = useState(0);
  const [includesNew, setIncludesNew] = useState(false);
  // The list must not change while the user reads it. The deletion is refused if it has grown.
  const counted = useLoad((signal) => listNames(prefix, signal), { key: `${refusals}`, everyMs: Infinity });
  const { run, busy, error } = useAction();
  const leave = useLeave(prefix, onClose);
  const confirm = (countedAt: bigint) =>
    run(async () => {
      if (await removeRange(prefixRange(prefix), includesNew ? undefined : countedAt)) leave();
      else setRefusals(refusals + 1);
    });
  const { data } = counted;
  return (
    <Dialog title="Delete this prefix?" onClose={onClose}>
      <div className="stack">
        <p className="mono subject">{escapeBytes(prefix)}</p>
        <Await loaded={counted}>
          {({ count, names }) => (
            <>
              <p>
                This deletes <strong>{plural(count, "key")}</strong>. Until the next compaction, the tab Deleted lists
                them, and each can be put back.
              </p>
              <div className="mono subject doomed" role="list" aria-label="Keys to delete" tabIndex={0}>
                {names.map((name) => (
                  <div key={name} role="listitem">
                    {name}
                  </div>
                ))}
              </div>
            </>
          )}
        </Await>
        {refusals > 0 && (
          <>
            <Notice tone="error">
              <strong>Nothing was deleted.</strong> Keys were created after the last count.
            </Notice>
            <label className="inline">
              <input type="checkbox" checked={includesNew} onChange={() => setIncludesNew(!includesNew)} />
              Also delete keys that are created in the meantime
            </label>
          </>
        )}
        <WriteFailure error={error} />
        <div className="actions">
          <button className="button" onClick={onClose}>
            Cancel
          </button>
          <Confirm
            question={data}
            tone="danger solid"
            disabled={busy || !data?.count}
            onClick={() => data && confirm(data.revision)}
          >
            Delete {data && plural(data.count, "key")}
          </Confirm>
        </div>
      </div>
    </Dialog>
  );
}
