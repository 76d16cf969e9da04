"""Django Channels: messages to a group reach its members at two nodes, with either of its Redis layers."""

import asyncio

from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer

from cluster import PATIENCE_S, URLS, kill_leader, same

MESSAGES = 30


async def chat(kind, is_leader_killed):
    layers = [kind(hosts=[url]) for url in URLS]
    members = [(layer, await layer.new_channel()) for layer in layers]
    for layer, channel in members:
        await layer.group_add("room", channel)
    # The layer on publish and subscribe does not wait until its subscriptions are confirmed.
    await asyncio.sleep(0.5)
    for number in range(MESSAGES):
        if is_leader_killed and number == MESSAGES // 3:
            kill_leader()
        message = {"type": "chat", "number": number}
        await layers[number % 2].group_send("room", message)
        for layer, channel in members:
            same(await asyncio.wait_for(layer.receive(channel), PATIENCE_S), message)
    for layer in layers:
        await layer.flush()


asyncio.run(chat(RedisChannelLayer, is_leader_killed=True))
asyncio.run(chat(RedisPubSubChannelLayer, is_leader_killed=False))
