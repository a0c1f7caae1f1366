// The result of Inspect.Load.
import { call } from "../api/session";
import { type Bytes, fromBase64 } from "../lib/bytes";

/** Each count of an entry, with the request's order that sorts by it. */
export const ORDERS = {
  calls: "CALLS",
  reads: "READS",
  writes: "WRITES",
  bytes: "BYTES",
  scanned_keys: "SCANNED_KEYS",
  watches: "WATCHES",
  events: "EVENTS",
  lease_grants: "LEASE_GRANTS",
  time_ns: "TIME",
  limited: "LIMITED",
  behind: "BEHIND",
} as const;

export type Count = keyof typeof ORDERS;

/** A caller with its busiest prefix, or a prefix with its heaviest caller. Either name may be empty. */
export interface Entry {
  caller: Bytes;
  isAddress: boolean;
  prefix: Bytes;
  /** The sum of those for which a member's table had no space. */
  isOther: boolean;
  counts: Partial<Record<Count, string>>;
}

export interface Load {
  /** 0 if the counts are totals. */
  seconds: number;
  total: Entry;
  callers: Entry[];
  prefixes: Entry[];
  /** The members whose clients are not counted. IDs are in decimal. */
  missing: { id: string; name: Bytes; error: Bytes }[];
}

type WireEntry = Entry["counts"] & { caller?: string; is_address?: boolean; prefix?: string; is_other?: boolean };

interface WireLoad {
  window_seconds?: string;
  total?: WireEntry;
  callers?: WireEntry[];
  prefixes?: WireEntry[];
  missing?: { ID?: string; name?: string; error?: string }[];
}

const toEntry = ({ caller, is_address = false, prefix, is_other = false, ...counts }: WireEntry): Entry => ({
  caller: fromBase64(caller),
  isAddress: is_address,
  prefix: fromBase64(prefix),
  isOther: is_other,
  counts,
});

/** Without `order`, the server sorts by its estimate of the cost. */
export async function readLoad(order: Count | undefined, totals: boolean, signal: AbortSignal): Promise<Load> {
  const request = { order: order ? ORDERS[order] : "LOAD", totals };
  const response = await call<WireLoad>("inspect/load", request, signal, { isLocal: true });
  const { window_seconds = 0, total = {}, callers = [], prefixes = [], missing = [] } = response;
  return {
    seconds: Number(window_seconds),
    total: toEntry(total),
    callers: callers.map(toEntry),
    prefixes: prefixes.map(toEntry),
    missing: missing.map(({ ID = "0", name, error }) => ({ id: ID, name: fromBase64(name), error: fromBase64(error) })),
  };
}
