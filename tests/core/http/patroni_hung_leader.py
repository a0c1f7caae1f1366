"""Two Patroni nodes use three members. A disk of the leading member hangs for twice the TTL of Patroni's lock, and
PostgreSQL's primary stays writable throughout.

usage: patroni_hung_leader.py BUILD wal|data
"""
import contextlib
import os
import pathlib
import shutil
import sys
import tempfile
import time
from unittest import mock

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from cluster import Cluster  # noqa: E402
from member import wait_until  # noqa: E402
from patroni_failover import USER, Node  # noqa: E402


def leads(member):
    status = member.call("maintenance/status", {})
    return status.get("leader") == status["header"]["member_id"]


def main(build, disk):
    with contextlib.ExitStack() as stack:
        cluster = stack.push(Cluster(f"{build}/bin/quorate", 3))
        folders = {m: {"wal": f"{cluster.folder}/wal-{m.name}", "data": m.data} for m in cluster.members}
        for member in cluster.members:
            with mock.patch.dict(os.environ, LD_PRELOAD=os.path.abspath(f"{build}/tests/system/faults/libslow_disk.so"),
                                 SLOW_DISK_FOLDERS=folders[member][disk]):
                member.start(f"--wal-dir={folders[member]['wal']}")
        for member in cluster.members:
            member.wait_for_log()
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp"))
        if USER:
            shutil.chown(folder, USER)
        ports = [member.urls["client"].rsplit(":", 1)[1] for member in cluster.members]
        nodes = [stack.enter_context(Node(folder, name, "etcd3", *ports)) for name in ("a", "b")]
        primary, = wait_until(lambda: [n for n in nodes if n.has_role("primary")], "a primary", 180, pause=0.5)
        replica, = (n for n in nodes if n is not primary)
        wait_until(lambda: primary.sql("create table t (n int)") == "", "a write", pause=0.5)
        wait_until(lambda: replica.has_role("replica"), "replication", 180, pause=0.5)

        leader, = filter(leads, cluster.members)
        pathlib.Path(folders[leader][disk] + ".delay").write_text("3600000")
        for _ in range(40):
            assert primary.sql("insert into t values (1)") == "", "the primary was demoted"
            assert not replica.has_role("primary"), "Patroni failed over"
            time.sleep(1)
        assert not leads(leader), leader.log()
    print(f"patroni: no failover while the leader's {disk} disk hung")


if __name__ == "__main__":
    main(*sys.argv[1:])
