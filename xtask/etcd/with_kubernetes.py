"""A real kube-apiserver and controller manager on a secured Torc, with a client certificate, while its nodes are killed
in turn: deployments, events that expire, an informer that must miss nothing, and paged lists.
Usage: with_kubernetes.py OBJECTS"""

import http.client
import json
import secrets
import ssl
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from cluster import Torc, eventually, free_ports, run, start

EVENT_SECONDS = 20
# The API server closes a connection that is idle for three times as long.
IDLE_SECONDS_MAX = 30
WRITERS = 24
COUNTED = "/api/v1/namespaces/counted/configmaps"
# The API server keeps no cache of secrets, so each page of their list is read from Torc.
LISTED = "/api/v1/namespaces/listed/secrets"


class ApiServer:
    def __init__(self, torc: Torc) -> None:
        self.port, self.token, self.local = free_ports(1), secrets.token_hex(), threading.local()
        Path("tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        run("openssl", "genrsa", "-out", "accounts.key", "2048")
        start(
            "kube-apiserver",
            "kube-apiserver",
            "--etcd-servers=" + ",".join(f"https://{address}" for address in torc.endpoints),
            "--etcd-cafile=torc-ca.crt",
            "--etcd-certfile=apiserver.crt",
            "--etcd-keyfile=apiserver.key",
            "--etcd-compaction-interval=60s",
            "--watch-cache-sizes=secrets#0",
            f"--event-ttl={EVENT_SECONDS}s",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--secure-port={self.port}",
            "--cert-dir=certificates",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.89.0.0/24",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
        )
        eventually("the API server is ready", lambda: self.ask("GET", "/api/v1/namespaces/default")[0] == 200, 180)
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": "certificates/apiserver.crt"}
        config = {
            "clusters": [{"name": "torc", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "torc", "context": {"cluster": "torc", "user": "admin"}}],
            "current-context": "torc",
        }
        Path("kubeconfig").write_text(json.dumps(config))
        self.manager = start("manager", "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0")

    def connect(self) -> http.client.HTTPSConnection:
        context = ssl.create_default_context(cafile="certificates/apiserver.crt")
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=90, context=context)

    def headers(self, method: str) -> dict[str, str]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        return {"Authorization": f"Bearer {self.token}", "Content-Type": kind}

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        connection, used_at = self.local.__dict__.pop("last", (None, 0))
        if not connection or time.monotonic() > used_at + IDLE_SECONDS_MAX:
            connection = self.connect()
        connection.request(method, path, body and json.dumps(body), self.headers(method))
        response = connection.getresponse()
        answer = response.read()
        self.local.last = connection, time.monotonic()
        return response.status, json.loads(answer) if answer.startswith(b"{") else answer

    def do(self, method: str, path: str, body: Any = None) -> Any:
        """Repeats a request that a lost node has failed, as a controller would. A repeated creation may find itself."""
        for attempt in range(100):
            status, answer = self.ask(method, path, body)
            if status < 300 or (attempt > 0 and (method, status) in [("POST", 409), ("DELETE", 404)]):
                return answer
            assert status >= 500 or status == 429, f"{method} {path}: {status} {answer}"
            time.sleep(0.2)
        raise AssertionError(f"{method} {path} keeps failing: {answer}")

    def pages(self, path: str) -> Iterator[Any]:
        query = {"limit": "500"}
        while True:
            page = self.do("GET", f"{path}?{urlencode(query)}")
            yield page
            if not page["metadata"].get("continue"):
                return
            query["continue"] = page["metadata"]["continue"]


class Informer(threading.Thread):
    """Watches from one list on, and resumes where it was. It notes each value that it sees of each object."""

    def __init__(self, api: ApiServer, path: str) -> None:
        super().__init__(daemon=True)
        self.api, self.path, self.version = api, path, api.do("GET", path)["metadata"]["resourceVersion"]
        self.seen: dict[str, list[str]] = {}
        self.failure: Any = None
        self.is_done = False
        self.start()

    def run(self) -> None:
        while not (self.failure or self.is_done):
            connection = self.api.connect()
            query = urlencode({"watch": 1, "resourceVersion": self.version, "timeoutSeconds": 30})
            connection.request("GET", f"{self.path}?{query}", headers=self.api.headers("GET"))
            for line in connection.getresponse():
                event = json.loads(line)
                if event["type"] == "ERROR":
                    self.failure = event
                    break
                metadata = event["object"]["metadata"]
                self.version = metadata["resourceVersion"]
                value = "gone" if event["type"] == "DELETED" else event["object"]["data"].get("count")
                self.seen.setdefault(metadata["name"], []).append(value)


def secured_torc() -> Torc:
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    run(*f"openssl req -x509 {key} -subj /CN=clients -keyout clients.key -out clients.crt".split())
    leaf = "-addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth -CA clients.crt -CAkey clients.key"
    run(*f"openssl req -x509 {key} -subj /CN=apiserver {leaf} -keyout apiserver.key -out apiserver.crt".split())
    torc = Torc("--secure", etcd_client_ca_file=str(Path("clients.crt").resolve()))
    torc.order("user", "create", "apiserver", "--grant", "write:etcd")
    Path("torc-ca.crt").write_text(torc.order("tls", "ca"))
    return torc


def count_up(api: ApiServer, name: str, stop: threading.Event) -> list[str]:
    """Creates an object, changes it until told to stop, and deletes it. Returns what an informer must see of it."""
    path, values = COUNTED, ["0"]
    api.do("POST", path, {"metadata": {"name": name}, "data": {"count": "0"}})
    while not stop.wait(0.05):
        values.append(str(len(values)))
        api.do("PATCH", f"{path}/{name}", {"data": {"count": values[-1]}})
    api.do("DELETE", f"{path}/{name}")
    return [*values, "gone"]


def check_deployment(api: ApiServer, replicas: int) -> None:
    path = "/apis/apps/v1/namespaces/default/deployments"
    if replicas == 3:
        labels = {"app": "web"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
        api.do("POST", path, {"metadata": {"name": "web"}, "spec": spec})
    api.do("PATCH", f"{path}/web", {"spec": {"replicas": replicas}})
    pods = "/api/v1/namespaces/default/pods"
    eventually(f"there are {replicas} pods", lambda: len(api.do("GET", pods)["items"]) == replicas, 120)


def check_list(api: ApiServer, objects: int) -> None:
    began, names = time.monotonic(), []
    for page in api.pages(LISTED):
        names += [item["metadata"]["name"] for item in page["items"] if item["metadata"]["name"].startswith("m")]
    assert names == [f"m{number:07}" for number in range(objects)], f"the list has {len(names)} of {objects} objects"
    print(f"listed {objects} objects in {time.monotonic() - began:.1f} s")


def main() -> None:
    objects, torc = int(sys.argv[1]), secured_torc()
    api = ApiServer(torc)
    for name in "counted", "listed":
        api.do("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    check_deployment(api, 3)
    with ThreadPoolExecutor(WRITERS) as pool:
        bodies = ({"metadata": {"name": f"m{number:07}"}, "data": {"text": "x" * 200}} for number in range(objects))
        for _ in pool.map(lambda body: api.do("POST", LISTED, body) and None, bodies):
            pass
        informer, stop = Informer(api, COUNTED), threading.Event()
        counters = {name: pool.submit(count_up, api, name, stop) for name in ["a", "b", "c"]}
        try:
            for index in range(3):
                listing = pool.submit(check_list, api, objects)
                torc.kill(index)
                check_deployment(api, 4 + index)
                listing.result()
        finally:
            stop.set()
    expected = {name: counter.result() for name, counter in counters.items()}
    eventually(
        "the informer has seen all",
        lambda: informer.failure or all("gone" in informer.seen.get(name, []) for name in expected),
    )
    informer.is_done = True
    assert not informer.failure, informer.failure
    assert {name: informer.seen[name] for name in expected} == expected, "the informer has missed an event"
    print(f"the informer has seen all {sum(map(len, expected.values()))} events")

    events = "/api/v1/namespaces/default/events"
    api.do("POST", events, {"metadata": {"name": "short"}, "involvedObject": {"namespace": "default"}})
    assert api.ask("GET", f"{events}/short")[0] == 200
    eventually("the event has expired", lambda: api.ask("GET", f"{events}/short")[0] == 404, 3 * EVENT_SECONDS)
    assert api.manager.poll() is None, "the controller manager has lost its lease"


main()
