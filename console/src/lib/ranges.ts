import type { Bytes } from "./bytes";

/** The keys from `begin` up to but not including `end`. Without `end`, all keys from `begin` on. */
export interface KeyRange {
  begin: Bytes;
  end?: Bytes;
}

export function prefixRange(prefix: Bytes): KeyRange {
  let size = prefix.length;
  while (size > 0 && prefix.charCodeAt(size - 1) === 0xff) size--;
  if (size === 0) return { begin: prefix || "\0" };
  return { begin: prefix, end: prefix.slice(0, size - 1) + String.fromCharCode(prefix.charCodeAt(size - 1) + 1) };
}

export const ALL_KEYS = prefixRange("");
export const keyRange = (key: Bytes): KeyRange => ({ begin: key, end: key + "\0" });
export const isEmpty = (range: KeyRange): boolean => range.end !== undefined && range.end <= range.begin;

const endsBefore = (a: KeyRange, b: KeyRange) => a.end !== undefined && (b.end === undefined || a.end < b.end);

/** The same keys, as sorted ranges that do not touch. */
export function union(ranges: KeyRange[]): KeyRange[] {
  const merged: KeyRange[] = [];
  for (const range of [...ranges].sort((a, b) => Number(a.begin > b.begin) - Number(a.begin < b.begin))) {
    const last = merged.at(-1);
    if (!last || (last.end !== undefined && last.end < range.begin)) merged.push({ ...range });
    else if (endsBefore(last, range)) last.end = range.end;
  }
  return merged;
}

/** The parts of `ranges` that lie within `bounds`. */
export function clip(ranges: KeyRange[], bounds: KeyRange): KeyRange[] {
  return ranges
    .map((range) => ({
      begin: range.begin > bounds.begin ? range.begin : bounds.begin,
      end: endsBefore(range, bounds) ? range.end : bounds.end,
    }))
    .filter((range) => !isEmpty(range));
}

/** `ranges` is a result of union. */
export function covers(ranges: KeyRange[], wanted: KeyRange): boolean {
  return ranges.some((range) => range.begin <= wanted.begin && !endsBefore(range, wanted));
}
