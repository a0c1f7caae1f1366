// Polls the cluster on every page, for the charts' history and to notice a lost member.
import { createContext, useContext } from "react";

import { type Loaded, useLoad } from "../lib/load";
import { growth, quantile, total } from "./metrics";
import { bestReport, type Cluster, withRivals } from "./model";
import { pollCluster } from "./poll";

export const HISTORY_MS = 300_000;
const [FAST_MS, SLOW_MS, GAP_MS] = [2000, 5000, 15_000];

/** Rates are per second and latencies in seconds. Each is undefined if nothing was measured. */
export interface Point {
  time: number;
  reads?: number;
  writes?: number;
  meanLatency?: number;
  p99Latency?: number;
  p99Sync?: number;
  used?: number;
  onDisk?: number;
}

export interface Monitor {
  cluster: Cluster;
  history: Point[];
}

export const MonitorContext = createContext<Loaded<Monitor>>({});
export const useMonitor = (): Loaded<Monitor> => useContext(MonitorContext);

function measure(before: Cluster | undefined, cluster: Cluster): Point {
  const intervals = cluster.members.flatMap(({ id, report }) => {
    const old = before?.members.find((member) => member.id === id)?.report;
    if (!report?.metrics.length || !old?.metrics.length) return [];
    return [{ grown: growth(old.metrics, report.metrics), seconds: (report.receivedMs - old.receivedMs) / 1000 }];
  });
  const { used, onDisk } = bestReport(cluster) ?? {};
  if (intervals.length === 0) return { time: cluster.time, used, onDisk };
  const rates = (...names: string[]) =>
    intervals.map(({ grown, seconds }) => names.reduce((sum, name) => sum + total(grown, name), 0) / seconds);
  const all = intervals.flatMap(({ grown }) => grown);
  const requests = total(all, "etcd_server_request_duration_seconds_count");
  return {
    time: cluster.time,
    // One member serves a read, and every member applies a write.
    reads: rates("etcd_mvcc_range_total").reduce((sum, rate) => sum + rate),
    writes: Math.max(...rates("etcd_mvcc_put_total", "etcd_mvcc_delete_total")),
    meanLatency: requests > 0 ? total(all, "etcd_server_request_duration_seconds_sum") / requests : undefined,
    p99Latency: quantile(all, "etcd_server_request_duration_seconds", 0.99),
    p99Sync: quantile(all, "etcd_disk_wal_fsync_duration_seconds", 0.99),
    used,
    onDisk,
  };
}

async function poll(signal: AbortSignal, previous?: Monitor): Promise<Monitor> {
  const { cluster: before, history = [] } = previous ?? {};
  const cluster = withRivals(await pollCluster(before?.leader, signal), before);
  const recent = history.filter(({ time }) => time > cluster.time - HISTORY_MS);
  // A point without values interrupts the charts' lines.
  const gap = before && cluster.time - before.time > GAP_MS ? [{ time: before.time + 1 }] : [];
  return { cluster, history: [...recent, ...gap, measure(before, cluster)] };
}

/** The value of MonitorContext. `isShown`: the Cluster page is open. */
export function usePolledCluster(isShown: boolean): Loaded<Monitor> {
  return useLoad(poll, { everyMs: isShown ? FAST_MS : SLOW_MS, isCheap: true, isBackground: !isShown });
}
