"""The clients of a cluster on machines.py's machines."""
import json
import threading
import time

from deployment import TIMEOUT, Failed

ADMIN, APP = (f"source quorate-cluster/{folder}/quoratectl.env\n" for folder in ("admin", "clients/app"))


def eventually(check):
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return check()
        except (AssertionError, Failed):
            if time.monotonic() > deadline:
                raise
            time.sleep(1)


class Writer(threading.Thread):
    """An application that connects anew for each write."""

    def __init__(self, machine, pause=0.3):
        super().__init__(daemon=True)
        self.machine, self.pause, self.done = machine, pause, threading.Event()
        self.keys, self.failures, self.revision = [], [], 0

    def run(self):
        while not self.done.wait(self.pause):
            key = f"/app/log/{len(self.keys):06}"
            try:
                output = self.machine.sh(f"{APP} quoratectl put {key} v -w json --command-timeout=30s")
                self.revision = json.loads(output)["header"]["revision"]
                self.keys.append(key)
            except Failed as failure:
                self.failures.append(failure)
