"""pymemcache's counters, conditions and expiry. Then libmemcached's `memccapable` checks the text protocol."""

import os
import subprocess

from pymemcache.client.base import PooledClient

from cluster import same, together, until

ADDRESSES = os.environ["MEMCACHED_ADDRESSES"].split()
STEPS, TEXT_TESTS = 120, 27
clients = [PooledClient(address) for address in ADDRESSES]


def step(number):
    client = clients[number % 2]
    is_swapped = False
    while not is_swapped:
        total, version = client.gets("total")
        is_swapped = client.cas("total", int(total) + number, version)
    client.append("log", f"{number} ")
    return client.add(f"prize:{number // 4}", number, noreply=False), client.incr("count", 1)


first, second = clients
same(first.set_many({"total": 0, "count": 0, "log": "", "large": b"\r\n" * 250_000}, noreply=False), [])
results = together(STEPS, step)
same(sorted(count for _, count in results), list(range(1, STEPS + 1)))
same(int(second.get("total")), sum(range(STEPS)))
# An append asks for no reply, and the next command may take another connection of the pool.
until(lambda: len(second.get("log").split()) >= STEPS)
same(sorted(map(int, second.get("log").split())), list(range(STEPS)))
prizes = second.get_many([f"prize:{number}" for number in range(STEPS)])
same(sorted(map(int, prizes.values())), [number for number, (is_first, _) in enumerate(results) if is_first])
same(len(prizes), STEPS // 4)
same(second.get("large") == b"\r\n" * 250_000, True)
same([second.decr("count", STEPS + 1), second.incr("absent", 1), second.cas("absent", 1, 1)], [0, None, None])
same([client.delete("log", noreply=False) for client in clients], [True, False])
same([first.touch(key, 1, noreply=False) for key in ("total", "log")], [True, False])
until(lambda: second.get("total") is None)
same(second.get("count").strip(), b"0")

for host, port in (address.split(":") for address in ADDRESSES):
    status, report = subprocess.getstatusoutput(f"memccapable -a -v -h {host} -p {port}")
    assert (status, report.count("[pass]")) == (0, TEXT_TESTS), report
