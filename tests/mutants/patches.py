"""Reads the mutants' patches, whose format README.md describes, and applies them to a copy of the source.

usage: patches.py FOLDER
"""
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TABLE = Path("tests/mutants")


class PatchError(Exception):
    pass


@dataclass
class Entry:
    location: str
    path: str
    clean: str = ""
    patched: str = ""

    def numbers(self) -> set[int]:
        return {int(number) for number in re.findall(r"QUORATE_MUTANT\((\d+)\)", self.patched)}

    def find(self, source: str) -> tuple[int, int]:
        """Returns the span of the clean text, ignoring white space."""
        pattern = r"\s*".join(map(re.escape, re.findall(r"\w+|\S", self.clean)))
        spans = [match.span() for match in re.finditer(pattern, source)]
        if len(spans) != 1:
            raise PatchError(f"{self.location}: {self.path} has this text {len(spans)} times instead of once; "
                             f"update the entry\n{self.clean}")
        return spans[0]


def read_entries(root: Path = ROOT) -> list[Entry]:
    entries: list[Entry] = []
    for file in sorted((root / TABLE).glob("*.txt")):
        entry = None
        for number, line in enumerate(file.read_text(encoding="utf-8-sig").splitlines(), 1):
            location = f"{file.relative_to(root)}:{number}"
            if line.startswith("@"):
                entry = Entry(location, line[1:].strip())
                entries.append(entry)
            elif entry and line.startswith((" ", "-", "+")):
                entry.clean += line[1:] + "\n" if line[0] != "+" else ""
                entry.patched += line[1:] + "\n" if line[0] != "-" else ""
            elif line.strip():
                raise PatchError(f"{location}: expected '@ FILE', and then lines that begin with ' ', '-' or '+'")
    return entries


def apply(source: str, entries: list[Entry]) -> str:
    result, position = "", 0
    for entry in sorted(entries, key=lambda entry: entry.find(source)):
        begin, end = entry.find(source)
        if begin < position:
            raise PatchError(f"{entry.location}: overlaps another entry; merge the two")
        result += source[position:begin] + entry.patched
        position = end
    return result + source[position:]


def patched_files(root: Path = ROOT) -> dict[str, str]:
    """Returns the new text of each file that has a mutant."""
    by_path: dict[str, list[Entry]] = {}
    for entry in read_entries(root):
        if not (root / entry.path).is_file():
            raise PatchError(f"{entry.location}: there is no {entry.path}; update the entry")
        by_path.setdefault(entry.path, []).append(entry)
    files = {}
    for path, entries in by_path.items():
        switch = os.path.relpath(TABLE / "switch.h", Path(path).parent)
        files[path] = f'#include "{switch}"\n' + apply((root / path).read_text(encoding="utf-8"), entries)
    return files


def write_copy(target: Path, root: Path = ROOT) -> None:
    """Leaves unchanged files alone, so that the copy's build is incremental."""
    patched = patched_files(root)
    listing = subprocess.check_output(["git", "ls-files", "-zco", "--exclude-standard"], cwd=root, text=True)
    paths = {path for path in listing.split("\0") if (root / path).is_file()}
    target.mkdir(parents=True, exist_ok=True)
    copied = target / "copied-files"
    if copied.exists():
        for path in set(copied.read_text().splitlines()) - paths:
            (target / path).unlink(missing_ok=True)
    copied.write_text("\n".join(sorted(paths)))
    for path in paths:
        content = patched[path].encode() if path in patched else (root / path).read_bytes()
        file = target / path
        if not file.exists() or file.read_bytes() != content:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(content)
        shutil.copymode(root / path, file)


if __name__ == "__main__":
    if len(sys.argv) != 2 or Path(sys.argv[1]).resolve() == ROOT:
        sys.exit(__doc__)
    os.umask(0o022)  # the host loads no plugin from a folder that others may write to
    try:
        write_copy(Path(sys.argv[1]))
    except PatchError as error:
        sys.exit(f"mutants: {error}")
