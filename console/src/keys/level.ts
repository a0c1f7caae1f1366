// One level of the tree, from ordinary Range calls: after a prefix's first keys, the next call skips the rest.
import { list } from "../api/kv";
import type { Bytes } from "../lib/bytes";
import { clip, isEmpty, type KeyRange, prefixRange } from "../lib/ranges";

const PAGE_ENTRIES = 50;
const MIN_BATCH = 8;
const PROGRESS_MS = 250;

export interface Entry {
  /** A key, or a prefix that ends with a slash. */
  path: Bytes;
  isPrefix: boolean;
  /** The keys in it that the user may read. */
  count: number;
}

export interface LevelPage {
  entries: Entry[];
  /** The key at which the next page begins, if there is one. */
  next?: Bytes;
  /** How many calls it took. */
  calls: number;
}

/** The path of the entry directly below `prefix` that holds `key`. */
export const entryOf = (key: Bytes, prefix: Bytes): Bytes =>
  key.slice(0, key.indexOf("/", prefix.length) + 1 || undefined);

/**
 * The first entries directly below `prefix` that lie in `ranges`, all at one revision. That takes a round trip for
 * each large prefix, so on a slow connection `onProgress` is given the entries that are complete so far.
 */
export async function listLevel(
  prefix: Bytes,
  ranges: KeyRange[],
  onProgress: (entries: Entry[]) => void,
  signal: AbortSignal,
  revision = 0n,
): Promise<LevelPage> {
  const entries: Entry[] = [];
  let reportedMs = performance.now();
  let calls = 0;
  let limit = PAGE_ENTRIES + 1;
  for (const range of clip(ranges, prefixRange(prefix))) {
    // The keys that the last response left out. Those that the next one does not count were skipped.
    let remaining = 0;
    for (let rest = range; ;) {
      const batch = isEmpty(rest) ? { keys: [], count: 0, revision } : await list(rest, limit, signal, revision);
      calls++;
      revision = batch.revision;
      let last = entries.at(-1);
      if (last && remaining > 0) last.count += remaining - batch.count;
      const known = entries.length;
      for (const { key } of batch.keys) {
        const path = entryOf(key, prefix);
        if (last?.path !== path) {
          if (entries.length === PAGE_ENTRIES) return { entries, next: key, calls };
          entries.push((last = { path, isPrefix: key.includes("/", prefix.length), count: 0 }));
        }
        last.count++;
      }
      remaining = batch.count - batch.keys.length;
      if (!last || remaining === 0) break;
      rest = { ...range, begin: (last.isPrefix ? prefixRange(last.path).end : undefined) ?? last.path + "\0" };
      if (performance.now() - reportedMs > PROGRESS_MS) {
        onProgress(entries.slice(0, -1));
        reportedMs = performance.now();
      }
      // Large batches pay only where the prefixes are small.
      limit = entries.length - known > 1 ? Math.min(2 * limit, 256) : Math.max(limit >> 1, MIN_BATCH);
    }
  }
  return { entries, calls };
}
