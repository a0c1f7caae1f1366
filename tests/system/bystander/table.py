#!/usr/bin/env python3
"""Prints the results of scripts/soak.d/48-bystander as Markdown, and fails if this build is worse than etcd.

usage: table.py FOLDER    which holds SERVER/ROW.tsv
"""
import re
import sys
from pathlib import Path

COLUMNS = {
    "this": "This build",
    "this-256": "This build, 256 MiB",
    "release": "Last release",
    "release-256": "Last release, 256 MiB",
    "etcd": "etcd 3.7.1",
}
JUDGED = ("this", "this-256")
ALLOWED_WAIT_MS = 1000
# By row, server and activity. docs/reference/limits.md gives this bound for a client beside others that freeze.
ACCEPTED_WAITS_MS = {("frozen_readers", "this-256", "new connection"): 15_000}


def number(text):
    return int(text.split()[0])


def counted(count, noun):
    return f"{count} {noun}{'' if count == 1 else 's'}"


class Result:
    """One row on one server."""

    def __init__(self, path):
        lines = [line.split("\t") for line in path.read_text(errors="replace").splitlines()]

        def records(kind):
            return [line[1:] for line in lines if line[0] == kind]

        def figure(kind):
            return next((number(text) for text, in records(kind)), None)

        self.position = figure("position")
        self.description = " + ".join(text for text, in records("description"))
        self.elections = figure("elections")
        self.expiry_delay = figure("expiry delay")
        self.lease_lost = figure("lease lost")
        self.errors = records("bystander error")
        self.disturbance_errors = records("disturbance error")
        # A step of the abandoned lease includes its TTL. The expiry delay is its figure.
        self.waits = [(number(wait), name) for name, _, wait in records("bystander") if name != "abandoned lease"]
        self.wait, self.slowest = max(self.waits, default=(0, None))

    def error_kinds(self):
        """Which call meets an error is chance, so only the text counts. A hang counts for each activity."""
        return {f"{name} hung" if text == "hung" else re.sub(r" \[\w+\]$", "", text) for name, _, text in self.errors}

    def cell(self):
        if self.slowest is None:
            return "did not start"
        hung = [name for name, _, text in self.errors if text == "hung"]
        parts = [f"**hangs** ({', '.join(hung)})" if hung else f"{self.wait:,} ({self.slowest})"]
        if errors := sum(number(count) for _, count, text in self.errors if text != "hung"):
            parts.append(counted(errors, "error"))
        if self.lease_lost is not None:
            parts.append(f"lease lost at {self.lease_lost / 1000:.1f} s")
        if self.expiry_delay > ALLOWED_WAIT_MS:
            parts.append(f"expiry {self.expiry_delay / 1000:.1f} s late")
        if self.elections:
            parts.append(counted(self.elections, "election"))
        if self.disturbance_errors:
            parts.append("the other client fails")
        return "; ".join(parts)


def failures(row, server, ours, etcd):
    """A lost lease is among the errors. Without a result of etcd, no error is allowed."""
    yield from sorted(ours.error_kinds() - (etcd.error_kinds() if etcd else set()))
    for wait, name in ours.waits:
        allowed = max(ACCEPTED_WAITS_MS.get((row, server, name), ALLOWED_WAIT_MS), etcd.wait if etcd else 0)
        if wait > allowed:
            yield f"{name} waited {wait} ms, above {allowed} ms"
    for name, _, text in ours.disturbance_errors:
        yield f"the disturbance failed: {name}: {text}"


def print_table(rows):
    servers = [server for server in COLUMNS if any(server in results for results in rows.values())]
    print("The bystander's longest wait in ms, and the activity that had it.\n")
    print("| Disturbance | " + " | ".join(COLUMNS[server] for server in servers) + " |")
    print("|---" * (len(servers) + 1) + "|")
    for results in rows.values():
        cells = [results[server].cell() if server in results else "not run" for server in servers]
        print("| " + " | ".join([next(iter(results.values())).description, *cells]) + " |")
    print()
    for row, results in rows.items():
        for server, result in results.items():
            for side, errors in ("bystander", result.errors), ("other client", result.disturbance_errors):
                for name, count, text in errors:
                    print(f"- `{row}`, {server}, {side}, {name}: {text} ({number(count)})")


def main(folder):
    rows = {}
    for server in COLUMNS:
        for path in sorted((folder / server).glob("*.tsv")):
            rows.setdefault(path.stem, {})[server] = Result(path)
    if not rows:
        return f"no results in {folder}"
    rows = dict(sorted(rows.items(), key=lambda row: next(iter(row[1].values())).position))
    print_table(rows)
    return "\n".join(
        f"FAILED {row}, {server}: {failure}"
        for row, results in rows.items()
        for server in JUDGED if server in results
        for failure in failures(row, server, results[server], results.get("etcd"))
    ) or 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])) if len(sys.argv) == 2 else __doc__)
