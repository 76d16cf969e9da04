"""FastStream: a group with a subscriber on each node reads one stream and publishes to another, which a second group
reads in batches. The message whose handler fails stays pending."""

import asyncio

from faststream.redis import RedisBroker, StreamSub

from cluster import URLS, connect, kill_leader, same, until

MESSAGES = 150
handled, squares = [], []


def subscribed(url, name):
    broker = RedisBroker(url)

    @broker.subscriber(stream=StreamSub("numbers", group="squaring", consumer=name))
    @broker.publisher(stream="squares")
    async def square(number: int) -> int:
        handled.append(number)
        if number == MESSAGES // 3:
            kill_leader()
        if number < 0:
            raise ValueError("this one must fail")
        return number * number

    @broker.subscriber(stream=StreamSub("squares", group="collecting", consumer=name, batch=True))
    async def collect(batch: list[int]):
        squares.extend(batch)

    return broker


def progress(stream):
    (group,) = connect(0).xinfo_groups(stream)
    return group["entries-read"], group["lag"], group["pending"]


async def main():
    brokers = [subscribed(url, f"consumer{number}") for number, url in enumerate(URLS)]
    for broker in brokers:
        await broker.start()
    failing = await brokers[0].publish(-1, stream="numbers")
    for number in range(MESSAGES):
        await brokers[number % 2].publish(number, stream="numbers")
    expected = [(MESSAGES + 1, 0, 1), (MESSAGES, 0, 0)]
    await asyncio.to_thread(until, lambda: [progress("numbers"), progress("squares")] == expected)
    for broker in brokers:
        await broker.stop()
    same(connect(1).xpending("numbers", "squaring")["min"], failing)


asyncio.run(main())
same(sorted(handled), list(range(-1, MESSAGES)))
same(sorted(squares), [number * number for number in range(MESSAGES)])
