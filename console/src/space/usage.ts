// The result of Inspect.Usage as a tree.
import type { WireHeader } from "../api/kv";
import { call } from "../api/session";
import { parseMetrics, total } from "../cluster/metrics";
import { type Bytes, fromBase64, toBase64 } from "../lib/bytes";

const SCAN = { timeoutMs: 60_000, isLocal: true };
const COMPACTED = "etcd_debugging_mvcc_compact_revision";
const LIMIT = 400;
const DOMINANT_SHARE = 0.8;
/** Further parts are too small for a label. */
export const NAMED_PARTS = 30;
// As in tools/ctl/du/tree.cc.
const [SEARCH_SHARE, GROUP_SHARE, MAX_STEMS, SAMPLE_LIMIT] = [0.1, 0.05, 8, 1000];
const STEM = /^[^A-Za-z\x80-\xff]*[A-Za-z\x80-\xff]+\D?/;

export interface Sums {
  keys: number;
  current: number;
  history: number;
  writes: number;
}

export interface UsageNode extends Sums {
  path: Bytes;
  /** "rest" stands for whatever its parent holds beside the entries that are listed. */
  kind: "prefix" | "key" | "rest";
  /** A prefix that does not end with "/", but with a stem that many small keys share, such as "session:". */
  isGroup?: boolean;
  children: UsageNode[];
}

export interface Quota {
  use: UsageNode;
  /** Negative if there is no such limit. */
  maxBytes: number;
  maxKeys: number;
  isEnforced: boolean;
}

export interface Usage {
  root: UsageNode;
  quotas: Quota[];
  revision: string;
}

type WireEntry = Partial<Record<"name" | "keys" | "current_bytes" | "history_bytes" | "writes", string>> & {
  is_key?: boolean;
};

type WireQuota = WireEntry & Partial<Record<"prefix" | "max_bytes" | "max_keys", string>> & { is_enforced?: boolean };

export const bytesOf = (sums: Sums): number => sums.current + sums.history;

const toNode = (entry: WireEntry): UsageNode => ({
  path: fromBase64(entry.name),
  kind: entry.is_key ? "key" : "prefix",
  keys: Number(entry.keys ?? 0),
  current: Number(entry.current_bytes ?? 0),
  history: Number(entry.history_bytes ?? 0),
  writes: Number(entry.writes ?? 0),
  children: [],
});

const toQuota = (quota: WireQuota): Quota => ({
  use: { ...toNode(quota), path: fromBase64(quota.prefix) },
  maxBytes: Number(quota.max_bytes ?? 0),
  maxKeys: Number(quota.max_keys ?? 0),
  isEnforced: quota.is_enforced ?? false,
});

const largestFirst = (nodes: UsageNode[]) => [...nodes].sort((a, b) => bytesOf(b) - bytesOf(a));

/** `seconds` is the time in which the writes were counted. It is undefined if they could not be counted. */
export type Scan = Usage & { startMs: number; seconds?: number };

/** Counts the writes since the `previous` scan. */
export async function scanUsage(prefix: Bytes, signal: AbortSignal, previous?: Scan): Promise<Scan> {
  const startMs = performance.now();
  const scan = { ...(await readUsage(prefix, previous?.revision, signal)), startMs };
  if (!previous) return scan;
  // Writes are counted in the history, so a compaction or a restore in between hides some of them.
  const { metrics } = await call<{ metrics?: string }>("inspect/member", { metrics: [COMPACTED] }, signal, SCAN);
  const since = Number(previous.revision);
  const isComplete = total(parseMetrics(fromBase64(metrics)), COMPACTED) <= since && since <= Number(scan.revision);
  return isComplete ? { ...scan, seconds: (startMs - previous.startMs) / 1000 } : scan;
}

/** Counts the writes after the revision `since`, if that is given. */
async function readUsage(prefix: Bytes, since: string | undefined, signal: AbortSignal): Promise<Usage> {
  const scan = (path: Bytes, options: object) => readTree(path, { since_revision: since, ...options }, signal);
  const usage = await scan(prefix, { limit: LIMIT });
  const readLevel = async (path: Bytes, limit: number) => (await scan(path, { depth: 1, limit })).root;
  const totalBytes = bytesOf(usage.root);
  // A group costs two scans, and only these prefixes are divided into the page's main parts.
  for (const node of descendants(usage.root)) {
    if (bytesOf(node) > DOMINANT_SHARE * totalBytes) await addGroups(node, totalBytes, readLevel);
  }
  return usage;
}

/** The bytes of the current keys and values. */
export const readSize = async (prefix: Bytes, signal: AbortSignal): Promise<number> =>
  (await readTree(prefix, { depth: 1, limit: 1 }, signal)).root.current;

/** The heaviest stems that several children share. None begins with another. */
function stemsOf({ path, children }: UsageNode): Bytes[] {
  const samples = new Map<Bytes, { bytes: number; count: number }>();
  for (const child of children) {
    const stem = STEM.exec(child.path.slice(path.length))?.[0];
    if (stem === undefined) continue;
    const { bytes = 0, count = 0 } = samples.get(path + stem) ?? {};
    samples.set(path + stem, { bytes: bytes + bytesOf(child), count: count + 1 });
  }
  const stems: Bytes[] = [];
  for (const [stem, { count }] of [...samples].sort(([, a], [, b]) => b.bytes - a.bytes)) {
    if (count > 1 && !stems.some((other) => other.startsWith(stem) || stem.startsWith(other))) stems.push(stem);
  }
  return stems.slice(0, MAX_STEMS);
}

/** Where the largest children leave much of a prefix unexplained, gathers its small keys by their stems. */
async function addGroups(
  node: UsageNode,
  totalBytes: number,
  readLevel: (path: Bytes, limit: number) => Promise<UsageNode>,
): Promise<void> {
  const named = largestFirst(node.children).slice(0, NAMED_PARTS);
  if (named.length === 0 || bytesOf(restOf(node, named)) < SEARCH_SHARE * totalBytes) return;
  for (const stem of stemsOf(await readLevel(node.path, SAMPLE_LIMIT))) {
    const isWithin = (child: UsageNode) => child.path.startsWith(stem);
    const group = { ...(await readLevel(stem, 1)), isGroup: true, children: node.children.filter(isWithin) };
    if (bytesOf(restOf(group, named.filter(isWithin))) < GROUP_SHARE * totalBytes) continue;
    node.children = [...node.children.filter((child) => !isWithin(child)), group];
  }
}

async function readTree(prefix: Bytes, options: object, signal: AbortSignal): Promise<Usage> {
  type Response = { header: WireHeader; total?: WireEntry; entries?: WireEntry[]; quotas?: WireQuota[] };
  const request = { prefix: toBase64(prefix), ...options };
  const {
    header,
    total = {},
    entries = [],
    quotas = [],
  } = await call<Response>("inspect/usage", request, signal, SCAN);
  const root = { ...toNode(total), path: prefix };
  const open = [root];
  for (const node of entries.map(toNode)) {
    while (!node.path.startsWith(open.at(-1)?.path ?? "")) open.pop();
    open.at(-1)?.children.push(node);
    if (node.kind === "prefix") open.push(node);
  }
  return { root, quotas: quotas.map(toQuota), revision: header.revision ?? "0" };
}

/** What `parent` holds beside `parts`. */
export function restOf(parent: UsageNode, parts: UsageNode[]): UsageNode {
  const rest: UsageNode = { ...parent, kind: "rest", isGroup: false, children: [] };
  for (const part of parts) {
    // A group is from a later scan, so it may have outgrown its parent.
    for (const field of ["keys", "current", "history", "writes"] as const) {
      rest[field] = Math.max(rest[field] - part[field], 0);
    }
  }
  return rest;
}

/**
 * Divides a prefix into parts, the largest first. A child that holds nearly everything, as /registry/ does, tells
 * nothing, so its own children take its place. Parts beyond `limit` count for the rest.
 */
export function partsOf(node: UsageNode, limit = Infinity): UsageNode[] {
  if (node.children.length === 0) return [];
  const expand = (child: UsageNode): UsageNode[] =>
    !child.isGroup && bytesOf(child) > DOMINANT_SHARE * bytesOf(node) && !isMostlyUnnamed(child)
      ? child.children.flatMap(expand)
      : [child];
  const parts = largestFirst(node.children.flatMap(expand)).slice(0, limit);
  const rest = restOf(node, parts);
  return bytesOf(rest) > 0 ? [...parts, rest] : parts;
}

const isMostlyUnnamed = (node: UsageNode) =>
  bytesOf(restOf(node, largestFirst(node.children).slice(0, NAMED_PARTS))) > bytesOf(node) / 2;

const descendants = (node: UsageNode): UsageNode[] => [node, ...node.children.flatMap(descendants)];

/** The keys and prefixes with the most writes. A write counts for the longest listed prefix of its key. */
export function mostWritten(root: UsageNode, kind: "prefix" | "key"): UsageNode[] {
  const subprefixes = (node: UsageNode) => node.children.filter((child) => child.kind === "prefix");
  return descendants(root)
    .filter((node) => node.kind === kind)
    .map((node) => ({ ...node, writes: restOf(node, subprefixes(node)).writes }))
    .filter((node) => node.writes > 0)
    .sort((a, b) => b.writes - a.writes);
}
