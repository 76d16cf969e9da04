"""A real kube-apiserver, and a secured Torc for it."""

import http.client
import json
import secrets
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from cluster import Torc, eventually, free_ports, run, start

# The API server closes a connection that is idle for three times as long.
IDLE_SECONDS_MAX = 30


class ApiServer:
    """Its flags are the defaults, apart from its addresses and keys, and those that are given."""

    def __init__(self, *flags: str) -> None:
        self.port, self.token, self.local = free_ports(1), secrets.token_hex(), threading.local()
        Path("tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        run("openssl", "genrsa", "-out", "accounts.key", "2048")
        self.start(*flags)
        self.await_ready()

    def start(self, *flags: str) -> None:
        self.process = start(
            "kube-apiserver",
            "kube-apiserver",
            *flags,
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

    def await_ready(self) -> None:
        eventually("the API server is ready", lambda: self.ask("GET", "/readyz")[0] == 200, 300)
        eventually("it has its namespace", lambda: self.ask("GET", "/api/v1/namespaces/default")[0] == 200)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
        self.local = threading.local()

    def start_manager(self) -> subprocess.Popen[bytes]:
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": "certificates/apiserver.crt"}
        config = {
            "clusters": [{"name": "torc", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "torc", "context": {"cluster": "torc", "user": "admin"}}],
            "current-context": "torc",
        }
        Path("kubeconfig").write_text(json.dumps(config))
        return start("manager", "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0")

    def connect(self) -> http.client.HTTPSConnection:
        context = ssl.create_default_context(cafile="certificates/apiserver.crt")
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=90, context=context)

    def headers(self, method: str) -> dict[str, str]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        return {"Authorization": f"Bearer {self.token}", "Content-Type": kind}

    def ask(self, method: str, path: str, body: Any = None, accept: str = "*/*") -> tuple[int, Any]:
        connection, used_at = self.local.__dict__.pop("last", (None, 0))
        if not connection or time.monotonic() > used_at + IDLE_SECONDS_MAX:
            connection = self.connect()
        connection.request(method, path, body and json.dumps(body), self.headers(method) | {"Accept": accept})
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


def secured_torc(**settings: str) -> Torc:
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    run(*f"openssl req -x509 {key} -subj /CN=clients -keyout clients.key -out clients.crt".split())
    leaf = "-addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth -CA clients.crt -CAkey clients.key"
    run(*f"openssl req -x509 {key} -subj /CN=apiserver {leaf} -keyout apiserver.key -out apiserver.crt".split())
    torc = Torc("--secure", etcd_client_ca_file=str(Path("clients.crt").resolve()), **settings)
    torc.order("user", "create", "apiserver", "--grant", "write:etcd")
    Path("torc-ca.crt").write_text(torc.order("tls", "ca"))
    return torc


def flags_for(torc: Torc) -> list[str]:
    """The flags by which an API server reaches a secured Torc."""
    servers = ",".join(f"https://{address}" for address in torc.endpoints)
    keys = ["--etcd-cafile=torc-ca.crt", "--etcd-certfile=apiserver.crt", "--etcd-keyfile=apiserver.key"]
    return [f"--etcd-servers={servers}", *keys]
