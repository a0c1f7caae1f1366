import { useCallback, useState } from "react";

import { type Conflict, type KeyValue, list, remove, removeRange } from "../api/kv";
import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatCount, plural } from "../lib/format";
import { useAction, useLoad } from "../lib/load";
import { prefixRange } from "../lib/ranges";
import { navigate } from "../lib/route";
import { Dialog } from "../ui/dialog";
import { Await, Notice, WriteFailure } from "../ui/states";
import { ValueDiff } from "../values/diff";
import { parentOf, useKeys } from "./context";

function useLeave(path: Bytes, onClose: () => void): () => void {
  const { link, refresh } = useKeys();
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
          <button className="button danger solid" disabled={busy} onClick={confirm}>
            {current ? "Delete anyway" : "Delete"}
          </button>
        </div>
      </div>
    </Dialog>
  );
}

/** Deletes no more keys than it has shown, unless the user allows that for a prefix that keeps growing. */
export function DeletePrefixDialog({ prefix, onClose }: { prefix: Bytes; onClose: () => void }) {
  const [refusals, setRefusals] = useState(0);
  const [includesNew, setIncludesNew] = useState(false);
  const load = useCallback(
    async (signal: AbortSignal) => ({ ...(await list(prefixRange(prefix), 0, signal)), refusals }),
    [prefix, refusals],
  );
  const counted = useLoad(load);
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
          {({ count }) => (
            <p>
              This deletes <strong>{plural(count, "key")}</strong>. Until the next compaction, each can be put back from
              its history, if you know its name.
            </p>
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
          <button
            className="button danger solid"
            disabled={busy || !data?.count}
            onClick={() => data && confirm(data.revision)}
          >
            Delete {data && plural(data.count, "key")}
          </button>
        </div>
      </div>
    </Dialog>
  );
}
