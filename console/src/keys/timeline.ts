// The past of one key. Each version names the revision before it, so Range calls can walk back to a creation. Only a
// watch can find the deletion before that, and for it the server reads all history since the last compaction.
import { useEffect, useState } from "react";

import { type ApiError, Code, toApiError } from "../api/error";
import { get, type KeyValue } from "../api/kv";
import { type Change, watch } from "../api/watch";
import type { Bytes } from "../lib/bytes";
import { keyRange } from "../lib/ranges";

const RENDER_MS = 300;

/** A version, or without `kv` a deletion. */
export interface Step {
  revision: bigint;
  kv?: KeyValue;
}

export interface Timeline {
  /** Newest first. */
  steps: Step[];
  /** What precedes the steps. After "nothing known", a deletion that is found later leads further back. */
  before: "more" | "compacted" | "nothing known";
}

/** At most `limit` steps, from the state at `revision` backwards. `deletions` are in ascending order. */
export async function readTimeline(
  key: Bytes,
  revision: bigint,
  deletions: bigint[],
  limit: number,
  signal: AbortSignal,
): Promise<Timeline> {
  const steps: Step[] = [];
  for (let at = revision; steps.length < limit;) {
    let kv: KeyValue | undefined;
    try {
      if (steps.at(-1)?.kv?.version !== 1) ({ kv } = await get(key, signal, at));
    } catch (thrown) {
      if (toApiError(thrown).code !== Code.outOfRange) throw thrown;
      return { steps, before: "compacted" };
    }
    const found = kv?.modRevision ?? deletions.findLast((deletion) => deletion <= at);
    if (found === undefined) return { steps, before: "nothing known" };
    steps.push({ revision: found, kv });
    at = found - 1n;
  }
  return { steps, before: "more" };
}

export interface Search {
  /** In ascending order. The array stays the same one while it grows. */
  deletions: bigint[];
  found: number;
  /** The key has been deleted again since. */
  hasLater?: boolean;
  /** The server no longer has the changes before this revision. */
  compacted?: bigint;
  error?: ApiError;
}

/** Finds the deletions of `key` up to `revision`. A watch does not report that it has caught up, so this has no end. */
export function useSearch(key: Bytes, revision: bigint, isOn: boolean): Search {
  const [shown, setShown] = useState<Search>({ deletions: [], found: 0 });
  const { deletions } = shown;
  useEffect(() => {
    if (!isOn) return;
    const controller = new AbortController();
    let search: Search = { deletions, found: 0 };
    const update = (change: Partial<Search>) => {
      search = { ...search, ...change };
    };
    const timer = setInterval(() => setShown(search), RENDER_MS);
    const listener = {
      onChanges: (changes: Change[]) => {
        for (const { kv } of changes) if (kv.modRevision <= revision) deletions.push(kv.modRevision);
        update({ found: deletions.length, hasLater: changes.some(({ kv }) => kv.modRevision > revision) });
      },
      onGap: (compacted: bigint) => update({ compacted }),
    };
    const options = { filters: ["NOPUT"], prev_kv: false };
    watch(keyRange(key), { first: 1n }, listener, controller.signal, options).catch((thrown: unknown) =>
      update({ error: toApiError(thrown) }),
    );
    return () => {
      controller.abort();
      clearInterval(timer);
    };
  }, [key, revision, isOn, deletions]);
  return shown;
}
