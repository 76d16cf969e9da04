"""`torc load` brings in the RDB files of each release, refuses damaged ones, and follows a server that is written to
while the leader dies. KEYS in the environment sets how many keys that server has."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from urllib.parse import urlparse

from cluster import URLS, kill_leader, same, until
from random_commands import LATER_MS, Draw
from real_redis import SERVERS, Plain, contents, same_contents, server

KEYS = int(os.environ.get("KEYS", "100000"))
ADDRESSES = ",".join(f"{urlparse(url).hostname}:{urlparse(url).port - 1}" for url in URLS)
LOAD = [os.environ["TORC"], "--addr", ADDRESSES, "load"]
LIBRARY = "#!lua name=moved\nredis.register_function('seven', function() return 7 end)"
DATABASES = (0, 2)


def fill(client, count, large):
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
    client.pipeline([draw.command() for _ in range(3000)])
    client("FUNCTION", "LOAD", LIBRARY)


def load(*words):
    return subprocess.run([*LOAD, "--json", *words], capture_output=True, text=True, check=False)


def flush():
    for database in DATABASES:
        same(Plain(URLS[0], database).pipeline([["FLUSHDB"], ["FUNCTION", "FLUSH"]]), [b"OK", b"OK"])


def compare(url, databases=DATABASES, **options):
    for database in databases:
        same_contents(*(contents(Plain(place, database), **options) for place in (URLS[1], url)))


def files():
    for name in SERVERS:
        with server(name) as (url, file):
            for database in DATABASES:
                fill(Plain(url, database), 600, 2500 if database == 0 else 100)
            same(Plain(url)("SAVE"), b"OK")
            whole = Path(file).read_bytes()
            for broken in (whole[:-100], whole[:5000] + bytes([whole[5000] ^ 1]) + whole[5001:]):
                Path("broken.rdb").write_bytes(broken)
                refused = load("broken.rdb")
                assert refused.returncode == 1 and "can't be read at byte" in refused.stderr, refused
                same(Plain(URLS[0])("DBSIZE"), 0)
            loaded = load(file)
            assert loaded.returncode == 0, (name, loaded)
            compare(url, with_counts=name != "redis-6")
            if name != "redis-6":
                same(Plain(URLS[0], 2)("FCALL", "seven", 0), 7)
            again = json.loads(load("--from", url).stdout)
            same((again["records"], again["kept"]), (0, json.loads(loaded.stdout)["records"]))
            flush()
            print(name, loaded.stdout.strip())


def write(url, must_stop):
    """Each session would expire before the snapshot has come to it, but is extended all the time."""
    clients, draw = [Plain(url, database) for database in DATABASES], Draw(2)
    while not must_stop.is_set():
        commands = [draw.command() for _ in range(20)]
        # Redis does not tell its replicas that a consumer has read its pending entries again.
        commands = [words for words in commands if words[0] != "XREADGROUP" or words[-1] == ">"]
        draw.choice(clients).pipeline([["MULTI"], *commands, ["EXEC"]] if draw.random() < 0.2 else commands)
        clients[0].pipeline([["PEXPIRE", f"session:{n}", 1500] for n in range(20)])
        time.sleep(0.01)
    clients[0].pipeline([["PERSIST", f"session:{n}"] for n in range(20)])


def follow():
    with server("redis-8", "--repl-diskless-sync-delay", "0") as (url, _), open("said.txt", "w+") as said:
        fill(Plain(url), KEYS, 2500)
        Plain(url).pipeline([["SET", f"session:{n}", n] for n in range(20)])
        must_stop = threading.Event()
        writer = threading.Thread(target=write, args=(url, must_stop), daemon=True)
        writer.start()
        with subprocess.Popen([*LOAD, "--from", url, "--follow"], stderr=said) as loader:
            try:
                for words, then in (("in step", kill_leader), ("", must_stop.set), ("safe to switch", writer.join)):
                    while words not in Path("said.txt").read_text():
                        assert loader.poll() is None, Path("said.txt").read_text()
                        time.sleep(0.1)
                    then()
                    time.sleep(2)
                loader.send_signal(signal.SIGINT)
                until(lambda: loader.poll() is not None)
                assert loader.returncode == 0, Path("said.txt").read_text()
            finally:
                loader.kill()
        # Redis does not tell its replicas of a consumer that has claimed nothing.
        compare(url, with_idle_consumers=False)
        same(Plain(URLS[0]).pipeline([["EXISTS", "session:0"], ["PEXPIRE", "session:0", 1]]), [1, 1])
        until(lambda: Plain(URLS[0])("EXISTS", "session:0") == 0)
    flush()


def late_writes():
    """A database that is first used after a library has come gets it too, and a copy into another one is named."""
    with server("redis-8", "--repl-diskless-sync-delay", "0") as (url, _), open("said.txt", "w+") as said:
        Plain(url)("SET", "k", "v")
        with subprocess.Popen([*LOAD, "--from", url, "--follow"], stderr=said) as loader:
            try:
                until(lambda: "following" in Path("said.txt").read_text())
                Plain(url).pipeline([["FUNCTION", "LOAD", LIBRARY], ["COPY", "k", "k", "DB", 2]])
                Plain(url, 2)("SET", "late", 1)
                loader.send_signal(signal.SIGINT)
                until(lambda: loader.poll() is not None)
            finally:
                loader.kill()
        assert loader.returncode == 1 and "COPY k k DB 2" in Path("said.txt").read_text()
        same([Plain(URLS[0], database)("FCALL", "seven", 0) for database in DATABASES], [7, 7])
    flush()


def way_back():
    """Runs the guide's own program."""
    guide = (Path(__file__).parents[2] / "docs/guide/from-redis.md").read_text()
    program = guide.split("```python\n")[1].split("```")[0].replace("7003", str(urlparse(URLS[0]).port))
    with server("redis-8") as (url, _):
        fill(Plain(URLS[0]), 600, 2500)
        Plain(URLS[0])("SET", b"two\nlines\0", 1)
        program = program.replace('host="old.example"', f"port={urlparse(url).port}")
        subprocess.run([sys.executable, "-c", program], check=True)
        compare(url, databases=[0])
        same(Plain(url)("FCALL", "seven", 0), 7)
    flush()


files()
follow()
late_writes()
way_back()
