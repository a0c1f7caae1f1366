"""From an outside engine to the figures of a paper, as docs/develop/benchmark.md describes it.

usage: paper_test.py BUILD_FOLDER [TEST...]
"""
import csv
import hashlib
import json
import os
import re
import shutil
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

from deployment import ROOT, Deployment, Failed, b64, wait_for

BUILD = Path(sys.argv.pop(1)).resolve()


class Paper(unittest.TestCase):
    def setUp(self):
        self.site = self.enterContext(Deployment(BUILD))
        self.runs = 0

    def bench(self, *words):
        self.runs += 1
        self.out = self.site.folder / str(self.runs)
        return self.site.run(BUILD / "bin/quorate-bench", *words, "--rounds=1", f"--out={self.out}",
                             f"--work-dir={self.site.folder}")

    def rows(self, name):
        return list(csv.DictReader((self.out / name).read_text().splitlines()))

    def figures(self):
        return {row["figure"]: float(row["value"]) for row in self.rows("results.csv")}

    def texts(self, plot):
        return [element.text for element in ElementTree.parse(self.out / plot).findall(".//{*}text")]

    def test_the_first_commands_give_a_ranking_with_plots(self):
        block = re.search(r"```sh\n(.*?)```", (ROOT / "docs/develop/benchmark.md").read_text(), re.S)[1]
        build, compare = block.splitlines()
        self.assertRegex(build, r"^\./dev build && ")  # `./dev run` does not build quorate-bench.
        words = [word for word in compare.split()[1:] if not word.startswith(("--rounds", "--out"))]
        output = self.bench(*words, "--scale=0.004", "--duration=200ms", "--warmup=0", "--settle=0", "--restart=false")
        self.assertRegex(output, r"^\nRanking\n.*\n +Throughput +put.* \w+ +\w+ [\d.]+x \(untested\)")
        self.assertIn("| CPU time | get", (self.out / "tables/ranking.md").read_text())
        self.assertIn("Throughput (more is better)", self.texts("plots/throughput.svg"))

    def test_a_default_workload_has_no_cache_also_when_it_is_named(self) -> None:
        for flags, has_cache in (([], False), (["--no-cache=false"], True)):
            self.bench("compare", "--engines=lmdb", "--workloads=get", "--scale=0.004", "--duration=200ms",
                       "--warmup=0", "--settle=0", *flags)
            [workload] = json.loads((self.out / "manifest.json").read_text())["workloads"]
            self.assertEqual("--no-cache" not in workload["command"], has_cache)

    def test_engines_are_ranked_by_the_time_of_their_deletions(self) -> None:
        output = self.bench("engine", "--engines=lmdb,leveldb", "--workloads=appenddelete", "--keys=5000",
                            "--batch=100")
        self.assertRegex(output, r"Compaction time +appenddelete.* \w+ +\w+ [\d.]+x")

    def test_a_batch_has_the_size_of_a_members(self):
        for flag, puts in (("--val-size=100", 2260), ("--val-size=300000", 1), ("--batch=7", 7)):
            output = self.bench("engine", "--engines=lmdb", "--workloads=fillseq", "--keys=10", flag)
            self.assertIn(f"--batch={puts} ", (self.out / "manifest.json").read_text())
            self.assertRegex(output, f"Puts in a batch +{puts}")
            self.assertIn(f"batches of {puts}.", " ".join(self.texts("plots/throughput.svg")))

    def test_written_bytes_are_the_devices(self):
        device = self.site.folder.stat().st_dev
        stat = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        if not stat.exists():
            self.skipTest("the test's folder has no block device")
        before = int(stat.read_text().split()[6])
        self.bench("engine", "--engines=lmdb", "--workloads=overwrite", "--keys=20000", "--batch=100")
        written = 512 * (int(stat.read_text().split()[6]) - before)
        self.assertTrue(0 < self.figures()["write_amplification"] <= written / (20000 * 116), self.figures())
        self.assertIn("process_write_amplification", self.figures())

    def test_direct_writes_are_read_from_a_warm_page_cache(self):
        self.bench("engine", "--engines=rocksdb:compression=none:direct_writes=true", "--workloads=readseq",
                   "--keys=20000", "--val-size=1024")
        self.assertLess(self.figures()["device_read_kib"], 0.5)

    def test_a_renamed_library_is_compared_with_its_original(self):
        library = shutil.copy(BUILD / "lib/quorate/plugins/libstorage-lmdb.so", self.site.folder / "libstorage-old.so")
        for words in (["engine", "--workloads=readseq", "--keys=10"],
                      ["compare", "--custom=a=put --total=10", "--settle=0", "--restart=false"]):
            self.bench(*words, f"--engines=lmdb,{library}")
            self.assertEqual({row["server"] for row in self.rows("results.csv")}, {"lmdb", "old"})

    def test_a_warning_reaches_the_plots_and_tables(self):
        self.bench("compare", "--engines=lmdb", "--custom=a=put --total=20", "--scale=0.5", "--settle=0",
                   "--restart=false")
        for name in ("plots/throughput.svg", "tables/a.md", "tables/a.tex"):
            self.assertIn("0.5 times the stated sizes", (self.out / name).read_text())

    def test_an_outside_engine_alone_and_its_repetition(self):
        library = Path(shutil.copy(BUILD / "lib/quorate/plugins/libstorage-lmdb.so", self.site.folder))
        self.assertRaisesRegex(Failed, "unknown option", self.bench, "engine", f"--engines={library}:a=1")
        self.assertFalse(self.out.exists())
        self.bench("engine", f"--engines={library},rocksdb:compression=none", "--keys=1234", "--reads=1234")
        self.assertEqual(sum(int(row["operations"]) for row in self.rows("timeline.csv")), 2 * 8 * 1234)
        self.assertEqual(len(ElementTree.parse(self.out / "plots/throughput.svg").findall("{*}g/{*}title")), 16)
        self.assertIn("Writes/s meanwhile &", (self.out / "tables/readwhilewriting.tex").read_text())
        manifest = self.out / "manifest.json"
        digest = hashlib.sha256(library.read_bytes()).hexdigest()
        self.assertIn("compression=none", json.loads(manifest.read_text())["servers"][1]["engine_options"])
        self.assertIn("is that of the earlier run", self.bench("repeat", manifest))
        manifest.write_text(manifest.read_text().replace(digest, "other"))
        self.assertIn(f"storage-lmdb was other, and is now {digest}", self.bench("repeat", manifest))
        self.assertRaisesRegex(Failed, "cannot read", self.bench, "repeat", library)

    def test_an_engine_that_is_replaced_has_no_figures(self):
        library = Path(shutil.copy(BUILD / "lib/quorate/plugins/libstorage-lmdb.so", self.site.folder))
        with ThreadPoolExecutor() as pool:
            run = pool.submit(self.bench, "engine", f"--engines={library}", "--keys=100", "--reads=100")
            wait_for(lambda: Path(shutil.copy(library, f"{library}.new")).rename(library) and run.done(), "the run")
        self.assertRaisesRegex(Failed, "has changed since", run.result)

    def test_an_engine_that_hangs_or_loses_writes_has_no_figures(self):
        engine = f"--engines={BUILD}/tests/plugins/libstorage-faulty.so"
        for fault, timeout, error in (("write hangs", "1s", "does not end"), ("write drops batches", "1m", "missing")):
            with mock.patch.dict("os.environ", STORAGE_FAULT=fault), self.assertRaisesRegex(Failed, error):
                self.bench("engine", engine, "--workloads=fillrandom", "--keys=100", f"--timeout={timeout}")

    def test_a_sweep_gives_a_curve(self):
        output = self.bench("compare", "--engines=lmdb", "--custom=../<a>=ycsb A --keys=100 --total=200", "--settle=0",
                            "--sweep=clients=1,4", "--restart=false")
        self.assertIn("0 % of the look-ups reached the engine", output)
        [curve] = self.out.glob("plots/*a--curve-p99.svg")
        self.assertEqual(len(ElementTree.parse(curve).findall("{*}g/{*}title")), 2)
        texts = self.texts(curve)
        self.assertLess({"Throughput (ops/s)", "1", "4"}, set(texts))
        self.assertRegex(" ".join(texts), r"Latency p99 \(ms\).*number of clients.*look-ups reached the engine")
        self.assertLess({"p99_ms.read", "p99_ms.update"}, {row["figure"] for row in self.rows("results.csv")})
        hashes = json.loads((self.out / "manifest.json").read_text())["servers"][0]["sha256"]
        self.assertEqual([len(digest) for digest in hashes.values()], [64] * 5)

    def test_the_default_workloads_reach_the_engine(self):
        self.bench("compare", "--engines=lmdb", "--scale=0.004", "--duration=1s", "--warmup=0", "--settle=0")
        for workload in json.loads((self.out / "manifest.json").read_text())["workloads"]:
            self.assertIn("--no-cache", workload["command"])
        self.assertIn('"get","lmdb",1,engine_lookups_percent,100,', (self.out / "results.csv").read_text())

    def test_scans_pass_the_keys_of_earlier_runs(self):
        [member] = self.site.form([self.site.add("n1")])
        for flag in ("--val-size=200", "--val-size=100", "--key-size=12"):
            self.assertIn("scan", self.site.run(BUILD / "bin/quorate-bench", "ycsb", "E", "--keys=200", "--total=200",
                                                flag, "--endpoints", member.url))

    def test_ycsb_loads_in_hashed_order(self):
        [member] = self.site.form([self.site.add("n1")])
        self.site.run(BUILD / "bin/quorate-bench", "ycsb", "C", "--keys=256", "--total=1", "--endpoints", member.url)
        first = member.call("kv/range", key=b64("/"), range_end=b64("0"), limit=64)["kvs"]
        self.assertEqual({entry["mod_revision"] for entry in first}, {"2", "3"})


if __name__ == "__main__":
    unittest.main()
