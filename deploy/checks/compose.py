"""The services of the Compose file, as `docker-compose config` reads them, run as processes."""

import graphlib
import json
import os
import signal

from containers import Container, Image, Mount
from harness import HERE, PROJECT, eventually, expect, expect_equal, run
from network import Network

model = run("docker-compose", "--file", PROJECT / "deploy/compose.yaml", "config", "--format", "json")
services = json.loads(model)["services"]
ports = [port for service in services.values() for port in service.get("ports", [])]
expect_equal("ports are published on loopback only", {port["host_ip"] for port in ports}, {"127.0.0.1"})
sources = {(service["image"], service["pull_policy"]) for service in services.values()}
expect_equal("the image is never pulled", sources, {("localhost/torc", "never")})
image, network = Image(), Network()


def up() -> dict[str, Container]:
    """As `docker compose up --wait`. Gives the containers that keep running."""
    running = {}
    needs = {name: service.get("depends_on", {}) for name, service in services.items()}
    for name in graphlib.TopologicalSorter(needs).static_order():
        service = services[name]
        mounts = [
            Mount(image.volume(volume["source"], volume["target"]), volume["target"], volume.get("read_only", False))
            for volume in service["volumes"]
        ]
        container = Container(image, network, name, service.get("environment", {}), mounts)
        container.start(service["command"])
        if "healthcheck" in service:
            network.names[name], running[name] = container.address, container
        else:
            expect_equal(f"the service {name} succeeds", container.process.wait(60), 0)
    for name, container in running.items():
        test = services[name]["healthcheck"]["test"][1:]
        eventually(f"{name} is healthy", lambda container=container, test=test: container.exec(*test))
    return running


def redis(node: Container, *words: str, password: str = "") -> str:
    # A published port is reached from the bridge, not from the container's loopback.
    environment = os.environ | ({"REDISCLI_AUTH": password} if password else {})
    return run("redis-cli", "-h", node.address, "-p", "7003", *words, env=environment)


nodes = up()
password = (HERE / "volumes/secrets/password").read_text().strip()
expect("a client without the password is refused", "NOAUTH" in redis(nodes["n1"], "GET", "tickets"))
expect_equal("one with it counts in database 0", redis(nodes["n1"], "INCR", "tickets", password=password), "1")
leader = redis(nodes["n2"], "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster", password=password).split()
published = [[port["host_ip"], port["published"]] for port in ports if port["target"] == 7003]
expect("Sentinel clients are sent to a published port", leader in published, leader)

for node in nodes.values():
    node.signal(signal.SIGTERM)
    node.process.wait(30)
    node.remove()
nodes = up()
count = redis(nodes["n3"], "INCR", "tickets", password=password)
expect_equal("after down and up, at new addresses, data and password are the same", count, "2")
