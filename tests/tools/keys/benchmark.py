"""The CPU time and peak memory of import and export, up to a million keys. For scripts/soak.d/74-export-import."""
import filecmp
import os
import subprocess
import unittest

from fixture import Case


class Benchmark(Case):
    def measure(self, label, *words):
        process = subprocess.Popen(self.command(*words), stdout=subprocess.DEVNULL)
        _, process.returncode, usage = os.wait4(process.pid, 0)
        self.assertEqual(process.returncode, 0)
        seconds, mib = usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024
        print(f"{label}: {seconds:.1f} CPU-seconds, {mib:.0f} MiB", flush=True)
        return mib

    def test_a_million_keys(self):
        source, copy, memory = self.folder / "source.yaml", self.folder / "copy.yaml", []
        for count in (100_000, 1_000_000):
            self.clear()
            with source.open("w") as file:
                file.write("# quoratectl export: begin\n")
                file.writelines(f"/app/{i // 1000:03}/key-{i:07}: v{i:099}\n" for i in range(count))
                file.write("# quoratectl export: end\n")
            memory.append(self.measure(f"import {count}", "import", source, "--apply", "--in-parts"))
            self.assertLess(self.measure(f"export {count}", "export", "/app/", "--output", copy), 100)
            self.assertTrue(filecmp.cmp(source, copy, shallow=False))
        self.assertLess(memory[1], 11 * memory[0])
        self.assertLess(self.measure("export as JSON", "export", "/app/", "--format=json"), 100)
        self.measure("ls", "ls", "/app/", "--long")
        self.ctl("snapshot", "save", self.folder / "snapshot.db")
        self.measure("export of a snapshot", "export", "/app/", "--from", self.folder / "snapshot.db", "--output", copy)
        self.assertTrue(filecmp.cmp(source, copy, shallow=False))


if __name__ == "__main__":
    unittest.main()
