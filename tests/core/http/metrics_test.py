"""/metrics of real members, and Prometheus on a cluster with kubeadm's flags.

    metrics_test.py QUORATE [TEST...]
    metrics_test.py ETCD record          writes testdata/families.jsonl
"""
import base64
import concurrent.futures
import contextlib
import fnmatch
import json
import os
import re
import subprocess
import sys
import threading
import time
import unittest
import urllib.parse

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from cluster import Cluster, fetch, free_ports, wait_until  # noqa: E402

BINARY = sys.argv.pop(1)
HERE = os.path.dirname(os.path.abspath(__file__))
FAMILIES = f"{HERE}/testdata/families.jsonl"
RULES = f"{HERE}/../../../packaging/helm/prometheus-alerts.yml"
DASHBOARD = f"{HERE}/../../../packaging/grafana-dashboard.json"
# What docs/reference/metrics.md lists as absent.
ABSENT = ["go_*", "promhttp_*", "process_network_*", "etcd_server_go_version", "etcd_server_feature_enabled",
          "etcd_grpc_proxy_*", "etcd_snap_*", "etcd_debugging_snap_*",
          "etcd_debugging_disk_backend_commit_*", "etcd_mvcc_db_open_read_transactions",
          "etcd_debugging_mvcc_index_compaction_*", "etcd_debugging_server_watch_send_loop_*"]


def b64(text):
    return base64.b64encode(text.encode()).decode()


class Scrape:
    def __init__(self, member, port="metrics"):
        status, headers, self.text = member.get("/metrics", port)
        assert status == 200 and headers["content-type"].startswith("text/plain; version=0.0.4"), status
        self.types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", self.text, re.M))
        self.samples = [(name, dict(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels)), float(value))
                        for name, labels, value in re.findall(r"^(\w+)(\{.*\})? (\S+)$", self.text, re.M)]

    def select(self, metric, **wanted):
        return [(labels, value) for name, labels, value in self.samples
                if name == metric and wanted.items() <= labels.items()]

    def __call__(self, metric, **wanted):
        found = self.select(metric, **wanted)
        assert found, f"no series {metric} {wanted}"
        return sum(value for _, value in found)

    def families(self):
        shapes = {}
        for name, kind in self.types.items():
            series = [labels for labels, _ in self.select(name + "_bucket" if kind == "histogram" else name)]
            shapes[name] = {"name": name, "type": kind, "labels": " ".join(sorted(series[0])),
                            "buckets": " ".join(dict.fromkeys(s["le"] for s in series if "le" in s))}
        return shapes


def etcdctl(member, *arguments):
    return ["etcdctl", f"--endpoints={member.urls['client']}", "--command-timeout=60s", *arguments]


def run(command, **options):
    return subprocess.run(command, check=True, capture_output=True, text=True, **options).stdout


def all_families():
    """Does what makes a member show every family, and returns those of a leader and a learner."""
    flags = ["--metrics=extensive", "--snapshot-count=5", "--snapshot-catchup-entries=1"]
    with Cluster(BINARY, 1, flags) as cluster:
        leader = cluster.members[0]
        for i in range(20):
            leader.call("kv/put", {"key": b64(f"k{i}")})
        leader.call("kv/range", {"key": b64("k1")})
        learner = cluster.add_learner()
        leader.get("/v3/cluster/member/promote", "client", method="POST", body='{"ID": "1"}')
        learner.start("--initial-cluster-state=existing")
        learner.wait_for_log()
        leader.call("maintenance/alarm", {"action": "ACTIVATE", "memberID": "1", "alarm": "NOSPACE"})
        leader.get("/readyz")
        wait_until(lambda: "etcd_network_peer_round_trip_time_seconds" in Scrape(leader).types, "a round trip")
        assert Scrape(leader)("etcd_network_snapshot_send_success") == 1
        assert Scrape(learner)("etcd_network_snapshot_receive_success") == 1
        shapes = Scrape(learner).families()
        learner.kill()
        wait_until(lambda: sum(v for _, v in Scrape(leader).select("etcd_network_peer_sent_failures_total")) > 0,
                   "a failure to send")
        return shapes | Scrape(leader).families()


class Families(unittest.TestCase):
    def test_names_labels_and_buckets_are_etcds(self):
        with open(FAMILIES) as recorded:
            etcds = {shape["name"]: shape for shape in map(json.loads, recorded)}
        ours = all_families()
        for name, shape in etcds.items():
            is_absent = any(fnmatch.fnmatch(name, pattern) for pattern in ABSENT)
            with self.subTest(name):
                self.assertEqual(ours.get(name), None if is_absent else shape)
        # etcd shows these only after a failure that the script does not cause.
        self.assertEqual({name for name in ours if name not in etcds and not name.startswith("quorate_")},
                         {"etcd_network_peer_received_failures_total", "etcd_network_server_stream_failures_total",
                          "etcd_network_snapshot_send_failures", "etcd_network_snapshot_receive_failures",
                          "etcd_debugging_store_reads_failed_total", "etcd_debugging_store_writes_failed_total"})


class Counts(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(Cluster(BINARY, 1, ["--metrics=extensive"])).members[0]

    def wait_for(self, metric, value, **labels):
        wait_until(lambda: Scrape(self.member)(metric, **labels) == value, f"{metric} to be {value}")

    def test_keys_watches_and_leases(self):
        member = self.member
        with subprocess.Popen(etcdctl(member, "watch", "--prefix", "k"), stdout=subprocess.DEVNULL) as watch:
            try:
                self.wait_for("etcd_debugging_mvcc_watcher_total", 1)
                self.assertEqual(Scrape(member)("etcd_debugging_mvcc_watch_stream_total"), 1)
                for key in ("k1", "k2", "k2"):
                    run(etcdctl(member, "put", key, "value"))
                run(etcdctl(member, "del", "k1"))
                self.wait_for("etcd_debugging_mvcc_events_total", 4)
            finally:
                watch.kill()
        self.wait_for("etcd_debugging_mvcc_watch_stream_total", 0)
        run(etcdctl(member, "get", "k2"))
        self.assertEqual(member.get("/v3/kv/put", "client", method="POST", body="{}")[0], 400)
        run(etcdctl(member, "compact", "--physical", "5"))
        run(etcdctl(member, "defrag"))
        lease = member.call("lease/grant", {"TTL": 100})["ID"]
        run(etcdctl(member, "lease", "keep-alive", "--once", f"{int(lease):x}"))
        member.call("lease/grant", {"TTL": 1})
        self.wait_for("etcd_debugging_server_lease_expired_total", 1)

        scrape = Scrape(member, "client")
        for metric, value in {
                "etcd_mvcc_put_total": 3, "etcd_mvcc_delete_total": 1, "etcd_mvcc_range_total": 1,
                "etcd_debugging_mvcc_total_put_size_in_bytes": 21, "etcd_debugging_mvcc_keys_total": 1,
                "etcd_debugging_mvcc_current_revision": 5, "etcd_debugging_mvcc_compact_revision": 5,
                "etcd_debugging_mvcc_db_compaction_keys_total": 2,
                "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count": 1,
                "etcd_disk_backend_defrag_duration_seconds_count": 1, "etcd_debugging_lease_granted_total": 2,
                "etcd_debugging_lease_renewed_total": 1, "etcd_debugging_lease_revoked_total": 1, "quorate_leases": 1,
                "etcd_server_is_leader": 1, "etcd_server_leader_changes_seen_total": 1,
                "etcd_server_proposals_pending": 0, "etcd_server_proposals_failed_total": 0,
                "quorate_cache_hits_total": 1, "quorate_cache_misses_total": 0}.items():
            self.assertEqual(scrape(metric), value, metric)
        for metric, value in {"started_total": 4, "msg_received_total": 4, "msg_sent_total": 3,
                              "handling_seconds_count": 4}.items():
            self.assertEqual(scrape(f"grpc_server_{metric}", grpc_method="Put"), value, metric)
        self.assertEqual(scrape("grpc_server_handled_total", grpc_method="Put", grpc_code="InvalidArgument"), 1)
        self.assertEqual(scrape("grpc_server_handled_total", grpc_method="Watch", grpc_code="Canceled"), 1)
        self.assertEqual(scrape("etcd_server_apply_duration_seconds_count", op="Put", success="true"), 3)
        self.assertEqual(scrape("etcd_server_request_duration_seconds_count", type="Put", success="false"), 1)
        self.assertGreater(scrape("etcd_disk_wal_fsync_duration_seconds_sum"), 0)
        self.assertEqual(scrape("quorate_plugin_info", plugin="storage-rocksdb"), 1)
        self.wait_for("quorate_engine_statistic", 0, name="rocksdb.0.background-errors")
        self.assertAlmostEqual(scrape("process_start_time_seconds"), time.time(), delta=600)
        self.assertGreater(scrape("process_resident_memory_bytes"), 1 << 20)
        self.assertGreater(scrape("process_open_fds"), 5)

    def test_a_clients_labels_are_bounded_and_escaped(self):
        for version in ['3"} 1\\', "x" * 1000, *(f"v{i}" for i in range(100))]:
            self.member.call("maintenance/status", {}, {"Grpc-Metadata-client-api-version": version})
        scrape = Scrape(self.member)
        series = {labels["client_api_version"]: n for labels, n in scrape.select("etcd_server_client_requests_total")}
        self.assertEqual((len(series), sum(series.values()), series['3\\"} 1\\\\']), (32, 102, 1))

    def test_the_metrics_port_serves_no_rpc(self):
        command = ["etcdctl", f"--endpoints={self.member.urls['metrics']}", "--command-timeout=2s", "put", "k", "v"]
        self.assertNotEqual(subprocess.run(command, capture_output=True).returncode, 0)
        self.assertEqual(Scrape(self.member)("etcd_mvcc_put_total"), 0)


class Datascale(unittest.TestCase):
    def test_etcdctl_check_datascale(self):
        with Cluster(BINARY, 1) as cluster:
            self.assertIn("PASS", run(etcdctl(cluster.members[0], "check", "datascale")))


class Prometheus(contextlib.AbstractContextManager):
    def __init__(self, cluster, backup_target):
        self.url = f"http://127.0.0.1:{free_ports(1)[0]}"
        targets = [member.urls["metrics"].removeprefix("http://") for member in cluster.members]
        jobs = [{"job_name": "quorate", "static_configs": [{"targets": targets}]},
                {"job_name": "backup", "static_configs": [{"targets": [backup_target]}]}]
        with open(f"{cluster.folder}/prometheus.yml", "w") as config:
            json.dump({"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": [RULES],
                       "scrape_configs": jobs}, config)
        self.process = subprocess.Popen(
            ["prometheus", f"--config.file={config.name}", f"--storage.tsdb.path={cluster.folder}/tsdb",
             f"--web.listen-address={self.url.removeprefix('http://')}", "--log.level=error"])

    def query(self, expression):
        """The values that are numbers; none while Prometheus starts."""
        try:
            status, _, body = fetch(f"{self.url}/api/v1/query?query={urllib.parse.quote(expression)}")
        except ConnectionRefusedError:
            return []
        assert status in (200, 503), f"{expression}: {body}"
        results = json.loads(body)["data"]["result"] if status == 200 else []
        return [float(r["value"][1]) for r in results if r["value"][1] != "NaN"]

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def backup_agent(cluster):
    """Yields the address of the agent's metrics."""
    address = f"127.0.0.1:{free_ports(1)[0]}"
    process = subprocess.Popen(
        [f"{os.path.dirname(BINARY)}/quoratectl", "backup", "run", f"--endpoints={cluster.members[0].urls['client']}",
         f"--cacert={cluster.ca[0]}", f"--cert={cluster.cert}", f"--key={cluster.key}", f"--metrics-addr={address}",
         f"--to={cluster.folder}/backup", f"--spool-dir={cluster.folder}"])
    try:
        yield address
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def load(members):
    done = threading.Event()

    def work(member):
        while not done.wait(0.05):
            member.call("kv/put", {"key": b64(member.name), "value": b64("v" * 256)})
            member.call("kv/range", {"key": b64(member.name)})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        workers = [pool.submit(work, member) for member in members]
        try:
            yield
        finally:
            done.set()
    for worker in workers:
        worker.result()


class Kubeadm(unittest.TestCase):
    def test_prometheus_and_probes(self):
        flags = ["--feature-gates=InitialCorruptCheck=true", "--snapshot-count=10000",
                 "--watch-progress-notify-interval=5s"]
        cluster = Cluster(BINARY, 3, flags, tls=True)
        with open(f"{cluster.folder}/limits.toml", "w") as limits:  # for the dashboard's panel of prefix quotas
            limits.write('[[quota]]\nprefix = "m"\nkeys = 100\n')
        cluster.flags.append(f"--limits-file={limits.name}")
        with cluster, backup_agent(cluster) as agent, Prometheus(cluster, agent) as prometheus:
            for member in cluster.members:
                for path in ("/health", "/livez", "/readyz"):
                    wait_until(lambda: member.status_of(path) == 200, path)
            with load(cluster.members):
                self.check_dashboard(prometheus)
            self.check_promtool(Scrape(cluster.members[0]))
            self.expect_colour(prometheus, "green", "Leader", "Alarms", "Members with a leader", "Quota used")

            survivor = cluster.members[0]
            for member in cluster.members[1:]:
                member.kill()
            self.assertEqual([survivor.status_of(path) for path in ("/health", "/readyz", "/livez")], [503, 503, 200])
            for alert in ("MemberDown", "NoLeader", "QuorumLost", "PeerDisconnected"):
                wait_until(lambda: prometheus.query(f'ALERTS{{alertname="Quorate{alert}"}}'), alert)
            # The certificates last two days, and are new.
            self.assertFalse(prometheus.query('ALERTS{alertname=~".*(Certificate|Tls|PeerCa|Revocation).*"}'))
            self.expect_colour(prometheus, "red", "Leader", "Members with a leader")
            groups = json.loads(fetch(f"{prometheus.url}/api/v1/rules")[2])["data"]["groups"]
            self.assertEqual({rule["health"] for group in groups for rule in group["rules"]}, {"ok"})

            # A member that starts without a quorum is alive, or the kubelet would restart it for ever.
            survivor.kill()
            survivor.start()
            survivor.wait_for_log("serving metrics")
            self.assertEqual([survivor.status_of(path) for path in ("/livez", "/health")], [200, 503])
            cluster.members[1].start()
            wait_until(lambda: survivor.status_of("/readyz") == 200, "the quorum to return")
            self.expect_colour(prometheus, "orange", "Members with a leader")
            survivor.call("maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": 1})
            self.expect_colour(prometheus, "red", "Alarms")

    def expect_colour(self, prometheus, colour, *titles):
        with open(DASHBOARD) as dashboard:
            panels = {panel["title"]: panel for panel in json.load(dashboard)["panels"]}

        def colours(panel):
            steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
            return [[step["color"] for step in steps if step["value"] is None or step["value"] <= value][-1]
                    for value in prometheus.query(panel["targets"][0]["expr"].replace("$job", "quorate"))]
        for title in titles:
            wait_until(lambda: colours(panels[title]) == [colour], f"{title} to be {colour}")

    def check_dashboard(self, prometheus):
        with open(DASHBOARD) as dashboard:
            panels = json.load(dashboard)["panels"]
        queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
        self.assertGreater(len(queries), 20)
        wait_until(lambda: prometheus.query("count(quorate_build_info)") == [3], "three members to be scraped")
        for query in queries:
            query = query.replace("$job", "quorate").replace("$backup_job", "backup").replace("$__rate_interval", "1m")
            wait_until(lambda: prometheus.query(query), query)

    def check_promtool(self, scrape):
        self.assertIn("SUCCESS", run(["promtool", "check", "rules", RULES]))
        with open(RULES) as rules:
            for name in re.findall(r"\b(?:etcd|quorate|grpc_server)_\w+", rules.read()):
                # There is no alarm, split or renewal, the backup agent has its own port, and this is no standby.
                elsewhere = ("etcd_debugging_server_alarms", "quorate_backup_", "quorate_standby_",
                             "quorate_membership_conflict", "quorate_client_certificate_")
                if not name.startswith(elsewhere):
                    self.assertTrue(scrape.select(name), name)
        # Exit code 3: advice on style. etcd's own names get it, and must stay as they are.
        checked = subprocess.run(["promtool", "check", "metrics"], input=scrape.text, capture_output=True, text=True)
        self.assertIn(checked.returncode, (0, 3), checked.stderr)
        self.assertEqual([line for line in checked.stderr.splitlines() if not line.startswith("etcd_")], [])


if __name__ == "__main__":
    if sys.argv[1:] != ["record"]:
        unittest.main()
    with open(FAMILIES, "w") as out:
        out.writelines(json.dumps(shape) + "\n" for name, shape in sorted(all_families().items())
                       if not name.startswith("go_"))
