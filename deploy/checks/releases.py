"""A Kubernetes cluster with the chart's Secrets, and what the checks do with releases of the chart there."""

import json

from containers import Image
from control_plane import ControlPlane
from harness import HERE, PROJECT, eventually, run
from kubelet import Kubelet
from network import Network

CHART = PROJECT / "deploy/helm/torc"
IMAGE = "--set=image=localhost/torc"
OBJECTS = "/api/v1/namespaces/default"
# Helm has only the rights of a namespace's owner, which are all that many users get.
HELM = ["helm", "--kube-as-user=owner"]


class Releases:
    def __init__(self) -> None:
        self.image, self.network = Image(), Network()
        self.api = ControlPlane()
        self.kubelet = Kubelet(self.api, self.image, self.network)
        run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        run("kubectl", "create", "rolebinding", "owner", "--clusterrole=admin", "--user=owner")
        eventually("the owner has rights", lambda: run("kubectl", "auth", "can-i", "--as=owner", "create", "roles"))
        for secret, file in [("torc", "token"), ("password", "password")]:
            run(self.image.files / "usr/bin/torc", "token", "new", file)
            run("kubectl", "create", "secret", "generic", secret, f"--from-file={file}")

    def helm(self, release: str, **values: object) -> None:
        (HERE / "values.json").write_text(json.dumps(values))
        run(*HELM, "upgrade", "--install", release, CHART, IMAGE, "--values=values.json")

    def torc(self, pod: str, *words: str) -> str:
        return self.kubelet.container(pod).exec("torc", *words)

    def names(self, kind: str, release: str) -> list[str]:
        items = self.api.ask("GET", f"{OBJECTS}/{kind}?labelSelector=app.kubernetes.io/instance={release}")["items"]
        return [item["metadata"]["name"] for item in items]

    def has_current_pods(self, release: str, count: int) -> bool:
        found = self.api.ask("GET", f"/apis/apps/v1/namespaces/default/statefulsets/{release}")
        status = found["status"]
        counts = {status.get(field) for field in ["replicas", "readyReplicas", "updatedReplicas"]}
        return status.get("observedGeneration") == found["metadata"]["generation"] and counts == {count}

    def await_nodes(self, release: str, count: int) -> None:
        """Waits until Kubernetes has this many pods, all current, and Torc has them as its members."""
        pods = [f"{release}-{number}" for number in range(count)]

        def has_them() -> bool:
            if not self.has_current_pods(release, count):
                return False
            cluster = json.loads(self.torc(pods[0], "cluster", "status", "--json"))
            return cluster["state"] == "settled" and sorted(node["name"] for node in cluster["nodes"]) == pods

        eventually(f"{release} has settled with {count} nodes", has_them)
        self.torc(pods[0], "cluster", "wait", "--timeout", "120")

    def uninstall(self, release: str) -> None:
        run(*HELM, "uninstall", release)
        eventually(f"{release} is uninstalled", lambda: not self.names("pods", release))
