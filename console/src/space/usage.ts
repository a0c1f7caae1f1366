// The result of Inspect.Usage as a tree.
import type { WireHeader } from "../api/kv";
import { call } from "../api/session";
import { type Bytes, fromBase64, toBase64 } from "../lib/bytes";

const LIMIT = 400;
const DOMINANT_SHARE = 0.8;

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
  children: UsageNode[];
}

export interface Usage {
  root: UsageNode;
  revision: string;
}

type WireEntry = Partial<Record<"name" | "keys" | "current_bytes" | "history_bytes" | "writes", string>> & {
  is_key?: boolean;
};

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

/** Counts the writes after the revision `since`, if that is given. */
export async function readUsage(prefix: Bytes, since: string | undefined, signal: AbortSignal): Promise<Usage> {
  type Response = { header: WireHeader; total?: WireEntry; entries?: WireEntry[] };
  const request = { prefix: toBase64(prefix), limit: LIMIT, since_revision: since };
  const { header, total = {}, entries = [] } = await call<Response>("inspect/usage", request, signal, 0);
  const root = { ...toNode(total), path: prefix };
  const open = [root];
  for (const node of entries.map(toNode)) {
    while (!node.path.startsWith(open.at(-1)?.path ?? "")) open.pop();
    open.at(-1)?.children.push(node);
    if (node.kind === "prefix") open.push(node);
  }
  return { root, revision: header.revision ?? "0" };
}

/** What `parent` holds beside `parts`. */
export function restOf(parent: UsageNode, parts: UsageNode[]): UsageNode {
  const rest: UsageNode = { ...parent, kind: "rest", children: [] };
  for (const part of parts) {
    for (const field of ["keys", "current", "history", "writes"] as const) rest[field] -= part[field];
  }
  return rest;
}

/**
 * Divides a prefix into parts, the largest first. A child that holds nearly everything, as /registry/ does, tells
 * nothing, so its own children take its place.
 */
export function partsOf(node: UsageNode): UsageNode[] {
  if (node.children.length === 0) return [];
  const expand = (child: UsageNode): UsageNode[] =>
    child.children.length > 0 && bytesOf(child) > DOMINANT_SHARE * bytesOf(node) && !isMostlyUnlisted(child)
      ? child.children.flatMap(expand)
      : [child];
  const parts = node.children.flatMap(expand).sort((a, b) => bytesOf(b) - bytesOf(a));
  const rest = restOf(node, parts);
  return bytesOf(rest) > 0 ? [...parts, rest] : parts;
}

const isMostlyUnlisted = (node: UsageNode) => bytesOf(restOf(node, node.children)) > bytesOf(node) / 2;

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
