import { memo, useEffect, useState } from "react";

import { type ApiError, toApiError } from "../api/error";
import { type Change, watch } from "../api/watch";
import { formatClock, formatCount, plural } from "../lib/format";
import type { KeyRange } from "../lib/ranges";
import { KeyText } from "../ui/layout";
import { Failure, Notice, Placeholder } from "../ui/states";
import { decodeValue, summarize } from "../values/decode";
import { ValueDiff } from "../values/diff";
import { useKeys } from "./context";

const [MAX_ROWS, MAX_BYTES] = [500, 32 << 20];
const RENDER_MS = 150;

type Row = Change & { number: number; time: number };

interface Feed {
  state: "Connecting" | "Live" | "Reconnecting";
  /** The latest changes, newest first. */
  rows: Row[];
  count: number;
  gap?: bigint;
  error?: ApiError;
}

const EMPTY: Feed = { state: "Connecting", rows: [], count: 0 };

function prepend(feed: Feed, changes: Change[]): Pick<Feed, "rows" | "count"> {
  const count = feed.count + changes.length;
  const added = changes.slice(-MAX_ROWS).reverse();
  const rows = [...added.map((change, i) => ({ ...change, number: count - i, time: Date.now() })), ...feed.rows];
  let bytes = 0;
  const fits = ({ kv, previous }: Row) => (bytes += kv.value.length + (previous?.value.length ?? 0)) <= MAX_BYTES;
  return { rows: rows.slice(0, MAX_ROWS).filter(fits), count };
}

function useFeed({ begin, end }: KeyRange): Feed {
  const [shown, setShown] = useState(EMPTY);
  useEffect(() => {
    const controller = new AbortController();
    let feed = EMPTY;
    const update = (change: Partial<Feed>) => {
      feed = { ...feed, ...change };
    };
    // Changes can arrive far more often than it is worth rendering.
    const timer = setInterval(() => setShown(feed), RENDER_MS);
    const listener = {
      onConnected: () => update({ state: "Live" }),
      onDisconnected: () => update({ state: "Reconnecting" }),
      onChanges: (changes: Change[]) => update(prepend(feed, changes)),
      onGap: (gap: bigint) => update({ gap }),
    };
    watch({ begin, end }, listener, controller.signal).catch((thrown: unknown) =>
      update({ error: toApiError(thrown) }),
    );
    return () => {
      controller.abort();
      clearInterval(timer);
    };
  }, [begin, end]);
  return shown;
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
  const { state, rows, count, gap, error } = useFeed(range);
  const [paused, setPaused] = useState<Row[]>();
  if (error) return <Failure error={error} denied="Your roles do not let you watch these keys." />;
  return (
    <div className="stack">
      <div className="toolbar">
        <span className={`dot ${state === "Live" ? "good" : "warning"}`} />
        <strong role="status">{state}</strong>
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
