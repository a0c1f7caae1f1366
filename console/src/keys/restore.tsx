import { useState } from "react";

import { type Conflict, type KeyValue, put } from "../api/kv";
import { escapeBytes } from "../lib/bytes";
import { formatCount, formatLease } from "../lib/format";
import { refresh, useAction } from "../lib/load";
import { navigate } from "../lib/route";
import { Confirm } from "../ui/confirm";
import { Dialog } from "../ui/dialog";
import { Notice, WriteFailure } from "../ui/states";
import { ValueDiff } from "../values/diff";
import { useKeys } from "./context";

/** The old lease is not attached again: it has usually ended, or belongs to a client that no longer expects the key. */
function describeLease(old: KeyValue, current?: KeyValue): string {
  const future = current?.lease
    ? `The key keeps its present lease ${formatLease(current.lease)}, and expires with that.`
    : "The key will have no lease, and will not expire.";
  if (!old.lease || old.lease === current?.lease) return future;
  return `${future} This version had the lease ${formatLease(old.lease)}, which is not attached again.`;
}

/** Writes the value of `old` as a new version, if the key is still as `read`. Without `read`, it must not exist. */
export function RestoreDialog({ old, read, onClose }: { old: KeyValue; read?: KeyValue; onClose: () => void }) {
  const { link } = useKeys();
  const [conflict, setConflict] = useState<Conflict>();
  const { run, busy, error } = useAction();
  const current = conflict ? conflict.current : read;
  const confirm = () =>
    run(async () => {
      const refused = await put(old.key, old.value, current);
      if (refused) return setConflict(refused);
      onClose();
      refresh();
      navigate(link({ key: old.key }));
    });
  return (
    <Dialog title={`Put back the value of revision ${formatCount(old.modRevision)}?`} onClose={onClose}>
      <div className="stack">
        <p className="mono subject">{escapeBytes(old.key)}</p>
        {conflict && (
          <Notice tone="error">
            <strong>Not put back.</strong>{" "}
            {current
              ? `The key was changed at revision ${formatCount(current.modRevision)}, after you opened it.`
              : "The key has been deleted since you opened it."}
          </Notice>
        )}
        <p>
          {current ? "This replaces the stored value (−) with the old one (+)." : "This creates the key again."}{" "}
          {describeLease(old, current)}
        </p>
        <ValueDiff name={old.key} before={current?.value} after={old.value} />
        <WriteFailure error={error} />
        <div className="actions">
          <button className="button" onClick={onClose}>
            Cancel
          </button>
          <Confirm question={conflict} tone={conflict ? "danger" : "primary"} disabled={busy} onClick={confirm}>
            {conflict ? "Put back anyway" : "Put back"}
          </Confirm>
        </div>
      </div>
    </Dialog>
  );
}
