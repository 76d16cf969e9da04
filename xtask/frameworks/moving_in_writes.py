"""`torc load --follow` applies the writes that Redis 8 and Valkey 9 have added, or stops at them. The commands and
options that Torc has for that answer as those of Redis do."""

from urllib.parse import urlparse

from cluster import URLS, kill_leader, same, until
from moving_shared import AT_ONCE, DATABASES, LIBRARY, compare, flush, following
from random_commands import LATER_MS, Draw
from real_redis import Error, Plain, server

# Each server refuses those of the other.
APPLIED = f"""SET s v EX 9999 GET; SET s w IFEQ v; SET s v IFNE x GET; SET s 5 IFDNE 0123456789abcdef; SET d v
    DELEX d IFEQ v; DELIFEQ d v; MSETEX 2 a 1 b 2 NX EX 9999; MSETEX 2 a 3 b 4 XX KEEPTTL; MSETEX 2 a 5 c 5 NX
    INCREX n BYINT 2 EX 9999; INCREX n BYFLOAT 2.5; HSETEX h FNX EX 9999 FIELDS 2 f 1 g 1
    HSETEX h XX FXX KEEPTTL FIELDS 1 f 2; HSETEX h FIELDS 1 e 1 EX 9999; HINCRBYFLOAT h f 1.5; HSET h p 1 q 1
    HEXPIRE h 9999 FIELDS 1 p NX; HPEXPIREAT h {LATER_MS} XX GT FIELDS 2 f q; HGETEX h FIELDS 1 g PERSIST
    XADD x MAXLEN ~ 1000 LIMIT 100 1 f v; XADD x NOMKSTREAM KEEPREF MINID ~ 1 LIMIT 5 2 f v; XADD x IDMP p i * f v
    XADD x IDMP p i * f v; XADD x IDMPAUTO p * f w; XCFGSET x IDMP-DURATION 50; XGROUP CREATE x g 0
    XREADGROUP GROUP g ann STREAMS x >; XREADGROUP GROUP g bob CLAIM 0 STREAMS x >; XADD y 1 f v
    XTRIM y MAXLEN ~ 0 LIMIT 100; PFADD p a; PFCOUNT p; PFDEBUG TODENSE p; SET m v EX 9999; MOVE m 2
    COPY h h DB 2; COPY x x DB 2 REPLACE; COPY s t DB 0; HPEXPIRE h 9000000 XX LT FIELDS 2 e q
    GEOADD places 1 1 a 1 1 b 5 5 c; GEOSEARCHSTORE near places BYPOLYGON 3 0 0 3 0 0 3
    RPUSH ids 7 3 9 1 5 2 8 4; SORT ids BY none:* ALPHA LIMIT 1 3 STORE page"""
STOPPING = [
    ("redis-8", "ARSET list 0 a"),
    ("redis-8", "VADD vectors VALUES 1 1 a"),
    ("redis-8", "SWAPDB 0 1"),
    ("redis-8", f"SET {'k' * 3000} v"),
]


def commands(text):
    return [line.split() for line in text.replace("\n", ";").split(";")]


def newer_command(draw):
    key, rule = draw.key("x"), draw.one([], ["KEEPREF"], ["DELREF"], ["ACKED"], ["ACKED"])
    ids = [draw.id() for _ in range(draw.randint(1, 8))]
    trim = draw.one(["MAXLEN", draw.randrange(12)], ["MINID", draw.id()])
    strings = [f"bits{draw.randrange(5)}" for _ in range(draw.randint(1, 4))]
    sets = [f"z{draw.randrange(3)}" for _ in range(2)]
    return draw.one(
        *[["XADD", key, *rule, *draw.maybe(*trim), f"{draw.randrange(1, 60)}-*", "f", "v"]] * 3,
        ["XGROUP", "CREATE", key, draw.one("g", "h"), 0, "MKSTREAM"],
        *[["XREADGROUP", "GROUP", draw.one("g", "h"), "ann", "COUNT", 3, "STREAMS", key, ">"]] * 2,
        ["XACK", key, draw.one("g", "h"), *ids],
        ["XTRIM", key, *trim, *rule],
        ["XDELEX", key, *rule, "IDS", len(ids), *ids],
        ["XACKDEL", key, draw.one("g", "h"), *rule, "IDS", len(ids), *ids],
        ["XPENDING", key, draw.one("g", "h")],
        draw.one(["DEL", key], *[["XRANGE", key, "-", "+"]] * 3),
        ["SET", strings[0], draw.randbytes(draw.randrange(6))],
        ["BITOP", draw.one("AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE"), "bits0", *strings],
        ["GET", "bits0"],
        ["ZADD", sets[0], draw.randrange(9), draw.text()],
        [draw.one("ZUNION", "ZINTER"), 2, *sets, *draw.maybe("WEIGHTS", 2, 3), "AGGREGATE", "COUNT", "WITHSCORES"],
    )


def long_trims():
    """Entries that are pending, or not delivered, lie between long runs of others."""
    for rule in ("ACKED", "DELREF"):
        yield from (["XADD", rule, n, "f", "v" * 100] for n in range(1, 6000))
        yield ["XGROUP", "CREATE", rule, "g", 0]
        yield ["XREADGROUP", "GROUP", "g", "ann", "COUNT", 5500, "STREAMS", rule, ">"]
        yield ["XACK", rule, "g", *(n for n in range(1, 5500) if n % 1700 > 1)]
        yield ["XTRIM", rule, "MAXLEN", 700, rule]


def same_answers():
    draw = Draw(8)
    with server("redis-8") as (url, _):
        torc, redis = Plain(URLS[0]), Plain(url)
        batch = [*(newer_command(draw) for _ in range(6000)), *long_trims()]
        for part in (batch[start : start + 500] for start in range(0, len(batch), 500)):
            for words, found, expected in zip(part, torc.pipeline(part), redis.pipeline(part), strict=True):
                is_refused = isinstance(found, Error) and isinstance(expected, Error)
                assert found == expected or is_refused, (words, found, expected)
        compare(url, databases=[0])
    flush()


def applied(name):
    draw = Draw(9)
    with server(name, *AT_ONCE) as (url, _), following(url) as loader:
        old = Plain(url)
        Plain(URLS[0], 5)("SET", "own", 1)
        old.pipeline([["SET", "early", 1], ["FLUSHALL"], ["FUNCTION", "LOAD", LIBRARY], *commands(APPLIED)])
        old.pipeline([newer_command(draw) for _ in range(3000)])
        if name == "valkey":
            kill_leader()
        loader.wait_for("safe to switch")
        loader.stop()
        compare(url, with_idle_consumers=False)
        same([Plain(URLS[0], database)("FCALL", "seven", 0) for database in (*DATABASES, 15)], [7, 7, 7])
        same(Plain(URLS[0], 5)("GET", "own"), b"1")
    flush()


def stops(name, line):
    with server(name, *AT_ONCE) as (url, _), following(url) as loader:
        assert not isinstance(Plain(url)(*line.split()), Error), line
        loader.ends(1)
        assert "can't be applied" in loader.said(), loader.said()
    flush()


def keeps_going():
    with server("redis-8", *AT_ONCE) as (url, _), following(url, "--keep-going") as loader:
        Plain(url).pipeline(commands("ARSET list 0 a; SET later 1"))
        loader.wait_for("nobody writes, but 1 keys or writes were left out")
        loader.stop(1)
        same(Plain(URLS[0])("GET", "later"), b"1")
    flush()


def spares_what_was_there():
    own = "#!lua name=own\nredis.register_function('own', function() return 1 end)"
    torc = Plain(URLS[0])
    same(torc.pipeline([["SET", "own", 1], ["FUNCTION", "LOAD", own]]), [b"OK", b"own"])
    with server("redis-8", *AT_ONCE) as (url, _), following(url, "--merge") as loader:
        old = Plain(url)
        old("FUNCTION", "LOAD", LIBRARY)
        old.pipeline([["FUNCTION", "RESTORE", old("FUNCTION", "DUMP"), "FLUSH"], ["SET", "copied", 1], ["FLUSHALL"]])
        loader.ends(1)
        assert "had keys before the load" in loader.said(), loader.said()
    same(torc.pipeline([["GET", "own"], ["FCALL", "own", 0], ["FCALL", "seven", 0]]), [b"1", 1, 7])
    flush()


def waits_for_a_replica_that_is_cut_off():
    """Its primary may take writes that it never hears of."""
    with server("redis-8", *AT_ONCE) as (primary, _), server("redis-8", *AT_ONCE) as (url, _):
        Plain(url)("REPLICAOF", "127.0.0.1", urlparse(primary).port)
        until(lambda: b"master_link_status:up" in Plain(url)("INFO", "replication"))
        with following(url) as loader:
            Plain(primary).pipeline(commands("CONFIG SET requirepass secret; CLIENT KILL TYPE replica"))
            loader.wait_for("has lost its primary")
            loader.stop()


same_answers()
waits_for_a_replica_that_is_cut_off()
for server_name in ("redis-7", "redis-8", "valkey"):
    applied(server_name)
for case in STOPPING:
    stops(*case)
spares_what_was_there()
keeps_going()
