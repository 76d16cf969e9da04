"""The Helm chart on a real control plane: found, upgrade, evict, back up, grow and shrink, also by the autoscaler."""

import json
import os
import re
import socket
import ssl
import subprocess

from containers import Container
from control_plane import Refused
from harness import HERE, attempt, eventually, expect, expect_equal, run, start, version
from kubelet import PLATFORM_ID
from releases import CHART, IMAGE, OBJECTS, Releases

# Few partitions move quickly. How full the disk is depends on the machine.
SETTINGS = {"partitions": 16, "buckets": [{"name": "carts", "value_bytes_max": 2_000_000}]}
SCALING = {"grow_after_seconds": 2, "rest_seconds": 2, "shrink_after_seconds": 3, "disk_percent_max": 100}
ISSUE = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
SERVICE_LABEL = "kubernetes.io/service-name"
ETCD = {"etcd": {"ports": ["2379=k8s"]}, "buckets": [{"name": "k8s", "api": "etcd"}]}


def check_renderings() -> None:
    named = re.findall(r"(?m)^(?:version|appVersion): (.*)", (CHART / "Chart.yaml").read_text())
    expect_equal("the chart has Torc's version", named, [version()] * 2)
    everything = [
        "--set=autoscaling.min=3,autoscaling.max=9,serviceMonitor.enabled=true,serviceMonitor.secret=m",
        "--set=secrets.password=p,secrets.tls=t,secrets.peerTls=n,config.tls.peer_name=torc",
        "--set=secrets.backupKey=k,secrets.backupCredentials=c,secrets.backupCa=a,config.backup.to=s3://b/p",
        "--set=platformUid=true,config.memcached.bucket=strong,serviceAccount.annotations.a=b,rollout.image=other",
        '--set-json=config.etcd.ports=["2379=k8s","2380=other"]',
        "--set=secrets.etcdClientCa=e,upgradeHold=true",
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
        ("config.upgrade_hold=true", "upgradeHold"),
        ("secrets.backupKey=k", "config.backup.to"),
        ("secrets.backup=k", "backup"),
        ("serviceAccount.annotation.a=b", "annotation"),
        ("rollout.enable=false", "enable"),
        ("extraEnv[0].name=A,extraEnv[0].value=1", "string"),
        ("extraEnv[0].name=TORC_DIR,extraEnv[0].value=/tmp", "TORC_DIR"),
        ("extraVolumes[0].name=data,extraVolumes[0].emptyDir.medium=Memory", "the name data"),
        ("extraVolumeMounts[0].name=a", "mountPath"),
    ]:
        ended = attempt("helm", "template", CHART, IMAGE, f"--set={values}")
        expect(f"it refuses {values}", ended.returncode != 0 and complaint in ended.stderr, ended.stderr)
    for values, has_rollout in [("rollout.enabled=false", False), ("rollout.enabled=true", True)]:
        text = run("helm", "template", CHART, IMAGE, f"--set={values}")
        found = ["kind: Deployment" in text, "OnDelete" in text]
        expect_equal(f"with {values}, the rollout is {'on' if has_rollout else 'off'}", found, [has_rollout] * 2)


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
    others = [("delete", "pods/other-0"), ("patch", "statefulsets/torc"), ("get", "secrets")]
    expect("the rollout has rights only on those pods", not any(may("torc-rollout", *request) for request in others))
    eventually("the bucket of the values exists", lambda: "carts" in torc("torc-1", "bucket", "list"))

    user = json.loads(torc("torc-0", "user", "create", "shop", "--grant", "write:redis", "--json"))
    (HERE / "ca.pem").write_text(torc("torc-0", "tls", "ca") + "\n")

    def count() -> str:
        address = network.names["torc.default.svc.cluster.local"]
        client = ["redis-cli", "-h", address, "-p", "7003", "--tls", "--cacert", "ca.pem"]
        return run(*client, "INCR", "tickets", env=os.environ | {"REDISCLI_AUTH": user["key"]})

    eventually("the Service has its name", lambda: "torc.default.svc.cluster.local" in network.names)
    expect_equal("a user counts in database 0, by TLS", count(), "1")
    for name in ["torc", "torc.default.svc", "torc-1.torc-nodes.default.svc.cluster.local"]:
        verify_certificate("torc-1", name, "ca.pem")
    print("   certificates name the Service and the pod")

    started, kubelet.down_max = kubelet.nodes_started(), 0
    changed = SETTINGS | {"slow_ms": 2000}
    helm("torc", config=changed)
    await_nodes("torc", 3)
    replaced = (kubelet.nodes_started() - started, kubelet.down_max)
    expect_equal("helm upgrade replaces three pods, one at a time", replaced, (3, 1))

    eventually("one pod may be evicted", lambda: evict("torc-1") == 201)
    kubelet.held.add("torc-1")
    expect_equal("a second one may not", evict("torc-2"), 429)
    kubelet.held.clear()
    eventually("the evicted pod is replaced", lambda: kubelet.nodes_started() == started + 4)
    await_nodes("torc", 3)

    helm("torc", config=changed, replicas=4)
    await_nodes("torc", 4)
    torc("torc-0", "cluster", "leave", "torc-3", "--yes")
    helm("torc", config=changed, replicas=3)
    await_nodes("torc", 3)
    expect_equal("growing and shrinking restart no other pod", kubelet.nodes_started(), started + 5)
    expect("the claim is retained", "data-torc-3" in names("persistentvolumeclaims", "torc"))
    expect_equal("the count has survived all that", count(), "2")
    releases.uninstall("torc")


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
    releases.uninstall("auto")


def check_own_certificates() -> None:
    run(*ISSUE, "-subj", "/CN=authority", "-keyout", "ca.key", "-out", "ca.crt")
    leaf = ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=DNS:own.example"]
    run(*ISSUE, *leaf, "-subj", "/CN=own", "-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", "tls.key", "-out", "tls.crt")
    run("kubectl", "create", "secret", "generic", "own", "--from-file=ca.crt,tls.crt,tls.key")
    secrets = {"token": "", "tls": "own", "peerTls": "own"}
    for replicas in [1, 2]:
        helm("own", replicas=replicas, secrets=secrets, config=SETTINGS | {"tls": {"peer_name": "own.example"}})
        await_nodes("own", replicas)
    verify_certificate("own-1", "own.example", "ca.crt")
    print("   with certificates of its own and no token, one node grows to two")
    releases.uninstall("own")


def check_backups_with_a_uid_of_the_platform() -> None:
    run(releases.image.files / "usr/bin/torc", "backup", "key", "key")
    run("kubectl", "create", "secret", "generic", "backup-key", "--from-file=key")
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    api.ask("POST", f"{OBJECTS}/persistentvolumeclaims", {"metadata": {"name": "backups"}, "spec": claim})
    helm(
        "kept",
        config=SETTINGS | {"backup": {"to": "/backups"}, "memcached": {"bucket": "strong"}} | ETCD,
        secrets={"backupKey": "backup-key", "password": "password"},
        extraVolumes=[{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
        extraVolumeMounts=[{"name": "backups", "mountPath": "/backups"}],
        extraEnv=[{"name": "TORC_CLUSTER", "value": "named-by-a-variable"}],
        serviceAccount={"annotations": {"example.org/role": "backups"}},
        platformUid=True,
    )
    await_nodes("kept", 3)
    owner = (kubelet.claimed("data-kept-0") / "identity").stat().st_uid
    expect_equal("the nodes run with the platform's uid", owner, PLATFORM_ID)
    run("kubectl", "rollout", "status", "deployment/kept-rollout", "--timeout=120s")
    expect_equal("so does the rollout", {pod.user for pod in running("kept")}, {f"{PLATFORM_ID}:{PLATFORM_ID}"})
    expect("an extra variable arrives", "named-by-a-variable" in torc("kept-0", "cluster", "status", "--json"))
    annotations = api.ask("GET", f"{OBJECTS}/serviceaccounts/kept")["metadata"]["annotations"]
    expect_equal("the account has its annotation", annotations.get("example.org/role"), "backups")

    torc("kept-0", "put", "default", "cart", "bread")
    torc("kept-1", "backup", "now")
    torc("kept-2", "restore", "latest", "--bucket", "default", "--as", "restored", "--yes")
    expect_equal("a backup in a shared volume restores", torc("kept-0", "get", "restored", "cart"), "bread")
    (HERE / "keyless.toml").write_text(f'[backup]\nto = "{kubelet.claimed("backups")}"\n')
    verify = [releases.image.files / "usr/bin/torc", "backup", "verify", "--config", "keyless.toml"]
    keyless = attempt(*verify)
    run(*verify, env=os.environ | {"TORC_BACKUP_KEY_FILE": "key"})
    expect("it opens only with the Secret's key", keyless.returncode != 0, keyless)
    check_memcached("kept")
    check_etcd("kept")
    releases.uninstall("kept")


def running(release: str) -> list[Container]:
    return [kubelet.container(pod) for pod in names("pods", release)]


def connect(release: str, port_name: str) -> ssl.SSLSocket:
    slices = f"/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?labelSelector={SERVICE_LABEL}={release}"
    [port] = (port["port"] for port in api.ask("GET", slices)["items"][0]["ports"] if port["name"] == port_name)
    tls = ssl.create_default_context(cadata=torc(f"{release}-0", "tls", "ca"))
    address = network.names[f"{release}.default.svc.cluster.local"]
    return tls.wrap_socket(socket.create_connection((address, port), 60), server_hostname=release)


def check_etcd(release: str) -> None:
    with connect(release, "etcd-2379") as connection:
        connection.sendall(f"GET /health HTTP/1.1\r\nhost: {release}\r\n\r\n".encode())
        expect_equal("the Service has etcd's port", connection.makefile().readline(), "HTTP/1.1 200 OK\n")


def check_memcached(release: str) -> None:
    login = "default " + (HERE / "password").read_text().strip()
    with connect(release, "memcached") as connection:
        connection.sendall(f"set login 0 0 {len(login)}\r\n{login}\r\nset colour 0 0 3\r\nred\r\n".encode())
        answers = connection.makefile()
        expect_equal("the Service has memcached's port", [answers.readline() for _ in range(2)], ["STORED\n"] * 2)


def check_secrets_of_s3() -> None:
    """The server listens on the pod's own loopback address, and only writes down what it is asked."""
    run(*ISSUE, "-subj", "/CN=authority", "-keyout", "ca.key", "-out", "ca.crt")
    leaf = ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1"]
    run(*ISSUE, *leaf, "-subj", "/CN=s3", "-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", "s3.key", "-out", "s3.crt")
    (HERE / "credentials").write_text("aws_access_key_id = dummy\naws_secret_access_key = dummy\n")
    run("kubectl", "create", "secret", "generic", "s3", "--from-file=ca.crt,credentials")
    config = SETTINGS | {"backup": {"to": "s3://backups/torc", "endpoint": "https://127.0.0.1:9000"}}
    helm("cloud", replicas=1, config=config, secrets={"backupCredentials": "s3", "backupCa": "s3"})
    await_nodes("cloud", 1)
    node = kubelet.container("cloud-0")
    server = ["openssl", "s_server", "-quiet", "-accept", "127.0.0.1:9000", "-cert", "s3.crt", "-key", "s3.key"]
    start("s3", "nsenter", f"--target={node.holder.pid}", "--net", *server, stdin=subprocess.PIPE)
    start("backup", *node.command("torc", "backup", "now"), env=node.variables)
    asked = (HERE / "s3.log").read_text
    eventually("a node trusts the private CA of S3, and signs with its key", lambda: "Credential=dummy/" in asked())


check_renderings()
releases = Releases()
api, kubelet, network = releases.api, releases.kubelet, releases.network
helm, torc, names, await_nodes = releases.helm, releases.torc, releases.names, releases.await_nodes
check_by_hand()
check_autoscaler()
check_own_certificates()
check_backups_with_a_uid_of_the_platform()
check_secrets_of_s3()
