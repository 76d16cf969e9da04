"""redis_exporter and redis-cli's `--stat`, `--memkeys` and `--latency` show the true numbers of a known load. Keys are
counted for the cluster, and all else for the node that was asked."""

import contextlib
import re
import socket
import subprocess
from collections import Counter
from http.client import HTTPConnection

from redis import ResponseError

from cluster import PATIENCE_S, URLS, connect, same, together, until

STRINGS, EXPIRING, LARGE, ECHOES, IDLE = 90, 30, 100_000, 5, 4
clients = [connect(number) for number in range(2)]
with socket.create_server(("127.0.0.1", 0)) as free:
    EXPORTER = free.getsockname()


@contextlib.contextmanager
def running(*words):
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout
        finally:
            process.kill()


def is_listening():
    with socket.socket() as probe:
        return probe.connect_ex(EXPORTER) == 0


def scrape(url):
    with contextlib.closing(HTTPConnection(*EXPORTER, timeout=PATIENCE_S)) as exporter:
        exporter.request("GET", f"/scrape?target={url}")
        lines = re.findall(r"^redis_(.+) (\S+)$", exporter.getresponse().read().decode(), re.MULTILINE)
    metrics = Counter({name: float(value) for name, value in lines})
    same(metrics["up"], 1)
    return metrics


def redis_cli(option):
    return subprocess.check_output(["redis-cli", "-u", URLS[0], option], text=True, timeout=PATIENCE_S)


def load(number):
    """A third goes to the first node."""
    client = clients[number % 3 > 0]
    client.set(f"key{number}", "x" * (number or LARGE), ex=1000 if number < EXPIRING else None)
    same([client.get(f"key{number}") is None, client.get("absent") is None], [False, True])
    with contextlib.suppress(ResponseError):
        client.lpush(f"key{number}", "not a list")
    return URLS[number % 3 > 0]


def check_counters():
    before = {url: scrape(url) for url in URLS}
    for url, steps in Counter(together(STRINGS, load)).items():
        after = scrape(url)
        growth = {
            'commands_total{cmd="set"}': steps,
            'commands_total{cmd="get"}': 2 * steps,
            'commands_total{cmd="lpush"}': steps,
            'commands_failed_calls_total{cmd="set"}': 0,
            'commands_failed_calls_total{cmd="lpush"}': steps,
            'errors_total{err="WRONGTYPE"}': steps,
        }
        same({name: after[name] - before[url][name] for name in growth}, growth)
        same([after['db_keys{db="db0"}'], after['db_keys_expiring{db="db0"}']], [STRINGS, EXPIRING])


def check_slow_log():
    client, setting = clients[0], "slowlog-log-slower-than"
    usual = client.config_get(setting)[setting]
    client.config_set(setting, 0)
    client.slowlog_reset()
    for number in range(ECHOES):
        client.echo(number)
    client.config_set(setting, -1)
    entries, metrics = client.slowlog_get(), scrape(URLS[0])
    client.config_set(setting, usual)
    same([entry["command"] for entry in entries[::-1]], [b"SLOWLOG RESET", *(b"ECHO %d" % n for n in range(ECHOES))])
    same([metrics["slowlog_length"], metrics["slowlog_last_id"]], [ECHOES + 1, entries[0]["id"]])


def check_memkeys():
    report, sizes = redis_cli("--memkeys"), [clients[0].memory_usage(f"key{number}") for number in range(STRINGS)]
    assert LARGE <= sizes[0] < 2 * LARGE, sizes
    same(re.findall(r"Biggest +(\w+) found \W+(\w+)\W+ has (\d+) bytes", report), [("string", "key0", str(sizes[0]))])
    same(re.findall(r"\n([1-9]\d*) (\w+) with (\d+)", report), [(str(STRINGS), "strings", str(sum(sizes)))])


def check_latency():
    pings = 'commands_total{cmd="ping"}'
    before = scrape(URLS[0])[pings]
    *_, samples = redis_cli("--latency").split()
    same(scrape(URLS[0])[pings] - before, int(samples))


def check_clients():
    """Each tool counts its own connection too."""
    for client in clients:
        client.close()
    connections = [clients[0].connection_pool.get_connection() for _ in range(IDLE + 1)]
    connections[0].send_command("BLPOP", "absent", 0)
    until(lambda: [scrape(URLS[0])[name] for name in ("connected_clients", "blocked_clients")] == [IDLE + 2, 1])
    with running("stdbuf", "-oL", "redis-cli", "-u", URLS[0], "--stat") as lines:
        *_, last = (next(lines) for _ in range(4))
    keys, _memory, connected, blocked, _requests, new_requests, _connections = last.split()
    same([int(keys), int(connected), int(blocked), new_requests], [STRINGS, IDLE + 2, 1, "(+1)"])


with running("prometheus-redis-exporter", "-redis.addr", URLS[0], "-web.listen-address", "{}:{}".format(*EXPORTER)):
    until(is_listening)
    check_counters()
    check_slow_log()
    check_memkeys()
    check_latency()
    check_clients()
