"""Compares the health, version and member routes with the responses of etcd 3.7.1.

    routes_test.py QUORATE plain|tls     compares
    routes_test.py ETCD record           writes testdata/routes.jsonl
"""
import difflib
import json
import os
import re
import sys

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from cluster import Cluster, wait_until  # noqa: E402

RECORDED = os.path.join(os.path.dirname(os.path.abspath(__file__)), "testdata", "routes.jsonl")
HEALTH = ["/health", "/health?serializable=true", "/health?serializable=1", "/health?exclude=NOSPACE",
          "/health?exclude=NOSPACE&exclude=CORRUPT", "/livez", "/livez?verbose", "/readyz", "/readyz?verbose=0",
          "/readyz?verbose&exclude=data_corruption&exclude=non_learner&exclude=unknown"]
SINGLE = ["/livez/serializable_read", "/livez?exclude=serializable_read&verbose", "/readyz/data_corruption",
          "/readyz/serializable_read?verbose", "/readyz/linearizable_read?verbose&exclude=linearizable_read",
          "/readyz/non_learner", "/livez/non_learner", "/readyz/", "/health/"]


class Script:
    def __init__(self, cluster):
        self.cluster, self.lines = cluster, []

    def normalize(self, path, body):
        if path == "/members" and body.startswith("["):  # ordered by ids, which depend on the ports
            members = json.loads(body)
            assert [m["id"] for m in members] == sorted(m["id"] for m in members), body
            body = json.dumps(sorted(({**m, "id": 0} for m in members), key=lambda m: "isLearner" in m))
            for member in self.cluster.members:
                for port, url in member.urls.items():
                    body = body.replace(f'"{url}"', f'"{member.name} {port}"')
        # Without a quorum etcd's reason depends on timing.
        body = re.sub(r"(linearizable_read failed: ).+", r"\1...", body)
        checks = re.findall(r"^\[.*\n", body, re.M)  # etcd runs them in random order
        return "".join(sorted(checks)) + body[len("".join(checks)):]

    def ask(self, state, member, port, paths, method="GET", headers=None):
        for path in paths:
            status, fields, body = member.get(path, port, method=method, headers=headers)
            line = {"state": state, "request": f"{method} {port} {path}", "status": status,
                    "type": fields["content-type"], "allow": fields["allow"], "body": self.normalize(path, body)}
            self.lines.append(json.dumps({k: v for k, v in line.items() if v is not None}) + "\n")

    def run(self):
        first = self.cluster.members[0]
        wait_until(lambda: not re.search("unknown|not_decided", first.get("/version", "client")[2]), "the version")
        self.ask("healthy", first, "client", HEALTH + SINGLE)
        for port in ("client", "peer", "metrics"):
            self.ask("healthy", first, port, ["/version", "/members", "/health", "/livez", "/readyz/non_learner"])
        self.ask("healthy", first, "peer", ["/metrics"])
        self.ask("healthy", first, "metrics", ["/v3/kv/range"], "POST")
        self.ask("healthy", first, "client", ["/health", "/livez", "/readyz/non_learner", "/version"], "POST")
        self.ask("healthy", first, "client", ["/health"], "HEAD")
        self.ask("healthy", first, "peer", ["/members", "/version"], "DELETE")
        header = first.call("maintenance/status", {})["header"]
        assert first.get("/members", "peer")[1]["x-etcd-cluster-id"] == f"{int(header['cluster_id']):x}"

        for alarm in ("NOSPACE", "CORRUPT"):
            request = {"memberID": header["member_id"], "alarm": alarm}
            first.call("maintenance/alarm", {"action": "ACTIVATE", **request})
            self.ask(alarm, first, "metrics", HEALTH)
            first.call("maintenance/alarm", {"action": "DEACTIVATE", **request})

        first.call("auth/user/add", {"name": "root", "password": "secret"})
        first.call("auth/user/grant", {"user": "root", "role": "root"})
        first.call("auth/enable", {})
        token = first.call("auth/authenticate", {"name": "root", "password": "secret"})["token"]
        for state, headers in (("no token", {}), ("token", {"Authorization": token}),
                               ("wrong token", {"Authorization": "wrong"})):
            self.ask(state, first, "client", ["/health", "/livez", "/readyz?verbose", "/version"], headers=headers)
            assert first.get("/metrics", "client", headers=headers)[0] == 200
        first.call("auth/disable", {}, {"Authorization": token})

        learner = self.cluster.add_learner()
        self.ask("learner added", first, "peer", ["/members"])
        learner.start("--initial-cluster-state=existing")
        learner.wait_for_log()
        self.ask("learner started", first, "peer", ["/members"])
        self.ask("learner", learner, "metrics", HEALTH)

        members = json.loads(first.get("/members", "peer")[2])
        promote = json.dumps({"ID": str(next(m["id"] for m in members if "isLearner" in m))})
        wait_until(lambda: first.get("/v3/cluster/member/promote", "client", method="POST", body=promote)[0] == 200,
                   "the promotion")
        learner.kill()
        wait_until(lambda: "leader" not in first.call("maintenance/status", {}), "the leader to step down")
        self.ask("no quorum", first, "metrics", ["/health", "/health?serializable=true", "/livez", "/readyz",
                                                 "/readyz?exclude=linearizable_read"])


def main(binary, mode):
    tls = mode == "tls"
    with Cluster(binary, 1, ["--election-timeout=500", "--bcrypt-cost=4"], tls, "https" if tls else "http") as cluster:
        script = Script(cluster)
        script.run()
    if mode == "record":
        with open(RECORDED, "w") as recorded:
            return recorded.writelines(script.lines)
    with open(RECORDED) as recorded:
        return "".join(difflib.unified_diff(recorded.readlines(), script.lines, "etcd", "quorate", n=0)) or None


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
