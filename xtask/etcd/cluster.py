"""Three nodes of Torc that serve etcd's API, and other processes beside them. The programs of this folder run in an
empty directory, with `torc` and their other tools on the path."""

import atexit
import http.client
import json
import os
import random
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

_children: list[subprocess.Popen[bytes]] = []


@atexit.register
def _end_children() -> None:
    for child in reversed(_children):
        child.send_signal(signal.SIGCONT)
        child.terminate()
        try:
            child.wait(20)
        except subprocess.TimeoutExpired:
            child.kill()


def start(name: str, *command: str, **options: Any) -> subprocess.Popen[bytes]:
    """Starts a process that ends with this program. What it says goes to NAME.log."""
    with open(f"{name}.log", "ab") as log:
        child = subprocess.Popen(command, **({"stdout": log, "stderr": log, "stdin": subprocess.DEVNULL} | options))
    _children.append(child)
    return child


def run(*command: str, text: str = "") -> str:
    """Runs a command that must succeed, and returns its output."""
    ended = subprocess.run(command, input=text, capture_output=True, text=True, timeout=120, check=False)
    assert ended.returncode == 0, f"{command} has failed: {ended.stdout}{ended.stderr}"
    return ended.stdout


def eventually(what: str, find: Callable[[], Any], seconds: float = 60, pause: float = 0.2) -> Any:
    """Returns the first result that is true. A connection that fails counts as a false one."""
    until = time.monotonic() + seconds
    while True:
        try:
            if found := find():
                return found
        except (OSError, http.client.HTTPException) as error:
            found = error
        assert time.monotonic() < until, f"not within {seconds} s: {what} ({found})"
        time.sleep(pause)


def free_ports(count: int) -> int:
    """The first of so many free ports, below those that the kernel hands out."""
    while True:
        first = random.SystemRandom().randrange(12_000, 21_000, 100)
        try:
            for port in range(first, first + count):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
        except OSError:
            continue
        return first


class Gateway:
    """A client of the JSON gateway, on one connection."""

    def __init__(self, address: str) -> None:
        self.connection = http.client.HTTPConnection(address, timeout=30)

    def post(self, path: str, request: Any) -> tuple[int, Any]:
        self.connection.request("POST", f"/v3/{path}", json.dumps(request))
        response = self.connection.getresponse()
        return response.status, json.loads(response.read())


class Torc:
    """`torc dev`, which starts a node again when it is killed."""

    def __init__(self, *flags: str, **settings: str) -> None:
        words = f"torc dev --etcd --restart --dir torc --base-port {free_ports(40)}".split()
        variables = {f"TORC_{name.upper()}": value for name, value in settings.items()}
        self.process = start("torc", *words, *flags, stdout=subprocess.PIPE, env=os.environ | variables)
        assert self.process.stdout and b"ready\n" in self.process.stdout, "torc dev has failed; see torc.log"
        self.endpoints: list[str] = [node["etcd"] for node in self.nodes()]

    def nodes(self) -> list[Any]:
        return json.loads(Path("torc/cluster.json").read_text())["nodes"]

    def order(self, *words: str) -> str:
        node = self.nodes()[0]
        address = f"unix:{node['admin_socket']}" if "admin_socket" in node else node["http"]
        return run("torc", "--addr", address, *words)

    def kill(self, index: int) -> None:
        """Kills a node, and waits until it is back and the bucket has all its voters again."""
        pid = self.nodes()[index]["pid"]
        print(f"kill -9 of n{index + 1}")
        os.kill(pid, signal.SIGKILL)
        eventually("the node is started again", lambda: self.nodes()[index]["pid"] != pid)
        host, port = self.endpoints[index].split(":")
        eventually("the node listens", lambda: socket.create_connection((host, int(port))).close() is None)
        self.order("cluster", "wait")
