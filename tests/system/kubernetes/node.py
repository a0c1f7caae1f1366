"""Stands in for the scheduler, the kubelet, a volume provisioner and DNS, for the pods of one namespace."""
import base64
import json
import os
import ssl
import threading
import time
import urllib.error
import urllib.request

from containers import GATEWAY, Container, Network


class Api:
    def __init__(self, ca_file, token):
        self.token, self.context = token, ssl.create_default_context(cafile=ca_file)

    def __call__(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(f"https://{GATEWAY}:6443{path}", body and json.dumps(body).encode(),
                                         {"Authorization": f"Bearer {self.token}", "Content-Type": kind},
                                         method=method)
        with urllib.request.urlopen(request, context=self.context, timeout=60) as response:
            return json.load(response)


class Pod:
    def __init__(self, name, network):
        self.name, self.network = name, network
        self.container = None
        self.is_ready = False
        self.stop_deadline = None


class Node:
    def __init__(self, api, namespace, image, folder):
        self.api, self.image, self.folder = api, image, folder
        self.prefix = f"/api/v1/namespaces/{namespace}"
        self.namespace = namespace
        self.pods = {}  # by UID
        self.problems = []  # containers that exited by themselves or had to be killed
        self.hosts = {}
        folder.mkdir()
        (folder / "hosts").write_text("")
        threading.Thread(target=self._loop, daemon=True).start()

    def pod(self, name):
        return next(pod for pod in list(self.pods.values()) if pod.name == name)

    def ready(self):
        return [pod for pod in list(self.pods.values()) if pod.is_ready and not pod.stop_deadline]

    def _loop(self):
        while True:
            try:
                for pod in self.api("GET", f"{self.prefix}/pods")["items"]:
                    self._sync(pod)
            except (urllib.error.URLError, TimeoutError) as error:
                print("node:", error)
            time.sleep(1)

    def _sync(self, manifest):
        name, uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        path = f"{self.prefix}/pods/{name}"
        if not manifest["spec"].get("nodeName"):
            claim = self._claim(manifest["spec"]["volumes"][0])
            if not claim["metadata"].get("deletionTimestamp"):
                self.api("POST", path + "/binding", {"metadata": {"name": name}, "target": {"name": "node"}})
            return
        if uid not in self.pods:
            self.pods[uid] = Pod(name, Network())
            self._publish(manifest, self.pods[uid].network.ip)
        pod = self.pods[uid]
        if manifest["metadata"].get("deletionTimestamp"):
            if self._stop(pod, manifest["spec"]["terminationGracePeriodSeconds"]):
                self.api("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
                self._publish(manifest, None)
                self.pods.pop(uid).network.delete()
            return
        if pod.container and not pod.container.is_running():
            self.problems.append(f"{name} exited with {pod.container.process.returncode}")
        if not pod.container or not pod.container.is_running():
            pod.container = self._start(manifest, pod.network)
        is_ready = pod.container.passes("readiness") and pod.container.passes("liveness")
        if is_ready != pod.is_ready or manifest["status"]["phase"] != "Running":
            self.api("PATCH", path + "/status", {"status": {
                "phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}})
        pod.is_ready = is_ready

    def _stop(self, pod, grace_seconds):
        if not pod.container or not pod.container.is_running():
            return True
        if not pod.stop_deadline:
            pod.stop_deadline = time.monotonic() + grace_seconds
            pod.container.signal("TERM")
        elif time.monotonic() > pod.stop_deadline:
            self.problems.append(f"{pod.name} outlived its grace period")
            pod.container.signal("KILL")
        return False

    def _publish(self, manifest, ip):
        self.hosts[f"{manifest['spec']['hostname']}.{manifest['spec']['subdomain']}.{self.namespace}.svc"] = ip
        text = "".join(f"{ip} {host}\n" for host, ip in self.hosts.items() if ip)
        with open(self.folder / "hosts", "r+") as file:  # in place, because the containers have it mounted
            file.write(text.ljust(4096))

    def _claim(self, volume):
        return self.api("GET", f"{self.prefix}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")

    def _files(self, spec, volume):
        if "emptyDir" in volume:
            return {}
        if "configMap" in volume:
            return self.api("GET", f"{self.prefix}/configmaps/{volume['configMap']['name']}")["data"]
        if "secret" in volume:
            data = self.api("GET", f"{self.prefix}/secrets/{volume['secret']['secretName']}")["data"]
            items = volume["secret"].get("items") or [{"key": key, "path": key} for key in data]
            return {item["path"]: base64.b64decode(data[item["key"]]).decode() for item in items}
        token = self.api("POST", f"{self.prefix}/serviceaccounts/{spec['serviceAccountName']}/token", {"spec": {}})
        return {"token": token["status"]["token"], "namespace": self.namespace,
                **self.api("GET", f"{self.prefix}/configmaps/kube-root-ca.crt")["data"]}

    def _start(self, manifest, network):
        spec, name = manifest["spec"], manifest["metadata"]["name"]
        volumes = {"hosts": self.folder / "hosts"}
        for volume in spec["volumes"]:
            is_claim = "persistentVolumeClaim" in volume
            path = self.folder / (self._claim(volume)["metadata"]["uid"] if is_claim else f"{name}/{volume['name']}")
            volumes[volume["name"]] = path
            path.mkdir(parents=True, exist_ok=True)
            os.chown(path, 0, spec["securityContext"]["fsGroup"])
            path.chmod(0o2775)
            for file, text in ({} if is_claim else self._files(spec, volume)).items():
                (path / file).write_text(text)
        container = dict(spec["containers"][0])
        container["volumeMounts"] = container["volumeMounts"] + [{"name": "hosts", "mountPath": "/etc/hosts"}]
        return Container(self.image, self.folder / name, container, network, volumes,
                         spec["securityContext"]["runAsUser"],
                         {"metadata.name": name, "KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": 6443})
