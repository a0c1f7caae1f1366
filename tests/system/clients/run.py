"""Runs a client's scenarios against a member: run.py BINARY COMMAND...

The command gets the member's port and process ID as its last arguments. The scenarios also pass with etcd.
"""
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support/python"))
from member import Member  # noqa: E402

with Member(sys.argv[1]) as member:
    sys.exit(subprocess.run([*sys.argv[2:], str(member.port), str(member.process.pid)], timeout=90).returncode)
