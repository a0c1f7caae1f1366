import type { KeyRange } from "../lib/ranges";
import { sleep } from "../lib/time";
import { ApiError, Code, toApiError } from "./error";
import { lines, lostMember, post, REQUIRE_LEADER, type WireError } from "./http";
import {
  get,
  type KeyValue,
  list,
  type Listing,
  toKeyValue,
  toWireRange,
  type WireHeader,
  type WireKeyValue,
} from "./kv";
import { authorized } from "./session";

const RETRY_MS = 500;
const COMPARED_KEYS = 200;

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
  /** The cluster no longer has the history that was reported, as after a restore. The watch begins anew. */
  onRestored?(): void;
}

/** How far a watch has come. A later watch that is given the same object continues there. */
export interface Cursor {
  /** The revision at which it begins. Without it, the next one that is written. */
  readonly first?: bigint;
  /** The first revision that has not been reported. */
  next?: bigint;
  /** The first keys when the watch began, and the last change that it reported. They identify the history. */
  start?: Listing;
  last?: Change;
}

/** Fields of a WatchCreateRequest. By default a watch reports all changes, with the previous values. */
export interface WatchOptions {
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

/** Undefined if the revision has been compacted, which a watch reports by itself if it matters. */
function unlessCompacted<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch((thrown: unknown) => {
    if (toApiError(thrown).code !== Code.outOfRange) throw thrown;
    return undefined;
  });
}

const fingerprint = ({ count, keys }: Listing) => [count, ...keys.map((kv) => `${kv.modRevision} ${kv.key}`)].join();

/** A restored cluster may have reached the cursor's revision again, with other changes. `now` has just been read. */
async function hasSameHistory(range: KeyRange, { next = 0n, start, last }: Cursor, now: Listing, signal: AbortSignal) {
  if (!start) return true;
  if (now.clusterId !== start.clusterId || now.revision < next - 1n || now.revision < start.revision) return false;
  const listed = await unlessCompacted(list(range, COMPARED_KEYS, signal, start.revision));
  if (listed && fingerprint(listed) !== fingerprint(start)) return false;
  const stored = last && (await unlessCompacted(get(last.kv.key, signal, last.kv.modRevision)));
  if (!stored) return true;
  const { kv } = stored;
  return last.isDelete ? !kv : kv?.modRevision === last.kv.modRevision && kv.value === last.kv.value;
}

/**
 * Reports every change once and in order. If the stream breaks, it resumes at the next revision.
 * Returns when `signal` is aborted, and throws if the server refuses the watch.
 */
export async function watch(
  range: KeyRange,
  cursor: Cursor,
  listener: WatchListener,
  signal: AbortSignal,
  options: WatchOptions = {},
): Promise<void> {
  // Returns false if the stream has ended.
  const handle = (result: WireWatch): boolean => {
    const revision = BigInt(result.header?.revision ?? 0);
    if (result.compact_revision) {
      cursor.next = BigInt(result.compact_revision);
      listener.onGap(cursor.next);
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
      listener.onConnected?.();
    } else if (last) {
      Object.assign(cursor, { next: last.kv.modRevision + 1n, last });
      listener.onChanges(changes);
    } else if (revision >= (cursor.next ?? 0n)) {
      cursor.next = revision + 1n; // a progress notification
    }
    return true;
  };

  const stream = async (credentials: Record<string, string>) => {
    const request = {
      ...toWireRange(range),
      prev_kv: true,
      progress_notify: true,
      ...options,
      start_revision: `${cursor.next ?? 0}`,
    };
    const headers = { ...credentials, ...REQUIRE_LEADER };
    for await (const line of lines(await post("watch", { create_request: request }, { headers, signal }))) {
      const { result, error } = JSON.parse(line) as { result?: WireWatch; error?: WireError };
      if (error) throw new ApiError(error.code ?? Code.unknown, error.message ?? "");
      if (signal.aborted || (result && !handle(result))) return;
    }
    throw lostMember();
  };

  while (!signal.aborted) {
    try {
      // These calls have a time limit, so no stream is opened to a member that hangs.
      const now = await list(range, COMPARED_KEYS, signal);
      const isSame = await hasSameHistory(range, cursor, now, signal);
      if (signal.aborted) return;
      if (!isSame) {
        Object.assign(cursor, { next: undefined, start: undefined, last: undefined });
        listener.onRestored?.();
      }
      cursor.start ??= now;
      cursor.next ??= cursor.first ?? now.revision + 1n;
      await authorized(stream);
    } catch (thrown) {
      const { isTransient, code } = toApiError(thrown);
      if (!isTransient && code !== Code.resourceExhausted) throw thrown;
      listener.onDisconnected?.();
      await sleep(RETRY_MS, signal);
    }
  }
}
