"""Patroni keeps its leader while its user's password is set again and again.

usage: patroni_password.py BINARY
"""
import base64
import contextlib
import json
import shutil
import sys
import tempfile
import urllib.request
from pathlib import Path
from typing import Any

from patroni_failover import USER, Member, Node, wait_until


def call(member: Member, route: str, token: str = "", **request: Any) -> Any:
    with urllib.request.urlopen(urllib.request.Request(f"{member.url}/v3/{route}", json.dumps(request).encode(),
                                                       {"Authorization": token})) as response:
        return json.load(response)


def main(binary: str) -> None:
    with contextlib.ExitStack() as stack:
        member = stack.enter_context(Member(binary, ["--bcrypt-cost=4"]))
        for name in ("root", "patroni"):
            call(member, "auth/user/add", name=name, password="secret")
            call(member, "auth/user/grant", user=name, role="root")
        call(member, "auth/enable")
        root = call(member, "auth/authenticate", name="root", password="secret")["token"]
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp"))
        if USER:
            shutil.chown(folder, USER)
        # Patroni 3.0 would list the members before it logs in, which etcd 3.7 refuses too.
        node = stack.enter_context(Node(folder, "a", "etcd3", member.port, username="patroni", password="secret",
                                        use_proxies=True))
        wait_until(lambda: node.has_role("primary"), "a leader", 180, pause=0.5)

        def leader_key() -> Any:
            return call(member, "kv/range", root, key=base64.b64encode(b"/service/soak/leader").decode())["kvs"]

        def rounds() -> int:
            assert node.has_role("primary") and leader_key() == first, "the leader has changed"
            return Path(node.log).read_text().count("the leader with the lock")

        first = leader_key()
        # Twelve rounds take longer than the leader's TTL.
        for _ in range(3):
            call(member, "auth/user/changepw", root, name="patroni", password="secret")
            goal = rounds() + 4
            wait_until(lambda: rounds() >= goal, "Patroni to renew its lock", pause=0.5)
        assert "demot" not in Path(node.log).read_text().lower()
    print("patroni: kept its leader while its password was set again")


if __name__ == "__main__":
    main(*sys.argv[1:])
