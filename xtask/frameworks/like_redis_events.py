"""Random commands of Redis 7.2 publish its keyspace events, in its order, to a subscriber of another node."""

import random
import time

from cluster import URLS, kill_leader, same, until
from real_redis import Error, Plain, server

FORMS = """SET s V; SET s V EX 999; SET s V NX; SETEX s 999 V; GETSET s V; GETDEL s; GETEX s PERSIST; GETEX s EX V000
MSET s V s2 V; APPEND s V; SETRANGE s 1 V; SETBIT s 1 1; INCR s; DECRBY s V; INCRBYFLOAT s V; BITOP OR s s s2; PFADD p V
DEL K K; UNLINK K; EXPIRE K 999; EXPIRE K -1; PERSIST K; RENAME K K; RENAMENX K K; COPY K K REPLACE; GET K; LLEN K
LPUSH l V; RPUSH l V V; RPUSHX l V; LPOP l; RPOP l 2; LINSERT l BEFORE V V; LSET l 0 V; LREM l 0 V; LTRIM l 1 -1
LMOVE l l LEFT RIGHT; RPOPLPUSH l l; LMPOP 2 l l RIGHT; BLPOP l 0.001; SORT l STORE l
HSET h V V; HSETNX h V V; HINCRBY h V 1; HDEL h V V; SADD t V V; SREM t V; SMOVE t t V; SUNIONSTORE t t t
ZADD z V V; ZADD z INCR V V; ZINCRBY z V V; ZREM z V; ZPOPMIN z; ZMPOP 1 z MAX; ZREMRANGEBYSCORE z 0 V
ZINTERSTORE z 2 z z; ZRANGESTORE z z 0 1; XADD x * V V; XTRIM x MAXLEN 1; XGROUP CREATE x V $; XGROUP DESTROY x V"""
COMMANDS = 6_000


def drawn(draw):
    def word(form):
        kind = draw.choice("slhtzx") if form == "K" else form
        return f"{kind}{draw.randrange(2)}" if kind in list("slhtzxp") else form.replace("V", str(draw.randint(1, 4)))

    name, *rest = draw.choice(FORMS.replace("\n", "; ").split("; ")).split()
    return [name, *map(word, rest)]


class Heard:
    def __init__(self, url, other_url):
        self.client, self.listener = Plain(url), Plain(other_url)
        same(self.client("CONFIG", "SET", "notify-keyspace-events", "EAn"), b"OK")
        self.listener("PSUBSCRIBE", "__keyevent@0__:*")

    def __call__(self, command):
        """The events up to those of a last write, which takes the same way."""
        reply, _ = self.client.pipeline([command, ["XADD", "end", "*", "f", "v"]])
        events = []
        while (event := self.listener.read()[2:]) != [b"__keyevent@0__:xadd", b"end"]:
            events.append(event)
        return isinstance(reply, Error), events


with server("redis-7") as (url, _):
    real, torc, draw, differences = Heard(url, url), Heard(*URLS), random.Random(1), []
    for number in range(COMMANDS):
        if number == COMMANDS // 2:
            kill_leader()
            until(lambda torc=torc: torc.client("DBSIZE") == real.client("DBSIZE"))
            # Nodes disconnect their subscribers once a peer has been out of reach for 6 s.
            time.sleep(7)
            torc = Heard(*URLS)
        command = drawn(draw)
        if (found := torc(command)) != (expected := real(command)):
            differences.append(f"{number}: {command}: found {found}, expected {expected}")
            assert len(differences) < 12, "\n".join(differences)
    same(torc.client("CONFIG", "SET", "notify-keyspace-events", ""), b"OK")
    assert not differences, "\n".join(differences)
