// Polls the cluster on every page, for the charts' history and to notice a lost member.
import { type ApiError, toApiError } from "../api/error";
import { route } from "../lib/route";
import { Store } from "../lib/store";
import { pause } from "../lib/time";
import { growth, quantile, total } from "./metrics";
import { bestReport, type Cluster, withRivals } from "./model";
import { pollCluster } from "./poll";

export const HISTORY_MS = 300_000;
const [FAST_MS, SLOW_MS] = [2000, 5000];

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

/** With an `error`, `cluster` is the last one that was seen. */
export const monitor = new Store<{ cluster?: Cluster; error?: ApiError; history: Point[] }>({ history: [] });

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

export async function runMonitor(signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const { cluster: before, history } = monitor.get();
    const recent = history.filter(({ time }) => time > Date.now() - HISTORY_MS);
    try {
      const cluster = withRivals(await pollCluster(before?.leader, signal), before);
      monitor.set({ cluster, history: [...recent, measure(before, cluster)] });
    } catch (thrown) {
      monitor.set({ cluster: before, error: toApiError(thrown), history: [...recent, { time: Date.now() }] });
    }
    await pause(route.get().page === "cluster" || monitor.get().error ? FAST_MS : SLOW_MS, signal);
  }
}
