import type { KeyRange } from "../lib/ranges";
import { sleep } from "../lib/time";
import { ApiError, Code, toApiError } from "./error";
import { lines, lostMember, post, REQUIRE_LEADER, type WireError } from "./http";
import { type KeyValue, toKeyValue, toWireRange, type WireHeader, type WireKeyValue } from "./kv";
import { authorized } from "./session";

const RETRY_MS = 500;

export interface Change {
  isDelete: boolean;
  /** Of a delete, only the key and the revision. */
  kv: KeyValue;
  previous?: KeyValue;
}

export interface WatchListener {
  onConnected?(): void;
  onDisconnected?(): void;
  onChanges(changes: Change[]): void;
  /** Changes up to this revision were compacted before the watch could resume, and may be missing. */
  onGap(revision: bigint): void;
}

/** Fields of a WatchCreateRequest. By default a watch reports all changes from now on, with the previous values. */
export interface WatchOptions {
  start_revision?: string;
  filters?: string[];
  prev_kv?: boolean;
}

interface WireWatch {
  header?: WireHeader;
  created?: boolean;
  canceled?: boolean;
  cancel_reason?: string;
  compact_revision?: string;
  events?: { type?: string; kv: WireKeyValue; prev_kv?: WireKeyValue }[];
}

/**
 * Reports every change once and in order. If the stream breaks, it resumes at the next revision.
 * Returns when `signal` is aborted, and throws if the server refuses the watch.
 */
export async function watch(
  range: KeyRange,
  listener: WatchListener,
  signal: AbortSignal,
  options: WatchOptions = {},
): Promise<void> {
  let next = BigInt(options.start_revision ?? 0);

  // Returns false if the stream has ended.
  const handle = (result: WireWatch): boolean => {
    const revision = BigInt(result.header?.revision ?? 0);
    if (result.compact_revision) {
      next = BigInt(result.compact_revision);
      listener.onGap(next);
      return false;
    }
    if (result.canceled) throw new ApiError(Code.unknown, result.cancel_reason ?? "the server cancelled the watch");
    const changes = (result.events ?? []).map(({ type, kv, prev_kv }) => ({
      isDelete: type === "DELETE",
      kv: toKeyValue(kv),
      previous: prev_kv && toKeyValue(prev_kv),
    }));
    const last = changes.at(-1);
    if (result.created) {
      next ||= revision + 1n;
      listener.onConnected?.();
    } else if (last) {
      next = last.kv.modRevision + 1n;
      listener.onChanges(changes);
    } else if (revision >= next) {
      next = revision + 1n; // a progress notification
    }
    return true;
  };

  const stream = async (credentials: Record<string, string>) => {
    const request = {
      ...toWireRange(range),
      prev_kv: true,
      progress_notify: true,
      ...options,
      start_revision: `${next}`,
    };
    const headers = { ...credentials, ...REQUIRE_LEADER };
    for await (const line of lines(await post("watch", { create_request: request }, { headers, signal }))) {
      const { result, error } = JSON.parse(line) as { result?: WireWatch; error?: WireError };
      if (error) throw new ApiError(error.code ?? Code.unknown, error.message ?? "");
      if (result && !handle(result)) return;
    }
    throw lostMember();
  };

  while (!signal.aborted) {
    try {
      await authorized(stream);
    } catch (thrown) {
      if (!toApiError(thrown).isTransient) throw thrown;
      listener.onDisconnected?.();
      await sleep(RETRY_MS, signal);
    }
  }
}
