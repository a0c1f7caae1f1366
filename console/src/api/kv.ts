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
  keys: KeyValue[];
  /** Of the whole range. */
  count: number;
  revision: bigint;
  clusterId?: string;
}

const toListing = ({ header, kvs = [], count }: WireRange, revision: bigint): Listing => ({
  keys: kvs.map(toKeyValue),
  count: Number(count ?? 0),
  revision: revision || BigInt(header.revision ?? 0),
  clusterId: header.cluster_id,
});

/** The first `limit` keys, which may be 0, without values and leases. Revision 0 is the current one. */
export async function list(range: KeyRange, limit: number, signal?: AbortSignal, revision = 0n): Promise<Listing> {
  const request = { ...toWireRange(range), limit, keys_only: true, count_only: limit === 0, revision: `${revision}` };
  return toListing(await call<WireRange>("kv/range", request, signal), revision);
}

/** The first `limit` keys, with their values and leases. */
export async function listWithValues(range: KeyRange, limit: number, signal: AbortSignal): Promise<Listing> {
  return toListing(await call<WireRange>("kv/range", { ...toWireRange(range), limit }, signal), 0n);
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

/** The version that a write may replace. */
export type Guard = Pick<KeyValue, "modRevision">;

const txn = (request: object) => call<WireTxn>("kv/txn", request, undefined, { isUrgent: true });

async function guarded(key: Bytes, read: Guard | undefined, write: object): Promise<Conflict | undefined> {
  const { succeeded, responses } = await txn({
    compare: [{ key: toBase64(key), target: "MOD", result: "EQUAL", mod_revision: `${read?.modRevision ?? 0}` }],
    success: [write],
    failure: [{ request_range: { key: toBase64(key) } }],
  });
  return succeeded ? undefined : { current: responses?.[0]?.response_range?.kvs?.map(toKeyValue)[0] };
}

/** Replaces `read` and keeps its lease. Without `read`, creates the key. */
export function put(key: Bytes, value: Bytes, read: Guard | undefined): Promise<Conflict | undefined> {
  // Naming the lease would need permission to write all of its keys.
  const request = { key: toBase64(key), value: toBase64(value), ignore_lease: read !== undefined };
  return guarded(key, read, { request_put: request });
}

/** Replaces whatever is stored. A guard would need permission to read the key. */
export async function putUnguarded(key: Bytes, value: Bytes): Promise<void> {
  await txn({ success: [{ request_put: { key: toBase64(key), value: toBase64(value) } }] });
}

export function remove(read: KeyValue): Promise<Conflict | undefined> {
  return guarded(read.key, read, { request_delete_range: { key: toBase64(read.key) } });
}

/** Returns false, and deletes nothing, if the range has a key that was created after `countedAt`. */
export async function removeRange(range: KeyRange, countedAt?: bigint): Promise<boolean> {
  const keys = toWireRange(range);
  const { succeeded = false } = await txn({
    compare: countedAt ? [{ ...keys, target: "CREATE", result: "LESS", create_revision: `${countedAt + 1n}` }] : [],
    success: [{ request_delete_range: keys }],
  });
  return succeeded;
}
