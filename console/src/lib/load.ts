// The one way in which the pages load data. What they show was read just now, or the shell says how old it is and why.
import { useCallback, useEffect, useRef, useState } from "react";

import { type ApiError, toApiError } from "../api/error";
import { Store, useStore } from "./store";
import { pause, useNow } from "./time";

const [POLL_MS, RETRY_MS] = [5000, 2000];
/** A pause is at least this many times as long as a load, so that a costly view takes little of a member's time. */
const PAUSE_FACTOR = 10;
/** A load that has taken this long, and more than twice as long as usual, is overdue. */
const OVERDUE_MS = 5000;
const RECENT_MS = 10_000;

/** Neither field is set while the first attempt runs. Unless the error is final, `data` is the last good result. */
export interface Loaded<T> {
  data?: T;
  error?: ApiError;
}

export interface LoadOptions<T> {
  /** Names what is loaded. When it changes, the old result is dropped. */
  key?: string;
  /** When this changes, the data is read again, and the old result is shown meanwhile. */
  version?: unknown;
  /** The pause after each result. It is Infinity for data of a fixed revision, which does not age. */
  everyMs?: number | ((data: T) => number);
  /** A slow load has only waited, as for a member that is down, so the pause does not grow with it. */
  isCheap?: boolean;
  /** The page's age does not include this data. */
  isBackground?: boolean;
}

/** Times are those of Date.now(), which also advances while the computer sleeps. */
interface Reading {
  data?: unknown;
  /** When the load that gave the data began. Undefined if the data does not age. */
  readAt?: number;
  /** When the load that is running becomes overdue. */
  dueAt?: number;
  isCostly?: boolean;
  error?: ApiError;
}

const readings = new Set<Reading>();
const refreshes = new Store(0);

/** The pause after a load of values: 5 s for each 20 kB, because they count against the user's limit of bytes. */
export const pauseAfterBytes = (bytes: number): number => POLL_MS * Math.max(bytes / 20_000, 1);

/** Reads everything on the page again. */
export const refresh = (): void => refreshes.set(refreshes.get() + 1);

/** Returns `fresh`, with those parts of `old` that are equal, so that nothing is computed again for unchanged data. */
function share<T>(old: unknown, fresh: T): T {
  if (typeof old !== "object" || typeof fresh !== "object" || !old || !fresh) return fresh;
  const before = old as Record<string, unknown>;
  const entries = Object.entries(fresh).map(([name, part]) => [name, share<unknown>(before[name], part)] as const);
  const isEqual = ([name, part]: (typeof entries)[number]) => name in before && part === before[name];
  if (entries.length === Object.keys(old).length && entries.every(isEqual)) return old as T;
  return (Array.isArray(fresh) ? entries.map(([, part]) => part) : Object.fromEntries(entries)) as T;
}

/**
 * Runs `load` now, after each pause, and at each refresh(). It is given its previous result, and must return only
 * arrays, plain objects and primitive values. A final error, such as a denial, is not retried until a refresh.
 */
export function useLoad<T>(
  load: (signal: AbortSignal, previous?: T) => Promise<T>,
  options: LoadOptions<T> = {},
): Loaded<T> {
  const { key = "", version, isBackground = false } = options;
  const [state, setState] = useState<Loaded<T> & { key?: string }>({});
  const latest = useRef({ load, options });
  useEffect(() => {
    latest.current = { load, options };
  });
  const kept = useRef<Omit<Reading, "data"> & { key: string; data?: T }>({ key });
  const refreshCount = useStore(refreshes);

  useEffect(() => {
    if (kept.current.key !== key) {
      kept.current = { key };
      setState({});
    }
    const reading = kept.current;
    const stop = new AbortController();
    let usualMs = 0;
    // Returns the pause before the next attempt.
    const attempt = async (signal: AbortSignal): Promise<number> => {
      const { load, options } = latest.current;
      const { everyMs = POLL_MS, isCheap } = options;
      const start = Date.now();
      reading.dueAt ??= start + Math.max(OVERDUE_MS, 2 * usualMs);
      const result = await load(signal, reading.data).then(
        (data) => ({ data: share(reading.data, data), error: undefined }),
        (thrown: unknown) => ({ data: reading.data, error: toApiError(thrown) }),
      );
      if (signal.aborted) return Infinity;
      const { error } = result;
      const data = error?.isFinal ? undefined : result.data;
      const readAt = error ? reading.readAt : start;
      const hasAge = everyMs !== Infinity && !error?.isFinal;
      Object.assign(reading, { data, error, dueAt: undefined, readAt: hasAge ? readAt : undefined });
      setState((old) => (old.key === key && old.data === data && old.error === error ? old : { key, data, error }));
      if (error) return error.isFinal ? Infinity : RETRY_MS;
      // The shorter of two loads counts, because a single slow one may have waited for a login or an election.
      const tookMs = Date.now() - start;
      const costMs = isCheap ? 0 : Math.min(tookMs, usualMs);
      usualMs = tookMs;
      const pauseMs = Math.max(typeof everyMs === "function" ? everyMs(data as T) : everyMs, PAUSE_FACTOR * costMs);
      reading.isCostly = hasAge && pauseMs > POLL_MS;
      return pauseMs;
    };
    void (async () => {
      while (!stop.signal.aborted) {
        const calls = new AbortController();
        const delay = await attempt(AbortSignal.any([stop.signal, calls.signal]));
        calls.abort(); // After one call has failed, the others must give up their connections.
        if (delay === Infinity) return;
        await pause(delay, stop.signal);
      }
    })();
    if (!isBackground) readings.add(reading);
    return () => {
      stop.abort();
      readings.delete(reading);
    };
  }, [key, version, refreshCount, isBackground]);
  return state.key === key ? state : {};
}

export interface Age {
  /** Of the oldest data on the page. Undefined if it shows none. */
  readAt?: number;
  isRecent: boolean;
  /** Some of it is read less often than usual. */
  isCostly: boolean;
  /** Data is shown whose last load has failed. */
  error?: ApiError;
  /** Data is shown whose load takes too long. */
  isOverdue: boolean;
}

/** The age of what the page shows. Renders the component again every second. */
export function useAge(): Age {
  const now = useNow();
  const shown = [...readings].filter(({ data }) => data !== undefined);
  const times = shown.flatMap(({ readAt }) => readAt ?? []);
  const readAt = times.length > 0 ? Math.min(...times) : undefined;
  return {
    readAt,
    isRecent: now - (readAt ?? now) < RECENT_MS,
    isCostly: shown.some(({ isCostly }) => isCostly),
    error: shown.find(({ error }) => error)?.error,
    isOverdue: shown.some(({ dueAt = now }) => dueAt < now),
  };
}

/** For what a button does: whether it is under way, and how it failed. */
export function useAction(): { run: (action: () => Promise<void>) => void; busy: boolean; error?: ApiError } {
  const [state, setState] = useState<{ busy: boolean; error?: ApiError }>({ busy: false });
  const run = useCallback((action: () => Promise<void>) => {
    setState({ busy: true });
    action().then(
      () => setState({ busy: false }),
      (thrown: unknown) => setState({ busy: false, error: toApiError(thrown) }),
    );
  }, []);
  return { run, ...state };
}
