"""What the Python programs share. The driver names the leader's process, and the balancer in AWS_ENDPOINT_URL."""

import os
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

PATIENCE_S = 300


def kill_leader() -> None:
    os.kill(int(os.environ["LEADER_PID"]), signal.SIGKILL)


def same(found: object, expected: object) -> None:
    assert found == expected, f"found {found}, expected {expected}"


def until(is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not is_done():
        assert time.monotonic() < deadline, "it did not happen in time"
        time.sleep(0.05)


def together(count: int, work: Callable[[int], Any], threads: int = 8) -> list[Any]:
    """The results of work(0) to work(count - 1). The leader dies after a third, while other threads are at work."""

    def step(number: int) -> Any:
        if number == count // 3:
            kill_leader()
        return work(number)

    with ThreadPoolExecutor(threads) as pool:
        return list(pool.map(step, range(count)))


def table_of(name: str, **keys: str) -> dict[str, Any]:
    """A CreateTable request. The keys are names with their types: the partition key, and perhaps a sort key."""
    return {
        "TableName": name,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": key, "AttributeType": kind} for key, kind in keys.items()],
        "KeySchema": [{"AttributeName": key, "KeyType": kind} for key, kind in zip(keys, ["HASH", "RANGE"])],
    }
