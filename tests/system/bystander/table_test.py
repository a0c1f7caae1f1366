"""Which waits table.py lets pass."""
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path


def judge(row, server, waits):
    with tempfile.TemporaryDirectory() as folder:
        (Path(folder) / server).mkdir()
        (Path(folder) / server / f"{row}.tsv").write_text("position\t1\nexpiry delay\t0 ms\n" + "".join(
            f"bystander\t{name}\t5 steps\t{wait} ms\n" for name, wait in waits.items()))
        ended = subprocess.run([sys.executable, Path(__file__).with_name("table.py"), folder],
                               capture_output=True, text=True)
    return ended.returncode, ended.stderr.partition(": ")[2].strip()


class Table(unittest.TestCase):
    def test_a_new_connection_beside_frozen_readers_may_wait_for_15_s(self):
        self.assertEqual(judge("frozen_readers", "this-256", {"new connection": 15000, "get": 1000}), (0, ""))
        self.assertEqual(judge("frozen_readers", "this-256", {"new connection": 15001}),
                         (1, "new connection waited 15001 ms, above 15000 ms"))

    def test_it_hides_no_other_wait(self):
        self.assertEqual(judge("frozen_readers", "this-256", {"new connection": 3300, "get": 1001}),
                         (1, "get waited 1001 ms, above 1000 ms"))
        for row, server in ("frozen_readers", "this"), ("slow_connection", "this-256"):
            self.assertEqual(judge(row, server, {"new connection": 3300}),
                             (1, "new connection waited 3300 ms, above 1000 ms"))


if __name__ == "__main__":
    unittest.main()
