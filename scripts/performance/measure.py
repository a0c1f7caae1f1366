#!/usr/bin/env python3
"""Measures the tables of docs/reference/performance.md, and draws its chart.

It needs a quiet machine, 16 GiB of memory and 20 GB of disk. After an interruption, the same command goes on with the
first run that has not finished. To repeat a run, delete its folder. The results are tables.md and wins.svg, beside each
run's own report. Exit code: 0 done, 1 some figures are in doubt, 2 it could not measure.
"""
import argparse
import hashlib
import json
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import NoReturn

sys.dont_write_bytecode = True
import chart  # noqa: E402
import results  # noqa: E402
import tables  # noqa: E402
from runs import PAUSES, RUNS  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
SMOKE_FLAGS = {"--rounds": "1", "--scale": "0.004", "--duration": "300ms", "--warmup": "0s", "--settle": "0s"}


def die(message: str) -> NoReturn:
    print(f"measure: {message}", file=sys.stderr)
    sys.exit(2)


def version_field(program: Path, name: str) -> str:
    try:
        output = subprocess.run([program, "--version"], capture_output=True, text=True, check=False).stdout
    except OSError as error:
        die(f"cannot run {program}: {error.strerror}")
    found = re.search(rf"^{name}: (\S+)", output, re.MULTILINE)
    return found[1] if found else die(f"{program} --version does not print '{name}'")


def keep_setup(options: argparse.Namespace) -> None:
    """Records what is measured, so that a resumed measurement cannot mix two builds."""
    server = options.bin / "quorate"
    setup = {"commit": version_field(server, "Git SHA"), "etcd": version_field(options.etcd, "etcd Version"),
             "is_smoke": options.smoke}
    plugins = sorted((options.bin.parent / "lib/quorate/plugins").glob("*.so"))
    programs = [server, options.bin / "quorate-bench", options.etcd, *plugins]
    setup["sha256"] = hashlib.sha256(b"".join(hashlib.sha256(p.read_bytes()).digest() for p in programs)).hexdigest()
    path = options.out / "setup.json"
    if path.exists() and json.loads(path.read_text()) != setup:
        die(f"{options.out} has the results of other programs or options; choose another --out, or delete it")
    options.out.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(setup, indent=1) + "\n")


def compare_command(name: str, options: argparse.Namespace, out: Path) -> list[str]:
    flags = RUNS[name].arguments(str(options.etcd))
    if options.smoke:
        flags = [flag for flag in flags if flag.split("=")[0] not in SMOKE_FLAGS]
        flags += [f"{flag}={value}" for flag, value in SMOKE_FLAGS.items()]
    return [str(options.bin / "quorate-bench"), "compare", *flags, f"--work-dir={options.work_dir}", f"--out={out}"]


def measure(name: str, options: argparse.Namespace) -> None:
    """A run's folder gets its name only when the run has ended."""
    partial = options.out / f"{name}.partial"
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir()
    if name == PAUSES:
        command = [sys.executable, "-B", str(ROOT / "tests/system/bench/pauses.py"), "1" if options.smoke else "5",
                   str(options.etcd), str(options.bin / "quorate")]
    else:
        command = compare_command(name, options, partial)
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=False)
    (partial / "output.txt").write_text(ended.stdout)
    # A comparison also fails if one round of one server has. Its other rounds count, and doubts() names it.
    if ended.returncode != 0 and not (ended.returncode == 1 and (partial / "manifest.json").exists()):
        die(f"the run {name} has failed; run the same command again to repeat it:\n{' '.join(command)}")
    partial.rename(options.out / name)


def write_pages(made: dict[str, str], picture: str) -> None:
    """Replaces what stands between `<!-- table: NAME -->` and `<!-- end of table -->`."""
    block = re.compile(r"(<!-- table: (\S+) -->\n).*?(<!-- end of table -->)", re.DOTALL)
    for page in (ROOT / "docs/reference/performance.md", ROOT / "README.md"):
        page.write_text(block.sub(lambda found: f"{found[1]}\n{made[found[2]]}\n\n{found[3]}", page.read_text()))
    (ROOT / "docs/images/wins.svg").write_text(picture)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)

    def path(text: str) -> Path:
        return Path(text).absolute()

    parser.add_argument("etcd", type=lambda text: path(shutil.which(text) or text),
                        help="the etcd to compare with, with its etcdutl beside it")
    parser.add_argument("--bin", type=path, default=ROOT / "build/release/bin", help="has quorate and quorate-bench")
    parser.add_argument("--out", type=path, default=ROOT / "build/performance", help="keeps the results")
    parser.add_argument("--work-dir", type=path, default="/var/tmp", help="on the disk that the servers use")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--smoke", action="store_true", help="tiny loads, only to see that everything runs")
    mode.add_argument("--write", action="store_true", help="also put the results into the manual and the README")
    options = parser.parse_args()
    if not (options.bin / "quorate-bench").exists():
        die(f"{options.bin} has no quorate-bench; run ./dev build, or give --bin")
    keep_setup(options)
    names = [PAUSES, *RUNS]
    for count, name in enumerate(names, 1):
        if not (options.out / name).exists():
            print(f"== {time.strftime('%H:%M')}, {count} of {len(names)}: {name}", flush=True)
            measure(name, options)
    made, picture = tables.all_tables(options.out), chart.draw(tables.advantages(options.out))
    (options.out / "tables.md").write_text("\n".join(f"## {name}\n\n{text}\n" for name, text in made.items()))
    (options.out / "wins.svg").write_text(picture)
    if options.write:
        write_pages(made, picture)
    print(f"Wrote tables.md and wins.svg to {options.out}")
    doubts = [f"{options.out / name}: {text}" for name in names for text in results.doubts(options.out / name)]
    if doubts and not options.smoke:
        print("To repeat a run that is in doubt, delete its folder:", *doubts, sep="\n  ", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        die("interrupted; the same command goes on from here")
