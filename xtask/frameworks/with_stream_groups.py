"""Two consumer groups share a stream through redis-py. In each, one worker dies with entries that it has not
acknowledged, and the others take those over. Each entry is done exactly once in each group."""

from concurrent.futures import ThreadPoolExecutor

from cluster import connect, same, together

ENTRIES, ABANDONED, GROUPS = 600, 7, ("mail", "bills")
client = connect(0)


def work(number):
    own, group, name = connect(number // 2), GROUPS[number % 2], f"worker{number}"
    while own.llen(group) < ENTRIES:
        streams = own.xreadgroup(group, name, {"jobs": ">"}, count=5, block=500)
        entries = streams[0][1] if streams else own.xautoclaim("jobs", group, name, min_idle_time=10_000)[1]
        for entry, job in entries:
            same(own.pipeline().xack("jobs", group, entry).rpush(group, job[b"number"]).execute()[0], 1)


for group in GROUPS:
    client.xgroup_create("jobs", group, mkstream=True)
for number in range(ABANDONED):
    client.xadd("jobs", {"number": number})
for group in GROUPS:
    client.xreadgroup(group, "dead", {"jobs": ">"})
with ThreadPoolExecutor(6) as threads:
    workers = [threads.submit(work, number) for number in range(6)]
    together(ENTRIES - ABANDONED, lambda number: client.xadd("jobs", {"number": ABANDONED + number}))
    for worker in workers:
        worker.result()
for group in client.xinfo_groups("jobs"):
    same((group["pending"], group["lag"], group["entries-read"]), (0, 0, ENTRIES))
    same(sorted(map(int, client.lrange(group["name"], 0, -1))), list(range(ENTRIES)))
