import { useCallback, useEffect, useState } from "react";

import { type ApiError, toApiError } from "../api/error";
import { pause } from "./time";

const RETRY_MS = 2000;

/** Neither field is set while the first attempt runs. After a transient error, `data` is the last good result. */
export interface Loaded<T> {
  data?: T;
  error?: ApiError;
}

export interface LoadOptions<T> {
  /** Loads again this long after each result. A function must be memoized. */
  everyMs?: number | ((data: T) => number);
  /** Loads again when this changes, and shows the old result meanwhile. */
  version?: number | string;
}

/** Runs `load`, which must be memoized, and starts over when it changes. Retries after transient errors. */
export function useLoad<T>(load: (signal: AbortSignal) => Promise<T>, options: LoadOptions<T> = {}): Loaded<T> {
  const [state, setState] = useState<Loaded<T> & { load?: typeof load }>({});
  const { everyMs, version } = options;
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    const attempt = async () => {
      try {
        const data = await load(signal);
        if (!signal.aborted) setState({ load, data });
        return typeof everyMs === "function" ? everyMs(data) : everyMs;
      } catch (thrown) {
        const error = toApiError(thrown);
        if (!signal.aborted) setState((old) => ({ ...(error.isTransient && old.load === load && old), load, error }));
        return error.isTransient ? RETRY_MS : undefined;
      }
    };
    void (async () => {
      while (!signal.aborted) {
        const delay = await attempt();
        if (delay === undefined) return;
        await pause(delay, signal);
      }
    })();
    return () => controller.abort();
  }, [load, everyMs, version]);
  return state.load === load ? state : {};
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
