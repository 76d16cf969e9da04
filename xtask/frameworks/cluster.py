"""What the Python programs share. The driver names the leader's process and the two other nodes."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

URLS = os.environ["REDIS_URLS"].split()
PATIENCE_S = 120


def connect(number):
    """A client that repeats nothing, so it hides no error."""
    return redis.Redis.from_url(URLS[number % 2], retry=Retry(NoBackoff(), 0), socket_timeout=PATIENCE_S)


def kill_leader():
    os.kill(int(os.environ["LEADER_PID"]), signal.SIGKILL)


def same(found, expected):
    assert found == expected, f"found {found}, expected {expected}"


def until(is_done):
    deadline = time.monotonic() + PATIENCE_S
    while not is_done():
        assert time.monotonic() < deadline, "it did not happen in time"
        time.sleep(0.05)


def together(count, work):
    """The results of work(0) to work(count - 1), from eight threads. The leader dies after a third."""

    def step(number):
        if number == count // 3:
            kill_leader()
        return work(number)

    with ThreadPoolExecutor(8) as threads:
        return list(threads.map(step, range(count)))


def note_run(name):
    """Counts a run of a job in a file, where the cluster can neither lose nor repeat it."""
    with open("runs.txt", "a") as file:
        file.write(f"{name}\n")


def check_runs(names):
    with open("runs.txt") as file:
        same(sorted(file.read().split()), sorted(map(str, names)))


@contextlib.contextmanager
def workers(command):
    """A worker process on each node that survives. `command(number)` gives what follows `python -m`."""
    processes = [subprocess.Popen([sys.executable, "-m", *command(number).split()]) for number in range(2)]
    try:
        yield
        same([process.poll() for process in processes], [None, None])
    finally:
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait(PATIENCE_S)
