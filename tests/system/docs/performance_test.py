"""scripts/performance/measure.py, with a stand-in for quorate-bench that reports fixed figures."""
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BENCH = """#!/usr/bin/env python3
import json, pathlib, sys
flags = dict(flag.split("=", 1) for flag in sys.argv[2:])
here = pathlib.Path(__file__).parent
with open(here / "calls", "a") as calls:
    print(flags["--workloads"], file=calls)
if flags["--workloads"] == "large-store" and (here / "fails").exists():
    sys.exit(2)
rate = {"id": "ops_per_s", "values": [{"median": 1000 * n} for n in (1, 4.2, 0.5, 1)],
        "ratios": [None] + [{"geometric_mean": r * 1.5, "min": r / 2, "max": r * 2} for r in (4.2, 0.5, 1)]}
warnings = ["round 1: the machine is busy"] if (here / "busy").exists() else []
workloads = [{"name": name, "figures": [rate], "warnings": warnings, "finished_rounds": [3]}
             for name in flags["--workloads"].split(",")]
machine = dict(quorate_bench="1.2.3", cpu="A CPU", cpus="8", memory="33554432 kB", system="A system",
               file_system="xfs on /dev/sda")
pathlib.Path(flags["--out"], "manifest.json").write_text(
    json.dumps({"environment": machine, "rounds": 3, "workloads": workloads}))
"""


class Measure(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.install("quorate-bench", BENCH)
        self.install("quorate", "#!/bin/sh\necho 'Git SHA: abc123'")
        self.install("etcd", "#!/bin/sh\necho 'etcd Version: 3.7.1'")
        self.out = self.folder / "out"
        (self.out / "pauses").mkdir(parents=True)  # that run needs real servers
        cases = ("SIGKILL", "SIGSTOP", "SIGTERM", "frozen uploads")
        (self.out / "pauses/output.txt").write_text("".join(f"{case}\t90 (1-99) ms\t30 (1-40) ms\n" for case in cases))

    def install(self, name, text):
        (self.folder / name).write_text(text)
        (self.folder / name).chmod(0o755)

    def measure(self, code):
        ended = subprocess.run([sys.executable, ROOT / "scripts/performance/measure.py", self.folder / "etcd",
                                f"--bin={self.folder}", f"--out={self.out}"], capture_output=True, text=True)
        self.assertEqual(ended.returncode, code, ended.stderr)
        return ended.stderr

    def test_it_writes_the_machine_the_tables_and_the_chart(self):
        self.measure(0)
        tables = (self.out / "tables.md").read_text()
        self.assertIn("| 1.2.3, commit abc123 | 3.7.1 | 8 × A CPU | 32 GiB | A system, xfs |", tables)
        self.assertIn("| 100 kB puts | 1,000 / 4,200 | 4.2x (2.1-8.4) | none / none | none |", tables)
        self.assertIn("| `leases` | `--workloads=lease-expiry --rounds=1 --settle=1s --engines=rocksdb", tables)
        self.assertRegex((self.out / "wins.svg").read_text(), r"with LMDB: rate.*\n.*#d55e00.*\n.*>2.0x<")
        pages = (ROOT / "docs/reference/performance.md").read_text() + (ROOT / "README.md").read_text()
        marked = set(re.findall(r"<!-- table: (\S+) -->", pages))
        self.assertEqual(marked, set(re.findall(r"(?m)^## (.*)", tables)))

    def test_it_goes_on_with_the_run_that_has_not_finished(self):
        (self.folder / "fails").touch()
        self.assertIn("large-store has failed", self.measure(2))
        (self.folder / "fails").unlink()
        self.measure(0)
        calls = (self.folder / "calls").read_text().split()
        self.assertEqual((calls.count("lease-expiry"), calls.count("large-store")), (1, 2))

    def test_it_does_not_mix_two_builds(self):
        self.measure(0)
        self.install("quorate", "#!/bin/sh\n# rebuilt\necho 'Git SHA: abc123'")
        self.assertIn("other programs", self.measure(2))

    def test_it_names_the_runs_on_a_busy_machine(self):
        (self.folder / "busy").touch()
        self.assertIn("leases: lease-expiry: round 1: the machine is busy", self.measure(1))


if __name__ == "__main__":
    unittest.main()
