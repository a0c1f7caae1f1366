"""The measurements of docs/reference/performance.md. Each is one command, and is kept in a folder of its name."""
from typing import NamedTuple


class Run(NamedTuple):
    flags: str  # of `quorate-bench compare`
    engines: str = "rocksdb"
    with_etcd: bool = True
    restarts: bool = False

    def arguments(self, etcd: str) -> list[str]:
        return [*self.flags.split(), f"--engines={self.engines}", *([f"--etcd={etcd}"] if self.with_etcd else []),
                *([] if self.restarts else ["--restart=false"])]


RUNS = {
    "small": Run("--workloads=put,put-tls,put-json,get,watch-latency --settle=1s"),
    "three-members": Run("--workloads=put --members=3 --settle=1s"),
    "kubernetes": Run("--workloads=kubernetes --scale=2.1"),
    "kubernetes-16k": Run("--workloads=kubernetes-16k --members=3"),
    "overwrite-4k": Run("--workloads=overwrite-4k --scale=3.5 --duration=10s"),
    "put-100k": Run("--workloads=put-100k --scale=3.5 --duration=6s"),
    "latency": Run("--workloads=kubernetes,overwrite-16k --relative-rate=0.7"),
    "leases": Run("--workloads=lease-expiry --rounds=1 --settle=1s"),
    "late-watcher": Run("--workloads=watch-busy-late --settle=1s"),
    "large-store": Run("--workloads=large-store --scale=0.075 --duration=5s", restarts=True),
    "ceiling": Run("--workloads=get,put,watch-conns,put-16k,list-cached --settle=1s "
                   "--quorate-flag=--index-records=off --quorate-flag=--io-threads=2"),
    "lists": Run("--workloads=list-uncached,list-stream --scale=0.4 --settle=1s", engines="rocksdb,lmdb"),
    "index-records": Run("--workloads=put --vary=--index-records=off,on --no-cache=false --settle=1s",
                         with_etcd=False),
    "many-keys": Run("--workloads=get-1m,get-10m --quorate-flag=--index-records=off", with_etcd=False, restarts=True),
    "engines": Run("--workloads=kubernetes,get-cold --scale=0.5", engines="rocksdb,leveldb,lmdb"),
    "kubernetes-130k": Run("--workloads=kubernetes-130k --duration=18m --rounds=1 --settle=20s "
                           "--quorate-flag=--memory-bytes=4GiB --quorate-flag=--cache-bytes=1536MiB", with_etcd=False),
}
# tests/system/bench/pauses.py makes this one.
PAUSES = "pauses"
