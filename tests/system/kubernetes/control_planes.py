"""Two API servers share a cluster by the recipe in docs/operate/tenants.md.

usage: control_planes.py BIN_FOLDER WORK_FOLDER
"""
import json
import os
import re
import subprocess
import urllib.error
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from local import BIN, WORK, ApiServer, free_ports, make_credentials, run_main, start, wait_until

SECTION = Path("docs/operate/tenants.md").read_text().split("## Kubernetes control planes")[1]
PAGE = dict(re.findall(r"```(\w+)\n(.*?)```", SECTION, re.S))
FILES = Path(WORK, "quorate-cluster")
MAPS = "/api/v1/namespaces/default/configmaps"


def sh(script, user="admin", check=True):
    done = subprocess.run(["bash", "-ec", f"source {FILES}/{user}/quoratectl.env; {script}"], cwd=WORK,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0 or not check, done.stdout
    return done.stdout


def set_limits(**changes_for_blue):
    blue = PAGE["toml"]
    for key, value in changes_for_blue.items():
        blue = re.sub(f"{key} = .*", f"{key} = {json.dumps(value)}", blue)
    for file in FILES.glob("members/*/limits.toml"):
        file.write_text(blue + PAGE["toml"].replace("blue", "green"))


def start_members():
    client, peer = free_ports(2)
    subprocess.run(["quoratectl", "setup", f"--client-port={client}", f"--peer-port={peer}",
                    *(f"n{i}=127.0.0.{i}" for i in (1, 2, 3))], cwd=WORK, check=True, stdout=subprocess.DEVNULL)
    set_limits()
    for folder in FILES.glob("members/*"):
        text = (folder / "quorate.env").read_text().replace('"', "").replace("/etc/quorate/member", str(folder))
        assert "ETCD_AUTO_COMPACTION_RETENTION=" in text
        start(folder.name, "env", *re.findall(r"^\w+=.*", text, re.M), f"ETCD_DATA_DIR={folder}/data",
              "ETCD_AUTO_COMPACTION_RETENTION=10s", "quorate")
    wait_until("the members", lambda: sh("quoratectl endpoint health", check=False).count("is healthy") == 3)
    return sh("echo $ETCDCTL_ENDPOINTS").strip()


def start_control_plane(name, endpoints):
    sh(PAGE["sh"].replace("blue", name))
    flags = PAGE["text"].replace("blue", name).replace("file=", f"file={FILES}/clients/{name}/")
    return ApiServer(name, endpoints, flags=flags.split())


def create(api, size=1):
    """Returns the error, if any."""
    try:
        api.call("POST", MAPS, {"metadata": {"generateName": "map-"}, "data": {"text": "x" * size}})
        return ""
    except urllib.error.HTTPError as error:
        return json.load(error)["message"]


def main():
    os.environ["PATH"] = f"{BIN}:{os.environ['PATH']}"
    make_credentials()
    endpoints = start_members()
    blue, green = (start_control_plane(name, endpoints) for name in ("blue", "green"))
    watch = green.open("GET", f"{MAPS}?watch=1")
    assert create(blue) == ""
    assert [len(api.call("GET", MAPS)["items"]) for api in (blue, green)] == [1, 0]
    assert "permission denied" in sh("quoratectl get /green/ --prefix", "clients/blue", check=False)

    def green_works():
        assert create(green) == ""
        assert json.loads(watch.readline())["type"] == "ADDED"
        green.open("GET", "/readyz").close()

    set_limits(size="2 MB")
    wait_until("the quota", lambda: 'quota of the prefix "/blue/"' in create(blue, 200_000))
    green_works()
    set_limits(writes=1)
    with ThreadPoolExecutor(20) as pool:
        wait_until("the limit", lambda: "too many requests" in "".join(pool.map(create, [blue] * 20)))
        flood = pool.map(create, [blue] * 200)
        for _ in range(50):
            green_works()
        assert any(list(flood))
    for file in FILES.glob("members/*/limits.toml"):
        file.write_text('[[limit]]\nuser = "blue"\nreads = 0\n')
    for endpoint in endpoints.split(","):
        read = f"ETCDCTL_ENDPOINTS={endpoint} quoratectl get /blue/k"
        wait_until("the limit of reads", lambda: "too many requests" in sh(read, "clients/blue", check=False))
    blue.open("GET", "/livez/etcd").close()
    set_limits()
    revision = json.loads(sh("quoratectl get k -w json"))["header"]["revision"]
    wait_until("blue", lambda: create(blue) == "")
    wait_until("a compaction", lambda: "compacted" in sh(f"quoratectl get k --rev={revision}", check=False))
    green_works()
    assert len(green.call("GET", MAPS)["items"]) == 52
    assert "permission denied" not in Path(WORK, "green.log").read_text()


run_main(main)
