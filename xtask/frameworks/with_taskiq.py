"""taskiq with its stream broker and two workers: results, a task that fails, and a group with nothing left to do."""

import asyncio

from taskiq_redis import RedisAsyncResultBackend, RedisStreamBroker

from cluster import PATIENCE_S, URLS, check_runs, connect, kill_leader, note_run, same, until, workers

TASKS = 90
first, second = (RedisStreamBroker(url).with_result_backend(RedisAsyncResultBackend(url)) for url in URLS)


def square(number):
    note_run(number)
    if number == TASKS // 3:
        kill_leader()
    return number * number


async def send(numbers):
    await first.startup()
    sent = [await task.kiq(number) for number in numbers]
    results = [await one.wait_result(timeout=PATIENCE_S) for one in sent]
    await first.shutdown()
    return results


task = first.register_task(square, "square")
second.register_task(square, "square")

if __name__ == "__main__":
    # An idle worker's gentle shutdown hangs, also with Redis. So the first signal ends it.
    command = "taskiq worker --workers 1 --hardkill-count=-1 with_taskiq:"
    with workers(lambda number: command + ["first", "second"][number]):
        client = connect(1)
        until(lambda: sum(connect(number).info("clients")["blocked_clients"] > 0 for number in range(2)) == 2)
        *results, failed = asyncio.run(send([*range(TASKS), "text"]))
        same([result.return_value for result in results], [number * number for number in range(TASKS)])
        same(type(failed.error), TypeError)
        until(lambda: client.xpending("taskiq", "taskiq")["pending"] == 0)
    same([(group["lag"], group["entries-read"]) for group in client.xinfo_groups("taskiq")], [(0, TASKS + 1)])
    check_runs([*range(TASKS), "text"])
