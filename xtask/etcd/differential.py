"""Sends the same random requests to Torc and to etcd, through their JSON gateways. All answers must be equal, and so
must the events that watches then get. Usage: differential.py FIRST_SEED SEEDS"""

import base64
import http.client
import json
import random
import sys
from typing import Any

from cluster import Gateway, Torc, eventually, free_ports, start

REQUESTS = 1_000
KEYS = [b"\0", b"a", b"a\0", b"a/1", b"a/2", b"ab", b"b", b"b/1", b"c", b"\xff", b"\xff\xff"]
LEASES = [1, 2, -3]


def text(data: bytes) -> str:
    return base64.b64encode(data).decode()


class Requests:
    """Draws requests, right ones and wrong ones. There are at most twelve keys, which etcd sorts stably."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.revision = 1

    def rarely(self, percent: int = 10) -> bool:
        return self.random.randrange(100) < percent

    def key(self) -> str:
        return text(b"" if self.rarely(1) else self.random.choice(KEYS))

    def keys(self) -> dict[str, Any]:
        end = self.random.choice([b"", b"", b"\0", self.random.choice(KEYS), b"a0", b"b"])
        return {"key": self.key(), "range_end": text(end)}

    def some_revision(self) -> int:
        return max(self.revision - self.random.choice([-2, 0, 0, 1, 2, 5, 20, 100]), 1)

    def value(self) -> str:
        return text(self.random.choice([b"", b"1", b"2", b"22", b"\xff"]))

    def range(self) -> dict[str, Any]:
        request = self.keys()
        for field, value, percent in [
            ("limit", self.random.randrange(-1, 5), 40),
            ("revision", self.some_revision(), 30),
            ("sort_order", self.random.randrange(3), 30),
            ("sort_target", self.random.randrange(5), 30),
            ("sort_target", 9, 1),
            ("keys_only", True, 15),
            ("count_only", True, 10),
            ("min_mod_revision", self.some_revision(), 6),
            ("max_mod_revision", self.some_revision(), 6),
            ("min_create_revision", self.some_revision(), 6),
            ("max_create_revision", self.some_revision(), 6),
        ]:
            if self.rarely(percent):
                request[field] = value
        return request

    def put(self) -> dict[str, Any]:
        request = {"key": self.key(), "prev_kv": self.rarely(40)}
        request |= {"ignore_value": self.rarely(5), "ignore_lease": self.rarely(5)}
        if not request["ignore_value"] or self.rarely():
            request["value"] = self.value()
        if self.rarely(3 if request["ignore_lease"] else 25):
            request["lease"] = self.random.choice(LEASES)
        return request

    def delete(self) -> dict[str, Any]:
        return (self.keys() if self.rarely(30) else {"key": self.key()}) | {"prev_kv": self.rarely(50)}

    def compare(self) -> dict[str, Any]:
        target, field, value = self.random.choice(
            [
                ("VERSION", "version", self.random.randrange(3)),
                ("CREATE", "create_revision", self.random.choice([0, self.some_revision()])),
                ("MOD", "mod_revision", self.random.choice([0, self.some_revision()])),
                ("VALUE", "value", self.value()),
                ("LEASE", "lease", self.random.choice([0, *LEASES])),
            ]
        )
        keys = self.keys() if self.rarely(30) else {"key": self.key()}
        result = self.random.choice(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])
        return keys | {"target": target, field: value, "result": result}

    def operation(self, depth: int) -> dict[str, Any]:
        if depth < 2 and self.rarely(15):
            return {"request_txn": self.txn(depth + 1)}
        name, draw = self.random.choice([("range", self.range), ("put", self.put), ("delete_range", self.delete)])
        request = draw()
        # etcd does not see that such a deletion covers a later put, and panics if that keeps the key's value or lease.
        if name == "delete_range" and request.get("range_end") == text(b"\0"):
            request["range_end"] = text(b"\xff\xff\xff")
        return {f"request_{name}": request}

    def txn(self, depth: int = 0) -> dict[str, Any]:
        request = {"compare": [self.compare() for _ in range(self.random.randrange(3))]}
        for branch in "success", "failure":
            request[branch] = [self.operation(depth) for _ in range(self.random.randrange(4))]
        return request

    def next(self) -> tuple[str, dict[str, Any]]:
        lease = self.random.choice(LEASES)
        ttl = self.random.choice([3_600, 7_200, 10**10])
        [(path, draw)] = self.random.choices(
            [
                ("kv/range", self.range),
                ("kv/put", self.put),
                ("kv/deleterange", self.delete),
                ("kv/txn", self.txn),
                ("kv/compaction", lambda: {"revision": self.some_revision() - 20 * (self.revision > 200)}),
                ("lease/grant", lambda: {"ID": lease, "TTL": ttl}),
                ("lease/revoke", lambda: {"ID": lease}),
                ("lease/keepalive", lambda: {"ID": lease}),
                ("lease/timetolive", lambda: {"ID": lease, "keys": True}),
                ("lease/leases", dict),
            ],
            weights=[300, 250, 40, 300, 4, 30, 8, 10, 10, 5],
        )
        return path, draw()


def comparable(answer: Any) -> Any:
    """An answer without what tells the servers apart: their ids, and the order of what etcd keeps in a hash map."""
    if isinstance(answer, list):
        return [comparable(item) for item in answer]
    if not isinstance(answer, dict):
        return answer
    own = {"cluster_id", "member_id", "raft_term"}
    # An error's text is there twice, for the clients of etcd 3.3. What is left of a TTL depends on the time.
    own |= {"error"} if "message" in answer else {"TTL"} if "grantedTTL" in answer else set()
    unordered = {"keys", "leases"}
    return {
        name: sorted(value, key=str) if name in unordered else comparable(value)
        for name, value in answer.items()
        if name not in own
    }


def events(address: str, request: dict[str, Any]) -> list[Any]:
    """What a watch gets from its first revision on, until it has reached the present."""
    connection = http.client.HTTPConnection(address, timeout=30)
    connection.request("POST", "/v3/watch", json.dumps({"create_request": request | {"progress_notify": True}}))
    found: list[Any] = []
    for line in connection.getresponse():
        result = json.loads(line)["result"]
        found += result.get("events", [])
        if result.get("canceled"):
            found.append([result.get("cancel_reason"), result.get("compact_revision")])
        if result.get("canceled") or not (result.get("created") or result.get("events")):
            break
    connection.close()
    # If a key changes twice in one revision, etcd gives both events the value before the first.
    twice = [(it["kv"]["key"], it["kv"]["mod_revision"]) for it in found if "kv" in it]
    for event in found:
        if "kv" in event and twice.count((event["kv"]["key"], event["kv"]["mod_revision"])) > 1:
            event.pop("prev_kv", None)
    return found


def main() -> None:
    first, seeds = map(int, sys.argv[1:])
    torc, port = Torc(etcd_progress_seconds="1"), free_ports(2)
    etcd, peers = f"127.0.0.1:{port}", f"http://127.0.0.1:{port + 1}"
    start(
        "etcd",
        "etcd",
        f"--listen-client-urls=http://{etcd}",
        f"--advertise-client-urls=http://{etcd}",
        f"--listen-peer-urls={peers}",
        f"--initial-advertise-peer-urls={peers}",
        f"--initial-cluster=default={peers}",
        "--watch-progress-notify-interval=300ms",
        "--unsafe-no-fsync",
    )
    eventually("etcd serves", lambda: Gateway(etcd).post("lease/leases", {})[0] == 200)
    reference, nodes = Gateway(etcd), [Gateway(address) for address in torc.endpoints]
    revision, floor, failures, watched = 1, 0, 0, 0
    for seed in range(first, first + seeds):
        requests = Requests(seed)
        for number in range(REQUESTS):
            requests.revision = revision
            path, request = requests.next()
            status, expected = reference.post(path, request)
            got = comparable(list(nodes[number % len(nodes)].post(path, request)))
            expected = comparable(expected)
            assert got == [status, expected], f"seed {seed}: {path} {request}\netcd: {status} {expected}\nTorc: {got}"
            failures += status != 200
            revision = int(expected.get("header", {}).get("revision", revision))
            floor = request["revision"] if (path, status) == ("kv/compaction", 200) else floor
        first_revision = requests.random.choice([floor + 1] * 8 + [max(floor, 1), max(floor - 1, 1)])
        watch = requests.keys() | {"start_revision": first_revision}
        watch |= {"prev_kv": requests.rarely(60), "filters": requests.random.choice([[], [], ["NOPUT"], ["NODELETE"]])}
        # Without the puts, a key that changes twice in one revision could not be told.
        watch["prev_kv"] &= watch["filters"] != ["NOPUT"]
        watch["start_revision"] = min(watch["start_revision"], revision)
        expected, got = events(etcd, watch), events(torc.endpoints[seed % len(nodes)], watch)
        assert got == expected, f"seed {seed}: the watch {watch}\netcd: {expected}\nTorc: {got}"
        watched += len(got)
    print(f"{seeds * REQUESTS} requests, of which {failures} failed alike; {revision} revisions; {watched} events")


main()
