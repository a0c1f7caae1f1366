import { memo, useState } from "react";

import { formatClock, formatCount, plural } from "../lib/format";
import type { KeyRange } from "../lib/ranges";
import { useStaleness } from "../shell/stale";
import { KeyText } from "../ui/layout";
import { Failure, Notice, Placeholder } from "../ui/states";
import { decodeValue, summarize } from "../values/decode";
import { ValueDiff } from "../values/diff";
import { useKeys } from "./context";
import { type Feed, type Row, useFeed } from "./feed";

/** A member that hangs leaves the stream open and silent, so only the page's other calls can tell. */
function State({ state }: Pick<Feed, "state">) {
  const text = useStaleness() && state === "Live" ? "Out of date" : state;
  return (
    <>
      <span className={`dot ${text === "Live" ? "good" : "warning"}`} />
      <strong role="status">{text}</strong>
    </>
  );
}

const ChangeRow = memo(function ChangeRow({ row: { isDelete, kv, previous, time } }: { row: Row }) {
  const { link } = useKeys();
  const [isOpen, setOpen] = useState(false);
  const [verb, tone] = isDelete ? ["delete", "error"] : kv.version === 1 ? ["create", "good"] : ["update", "accent"];
  return (
    <details className="change" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span className={`badge ${tone}`}>{verb}</span>
        <KeyText name={kv.key} />
        <span className="muted ellipsis">{!isDelete && summarize(decodeValue(kv.key, kv.value))}</span>
        <span className="muted number change-revision" title={`Received at ${formatClock(time)}`}>
          {formatCount(kv.modRevision)}
        </span>
      </summary>
      {isOpen && (
        <div className="stack">
          <ValueDiff name={kv.key} before={previous?.value} after={isDelete ? undefined : kv.value} />
          {isDelete ? (
            <a href={link({ key: kv.key, view: "history" })}>Open its history</a>
          ) : (
            <a href={link({ key: kv.key })}>Open this key</a>
          )}
        </div>
      )}
    </details>
  );
});

export function LiveView({ range }: { range: KeyRange }) {
  const { state, rows, count, gap, restoredAt, error } = useFeed(range, "changes");
  const [paused, setPaused] = useState<Row[]>();
  if (error) return <Failure error={error} denied="Your roles do not let you watch these keys." />;
  return (
    <div className="stack">
      <div className="toolbar">
        <State state={state} />
        <span className="muted grow">
          {plural(count, "change")}
          {count > rows.length && `, of which the last ${rows.length} are kept`}
        </span>
        <button className="button" onClick={() => setPaused(paused ? undefined : rows)}>
          {paused ? "Resume" : "Pause"}
        </button>
      </div>
      {gap !== undefined && (
        <Notice tone="warning">
          Changes up to revision {formatCount(gap)} may be missing: they were compacted before they could be read.
        </Notice>
      )}
      {restoredAt !== undefined && (
        <Notice tone="warning">
          Changes before {formatClock(restoredAt)} may be missing, and those that are listed may have been undone: the
          cluster was restored or replaced.
        </Notice>
      )}
      {count === 0 && (
        <Placeholder icon="pulse" title="Waiting for changes">
          Puts and deletes appear here as they happen.
        </Placeholder>
      )}
      <div>
        {(paused ?? rows).map((row) => (
          <ChangeRow key={row.number} row={row} />
        ))}
      </div>
    </div>
  );
}
