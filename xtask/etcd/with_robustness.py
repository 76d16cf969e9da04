"""etcd's robustness traffic runs while faults strike, and its model must find the history linearizable.
Usage: with_robustness.py SECONDS TRAFFIC"""

import http.client
import json
import os
import random
import signal
import subprocess
import sys
import time
from typing import Any

from cluster import Torc, start

FAULT_SECONDS = 3
torc = Torc("--allow-faults")


def inject(index: int, faults: Any) -> None:
    for body in faults, {}:
        connection = http.client.HTTPConnection(torc.nodes()[index]["http"], timeout=30)
        connection.request("POST", "/v1/faults", json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        assert response.status < 300, response.read()
        time.sleep(FAULT_SECONDS if body else 0)


def pause(index: int) -> None:
    pid = torc.nodes()[index]["pid"]
    os.kill(pid, signal.SIGSTOP)
    time.sleep(FAULT_SECONDS)
    os.kill(pid, signal.SIGCONT)


def others(index: int) -> list[str]:
    return [f"n{other + 1}" for other in range(3) if other != index]


FAULTS = {
    "kill": torc.kill,
    "pause": pause,
    "cut": lambda index: inject(index, {"cut": others(index)}),
    "cut one way": lambda index: inject(index, {"cut": others(index), "one_way": True}),
    "slow syncs": lambda index: inject(index, {"fsync": "slow", "fsync_ms": 300}),
    "lost messages": lambda index: inject(index, {"drop": 0.2, "delay_ms": [0, 50]}),
}

seconds, traffic = int(sys.argv[1]), sys.argv[2]
judge = start("robustness", "robustness", traffic, *torc.endpoints, stdin=subprocess.PIPE, stdout=None)
until = time.monotonic() + seconds
while time.monotonic() < until:
    for name in random.sample(list(FAULTS), len(FAULTS)):
        time.sleep(1)
        status = json.loads(torc.order("--json", "cluster", "status"))
        leader = next(group["leader"] for group in status["groups"] if group["bucket"] == "etcd")
        index = int(leader[1:]) - 1 if leader and random.random() < 0.7 else random.randrange(3)
        print(f"{name} at n{index + 1}; {leader} leads")
        FAULTS[name](index)
torc.order("cluster", "wait")
assert judge.stdin
judge.stdin.close()
assert judge.wait() == 0, "see robustness.log"
