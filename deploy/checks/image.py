"""Tools read the image in both its formats, and three containers of it become a cluster."""

import json
import signal
import ssl

from containers import Container, Image, Mount
from harness import HERE, expect, expect_equal, run
from network import Network

image, network = Image(), Network()
for_docker = f"docker-archive:{image.archive}:localhost/torc:latest"
run("skopeo", "--insecure-policy", "--tmpdir", HERE, "copy", for_docker, "dir:for-docker")
read = json.loads(run("skopeo", "--tmpdir", HERE, "inspect", "--config", for_docker))
expect_equal("skopeo reads it as OCI's archive and as Docker's", read["rootfs"], image.description["rootfs"])

expect_equal("its user is 65532", image.config["User"], "65532:65532")
expect_equal("it has one program, and no shell", [file.name for file in image.files.glob("**/bin/*")], ["torc"])
roots = ssl.create_default_context(cafile=image.files / "etc/ssl/certs/ca-certificates.crt")
expect("it has root certificates", len(roots.get_ca_certs()) > 50)
records = ["var/lib/dpkg/status.d/libc6", "usr/share/doc/libc6/copyright", "usr/share/common-licenses/LGPL-2.1"]
expect("it has glibc's record and licence", all((image.files / record).exists() for record in records))


def container(name: str, variables: dict[str, str], *mounts: Mount) -> Container:
    data = Mount(image.volume(name, "/var/lib/torc"), "/var/lib/torc")
    return Container(image, network, name, variables, [data, *mounts])


bare = container("secrets", {})
refusal = bare.attempt("torc", "serve")
expect("unsecured, it does not start", refusal.returncode != 0 and "insecure" in refusal.stderr, refusal)
bare.exec("torc", "token", "new", "/var/lib/torc/token")

nodes = []
for name in ["n1", "n2", "n3"]:
    settings = {"TORC_NAME": name, "TORC_ADVERTISE": name, "TORC_JOIN": "n1:7001,n2:7001,n3:7001"}
    secrets = Mount(HERE / "volumes/secrets", "/etc/torc", read_only=True)
    nodes.append(container(name, settings | {"TORC_TOKEN_FILE": "/etc/torc/token"}, secrets))
    network.names[name] = nodes[-1].address
    nodes[-1].start()
nodes[0].exec("torc", "cluster", "wait", "--timeout", "120")
nodes[0].exec("torc", "put", "default", "cart", "bread", "--w", "3")
expect_equal("three nodes find one another by name", nodes[2].exec("torc", "get", "default", "cart"), "bread")
buckets = nodes[1].exec("torc", "bucket", "list")
expect(
    "database 0 is consistent", ["redis", "consistent"] in [row.split()[:2] for row in buckets.splitlines()], buckets
)
expect_equal("they run as 65532", (HERE / "volumes/n1/identity").stat().st_uid, 65532)

for node in nodes:
    node.signal(signal.SIGTERM)
expect_equal("as process 1, each stops cleanly", [node.process.wait(30) for node in nodes], [0, 0, 0])
