"""Makes the tables of docs/reference/performance.md and the README from a folder of finished runs."""
import json
from pathlib import Path
from typing import Iterable, Sequence

from results import MISSING, Workload, number
from runs import PAUSES, RUNS

RATE, CPU, STALL = "ops_per_s", "server_cpu_us", "longest_stall_ms"
# A run, its workload, and the row's name.
LOADS = [
    ("small", "put", "256-byte puts, 100 clients"),
    ("small", "put-tls", "The same over TLS"),
    ("small", "put-json", "The same over JSON"),
    ("three-members", "put", "256-byte puts, three members"),
    ("small", "get", "Linearizable reads, 100 clients"),
    ("kubernetes", "kubernetes", "A Kubernetes-like mix with pods of 4 kB"),
    ("kubernetes-16k", "kubernetes-16k", "The mix with pods of 16 kB, three members, TLS"),
    ("overwrite-4k", "overwrite-4k", "4 KiB overwrites with compactions"),
    ("put-100k", "put-100k", "100 kB puts"),
    ("small", "watch-latency", "Events for 100 watchers, at 500 puts a second"),
]
LARGE_STORE = {
    "fill_s": "Fill, s",
    "restart_s": "Restart, s",
    "join_s": "A new member joins, under 1,000 puts a second, s",
    "join_p99_ms": "Put p99 during the join, ms",
    STALL: "Longest stall during the join, ms",
    "hashkv_s": "HashKV, s",
    "compact_s": "Compaction of 5 % of the keys, s",
    "backup_s": "Backup, s",
    "restore_s": "Restore until it serves, s",
    "peak_rss_mib": "Highest resident memory of a member, MiB",
}


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = ["| " + " | ".join(row) + " |" for row in [head, *rows]]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def machine(folder: Path) -> str:
    setup = json.loads((folder / "setup.json").read_text())
    found = json.loads((folder / "small" / "manifest.json").read_text())["environment"]
    gibibytes = int(found["memory"].split()[0]) / 2**20
    return table(["Quorate", "etcd", "CPUs", "Memory", "System"], [[
        f"{found['quorate_bench']}, commit {setup['commit']}", setup["etcd"], f"{found['cpus']} × {found['cpu']}",
        f"{gibibytes:.0f} GiB", f"{found['system']}, {found['file_system'].split()[0]}"]])


def throughput(folder: Path) -> str:
    loads = [(label, Workload(folder, run, name)) for run, name, label in LOADS]
    return table(["Load", "Operations/s", "Ratio", "CPU, µs/op", "Ratio"],
                 ([label, w.pair(RATE), w.ratio(RATE), w.pair(CPU), w.ratio(CPU)] for label, w in loads))


def footprint(folder: Path) -> str:
    columns = {"write_amplification": "Bytes written per byte put", "disk_mib": "Disk, MiB",
               "memory_mib": "Anonymous memory, MiB", "peak_rss_mib": "Peak resident memory, MiB"}
    return table(["Load", *columns.values()],
                 ([label, *map(Workload(folder, run, name).pair, columns)]
                  for run, name, label in LOADS if run == name))


def latency(folder: Path) -> str:
    rows = [("latency", "kubernetes", "p999_ms", "The Kubernetes-like mix: p99.9, ms"),
            ("latency", "kubernetes", STALL, "Its longest stall, ms"),
            ("latency", "overwrite-16k", "p999_ms", "16 KiB overwrites: p99.9, ms"),
            ("latency", "overwrite-16k", STALL, "Their longest stall, ms"),
            ("small", "watch-latency", "p50_ms", "From a put to its event: p50, ms"),
            ("leases", "lease-expiry", "expired_per_s", "100,000 leases expire together: removed per second"),
            ("leases", "lease-expiry", "put_p99_meanwhile_ms", "Put p99 meanwhile, ms"),
            ("late-watcher", "watch-busy-late", RATE, "8 kB puts from 1,000 clients, per second"),
            ("late-watcher", "watch-busy-late", "events_during_load_percent",
             "Their events that reach a watcher meanwhile, which begins 3,000 revisions behind, %")]
    loads = [(Workload(folder, run, name), figure, label) for run, name, figure, label in rows]
    return table(["Figure", "etcd / Quorate", "Ratio"],
                 ([label, w.pair(figure), w.ratio(figure)] for w, figure, label in loads))


def read_pauses(folder: Path) -> dict[str, list[str]]:
    """Returns the cells of etcd and of Quorate for each case, such as `27 (17-45) ms`."""
    rows = (line.split("\t") for line in (folder / PAUSES / "output.txt").read_text().splitlines())
    return {row[0]: row[1:] for row in rows}


def pauses(folder: Path) -> str:
    labels = {"SIGKILL": "The leader is killed", "SIGSTOP": "The leader freezes",
              "SIGTERM": "The leader stops on SIGTERM", "frozen uploads": "36 clients freeze within large puts"}
    cells = read_pauses(folder)
    return table(["Event", "etcd", "Quorate"], ([label, *cells[case]] for case, label in labels.items()))


def large_store(folder: Path) -> str:
    w = Workload(folder, "large-store", "large-store")
    rows = [[label, w.pair(figure), w.ratio(figure)] for figure, label in LARGE_STORE.items()]
    # A put that times out ends its round, so the servers' medians can be of different numbers of rounds.
    rows.append(["Rounds that finished; only these count", " / ".join(map(str, w.rounds)), ""])
    return table(["Step", "etcd / Quorate", "Ratio"], rows)


def ceiling(folder: Path) -> str:
    labels = {"get": "Small reads", "put": "Small puts", "watch-conns": "Events for 100 connections",
              "put-16k": "16 KiB puts", "list-cached": "Cached pages of 500 values of 4 KiB"}
    rows = []
    for name, label in labels.items():
        w = Workload(folder, "ceiling", name)
        etcd, loop = w.median(CPU, 0), w.median("loop_cpu_us")
        rows.append([label, w.value("loop_cpu_us"), number(etcd / loop) if etcd and loop else MISSING, w.ratio(CPU)])
    return table(["Load", "Event loop, µs/op", "Cores", "All CPU time, to etcd's"], rows)


def lists(folder: Path) -> str:
    labels = {"list-uncached": "Pages of 500 values", "list-stream": "A `RangeStream` of 60,000 values"}
    rows = []
    for name, label in labels.items():
        w = Workload(folder, "lists", name)
        rows += [[label, engine, w.ratio(RATE, server), w.ratio(CPU, server), w.pair("peak_rss_mib", server)]
                 for server, engine in enumerate(["RocksDB", "LMDB"], 1)]
    return table(["Load", "Engine", "Rate, to etcd's", "CPU time, to etcd's", "Peak memory in MiB, etcd / Quorate"],
                 rows)


def index_records(folder: Path) -> str:
    w = Workload(folder, "index-records", "put")
    return table(["256-byte puts", "Without / with", "Ratio"],
                 [["Operations/s", w.pair(RATE), w.ratio(RATE)], ["CPU, µs/op", w.pair(CPU), w.ratio(CPU)]])


def many_keys(folder: Path) -> str:
    columns = {RATE: "Reads/s", CPU: "CPU, µs/op", "memory_mib": "Memory, MiB", "disk_mib": "Disk, MiB",
               "restart_s": "Restart, s"}
    loads = {f"{millions} million": Workload(folder, "many-keys", f"get-{millions}m") for millions in (1, 10)}
    return table(["Keys", *columns.values()],
                 ([label, *(w.value(figure, 0) for figure in columns)] for label, w in loads.items()))


def large_cluster(folder: Path) -> str:
    w = Workload(folder, "kubernetes-130k", "kubernetes-130k")
    whole = {RATE: "Operations/s", CPU: "CPU, µs/op", "memory_mib": "Memory, MiB",
             "longest_full_list_s": "Longest list of all pods, s", "longest_watch_lag_s": "Longest lag of a watcher, s"}
    periods = {"p99_ms": "p99, ms", "merge_cpu_s": "CPU time of RocksDB's merges, s",
               "disk_mib": "Disk at the end, MiB"}
    return "\n\n".join([
        table(list(whole.values()), [[w.value(figure, 0) for figure in whole]]),
        table(["From each compaction to the next", "First", "Second", "Third, for three minutes"],
              ([label, *(w.value(f"{figure}.compaction_{n}", 0) for n in (1, 2, 3))]
               for figure, label in periods.items()))])


def engines(folder: Path) -> str:
    rows = [("kubernetes", RATE, "The Kubernetes-like mix: operations/s"), ("kubernetes", CPU, "CPU, µs/op"),
            ("kubernetes", "p99_ms", "p99, ms"), ("kubernetes", "write_amplification", "Bytes written per byte put"),
            ("kubernetes", "disk_mib", "Disk, MiB"), ("get-cold", "p99_ms", "Reads with empty caches: p99, ms"),
            ("get-cold", "device_read_kib", "KiB from the device for each read")]
    return table(["Figure", "etcd", "RocksDB", "LevelDB", "LMDB"],
                 ([label, *(Workload(folder, "engines", name).value(figure, server) for server in range(4))]
                  for name, figure, label in rows))


def headlines(folder: Path) -> str:
    rows = [("three-members", "put", 1, "Small puts, three members"), ("small", "get", 1, "Linearizable reads"),
            ("kubernetes", "kubernetes", 1, "A Kubernetes-like mix"), ("put-100k", "put-100k", 1, "Puts of 100 kB"),
            ("lists", "list-uncached", 1, "Lists of pods that are not in the cache"),
            ("lists", "list-uncached", 2, "The same lists, with LMDB in place of RocksDB")]
    return table(["Workload", "Throughput (more is better)", "CPU time per operation (less is better)"],
                 ([label, *(Workload(folder, run, name).ratio(figure, server, False) for figure in (RATE, CPU))]
                  for run, name, server, label in rows))


def join(folder: Path) -> str:
    w = Workload(folder, "large-store", "large-store")
    return (f"With 1.5 GB of data, a new member joins in {w.value('join_s')} s, and on etcd in "
            f"{w.value('join_s', 0)} s. Meanwhile, writes stall for {w.value(STALL)} ms, and on etcd for "
            f"{w.value(STALL, 0)} ms.")


def commands(_: Path) -> str:
    return table(["Run", "Arguments of `quorate-bench compare`"],
                 ([f"`{name}`", f"`{' '.join(run.arguments('ETCD'))}`"] for name, run in RUNS.items()))


def advantages(folder: Path) -> dict[str, float]:
    """Returns the rows of the chart: how many times better than etcd Quorate is."""
    rows = [("three-members", "put", RATE, 1, "Small puts, three members: rate"),
            ("small", "get", RATE, 1, "Linearizable reads: rate"),
            ("put-100k", "put-100k", RATE, 1, "100 kB puts: rate"),
            ("kubernetes", "kubernetes", RATE, 1, "Kubernetes-like mix: rate"),
            ("kubernetes", "kubernetes", "disk_mib", 1, "Kubernetes-like mix: disk space"),
            ("kubernetes", "kubernetes", "memory_mib", 1, "Kubernetes-like mix: anonymous memory"),
            ("latency", "kubernetes", "p999_ms", 1, "Kubernetes-like mix at equal load: p99.9"),
            ("lists", "list-uncached", RATE, 1, "Uncached lists: rate"),
            ("lists", "list-uncached", RATE, 2, "Uncached lists with LMDB: rate"),
            ("lists", "list-stream", RATE, 1, "Uncached RangeStream: rate"),
            ("large-store", "large-store", "restart_s", 1, "1.5 GB: time of a restart"),
            ("large-store", "large-store", "join_s", 1, "1.5 GB: time of a join"),
            ("large-store", "large-store", STALL, 1, "1.5 GB: stall of writes during a join")]
    found = {}
    for run, name, figure, server, label in rows:
        if factor := Workload(folder, run, name).factor(figure, server):
            found[label] = factor if figure == RATE else 1 / factor
    cells = read_pauses(folder)
    for case, label in {"SIGKILL": "Pause after a kill of the leader",
                        "frozen uploads": "A large put beside frozen uploads"}.items():
        etcd, quorate = (max(1.0, float(cell.split()[0])) for cell in cells[case])
        found[label] = etcd / quorate
    return found


def all_tables(folder: Path) -> dict[str, str]:
    makers = (machine, throughput, footprint, latency, pauses, large_store, ceiling, lists, index_records, many_keys,
              large_cluster, engines, commands, headlines, join)
    return {make.__name__.replace("_", "-"): make(folder) for make in makers}
