"""Caches and a rate limiter count in a merging bucket, which is database 15, while a replica dies."""

from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import cachelib
import limits
import redis
from django.conf import settings
from django.core.cache import caches

from cluster import URLS, same, together

VISITS = 600
settings.configure(
    CACHES={
        name: {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": f"{url}/15"}
        for name, url in zip(["default", "other"], URLS)
    }
    | {"scripted": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{URLS[0]}/15"}},
)
libs = [cachelib.RedisCache(url.hostname, url.port, db=15) for url in map(urlsplit, URLS)]
cache = caches["default"]


def error_of(work):
    """The first word of the error that work() gets, or None."""
    try:
        work()
    except redis.ResponseError as error:
        return str(error).split()[0]
    return None


def visit(number):
    own, lib = caches[["default", "other"][number % 2]], libs[number % 2]
    steps = [lambda: own.incr("visits"), lambda: own.decr("stock"), lambda: lib.inc("hits"), lambda: lib.dec("seats")]
    return [error_of(step) for step in steps]


cache.set_many({"visits": 0, "stock": VISITS}, timeout=1000)
same((cache.incr("visits", 5), caches["other"].decr("visits", 5)), (5, 0))
libs[0].set("seats", VISITS)
same((libs[0].inc("hits", 5), libs[1].dec("hits", 5)), (5, 0))
# `add` is SET NX, which needs agreement.
same([error_of(lambda: cache.add("lock", 1)), error_of(lambda: libs[0].add("lock", 1))], ["WRONGMODE"] * 2)

# These count with scripts. django-redis answers any error with GET and SET, so it counts before a node dies.
caches["scripted"].set("views", 0)
limiters = [limits.strategies.FixedWindowRateLimiter(limits.storage.RedisStorage(f"{url}/15")) for url in URLS]
daily = limits.parse("150/day")
with ThreadPoolExecutor(8) as threads:
    same(sorted(threads.map(lambda _: caches["scripted"].incr("views"), range(400))), list(range(1, 401)))
    same(sum(threads.map(lambda number: limiters[number % 2].hit(daily, "ana"), range(400))), 150)
moving = limits.strategies.MovingWindowRateLimiter(limiters[0].storage)
same(error_of(lambda: moving.hit(daily, "bob")), "WRONGMODE")

results = together(VISITS, visit)
totals = [cache.get("visits"), VISITS - cache.get("stock"), libs[1].get("hits"), VISITS - libs[1].get("seats")]
for total, errors in zip(totals, zip(*results)):
    # An increment that was at the node when it died may or may not have counted. Each thread has one under way.
    counted, unknown = errors.count(None), errors.count("UNKNOWN")
    same(counted + unknown, VISITS)
    assert unknown <= 8 and counted <= total <= VISITS, f"{total} after {counted} and {unknown} unknown"

same((cache.touch("visits", 0), cache.get("visits")), (True, None))
same((libs[0].delete("hits"), libs[1].inc("hits")), (True, 1))
cache.clear()
same(libs[1].get("seats"), None)
