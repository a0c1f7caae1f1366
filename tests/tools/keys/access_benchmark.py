"""The times of `access apply` and `access export`, at two sizes. For scripts/soak.d/74-export-import."""
import os
import time
import unittest
from collections.abc import Callable

from access_fixture import AccessCase, large_file


class Benchmark(AccessCase):
    def cpu_seconds(self) -> float:
        """Of the server, and of the commands that have ended."""
        with open(f"/proc/{self.member.process.pid}/stat") as stat:
            ticks = sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13]))
        return ticks / os.sysconf("SC_CLK_TCK") + os.times().children_user + os.times().children_system

    def measure(self, label: str, work: Callable[[], object]) -> float:
        start, cpu = time.monotonic(), self.cpu_seconds()
        work()
        cpu = self.cpu_seconds() - cpu
        print(f"{label}: {time.monotonic() - start:.2f} s, {cpu:.2f} CPU-seconds", flush=True)
        return cpu

    def test_ten_times_the_users(self) -> None:
        totals = []
        for users in (1000, 10_000):
            text = large_file(users)
            totals.append(
                self.measure(f"apply {users}", lambda: self.apply_access(text))
                + self.measure(f"export {users}", lambda: self.assertEqual(self.export_access(), text))
                + self.measure(f"apply {users} again", lambda: self.assertIn("nothing to", self.apply_access(text)))
                + self.measure(f"prune {users}", self.setUp))
        self.assertLess(totals[1], 20 * totals[0])


if __name__ == "__main__":
    unittest.main()
