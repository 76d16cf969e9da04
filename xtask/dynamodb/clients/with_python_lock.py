"""python-dynamodb-lock: a lock is held through the kill for longer than its lease, and never has two holders."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import boto3
from python_dynamodb_lock.python_dynamodb_lock import DynamoDBLockClient

from cluster import PATIENCE_S, kill_leader, same

CLIENTS = 4
TURNS = 5
# The library's default lease is 30 s. Only heartbeats keep the lock for longer.
LONG_HOLD_S = 35

holder = threading.Lock()
turns: list[int] = []
warnings: list[str] = []


def contend(number: int) -> None:
    client = DynamoDBLockClient(boto3.Session().resource("dynamodb"))
    for _ in range(TURNS):
        with client.acquire_lock(
            "leader",
            retry_period=timedelta(milliseconds=200),
            retry_timeout=timedelta(seconds=PATIENCE_S),
            app_callback=lambda code, _lock: warnings.append(code),
        ):
            assert holder.acquire(blocking=False), "the lock has two holders"
            turns.append(number)
            if len(turns) == CLIENTS:
                kill_leader()
                time.sleep(LONG_HOLD_S)
            time.sleep(0.05)
            holder.release()
        time.sleep(0.2)
    client.close()


plain = boto3.client("dynamodb")
DynamoDBLockClient.create_dynamodb_table(plain)
with ThreadPoolExecutor(CLIENTS) as pool:
    list(pool.map(contend, range(CLIENTS)))
same(len(turns), CLIENTS * TURNS)
same(warnings, [])
same(plain.scan(TableName="DynamoDBLockTable", ConsistentRead=True)["Items"], [])
plain.delete_table(TableName="DynamoDBLockTable")
