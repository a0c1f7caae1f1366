import { type Bytes, fromBase64, toBase64 } from "../lib/bytes";
import type { KeyRange } from "../lib/ranges";
import { call } from "./session";

export interface KeyValue {
  key: Bytes;
  value: Bytes;
  createRevision: bigint;
  modRevision: bigint;
  version: number;
  /** In decimal. */
  lease?: string;
}

export interface WireKeyValue {
  key?: string;
  value?: string;
  create_revision?: string;
  mod_revision?: string;
  version?: string;
  lease?: string;
}

export interface WireHeader {
  cluster_id?: string;
  member_id?: string;
  revision?: string;
}

interface WireRange {
  header: WireHeader;
  kvs?: WireKeyValue[];
  count?: string;
}

interface WireTxn {
  succeeded?: boolean;
  responses?: { response_range?: WireRange }[];
}

export const toKeyValue = (wire: WireKeyValue): KeyValue => ({
  key: fromBase64(wire.key),
  value: fromBase64(wire.value),
  createRevision: BigInt(wire.create_revision ?? 0),
  modRevision: BigInt(wire.mod_revision ?? 0),
  version: Number(wire.version ?? 0),
  lease: wire.lease,
});

export const toWireRange = (range: KeyRange) => ({
  key: toBase64(range.begin),
  range_end: toBase64(range.end ?? "\0"),
});

export interface Listing {
  /** Without values. */
  keys: KeyValue[];
  /** Of the whole range. */
  count: number;
  revision: bigint;
}

/** The first `limit` keys, which may be 0, at `revision`. Revision 0 is the current one. */
export async function list(range: KeyRange, limit: number, signal?: AbortSignal, revision = 0n): Promise<Listing> {
  const request = { ...toWireRange(range), limit, keys_only: true, count_only: limit === 0, revision: `${revision}` };
  const { header, kvs = [], count = 0 } = await call<WireRange>("kv/range", request, signal);
  return { keys: kvs.map(toKeyValue), count: Number(count), revision: revision || BigInt(header.revision ?? 0) };
}

/** The key at `revision`, if it existed then. Revision 0 is the current one. */
export async function get(
  key: Bytes,
  signal: AbortSignal,
  revision = 0n,
): Promise<{ kv?: KeyValue; revision: bigint }> {
  const { header, kvs = [] } = await call<WireRange>(
    "kv/range",
    { key: toBase64(key), revision: `${revision}` },
    signal,
  );
  return { kv: kvs.map(toKeyValue)[0], revision: revision || BigInt(header.revision ?? 0) };
}

/** A write that was refused, because the key is no longer as it was read. Without `current`, it was deleted. */
export interface Conflict {
  current?: KeyValue;
}

async function guarded(key: Bytes, read: KeyValue | undefined, write: object): Promise<Conflict | undefined> {
  const { succeeded, responses } = await call<WireTxn>("kv/txn", {
    compare: [{ key: toBase64(key), target: "MOD", result: "EQUAL", mod_revision: `${read?.modRevision ?? 0}` }],
    success: [write],
    failure: [{ request_range: { key: toBase64(key) } }],
  });
  return succeeded ? undefined : { current: responses?.[0]?.response_range?.kvs?.map(toKeyValue)[0] };
}

/** Replaces `read` and keeps its lease. Without `read`, creates the key. */
export function put(key: Bytes, value: Bytes, read: KeyValue | undefined): Promise<Conflict | undefined> {
  // Naming the lease would need permission to write all of its keys.
  const request = { key: toBase64(key), value: toBase64(value), ignore_lease: read !== undefined };
  return guarded(key, read, { request_put: request });
}

export function remove(read: KeyValue): Promise<Conflict | undefined> {
  return guarded(read.key, read, { request_delete_range: { key: toBase64(read.key) } });
}

/** Returns false, and deletes nothing, if the range has a key that was created after `countedAt`. */
export async function removeRange(range: KeyRange, countedAt?: bigint): Promise<boolean> {
  const keys = toWireRange(range);
  const { succeeded = false } = await call<WireTxn>("kv/txn", {
    compare: countedAt ? [{ ...keys, target: "CREATE", result: "LESS", create_revision: `${countedAt + 1n}` }] : [],
    success: [{ request_delete_range: keys }],
  });
  return succeeded;
}
