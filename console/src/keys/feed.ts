// The changes of a range of keys, as a watch reports them.
import { useEffect, useState } from "react";

import { type ApiError, toApiError } from "../api/error";
import { type Change, type Cursor, watch } from "../api/watch";
import type { KeyRange } from "../lib/ranges";
import { useKeys } from "./context";

const [MAX_ROWS, MAX_BYTES] = [500, 32 << 20];
const KEPT_FEEDS = 3;
const RENDER_MS = 150;

export type Row = Change & { number: number; time: number };

export interface Feed {
  state: "Connecting" | "Live" | "Reconnecting";
  /** The latest changes, newest first. */
  rows: Row[];
  count: number;
  /** Changes up to this revision were compacted before they could be read. */
  gap?: bigint;
  /** When the watch found that the cluster had been restored. */
  restoredAt?: number;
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

/** The last feeds, so that the Back button returns to one. Its entry in the browser's history holds its ID. */
let kept: { id: number; url: string; feed: Feed; cursor: Cursor }[] = [];

function feedOfThisView(first?: bigint): (typeof kept)[number] {
  const old = kept.find(({ id, url }) => id === history.state && url === location.href);
  const own = old ?? { id: Math.random(), url: location.href, feed: EMPTY, cursor: { first } };
  history.replaceState(own.id, "");
  kept = [...kept.filter((other) => other !== own), own].slice(-KEPT_FEEDS);
  return own;
}

/** All changes from now on, or all deletions since the last compaction. */
export function useFeed({ begin, end }: KeyRange, kind: "changes" | "deletions"): Feed {
  const [shown, setShown] = useState(EMPTY);
  // A watch that was denied is tried again when the roles change.
  const { readable } = useKeys();
  useEffect(() => {
    const controller = new AbortController();
    const own = feedOfThisView(kind === "deletions" ? 1n : undefined);
    const update = (change: Partial<Feed>) => {
      if (!controller.signal.aborted) own.feed = { ...own.feed, ...change };
    };
    update({ state: "Connecting", error: undefined });
    // Changes can arrive far more often than it is worth rendering.
    const timer = setInterval(() => setShown(own.feed), RENDER_MS);
    const listener = {
      onConnected: () => update({ state: "Live" }),
      onDisconnected: () => update({ state: "Reconnecting" }),
      onChanges: (changes: Change[]) => update(prepend(own.feed, changes)),
      onGap: (gap: bigint) => update({ gap }),
      onRestored: () => update(kind === "deletions" ? { ...EMPTY, gap: undefined } : { restoredAt: Date.now() }),
    };
    const options = kind === "deletions" ? { filters: ["NOPUT"], prev_kv: false } : {};
    watch({ begin, end }, own.cursor, listener, controller.signal, options).catch((thrown: unknown) =>
      update({ error: toApiError(thrown) }),
    );
    return () => {
      controller.abort();
      clearInterval(timer);
    };
  }, [begin, end, kind, readable]);
  return shown;
}
