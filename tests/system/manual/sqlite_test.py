"""The SQLite template as the engine of a real member.

usage: sqlite_test.py BUILD_FOLDER [TEST...]
"""
import contextlib
import itertools
import json
import os
import random
import re
import sqlite3
import sys
import threading
import time
import unittest
from pathlib import Path

from deployment import Deployment, Failed, Service, b64, wait_for

BUILD = Path(sys.argv.pop(1)).resolve()
LIBRARY = BUILD / "tests/system/manual/libstorage-sqlite.so"
SEED = int(os.environ.get("QUORATE_SEED", 1))
KILLS = 30 if os.environ.get("QUORATE_SOAK") else 3


def counter(member: Service, name: str) -> float:
    return sum(map(float, re.findall(rf"^{name} (\S+)$", member.request("/metrics"), re.M)))


class Sqlite(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(Deployment(BUILD))
        self.acknowledged: dict[str, str] = {}

    def migrate(self, member: Service) -> None:
        member.stop()
        plugins = member.flags["plugins"] = member.folder / "plugins.toml"
        plugins.write_text(f"[storage]\nplugin = 'storage-sqlite'\npath = '{LIBRARY}'\n")
        plugins.chmod(0o600)
        self.site.run(member.binary, "migrate", "--to=sqlite", "--data-dir", member.data, "--plugins", plugins)
        self.start(member)

    def start(self, member: Service) -> None:
        member.start()
        wait_for(member.is_healthy, f"{member.name} to serve")

    def write(self, member: Service, done: threading.Event) -> None:
        for number in itertools.takewhile(lambda _: not done.is_set(), itertools.count()):
            with contextlib.suppress(Failed):
                member.put(f"/{number}", str(number) * 50)
                self.acknowledged[f"/{number}"] = str(number) * 50

    def kill_under_writes(self, victim: Service, other: Service) -> None:
        print("seed", SEED)
        dice, done = random.Random(SEED), threading.Event()
        writer = threading.Thread(target=self.write, args=(other, done))
        writer.start()
        try:
            for kill in range(KILLS):
                goal = len(self.acknowledged) + dice.randrange(20, 200)
                wait_for(lambda: len(self.acknowledged) >= goal, "more writes")
                if kill % 2 == 1:  # It syncs the engine, so the next start has less to replay.
                    victim.call("maintenance/defragment")
                victim.lose()
                self.start(victim)
                # A repair from the other members would hide a loss.
                self.assertEqual(counter(victim, "quorate_snapshots_installed_total"), 0)
        finally:
            done.set()
            writer.join()

    def check_equal(self, members: list[Service]) -> None:
        revision = members[0].put("/last")
        for member in members:
            self.assertLessEqual(self.acknowledged.items(), member.keys().items())
        self.assertEqual(len({one.call("maintenance/hashkv", revision=revision)["hash"] for one in members}), 1)

    def test_a_member_migrates_survives_kills_and_installs_a_snapshot(self) -> None:
        members = first, _, victim = [self.site.add(name) for name in ("n1", "n2", "n3")]
        for member in members:
            member.flags.update({"memory-bytes": "128MiB", "cache-bytes": 65536, "snapshot-count": 5000})
        self.site.form(members)
        first.put("/before", "migrate")
        self.acknowledged["/before"] = "migrate"
        self.migrate(victim)
        self.kill_under_writes(victim, first)
        self.check_equal(members)
        self.assertEqual(counter(victim, "quorate_snapshots_installed_total"), 0)

        victim.lose()
        wait_for(first.is_healthy, "a leader")
        for number in range(40):
            first.put(f"large/{number % 4}", "v" * 1_000_000)
        for member in members[:2]:
            member.call("maintenance/defragment")
        self.start(victim)
        wait_for(lambda: counter(victim, "quorate_snapshots_installed_total") > 0, "a snapshot")
        self.check_equal(members)
        victim.lose()
        self.start(victim)
        self.check_equal(members)
        self.assertEqual(victim.call("kv/range", key=b64("large/0"))["kvs"][0]["value"], b64("v" * 1_000_000))
        self.assertGreater(counter(victim, "quorate_cache_misses_total"), 0)
        self.assertIn('plugin="storage-sqlite"', victim.request("/metrics"))

    def start_alone(self) -> tuple[Service, sqlite3.Connection]:
        """Also returns a connection to its database, which stands for that of a snapshot."""
        [member] = self.site.form([self.site.add("n1")])
        member.put("/before")
        self.migrate(member)
        [file] = member.data.glob("**/data.sqlite")
        return member, self.enterContext(contextlib.closing(sqlite3.connect(file, isolation_level=None)))

    def test_a_write_waits_for_a_brief_lock(self) -> None:
        member, other = self.start_alone()
        other.execute("BEGIN IMMEDIATE")
        member.put("/k")
        time.sleep(0.1)  # The member writes to its engine within 10 ms.
        other.execute("ROLLBACK")
        member.call("maintenance/defragment")
        self.assertNotIn("database is locked", member.log())

    def test_a_defragmentation_that_frees_nothing_fails(self) -> None:
        member, other = self.start_alone()
        other.execute("BEGIN")
        other.execute("SELECT count(*) FROM entries").fetchall()
        member.put("/k")
        self.assertRaisesRegex(Failed, "a long read holds the space", member.call, "maintenance/defragment")
        member.put("/k")
        other.execute("ROLLBACK")
        member.call("maintenance/defragment")

    def test_a_member_migrates_from_it_to_another_engine_with_a_path(self) -> None:
        member, other = self.start_alone()
        other.close()
        member.stop()
        old, new = member.flags["plugins"], member.folder / "new.toml"
        new.write_text(f"[storage]\nplugin = 'storage-lmdb'\npath = '{BUILD}/lib/quorate/plugins/libstorage-lmdb.so'\n")
        new.chmod(0o600)
        command = [member.binary, "migrate", "--to=lmdb", "--data-dir", member.data, "--plugins", new]
        self.assertRaisesRegex(Failed, "give --from-plugins a plugins.toml", self.site.run, *command)
        self.assertRaisesRegex(Failed, "--from-plugins: /absent", self.site.run, *command, "--from-plugins=/absent")
        self.site.run(*command, "--from-plugins", old)
        member.flags["plugins"] = new
        self.start(member)
        self.assertEqual(member.keys(), {"/before": "v"})

    def test_the_checker_passes_it_with_read_errors_and_compactions_under_views(self) -> None:
        output = self.site.run(BUILD / "bin/quorate-plugin-check", "storage", LIBRARY,
                               "--only=read-errors,steady-space,space,random-operations")
        self.assertIn("4 proved, 0 not proved", output)

    def test_it_is_ranked_beside_a_shipped_engine(self) -> None:
        out = self.site.folder / "out"
        self.site.run(BUILD / "bin/quorate-bench", "compare", f"--engines=lmdb,{LIBRARY}", "--rounds=1", "--settle=0",
                      "--custom=a=put --total=20", f"--out={out}", f"--work-dir={self.site.folder}")
        manifest = json.loads((out / "manifest.json").read_text())
        self.assertEqual({cell.split()[0] for cell in manifest["ranking"]["table"][1][2:]}, {"lmdb", "sqlite"})
        self.assertEqual(manifest["servers"][1]["engine_options"], f"cache={8 << 20}")


if __name__ == "__main__":
    unittest.main()
