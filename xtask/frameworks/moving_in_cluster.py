"""`torc load` copies and follows all primaries of a Redis Cluster, and stops when a slot changes its owner."""

import contextlib
import time
from urllib.parse import urlparse

from cluster import URLS, kill_leader, same, until
from moving_shared import AT_ONCE, LIBRARY, flush, following, load
from real_redis import Error, Plain, contents, free_port, same_contents, server

SLOTS = [(0, 4999), (5000, 9999), (10000, 16383)]
# The key "b" lies in this slot.
SLOT = 3300


@contextlib.contextmanager
def cluster(name):
    """Yields clients of three primaries, and of a replica of the first."""
    with contextlib.ExitStack() as stack:
        nodes = []
        for _ in range(4):
            bus = free_port()
            settings = ["--cluster-enabled", "yes", "--cluster-port", str(bus), *AT_ONCE]
            url, _ = stack.enter_context(server(name, *settings))
            nodes.append(Plain(url))
            nodes[-1]("CLUSTER", "SET-CONFIG-EPOCH", len(nodes))
            nodes[0]("CLUSTER", "MEET", "127.0.0.1", urlparse(url).port, bus)
        for node, slots in zip(nodes, SLOTS, strict=False):
            node("CLUSTER", "ADDSLOTSRANGE", *slots)
        until(lambda: all(b"cluster_state:ok" in node("CLUSTER", "INFO") for node in nodes))
        until(lambda: nodes[3]("CLUSTER", "REPLICATE", nodes[0]("CLUSTER", "MYID")) == b"OK")
        until(lambda: b"master_link_status:up" in nodes[3]("INFO", "replication"))
        yield nodes
    flush()


def write(nodes, prefix):
    """Each primary refuses the keys of the others."""
    for node in nodes[:3]:
        node.pipeline([["RPUSH", f"{prefix}{n % 700}", n] for n in range(2000)])


def compare(nodes):
    expected = {key: value for node in nodes[:3] for key, value in contents(node).items()}
    same_contents(contents(Plain(URLS[1])), expected)


def is_refused(node, *words):
    second = load("--from", node.url, "--follow", *words)
    assert second.returncode == 1 and "another load follows" in second.stderr, second


def claims():
    return [key for key in Plain(URLS[1])("KEYS", "*") if key.startswith(b"\xfftorc-import:primary-")]


def copies_all(nodes, is_leader_killed):
    write(nodes, "early")
    for node in nodes[:3]:
        node("FUNCTION", "LOAD", LIBRARY)
    loaded = load("--from", nodes[3].url)
    assert loaded.returncode == 0, loaded
    compare(nodes)
    flush()
    with following(nodes[1].url) as loader:
        # A load for each primary would apply every write three times.
        is_refused(nodes[2])
        is_refused(nodes[2], "--one-shard")
        write(nodes, "early")
        nodes[1]("FLUSHALL")
        if is_leader_killed:
            kill_leader()
        nodes[2]("FUNCTION", "FLUSH")
        write(nodes, "late")
        # Only Valkey has FLUSHSLOT.
        nodes[0].pipeline([["SET", "b", 1], ["CLUSTER", "FLUSHSLOT", SLOT]])
        loader.wait_for("safe to switch")
        loader.stop()
    compare(nodes)
    same(Plain(URLS[0])("FCALL", "seven", 0), 7)
    flush()


def copies_shard_by_shard(nodes):
    """As through tunnels: each load knows only its own server, and its FLUSHALL spares what the others have copied."""
    write(nodes, "early")
    for source in (nodes[3], nodes[2]):
        loaded = load("--from", source.url, "--one-shard")
        assert loaded.returncode == 0, loaded
    same(Plain(URLS[1])("DBSIZE"), nodes[0]("DBSIZE") + nodes[2]("DBSIZE"))
    flush()
    with contextlib.ExitStack() as stack:
        # The first follows the replica of the first primary.
        loaders = [stack.enter_context(following(nodes[3].url, "--one-shard"))]
        is_refused(nodes[0], "--one-shard")
        is_refused(nodes[1])
        loaders += [stack.enter_context(following(node.url, "--one-shard")) for node in nodes[1:3]]
        nodes[0]("FLUSHALL")
        write(nodes, "late")
        for loader in loaders:
            loader.wait_for("nobody writes to this shard")
        loaders[0].stop()
        # No key expires while other shards are followed.
        Plain(URLS[1])("SET", "brief", 1, "PX", 1)
        time.sleep(0.1)
        same(Plain(URLS[1])("DEL", "brief"), 1)
        for loader in loaders[1:]:
            loader.stop()
        assert not any("safe to switch" in loader.said() for loader in loaders)
    compare(nodes)
    flush()


def keeps_its_claims(nodes):
    """A followed FLUSHALL spares them. If the user empties the bucket and another load takes one, this load stops."""
    write(nodes, "early")
    with following(nodes[1].url) as loader:
        for node in nodes[:3]:
            node("FLUSHALL")
        until(lambda: not Plain(URLS[1])("KEYS", "early*"))
        same(len(claims()), 3)
        Plain(URLS[1])("SET", claims()[0], "another load")
        loader.ends(1)
        assert "another load follows" in loader.said(), loader.said()
    flush()


def checks_its_claims_at_the_end(nodes):
    """A load that is stopped before its next renewal fails too, and leaves the claim for the other load to find."""
    with following(nodes[1].url) as loader:
        taken = claims()[0]
        Plain(URLS[1])("SET", taken, "another load")
        loader.stop(1)
        assert "another load follows" in loader.said(), loader.said()
        assert Plain(URLS[1])("GET", taken).startswith(b"\xfftorc-import:follow-")
    flush()


def stops_at(nodes, change):
    with following(nodes[1].url) as loader:
        change(nodes)
        loader.ends(1)
        assert "the copy is incomplete" in loader.said(), loader.said()
    flush()


def begin_migration(nodes):
    nodes[1]("CLUSTER", "SETSLOT", SLOT, "IMPORTING", nodes[0]("CLUSTER", "MYID"))
    # Valkey waits for its replicas, and so refuses this while the loader is leaving.
    until(lambda: nodes[0]("CLUSTER", "SETSLOT", SLOT, "MIGRATING", nodes[1]("CLUSTER", "MYID")) == b"OK")


def migrate_atomically(nodes):
    if isinstance(nodes[1]("CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT), Error):
        target = nodes[1]("CLUSTER", "MYID")
        same(nodes[0]("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", target), b"OK")
    moved = f"MOVED {SLOT} {urlparse(nodes[1].url).netloc}"
    until(lambda: nodes[0]("GET", "b") == nodes[2]("GET", "b") == moved)


def fail_over(nodes):
    same(nodes[3]("CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")


for server_name in ("redis-8", "valkey"):
    with cluster(server_name) as members:
        copies_all(members, is_leader_killed=server_name == "valkey")
        copies_shard_by_shard(members)
        keeps_its_claims(members)
        checks_its_claims_at_the_end(members)
        stops_at(members, begin_migration)
        refused = load("--from", members[2].url)
        assert "nothing was loaded" in refused.stderr and "migrate" in refused.stderr, refused
        for member in members[:2]:
            member("CLUSTER", "SETSLOT", SLOT, "STABLE")
        stops_at(members, migrate_atomically)
        stops_at(members, fail_over)
