"""The clients for Java, Node and Python in their default settings, from their packages.
Usage: with_clients.py CLASSPATH NODE_PATH"""

import asyncio
import os
import sys
from pathlib import Path

import aetcd
import etcd3gw
import grpc

from cluster import Torc, run

PROGRAMS = Path(__file__).parent / "clients"


def with_gateway(host: str, port: int) -> None:
    client = etcd3gw.client(host=host, port=port)
    events, cancel = client.watch_prefix("gw/")
    lease = client.lease(ttl=30)
    assert client.create("gw/a", "1", lease=lease) and not client.create("gw/a", "2")
    assert client.replace("gw/a", "1", "3") and client.get("gw/a") == [b"3"] and lease.refresh() == 30
    assert [next(events)["kv"]["value"] for _ in range(2)] == [b"1", b"3"]
    cancel()
    with client.lock("door") as lock:
        assert lock.is_acquired() and not client.lock("door").acquire()
    for number in range(60):
        client.put(f"long/{number:02}", "x" * 100_000)
    assert [len(value) for value, _ in client.get_prefix("long/")] == [100_000] * 60
    assert client.delete_prefix("long/") and not client.get_prefix("long/")


async def with_grpc(host: str, port: int) -> None:
    async with aetcd.Client(host, port) as client:
        events = aiter(await client.watch_prefix(b"aio/"))
        lease = await client.lease(30)
        await client.put(b"aio/a", b"1", lease=lease)
        await lease.refresh()
        await lease.revoke()
        assert [(await anext(events)).kind for _ in range(2)] == ["PUT", "DELETE"]
        async with client.lock(b"door") as lock:
            assert await lock.is_acquired()
        assert len([member async for member in client.members()]) == 3


def with_odd_authorities(endpoints: list[str]) -> None:
    """gRPC's C core names all its addresses, Go's client 3.5.0 a list in brackets, and etcdctl 3.4 a URL."""
    named = [f"#initially=[{endpoints[0]}]", f"http://{endpoints[0]}"]
    channels = [grpc.insecure_channel(endpoints[0], [("grpc.default_authority", name)]) for name in named]
    for channel in [*channels, grpc.insecure_channel("ipv4:///" + ",".join(endpoints))]:
        with channel:
            for seconds in range(10, 300):
                channel.unary_unary("/etcdserverpb.KV/Put")(b"\x0a\x03odd", timeout=seconds)


def main() -> None:
    classes, os.environ["NODE_PATH"] = sys.argv[1:]
    torc = Torc()
    urls = [f"http://{address}" for address in torc.endpoints]
    host, port = torc.endpoints[0].split(":")
    with_gateway(host, int(port))
    asyncio.run(with_grpc(host, int(port)))
    with_odd_authorities(torc.endpoints)
    run("node", str(PROGRAMS / "with_etcd3.js"), *urls)
    run("java", "-cp", classes, "WithJetcd", *urls)


main()
