"""`torc load` brings in the RDB files of each release, refuses damaged ones, speaks TLS, and follows a server that is
written to while the leader dies. KEYS in the environment sets how many keys that server has."""

import json
import os
import subprocess
import sys
import threading
import time
from pathlib import Path
from urllib.parse import urlparse

from cluster import URLS, kill_leader, same, until
from moving_shared import AT_ONCE, DATABASES, compare, fill, flush, following, load
from random_commands import LATER_MS, Draw
from real_redis import SERVERS, Plain, free_port, server

KEYS = int(os.environ.get("KEYS", "100000"))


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
            reloaded = load("--from", url)
            assert reloaded.returncode == 0, (name, reloaded)
            again = json.loads(reloaded.stdout)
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


def certificate(name, *more):
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
    command = ["openssl", "req", "-x509", "-subj", f"/CN={name}", *key, "-out", f"{name}.pem", *more]
    subprocess.run(command, check=True, capture_output=True)


def with_tls():
    port = free_port()
    certificate("ca")
    for name in ("server", "client"):
        leaf = ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1"]
        certificate(name, "-CA", "ca.pem", "-CAkey", "ca.key", *leaf)
    files = {"--tls-cert-file": "server.pem", "--tls-key-file": "server.key", "--tls-ca-cert-file": "ca.pem"}
    settings = [word for flag, file in files.items() for word in (flag, os.path.abspath(file))]
    secure, trust = f"rediss://127.0.0.1:{port}", ["--from-ca", "ca.pem"]
    for name in ("redis-8", "valkey"):
        with server(name, "--tls-port", str(port), *settings, *AT_ONCE) as (url, _):
            fill(Plain(url), 600, 100)
            for words, advice in (([], "--from-ca"), (trust, "--from-cert")):
                refused = load("--from", secure, *words)
                assert refused.returncode == 1 and advice in refused.stderr, refused
            with following(secure, *trust, "--from-cert", "client.pem", "--from-key", "client.key") as loader:
                Plain(url)("SET", "later", "v" * 100000)
                loader.stop()
            compare(url, databases=[0])
        flush()


def follow():
    with server("redis-8", *AT_ONCE) as (url, _):
        fill(Plain(url), KEYS, 2500)
        Plain(url).pipeline([["SET", f"session:{n}", n] for n in range(20)])
        must_stop = threading.Event()
        writer = threading.Thread(target=write, args=(url, must_stop), daemon=True)
        writer.start()
        with following(url) as loader:
            kill_leader()
            time.sleep(2)
            must_stop.set()
            writer.join()
            loader.wait_for("safe to switch")
            loader.stop()
        # Redis does not tell its replicas of a consumer that has claimed nothing.
        compare(url, with_idle_consumers=False)
        same(Plain(URLS[0]).pipeline([["EXISTS", "session:0"], ["PEXPIRE", "session:0", 1]]), [1, 1])
        until(lambda: Plain(URLS[0])("EXISTS", "session:0") == 0)
    flush()


def way_back(name):
    """Runs the guide's own program."""
    guide = (Path(__file__).parents[2] / "docs/guide/from-redis.md").read_text()
    program = guide.split("```python\n")[1].split("```")[0].replace("7003", str(urlparse(URLS[0]).port))
    with server(name) as (url, _):
        fill(Plain(URLS[0]), 600, 2500)
        Plain(URLS[0]).pipeline([["SET", b"two\nlines\0", 1], ["PEXPIREAT", "large:4", LATER_MS]])
        program = program.replace('host="old.example"', f"port={urlparse(url).port}")
        subprocess.run([sys.executable, "-c", program], check=True)
        compare(url, databases=[0])
        # A date is counted from the time that is left, so the copy's delay shows.
        expiring, lasting = Plain(url)("HPEXPIRETIME", "large:4", "FIELDS", 2, "f1", "f3")
        assert abs(expiring - LATER_MS) < 60_000 and lasting == -1, (expiring, lasting)
        same(Plain(url)("FCALL", "seven", 0), 7)
    flush()


# A load refuses the keys that earlier programs have left in other databases.
same(Plain(URLS[0])("FLUSHALL"), b"OK")
files()
with_tls()
follow()
way_back("redis-8")
way_back("valkey")
