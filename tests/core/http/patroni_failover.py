"""Two Patroni nodes with PostgreSQL use one member as their store. They elect a leader and replicate; the
leader is killed; the replica takes over when the leader's key expires.

usage: patroni_failover.py BINARY etcd3|etcd   (Patroni's name for the v3 or the v2 API)
"""
import contextlib
import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.request

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from member import Member, free_ports, wait_until  # noqa: E402

POSTGRES = os.path.dirname(max(glob.glob("/usr/lib/postgresql/*/bin/initdb")))
USER = "postgres" if os.geteuid() == 0 else None  # PostgreSQL does not run as root
os.environ["no_proxy"] = "*"


class Node(contextlib.AbstractContextManager):
    def __init__(self, folder, name, api_name, *store_ports, **options):
        self.api_port, self.sql_port = free_ports(2)
        self.data = f"{folder}/{name}"
        self.log = f"{folder}/{name}.log"
        api, sql = f"127.0.0.1:{self.api_port}", f"127.0.0.1:{self.sql_port}"
        config = {
            "scope": "soak", "name": name,
            api_name: {"hosts": [f"127.0.0.1:{port}" for port in store_ports], **options},
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 5}, "initdb": ["no-sync"]},
            "postgresql": {
                "listen": sql, "connect_address": sql, "data_dir": self.data, "bin_dir": POSTGRES,
                "pgpass": f"{folder}/{name}.pgpass", "parameters": {"unix_socket_directories": folder},
                "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
            },
            "watchdog": {"mode": "off"},
        }
        with open(f"{folder}/{name}.yml", "w") as file:
            json.dump(config, file)
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(["patroni", file.name], user=USER, cwd=folder, stdout=log, stderr=log)

    def has_role(self, role):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.api_port}/{role}", timeout=10):
                return True
        except OSError:
            return False

    def sql(self, statement):
        """Returns the output, or None if the statement failed."""
        done = subprocess.run([f"{POSTGRES}/psql", "-XqAt", "-h127.0.0.1", f"-p{self.sql_port}", "-Upostgres",
                               "-c", statement], capture_output=True, text=True)
        return done.stdout.strip() if done.returncode == 0 else None

    def kill(self):
        """Patroni first, so that it cannot give up its lease."""
        if self.process.poll() is not None:
            return
        self.process.kill()
        self.process.wait()
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"{self.data}/postmaster.pid") as pid:
            os.kill(int(pid.readline()), signal.SIGQUIT)
        wait_until(lambda: not os.path.exists(f"{self.data}/postmaster.pid"), "PostgreSQL to stop")

    def __exit__(self, error, *_):
        self.kill()
        if error:
            with open(self.log) as log:
                print(log.read()[-4000:])


def main(binary, api_name):
    with contextlib.ExitStack() as stack:
        member = stack.enter_context(Member(binary, ["--enable-v2"] if api_name == "etcd" else []))
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp"))
        if USER:
            shutil.chown(folder, USER)
        nodes = [stack.enter_context(Node(folder, name, api_name, member.port)) for name in ("a", "b")]
        leader, = wait_until(lambda: [n for n in nodes if n.has_role("primary")], "a leader", 180, pause=0.5)
        replica, = (n for n in nodes if n is not leader)
        wait_until(lambda: leader.sql("create table t as select 1 as n") == "", "a write", pause=0.5)
        wait_until(lambda: replica.has_role("replica") and replica.sql("select n from t") == "1", "replication", 180,
                   pause=0.5)
        leader.kill()
        wait_until(lambda: replica.has_role("primary"), "the failover", 120, pause=0.5)
        wait_until(lambda: replica.sql("insert into t values (2); select sum(n) from t") == "3", "a write", pause=0.5)
    print(f"patroni with {api_name}: elected a leader, replicated and failed over")


if __name__ == "__main__":
    main(*sys.argv[1:])
