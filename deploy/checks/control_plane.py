"""A real etcd, API server and controller manager, which listen only inside the check's network namespace."""

import functools
import json
import os
import secrets
import ssl
import urllib.error
import urllib.request
from typing import Any

from harness import HERE, Failure, eventually, run, start
from network import GATEWAY

PORT = 6443
CONTROLLERS = [
    *["statefulset", "deployment", "replicaset", "disruption", "endpointslice", "garbagecollector"],
    *["serviceaccount", "root-ca-cert-publisher", "pvc-protection", "clusterrole-aggregation"],
]


class Refused(Failure):
    def __init__(self, error: urllib.error.HTTPError) -> None:
        super().__init__(f"{error.url}: {error.code} {error.read().decode()}")
        self.code = error.code


class ControlPlane:
    """Starts them, and points kubectl and helm at them."""

    def __init__(self) -> None:
        self.url, self.token = f"https://{GATEWAY}:{PORT}", secrets.token_hex()
        (HERE / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        run("openssl", "genrsa", "-out", "accounts.key", "2048")
        start("etcd", "etcd", "--data-dir=etcd", env=os.environ | {"ETCD_UNSUPPORTED_ARCH": "arm64"})
        start(
            "kube-apiserver",
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--bind-address={GATEWAY}",
            f"--advertise-address={GATEWAY}",
            f"--secure-port={PORT}",
            "--cert-dir=certificates",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.89.0.0/24",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
        )
        # The file has the server's certificate and its CA.
        self.authority = HERE / "certificates/apiserver.crt"
        eventually("the API server is ready", lambda: self.ask("GET", "/api/v1/namespaces/default"))

        os.environ["KUBECONFIG"] = str(HERE / "kubeconfig")
        cluster = {"server": self.url, "certificate-authority": str(self.authority)}
        config = {
            "clusters": [{"name": "check", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "check", "context": {"cluster": "check", "user": "admin"}}],
            "current-context": "check",
        }
        (HERE / "kubeconfig").touch(0o600)
        (HERE / "kubeconfig").write_text(json.dumps(config))
        manage = [f"--controllers={','.join(CONTROLLERS)}", f"--root-ca-file={self.authority}"]
        alone = ["--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"]
        start("kube-controller-manager", "kube-controller-manager", *manage, *alone)

    @functools.cached_property
    def context(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.authority)

    def ask(self, method: str, path: str, body: object = None) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60, context=self.context) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            raise Refused(error) from None
