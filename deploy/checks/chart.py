"""The Helm chart on a real control plane: found, upgrade, evict, grow and shrink, by hand and by the autoscaler."""

import json
import os
import re

from containers import Image
from control_plane import ControlPlane, Refused
from harness import HERE, PROJECT, attempt, eventually, expect, expect_equal, run, version
from kubelet import Kubelet
from network import Network

CHART = PROJECT / "deploy/helm/torc"
IMAGE = "--set=image=localhost/torc"
OBJECTS = "/api/v1/namespaces/default"
# Few partitions move quickly. How full the disk is depends on the machine.
SETTINGS = {"partitions": 16, "buckets": [{"name": "carts", "value_bytes_max": 2_000_000}]}
SCALING = {"grow_after_seconds": 2, "rest_seconds": 2, "shrink_after_seconds": 3, "disk_percent_max": 100}


def check_renderings() -> None:
    named = re.findall(r"(?m)^(?:version|appVersion): (.*)", (CHART / "Chart.yaml").read_text())
    expect_equal("the chart has Torc's version", named, [version()] * 2)
    everything = [
        "--set=autoscaling.min=3,autoscaling.max=9,serviceMonitor.enabled=true,serviceMonitor.secret=m",
        "--set=secrets.password=p,secrets.tls=t,secrets.peerTls=n,config.tls.peer_name=torc",
    ]
    for values in [[], everything]:
        run("helm", "lint", "--strict", CHART, IMAGE, *values)
        first, second = (run("helm", "template", CHART, IMAGE, *values) for _ in range(2))
        expect("it passes helm lint, and renders the same twice", first == second and "kind: Secret" not in first)
    for values, complaint in [
        ("image=", "set image"),
        ("replica=5", "replica"),
        ("autoscaling.min=3", "max"),
        ("autoscaling.min=5,autoscaling.max=3", "above"),
        ("serviceMonitor.enabled=true", "public_metrics"),
        ("secrets.token=", "secrets.peerTls"),
        ("config.join={a}", "config.join"),
    ]:
        ended = attempt("helm", "template", CHART, IMAGE, f"--set={values}")
        expect(f"it refuses {values}", ended.returncode != 0 and complaint in ended.stderr, ended.stderr)


def helm(release: str, **values: object) -> None:
    (HERE / "values.json").write_text(json.dumps(values))
    run("helm", "upgrade", "--install", release, CHART, IMAGE, "--values=values.json")


def torc(pod: str, *words: str) -> str:
    return kubelet.container(pod).exec("torc", *words)


def names(kind: str, release: str) -> list[str]:
    items = api.ask("GET", f"{OBJECTS}/{kind}?labelSelector=app.kubernetes.io/instance={release}")["items"]
    return [item["metadata"]["name"] for item in items]


def await_nodes(release: str, count: int) -> None:
    """Waits until Kubernetes has this many pods, all current, and Torc has them as its members."""
    pods = [f"{release}-{number}" for number in range(count)]

    def has_them() -> bool:
        found = api.ask("GET", f"/apis/apps/v1/namespaces/default/statefulsets/{release}")
        status = found["status"]
        counts = {status.get(field) for field in ["replicas", "availableReplicas", "updatedReplicas"]}
        if status.get("observedGeneration") != found["metadata"]["generation"] or counts != {count}:
            return False
        cluster = json.loads(torc(pods[0], "cluster", "status", "--json"))
        return cluster["state"] == "settled" and sorted(node["name"] for node in cluster["nodes"]) == pods

    eventually(f"{release} has settled with {count} nodes", has_them)
    torc(pods[0], "cluster", "wait", "--timeout", "120")


def may(release: str, *request: str) -> bool:
    answer = attempt("kubectl", "auth", "can-i", f"--as=system:serviceaccount:default:{release}", *request)
    return {"yes": True, "no": False}[answer.stdout.split()[0]]


def evict(pod: str) -> int:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    try:
        return api.ask("POST", f"{OBJECTS}/pods/{pod}/eviction", eviction)["code"]
    except Refused as refusal:
        return refusal.code


def verify_certificate(pod: str, name: str, authority: str) -> None:
    client = ["openssl", "s_client", "-connect", f"{kubelet.container(pod).address}:7002", "-CAfile", authority]
    run(*client, "-verify_return_error", "-verify_hostname", name, input="")


def check_by_hand() -> None:
    helm("torc", config=SETTINGS)
    await_nodes("torc", 3)
    expect("its pods have no rights", not may("torc", "patch", "statefulsets/torc", "--subresource=scale"))
    eventually("the bucket of the values exists", lambda: "carts" in torc("torc-1", "bucket", "list"))

    user = json.loads(torc("torc-0", "user", "create", "shop", "--grant", "write:redis", "--json"))
    (HERE / "ca.pem").write_text(torc("torc-0", "tls", "ca") + "\n")

    def count() -> str:
        address = network.names["torc.default.svc.cluster.local"]
        client = ["redis-cli", "-h", address, "-p", "7003", "--tls", "--cacert", "ca.pem"]
        return run(*client, "INCR", "tickets", env=os.environ | {"REDISCLI_AUTH": user["key"]})

    expect_equal("a user counts in database 0, by TLS", count(), "1")
    for name in ["torc", "torc.default.svc", "torc-1.torc-nodes.default.svc.cluster.local"]:
        verify_certificate("torc-1", name, "ca.pem")
    print("   certificates name the Service and the pod")

    started, kubelet.down_max = len(kubelet.containers), 0
    changed = SETTINGS | {"slow_ms": 2000}
    helm("torc", config=changed)
    await_nodes("torc", 3)
    replaced = (len(kubelet.containers) - started, kubelet.down_max)
    expect_equal("helm upgrade replaces three pods, one at a time", replaced, (3, 1))

    eventually("one pod may be evicted", lambda: evict("torc-1") == 201)
    kubelet.held.add("torc-1")
    expect_equal("a second one may not", evict("torc-2"), 429)
    kubelet.held.clear()
    eventually("the evicted pod is replaced", lambda: len(kubelet.containers) == started + 4)
    await_nodes("torc", 3)

    helm("torc", config=changed, replicas=4)
    await_nodes("torc", 4)
    torc("torc-0", "cluster", "leave", "torc-3", "--yes")
    helm("torc", config=changed, replicas=3)
    await_nodes("torc", 3)
    expect_equal("growing and shrinking restart no other pod", len(kubelet.containers), started + 5)
    expect("the claim is retained", "data-torc-3" in names("persistentvolumeclaims", "torc"))
    expect_equal("the count has survived all that", count(), "2")
    run("helm", "uninstall", "torc")
    eventually("it uninstalls", lambda: not names("pods", "torc"))


def check_autoscaler() -> None:
    def limit(least: int, most: int) -> None:
        config = SETTINGS | {"scaling": SCALING}
        helm("auto", config=config, autoscaling={"min": least, "max": most}, secrets={"password": "password"})

    limit(3, 3)
    await_nodes("auto", 3)
    others = [("patch", "statefulsets/torc", "--subresource=scale"), ("delete", "pvc/data-torc-0"), ("get", "secrets")]
    expect("its pods have no rights on others' objects", not any(may("auto", *request) for request in others))
    torc("auto-0", "put", "default", "cart", "bread")
    limit(4, 4)
    await_nodes("auto", 4)
    limit(3, 3)
    await_nodes("auto", 3)
    claims = [f"data-auto-{number}" for number in range(3)]
    eventually("only the drained node's claim is deleted", lambda: names("persistentvolumeclaims", "auto") == claims)
    expect_equal("the value has survived", torc("auto-2", "get", "default", "cart"), "bread")
    run("helm", "uninstall", "auto")


def check_own_certificates() -> None:
    issue = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    run(*issue, "-subj", "/CN=authority", "-keyout", "ca.key", "-out", "ca.crt")
    leaf = ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=DNS:own.example"]
    run(*issue, *leaf, "-subj", "/CN=own", "-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", "tls.key", "-out", "tls.crt")
    run("kubectl", "create", "secret", "generic", "own", "--from-file=ca.crt,tls.crt,tls.key")
    secrets = {"token": "", "tls": "own", "peerTls": "own"}
    for replicas in [1, 2]:
        helm("own", replicas=replicas, secrets=secrets, config=SETTINGS | {"tls": {"peer_name": "own.example"}})
        await_nodes("own", replicas)
    verify_certificate("own-1", "own.example", "ca.crt")
    print("   with certificates of its own and no token, one node grows to two")


check_renderings()
image, network = Image(), Network()
api = ControlPlane()
kubelet = Kubelet(api, image, network)
run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
for secret, file in [("torc", "token"), ("password", "password")]:
    run(image.files / "usr/bin/torc", "token", "new", file)
    run("kubectl", "create", "secret", "generic", secret, f"--from-file={file}")
check_by_hand()
check_autoscaler()
check_own_certificates()
