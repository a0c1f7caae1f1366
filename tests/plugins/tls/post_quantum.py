"""With OpenSSL 3.5, quoratectl and members agree on X25519MLKEM768. Relays read the group from each ServerHello.

usage: post_quantum.py BUILD_FOLDER
"""
import contextlib
import os
import select
import socket
import struct
import subprocess
import sys
import threading

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from cluster import Cluster  # noqa: E402

KEY_SHARE, X25519MLKEM768 = 51, 0x11EC


def group_of(hello):
    at = 44 + hello[43] + 5  # behind the session id, the cipher, the compression and the extensions' length
    while True:
        kind, size, value = struct.unpack_from("!HHH", hello, at)
        if kind == KEY_SHARE:
            return value if size > 2 else "a request to retry"
        at += 4 + size


class Relay:
    def __init__(self, url):
        self.target, self.groups = ("127.0.0.1", int(url.rsplit(":", 1)[1])), set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"https://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.copy, args=[self.listener.accept()[0]], daemon=True).start()

    def copy(self, client):
        with contextlib.suppress(OSError), client, socket.create_connection(self.target) as server:
            hello = None
            while True:
                source = select.select([client, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                if source is server and hello is None:
                    self.groups.add(group_of(hello := data))
                (client if source is server else server).sendall(data)


cluster = Cluster(f"{sys.argv[1]}/bin/quorate", 2, tls=True)
relays = {"the client port": Relay(cluster.members[0].urls["client"])}
listen = {member: f"--listen-peer-urls={member.urls['peer']}" for member in cluster.members}
for member in cluster.members:
    relay = relays[f"the peer port of {member.name}"] = Relay(member.urls["peer"])
    member.urls["peer"] = relay.url
with contextlib.ExitStack() as stack:
    stack.push(cluster)
    for member in cluster.members:
        member.start(listen[member])
    for member in cluster.members:
        member.wait_for_log()
    subprocess.run([f"{sys.argv[1]}/bin/quoratectl", f"--endpoints={relays['the client port'].url}", "put", "k", "v",
                    f"--cacert={cluster.ca[0]}", f"--cert={cluster.cert}", f"--key={cluster.key}"], check=True)
for name, relay in relays.items():
    assert relay.groups == {X25519MLKEM768}, f"{name}: {relay.groups}"
    print(f"{name}: X25519MLKEM768")
