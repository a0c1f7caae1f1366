// The calls of the Leases page. IDs are in decimal.
import { unlessDenied } from "../api/error";
import { listWithValues } from "../api/kv";
import { call } from "../api/session";
import { type Bytes, fromBase64 } from "../lib/bytes";
import { keyRange, prefixRange } from "../lib/ranges";

export const PAGE_LEASES = 20;

export interface Term {
  /** Undefined if the lease has ended. */
  leftSeconds?: number;
  grantedSeconds: number;
}

export async function listLeases(signal: AbortSignal): Promise<string[]> {
  const { leases = [] } = await call<{ leases?: { ID: string }[] }>("lease/leases", {}, signal);
  // The server sorts by expiry, which would make the rows jump with each renewal.
  return leases.map(({ ID }) => ID).sort((a, b) => a.length - b.length || Number(a > b) - Number(a < b));
}

export async function readTerm(ID: string, signal: AbortSignal): Promise<Term> {
  const { TTL = 0, grantedTTL = 0 } = await call<Record<string, string>>("lease/timetolive", { ID }, signal);
  return { leftSeconds: Number(TTL) < 0 ? undefined : Number(TTL), grantedSeconds: Number(grantedTTL) };
}

export async function readKeys(ID: string, signal: AbortSignal): Promise<Bytes[]> {
  const { keys = [] } = await call<{ keys?: string[] }>("lease/timetolive", { ID, keys: true }, signal);
  return keys.map((key) => fromBase64(key)).sort();
}

/** An ID as the tools print it, with or without its leading zeros. Undefined if the text is none. */
export function parseId(text: string): string | undefined {
  const [, sign, digits] = /^\s*(-?)(?:0x)?0*([0-9a-f]{1,16})\s*$/i.exec(text) ?? [];
  return digits && `${BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n))}`;
}

export interface Found {
  /** Each with the key by which it was found, if any. */
  leases: { id: string; key?: Bytes }[];
  /** The keys that begin with the text. Undefined if the user may not read them. */
  keyCount?: number;
  /** The size of the values that were read. Undefined if a call was denied. */
  bytes?: number;
}

/** Finds the lease whose ID is `text`, also in decimal as JSON has it, and those of the first keys with that prefix. */
export async function findLeases(text: Bytes, signal: AbortSignal): Promise<Found> {
  const leases: Found["leases"] = [];
  const decimal = /^\s*-?\d{1,19}\s*$/.test(text) ? `${BigInt.asIntN(64, BigInt(text))}` : undefined;
  for (const id of new Set([parseId(text), decimal])) {
    if (id && (await readTerm(id, signal)).leftSeconds !== undefined) leases.push({ id });
  }
  const byPrefix = await unlessDenied(listWithValues(prefixRange(text), PAGE_LEASES, signal));
  const listing = byPrefix ?? (await unlessDenied(listWithValues(keyRange(text), 1, signal)));
  for (const { key, lease } of listing?.keys ?? []) {
    if (lease && !leases.some(({ id }) => id === lease)) leases.push({ id: lease, key });
  }
  return { leases, keyCount: listing?.count, bytes: byPrefix?.keys.reduce((sum, { value }) => sum + value.length, 0) };
}
