"""redis-py through Sentinel, as a cluster client, or with the one address of a proxy."""

import sys

import redis
from driver import NAME, NODES, serve
from redis.cluster import ClusterNode, RedisCluster

if sys.argv[1] == "sentinel":
    client = redis.Sentinel(NODES).master_for("mymaster")
elif sys.argv[1] == "cluster":
    client = RedisCluster(startup_nodes=[ClusterNode(*node) for node in NODES])
else:
    client = redis.Redis(*NODES[0])
serve(lambda number: client.sadd(NAME, number))
