"""What the Helm chart's values render, alone and below a parent chart. Needs helm, and no cluster."""
import json
import os
import shutil
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

import yaml

CHART = Path(__file__).resolve().parents[3] / "packaging/helm"


def helm_template(values, chart=CHART):
    return subprocess.run(["helm", "template", "db", chart, "--namespace=shop", f"--kubeconfig={os.devnull}",
                           "-f", "-"], input=json.dumps(values), capture_output=True, text=True)


class Rendered:
    def __init__(self, values, chart=CHART):
        done = helm_template(values, chart)
        assert done.returncode == 0, done.stderr
        self.objects = [item for item in yaml.safe_load_all(done.stdout) if item]
        self.set = self.first("StatefulSet")
        self.pod = self.set["spec"]["template"]["spec"]
        self.server = self.pod["containers"][0]
        self.pods = [self.pod, self.first("Pod")["spec"],
                     *(item["spec"]["template"]["spec"] for item in self.objects if item["kind"] == "Deployment")]

    def first(self, kind):
        return next(item for item in self.objects if item["kind"] == kind)

    def claim(self):
        return self.set["spec"]["volumeClaimTemplates"][0]["spec"]


BACKUP = {"backup": {"enabled": True, "claimName": "backups"}}


class Values(unittest.TestCase):
    def test_what_an_upgrade_cannot_change_is_as_in_the_first_chart(self):
        chart = Rendered({})
        self.assertEqual(chart.set["metadata"]["name"], "db-quorate")
        self.assertEqual(chart.set["spec"]["serviceName"], "db-quorate-headless")
        self.assertEqual(chart.set["spec"]["selector"]["matchLabels"],
                         {"app.kubernetes.io/name": "quorate", "app.kubernetes.io/instance": "db"})
        self.assertEqual(chart.claim(),
                         {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}})

    def test_limits_change_without_a_restart(self):
        limits = [{"user": 'a "b"\n<c>', "reads": 0.5, "bytes": "5 MB", "enforce": False},
                  {"address": "10.0.0.0/8", "bytes": 50_000_000, "watches": 1_000_000}]
        chart, empty = Rendered({"limits": limits}), Rendered({"limits": []})
        self.assertEqual(tomllib.loads(chart.first("ConfigMap")["data"]["limits.toml"]), {"limit": limits})
        self.assertIn("--limits-file=/etc/quorate/config/limits.toml", chart.server["command"])
        self.assertEqual(chart.set, empty.set)
        self.assertNotIn("--limits-file", " ".join(Rendered({}).server["command"]))
        for wrong in ({"reads": 1}, {"user": "a", "role": "b"}, {"user": "a", "read": 1}, {"role": "a", "bytes": "5"}):
            self.assertNotEqual(helm_template({"limits": [wrong]}).returncode, 0, wrong)

    def test_limits_carry_quotas(self):
        limit, quota = {"user": "a", "reads": 1}, {"prefix": "/a/", "size": "5 MB", "keys": 1_000_000}
        text = Rendered({"limits": [quota, limit]}).first("ConfigMap")["data"]["limits.toml"]
        self.assertEqual(tomllib.loads(text), {"limit": [limit], "quota": [quota]})
        for wrong in ({"prefix": "/a/"}, {**quota, "reads": 1}, {**limit, "keys": 1}):
            self.assertNotEqual(helm_template({"limits": [wrong]}).returncode, 0, wrong)

    def test_names(self):
        for values, name in (({"nameOverride": "etcd"}, "db-etcd"), ({"fullnameOverride": "store"}, "store")):
            chart = Rendered({**values, **BACKUP})
            self.assertEqual({item["metadata"]["name"] for item in chart.objects},
                             {name + end for end in ("", "-headless", "-backup", "-test")})
            self.assertIn(f"--host={name}-{{n}}.{name}-headless.shop.svc", chart.server["command"])

    def test_a_parent_chart_passes_its_globals_and_templates(self):
        parent = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(CHART, parent / "charts/quorate")
        (parent / "Chart.yaml").write_text(json.dumps({
            "apiVersion": "v2", "name": "shop", "version": "1.0.0",
            "dependencies": [{"name": "quorate", "version": "*", "alias": "etcd", "condition": "etcd.enabled"}]}))
        chart = Rendered({
            "global": {"imageRegistry": "mirror.test:5000", "storageClass": "fast", "imagePullSecrets": ["pull"]},
            "etcd": {"enabled": True, "image": {"repository": "other.test/team/quorate", "digest": "sha256:0a"},
                     "extraVolumes": [{"name": "own", "secret": {"secretName": "{{ .Release.Name }}-own"}}],
                     **BACKUP}}, parent)
        self.assertEqual(len(chart.pods), 3)
        for pod in chart.pods:
            self.assertEqual(pod["containers"][0]["image"], "mirror.test:5000/team/quorate@sha256:0a")
            self.assertEqual(pod["imagePullSecrets"], [{"name": "pull"}])
        self.assertEqual(chart.claim()["storageClassName"], "fast")
        self.assertIn({"name": "own", "secret": {"secretName": "db-own"}}, chart.pod["volumes"])

    def test_storage(self):
        default = {"global": {"defaultStorageClass": "usual"}}
        for own, expected in (("", "usual"), ("own", "own"), ("-", "")):
            self.assertEqual(Rendered({**default, "storage": {"className": own}}).claim()["storageClassName"], expected)
        chart = Rendered({"storage": {"enabled": False}})
        self.assertNotIn("volumeClaimTemplates", chart.set["spec"])
        self.assertIn({"name": "data", "emptyDir": {}}, chart.pod["volumes"])

    def test_labels_cannot_replace_the_selector(self):
        chart = Rendered({"commonLabels": {"team": "shop"}, "commonAnnotations": {"note": True},
                          "podLabels": {"tier": 1, "app.kubernetes.io/name": "other"}})
        self.assertEqual(chart.set["spec"]["template"]["metadata"]["labels"],
                         {**chart.set["spec"]["selector"]["matchLabels"], "team": "shop", "tier": "1"})
        self.assertEqual({item["metadata"]["labels"]["team"] for item in chart.objects}, {"shop"})
        self.assertEqual(chart.set["metadata"]["annotations"], {"note": "true"})

    def test_additions_to_the_pod(self):
        variable, mount = {"name": "A", "value": "b"}, {"name": "own", "mountPath": "/own"}
        container = {"name": "other", "image": "other"}
        spread = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
        chart = Rendered({"extraEnvVars": [variable], "extraEnvVarsCM": "map", "extraEnvVarsSecret": "secret",
                          "extraVolumeMounts": [mount], "initContainers": [container], "sidecars": [container],
                          "topologySpreadConstraints": [spread]})
        self.assertIn(variable, chart.server["env"])
        self.assertEqual(chart.server["envFrom"],
                         [{"configMapRef": {"name": "map"}}, {"secretRef": {"name": "secret"}}])
        self.assertIn(mount, chart.server["volumeMounts"])
        self.assertEqual(chart.pod["initContainers"] + chart.pod["containers"][1:], [container] * 2)
        self.assertEqual(chart.pod["topologySpreadConstraints"],
                         [{**spread, "labelSelector": chart.set["spec"]["selector"]}])

    def test_service_and_service_account(self):
        chart = Rendered({"service": {"type": "NodePort", "port": 4001, "nodePort": 30001},
                          "serviceAccount": {"create": False, "name": "own"}})
        service = chart.first("Service")["spec"]
        self.assertEqual(service["type"], "NodePort")
        self.assertEqual(service["ports"],
                         [{"name": "client", "port": 4001, "targetPort": "client", "nodePort": 30001}])
        self.assertIn("--endpoints=db-quorate.shop.svc:4001", chart.first("Pod")["spec"]["containers"][0]["command"])
        self.assertNotIn("ServiceAccount", [item["kind"] for item in chart.objects])
        self.assertEqual(chart.pod["serviceAccountName"], "own")
        self.assertEqual(chart.first("RoleBinding")["subjects"][0]["name"], "own")

    def test_the_backup_with_its_own_user_gets_no_secret_of_the_members(self):
        secured = {"tls": {"secretName": "tls"}, "rootPassword": {"secretName": "root"}}
        own = {**BACKUP["backup"], "passwordSecretName": "own"}

        def entries(pod):
            self.assertFalse([volume for volume in pod["volumes"] if "secret" in volume])
            return [f"{source['secret']['name']}/{item['key']}" for volume in pod["volumes"] if "projected" in volume
                    for source in volume["projected"]["sources"] for item in source["secret"]["items"]]

        chart = Rendered({**secured, "backup": own})
        self.assertEqual(entries(chart.pods[2]), ["own/password", "tls/ca.crt"])
        self.assertIn("--user=quorate-backup", chart.pods[2]["containers"][0]["command"])
        self.assertIn("--backup-password-file=/etc/quorate/backup/password", chart.server["command"])
        self.assertEqual(chart.set, Rendered({**secured, "backup": {**own, "enabled": False}}).set)
        self.assertIn("--user=root", Rendered({**secured, **BACKUP}).pods[2]["containers"][0]["command"])

        strict = {**secured, "tls": {"secretName": "tls", "requireClientCertificate": True}}
        self.assertIn("needs backup.tlsSecretName", helm_template({**strict, "backup": own}).stderr)
        self.assertIn("needs rootPassword.secretName", helm_template({"backup": own}).stderr)
        self.assertEqual(entries(Rendered({**strict, "backup": {**own, "tlsSecretName": "client"}}).pods[2]),
                         ["own/password", "tls/ca.crt", "client/tls.crt", "client/tls.key"])

    def test_probes(self):
        server = Rendered({"startupProbe": {"enabled": False}, "livenessProbe": {"tcpSocket": {"port": 2379}},
                           "readinessProbe": {"enabled": True, "periodSeconds": 7}}).server
        self.assertNotIn("startupProbe", server)
        self.assertNotIn("httpGet", server["livenessProbe"])
        self.assertEqual(server["readinessProbe"], {**Rendered({}).server["readinessProbe"], "periodSeconds": 7})

    def test_the_switch_of_a_security_context_does_not_reach_kubernetes(self):
        def contexts(**given):
            pods = Rendered({"podSecurityContext": given, "containerSecurityContext": given, **BACKUP}).pods
            return [part["securityContext"] for pod in pods for part in (pod, pod["containers"][0])]

        self.assertEqual(contexts(enabled=True, runAsUser=1001), [{**usual, "runAsUser": 1001} for usual in contexts()])
        self.assertEqual(contexts(enabled=False), [{}] * 6)

    def test_the_private_key_is_only_for_the_pods_group_if_it_has_one(self):
        for context, mode in (({}, 0o440), ({"fsGroup": None}, None), ({"enabled": False}, None)):
            volumes = Rendered({"tls": {"secretName": "own"}, "podSecurityContext": context}).pod["volumes"]
            self.assertEqual([volume["secret"].get("defaultMode") for volume in volumes if "secret" in volume], [mode])

    def test_all_sections_of_plugins_toml(self):
        plugins = {"transport": [{"plugin": "transport-http", "listeners": ["client"]}, {"plugin": "transport-tcp"}],
                   "peer": {"transport": "transport-tcp"},
                   "auth": [{"plugin": "auth-ldap", "options": {
                       "timeout-ms": 3000000, "user-filter": '(&(uid={user})(a="\\é"))', "roles": {"a.b": ["cn=x"]}}}]}
        text = Rendered({"plugins": plugins, "engine": "lmdb", "engineOptions": {"a": True}}).first("ConfigMap")["data"]
        # As JSON, in which an integer differs from a float.
        self.assertEqual(json.dumps(tomllib.loads(text["plugins.toml"]), sort_keys=True), json.dumps(
            {**plugins, "storage": {"plugin": "storage-lmdb", "options": {"a": True}}}, sort_keys=True))

    def test_each_alert_links_to_its_runbook(self):
        published = "https://wiki.example.org/quorate/runbooks"
        for values, page in (({}, "file:///usr/share/doc/quorate/docs/operate/runbooks.md"),
                             ({"runbookURL": published}, published)):
            rules = Rendered({"serviceMonitor": {"enabled": True, **values}}).first("PrometheusRule")
            alerts = [alert for group in rules["spec"]["groups"] for alert in group["rules"]]
            self.assertGreater(len(alerts), 20)
            for alert in alerts:
                self.assertEqual(alert["annotations"]["runbook_url"], f"{page}#{alert['alert'].lower()}")
        self.assertIn("runbookURL", helm_template({"serviceMonitor": {"runbookURL": published + "#top"}}).stderr)

    def test_each_alert_has_the_namespace_by_which_an_alertmanager_config_selects_it(self):
        rules = Rendered({"serviceMonitor": {"enabled": True}}).first("PrometheusRule")
        alerts = [alert for group in rules["spec"]["groups"] for alert in group["rules"]]
        self.assertEqual({(alert["labels"].get("namespace"), alert["labels"]["severity"]) for alert in alerts},
                         {("shop", "warning"), ("shop", "critical")})

    def test_the_job_keeps_its_name_unless_a_prefix_is_given(self):
        for values, prefix in (({}, "quorate/"), ({"jobPrefix": "quorate-etcd"}, "quorate-etcd/")):
            rendered = Rendered({"serviceMonitor": {"enabled": True, **values}})
            job = rendered.first("ServiceMonitor")["spec"]["endpoints"][0]["relabelings"][0]["replacement"]
            self.assertTrue(job.startswith(prefix), job)
            self.assertIn(job, str(rendered.first("PrometheusRule")["spec"]))

    def test_leader_priorities_go_by_ordinal(self):
        self.assertIn("--leader-priorities=9,5,0", Rendered({"leaderPriorities": [9, 5, 0]}).server["command"])
        self.assertNotIn("--leader-priorities", " ".join(Rendered({}).server["command"]))
        self.assertIn("leaderPriorities", helm_template({"leaderPriorities": [10]}).stderr)

    def test_a_restore_gets_the_bump_that_is_given_even_if_it_is_0(self):
        for restore, flags in (({}, []), ({"bumpRevision": None}, []), ({"bumpRevision": 0}, ["--bump-revision=0"]),
                               ({"bumpRevision": 10**10}, ["--bump-revision=10000000000", "--mark-compacted"])):
            server = Rendered({"restore": restore}).server
            words = [*server["command"], *server.get("args", [])]
            self.assertEqual([word for word in words if word.startswith(("--bump-", "--mark-"))], flags)

    def test_a_survivor_needs_a_volume(self):
        values = {"recovery": {"survivor": 0}, "storage": {"enabled": False}}
        self.assertIn("save a snapshot instead", helm_template(values).stderr)

    def test_only_the_survivor_may_force_a_new_cluster(self):
        for values in ({"extraArgs": ["--force-new-cluster"]},
                       {"extraEnvVars": [{"name": "ETCD_FORCE_NEW_CLUSTER", "value": "true"}]}):
            self.assertIn("set recovery.survivor instead", helm_template(values).stderr)
        for harmless in ({"extraArgs": ["--force-new-cluster=false"]},
                         {"extraEnvVars": [{"name": "ETCD_FORCE_NEW_CLUSTER", "value": "false"}]},
                         {"extraArgs": ["--force-new-cluster"], "replicas": 1}):
            self.assertEqual(helm_template(harmless).stderr, "")
        self.assertIn("--survivor=0", Rendered({"recovery": {"survivor": 0}}).server["command"])
        self.assertNotIn("--survivor", " ".join(Rendered({}).server["command"]))


if __name__ == "__main__":
    unittest.main()
