"""What the programs about `torc load` share."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path
from urllib.parse import urlparse

from cluster import URLS, same, until
from random_commands import LATER_MS, Draw
from real_redis import Plain, contents, same_contents

ADDRESSES = ",".join(f"{urlparse(url).hostname}:{urlparse(url).port - 1}" for url in URLS)
LOAD = [os.environ["TORC"], "--addr", ADDRESSES, "load"]
LIBRARY = "#!lua name=moved\nredis.register_function('seven', function() return 7 end)"
DATABASES = (0, 2)
AT_ONCE = ("--repl-diskless-sync-delay", "0")


def fill(client, count, large, without=None):
    """Small keys of all types, and one large key of each, in every encoding that the server has."""
    draw = Draw(count)
    adders = [
        lambda key, n: ["SET", key, draw.one(n, -n * 99991, draw.text() * 30), *draw.maybe("EX", 10**6)],
        lambda key, n: ["RPUSH", key, draw.text(), n * 10**12, *draw.maybe("y" * 20000 * (n % 500 == 1))],
        lambda key, n: ["SADD", key, draw.one(n, n * n * 999), *draw.maybe(draw.text())],
        lambda key, n: ["ZADD", key, draw.one(n, n / 7, "-inf"), f"m{n}"],
        lambda key, n: ["HSET", key, f"f{n}", draw.text(), n, n],
        lambda key, n: ["XADD", key, f"{n + 1}-{n % 3}", draw.one("f", "g"), draw.text()],
    ]
    for start in range(0, count, 1000):
        client.pipeline([adders[n % 6](f"key:{n}", n % 3000) for n in range(start, min(start + 1000, count))])
    for kind, add in enumerate(adders):
        client.pipeline([add(f"large:{kind}", n) for n in range(large)])
    client("XGROUP", "CREATE", "large:5", "workers", 0)
    client("XREADGROUP", "GROUP", "workers", "ann", "COUNT", large // 2, "STREAMS", "large:5", ">")
    client("HPEXPIREAT", "large:4", LATER_MS, "FIELDS", 2, "f1", "f2")
    client.pipeline([words for words in (draw.command() for _ in range(3000)) if words[0] != without])
    client("FUNCTION", "LOAD", LIBRARY)


def load(*words):
    return subprocess.run([*LOAD, "--json", *words], capture_output=True, text=True, check=False)


def flush():
    for database in range(16):
        same(Plain(URLS[0], database).pipeline([["FLUSHDB"], ["FUNCTION", "FLUSH"]]), [b"OK", b"OK"])


def compare(url, databases=DATABASES, **options):
    for database in databases:
        same_contents(*(contents(Plain(place, database), **options) for place in (URLS[1], url)))


class Follower:
    """A running `torc load --follow`."""

    def __init__(self, process, output):
        self.process = process
        self.output = output

    def said(self):
        return self.output.read_text()

    def wait_for(self, words):
        until(lambda: words in self.said() or self.process.poll() is not None)
        assert words in self.said(), self.said()

    def ends(self, code):
        until(lambda: self.process.poll() is not None)
        assert self.process.returncode == code, self.said()

    def stop(self, code=0):
        self.process.send_signal(signal.SIGINT)
        self.ends(code)


@contextlib.contextmanager
def following(url, *words):
    command = [*LOAD, "--from", url, "--follow", *words]
    output = Path(f"said-{urlparse(url).port}.txt")
    with output.open("w") as said, subprocess.Popen(command, stdout=said, stderr=said) as process:
        try:
            follower = Follower(process, output)
            follower.wait_for("in step")
            yield follower
        finally:
            process.kill()
