"""Stands in for scheduler, kubelet, volumes and DNS: runs each pod of the API server as a container of the image.

It follows the pod's image, user, arguments, variables, mounts and probes. It applies no limits and no seccomp profile.
"""

import base64
import os
import re
import signal
import threading
import time
import traceback
import urllib.request
from pathlib import Path
from typing import Any

import kubelet_exec
from containers import Container, Image, Mount
from control_plane import PORT, ControlPlane, Refused
from harness import HERE, run
from network import GATEWAY, Network

MACHINE = "machine"
# What OpenShift might give a pod that names no user and no group.
PLATFORM_ID = 1_000_680_000
RESTART_AFTER_SECONDS = 5


class Kubelet:
    def __init__(self, api: ControlPlane, image: Image, network: Network) -> None:
        self.api, self.image, self.network = api, image, network
        # The images that differ from the one that is checked, by name.
        self.images: dict[str, Image] = {}
        # These four go by the pod's uid.
        self.containers: dict[str, Container] = {}
        self.ready_at: dict[str, float] = {}
        self.stopped_at: dict[str, float] = {}
        self.started_at: dict[str, float] = {}
        # Pods of these names are killed and not started, as if their machine were broken.
        self.held: set[str] = set()
        # The most nodes that had been ready and were being stopped or replaced at one time.
        self.down_max = 0
        self.was_ready: set[str] = set()
        status = {
            "addresses": [{"type": "InternalIP", "address": GATEWAY}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": kubelet_exec.PORT}},
        }
        api.ask("POST", "/api/v1/nodes", {"metadata": {"name": MACHINE}, "status": status})
        kubelet_exec.serve(self.container)
        threading.Thread(target=self.serve, daemon=True).start()

    def container(self, name: str) -> Container:
        """That of the latest pod of this name."""
        return [container for container in list(self.containers.values()) if container.name == name][-1]

    def nodes_started(self) -> int:
        """How many pods of nodes there have been."""
        return sum("-rollout-" not in container.name for container in list(self.containers.values()))

    def serve(self) -> None:
        while True:
            try:
                self.publish_names()
                pods = self.api.ask("GET", "/api/v1/pods")["items"]
                ready = {pod["metadata"]["name"] for pod in pods if self.tend(pod) and "hostname" in pod["spec"]}
                self.was_ready |= ready
                self.down_max = max(self.down_max, len(self.was_ready - ready))
            except Exception as error:  # noqa: BLE001
                # An object may vanish or change between two requests.
                if not (isinstance(error, Refused) and error.code in (404, 409)):
                    traceback.print_exc()
                    os._exit(1)
            time.sleep(1)

    def publish_names(self) -> None:
        names = {}
        for endpoints in self.api.ask("GET", "/apis/discovery.k8s.io/v1/endpointslices")["items"]:
            metadata = endpoints["metadata"]
            domain = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
            for endpoint in endpoints["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    name = f"{endpoint['hostname']}.{domain}" if "hostname" in endpoint else domain
                    names[name] = endpoint["addresses"][0]
        self.network.names = names

    def tend(self, pod: Any) -> bool:
        """Takes the next step for a pod, and says whether it is ready."""
        metadata, [spec] = pod["metadata"], pod["spec"]["containers"]
        path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
        container = self.containers.get(metadata["uid"])
        if "deletionTimestamp" in metadata:
            self.stopped_at.setdefault(metadata["uid"], time.monotonic())
            if container and container.process.poll() is None:
                container.signal(signal.SIGTERM)
                return False
            self.api.ask("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}})
            if container:
                container.remove()
            return False
        if "nodeName" not in pod["spec"]:
            self.api.ask("POST", f"{path}/binding", {"metadata": metadata, "target": {"name": MACHINE}})
            return False
        if metadata["name"] in self.held:
            if container:
                container.signal(signal.SIGKILL)
                self.report(pod, path, container, is_ready=False)
            return False
        if not container:
            container = self.create(pod)
        is_due = time.monotonic() >= self.started_at.get(metadata["uid"], 0) + RESTART_AFTER_SECONDS
        if metadata["uid"] not in self.containers or (container.process.poll() is not None and is_due):
            container.start(spec["args"])
            self.containers[metadata["uid"]], self.started_at[metadata["uid"]] = container, time.monotonic()
        probes = [spec[kind] for kind in ["startupProbe", "livenessProbe", "readinessProbe"] if kind in spec]
        is_ready = all(passes(probe["httpGet"], spec, container) for probe in probes)
        if is_ready:
            self.ready_at.setdefault(metadata["uid"], time.monotonic())
        self.report(pod, path, container, is_ready)
        return is_ready

    def create(self, pod: Any) -> Container:
        image = self.images.get(pod["spec"]["containers"][0]["image"], self.image)
        container = Container(image, self.network, pod["metadata"]["name"], variables(pod), self.mounts(pod))
        container.user = f"{identity(pod, 'runAsUser')}:{identity(pod, 'runAsGroup')}"
        return container

    def report(self, pod: Any, path: str, container: Container, is_ready: bool) -> None:
        status = {}
        known = [row["status"] for row in pod["status"].get("conditions", []) if row["type"] == "Ready"]
        if known != [str(is_ready)]:
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
            status = {"phase": "Running", "podIP": container.address, "conditions": [condition]}
        state = {"running" if container.process.poll() is None else "waiting": {}}
        if [row["state"].keys() for row in pod["status"].get("containerStatuses", [])] != [state.keys()]:
            status["containerStatuses"] = [{"name": pod["spec"]["containers"][0]["name"], "state": state}]
        if status:
            self.api.ask("PATCH", f"{path}/status", {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status})

    def claimed(self, claim: str) -> Path:
        """The file system of a volume claim. It is in memory, so that it has a size of its own."""
        found = self.api.ask("GET", f"/api/v1/namespaces/default/persistentvolumeclaims/{claim}")
        folder = HERE / "volumes" / found["metadata"]["uid"]
        if not folder.exists():
            folder.mkdir(parents=True)
            run("mount", "-t", "tmpfs", "-o", "size=4g", "tmpfs", folder)
            (folder / "lost+found").mkdir(0o700)
        return folder

    def resize(self, claim: str, size: str) -> None:
        run("mount", "-o", f"remount,size={size}", self.claimed(claim))

    def mounts(self, pod: Any) -> list[Mount]:
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        return [
            Mount(self.volume(pod, volumes[mount["name"]]), mount["mountPath"], mount.get("readOnly", False))
            for mount in pod["spec"]["containers"][0]["volumeMounts"]
        ]

    def volume(self, pod: Any, volume: Any) -> Path:
        """A folder that belongs to root and to the pod's `fsGroup`."""
        objects = f"/api/v1/namespaces/{pod['metadata']['namespace']}"
        [(kind, source)] = ((kind, source) for kind, source in volume.items() if kind != "name")
        folder = HERE / "volumes" / f"{pod['metadata']['uid']}-{volume['name']}"
        if kind == "persistentVolumeClaim":
            folder = self.claimed(source["claimName"])
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, 0, identity(pod, "fsGroup"))
        folder.chmod(0o2775)
        for part in source.get("sources", [{kind: source}]):
            for name, content in self.files(pod, objects, part).items():
                (folder / name).write_bytes(content)
                (folder / name).chmod(source["defaultMode"])
        return folder

    def files(self, pod: Any, objects: str, part: Any) -> dict[str, bytes]:
        [(kind, source)] = part.items()
        match kind:
            case "configMap":
                data = self.api.ask("GET", f"{objects}/configmaps/{source['name']}")["data"]
                return {name: text.encode() for name, text in data.items()}
            case "secret":
                data = self.api.ask("GET", f"{objects}/secrets/{source['secretName']}")["data"]
                return {name: base64.b64decode(text) for name, text in data.items()}
            case "serviceAccountToken":
                account = f"{objects}/serviceaccounts/{pod['spec']['serviceAccountName']}"
                return {source["path"]: self.api.ask("POST", f"{account}/token", {})["status"]["token"].encode()}
            case "downwardAPI":
                return {item["path"]: field(pod, item).encode() for item in source["items"]}
            case "emptyDir" | "persistentVolumeClaim":
                return {}
        raise NotImplementedError(kind)


def identity(pod: Any, name: str) -> int:
    return pod["spec"]["securityContext"].get(name, PLATFORM_ID)


def field(pod: Any, source: Any) -> str:
    return pod["metadata"][source["fieldRef"]["fieldPath"].removeprefix("metadata.")]


def variables(pod: Any) -> dict[str, str]:
    known = {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": str(PORT)}
    for variable in pod["spec"]["containers"][0].get("env", []):
        value = variable["value"] if "value" in variable else field(pod, variable["valueFrom"])
        known[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda name: known[name[1]], value)
    return known


def passes(probe: Any, spec: Any, container: Container) -> bool:
    [port] = (port["containerPort"] for port in spec["ports"] if port["name"] == probe["port"])
    try:
        urllib.request.urlopen(f"http://{container.address}:{port}{probe['path']}", timeout=5).close()
    except OSError:
        return False
    return True
