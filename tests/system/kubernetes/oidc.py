"""Signs in to a cluster with service account tokens that a real kube-apiserver issues, and rotates its key.

usage: oidc.py BIN_FOLDER WORK_FOLDER
"""
import json
import os
import subprocess

from local import BIN, WORK, ApiServer, ctl, make_credentials, make_key, run_main, start_cluster, wait_until

ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"


def token_of(server, account, audience="quorate"):
    return server.call("POST", f"{ACCOUNTS}/{account}/token", {"spec": {"audiences": [audience]}})["status"]["token"]


def output_of(*command):
    done = subprocess.run(command, capture_output=True, text=True, env={**os.environ, "ETCDCTL_API": "3"})
    return done.stdout + done.stderr


def expect(text, output):
    assert text in output, output


def check(endpoints, token, allowed="OK", by_curl='"revision"'):
    for url in endpoints.split(","):
        etcdctl = ("etcdctl", "--endpoints", url, "--dial-timeout=20s", "--user", f"oidc:{token}")
        curl = ("curl", "-sS", "--noproxy", "*", "-H", f"Authorization: Bearer {token}", f"{url}/v3/kv/put", "-d")
        expect(allowed, output_of(*etcdctl, "put", "/app/a", "1"))
        expect(by_curl, output_of(*curl, json.dumps({"key": "L2FwcC9h"})))
        if allowed == "OK":
            expect("permission denied", output_of(*etcdctl, "put", "/other", "1"))
            expect("permission denied", output_of(*curl, json.dumps({"key": "L290aGVy"})))


def main():
    make_credentials()
    store = start_cluster("store", f"{BIN}/quorate")
    server = ApiServer("issuer", store)
    for account in ("web", "stranger"):
        server.call("POST", ACCOUNTS, {"metadata": {"name": account}})
    with open(f"{WORK}/bearer", "w") as bearer:
        bearer.write(token_of(server, "web", server.url))
    with open(f"{WORK}/plugins.toml", "w") as toml:
        toml.write(f"""[[auth]]
plugin = "auth-oidc"
[auth.options.kubernetes]
issuer = "{server.url}"
audience = "quorate"
ca-file = "issuer/apiserver.crt"
bearer-token-file = "bearer"
roles.app = ["kubernetes.io.serviceaccount.name=web"]
""")
    cluster = start_cluster("member", f"{BIN}/quorate", f"--plugins={WORK}/plugins.toml")
    for step in ("user add root:secret", "user grant-role root root", "role add app",
                 "role grant-permission app readwrite --prefix /app/", "auth enable"):
        ctl(cluster, *step.split())
    first = token_of(server, "web")
    for url in cluster.split(","):
        wait_until("the keys", lambda: "OK" in ctl(url, "--auth-jwt-token", first, "put", "/app/a", "1"))
    check(cluster, first)
    for refused in (token_of(server, "stranger"), token_of(server, "web", "billing")):
        check(cluster, refused, "authentication failed", "invalid auth token")

    unseen = token_of(server, "web")
    server.process.kill()
    server.process.wait()
    check(cluster, unseen)

    make_key()
    server = ApiServer("issuer", store, server.port)
    with open(f"{WORK}/bearer", "w") as bearer:
        bearer.write(token_of(server, "web", server.url))
    check(cluster, token_of(server, "web"))


run_main(main)
