"""OpenTofu and the AWS provider: apply through the kill, empty plans, a change, destroy.

The state is in moto's S3, and its lock in a table.
"""

import json
import os
import shutil
import subprocess
from pathlib import Path

import boto3
from moto.server import ThreadedMotoServer

from cluster import kill_leader, same, table_of, until

TOFU = os.environ["TOFU"]
APPLY = ["apply", "-auto-approve"]
GROWN = "-var=grown=true"
# It fails unless the plan is empty.
PLAN = ["plan", "-detailed-exitcode"]


def tofu(*words: str) -> None:
    subprocess.run([TOFU, *words, "-no-color"], check=True)


def tables() -> list[str]:
    return [name for name in client.list_tables()["TableNames"] if name.startswith("tofu-")]


s3 = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
s3.start()
os.environ["AWS_ENDPOINT_URL_S3"] = f"http://127.0.0.1:{s3.get_host_and_port()[1]}"
boto3.client("s3").create_bucket(Bucket="state")
client = boto3.client("dynamodb")
client.create_table(**table_of("tofu-locks", LockID="S"))

# With a mirror as the only source of providers, it asks no registry.
mirror = json.dumps(os.environ["PROVIDERS"])
Path("tofurc").write_text(f"provider_installation {{\n  filesystem_mirror {{\n    path = {mirror}\n  }}\n}}\n")
os.environ["TF_CLI_CONFIG_FILE"] = "tofurc"
shutil.copy(Path(__file__).with_name("tables.tf"), ".")
tofu("init")

first = subprocess.Popen([TOFU, *APPLY, "-no-color"])
until(lambda: len(tables()) > 1 or first.poll() is not None)
same(first.poll(), None)
kill_leader()
second = subprocess.run([TOFU, "plan", "-no-color"], capture_output=True, text=True, check=False)
assert "Error acquiring the state lock" in second.stderr and "OperationTypeApply" in second.stderr, second
Path("go-on").touch()
same(first.wait(), 0)
same(client.scan(TableName="tofu-settings", ConsistentRead=True)["Count"], 20)
tofu(*PLAN)

order = {"customer": {"S": "c"}, "number": {"N": "1"}, "state": {"S": "open"}}
client.put_item(TableName="tofu-orders", Item=order)
tofu(*APPLY, GROWN)
same(client.scan(TableName="tofu-orders", IndexName="by-state")["Items"], [order])
tofu(*PLAN, GROWN)

tofu("destroy", "-auto-approve", GROWN)
same(tables(), ["tofu-locks"])
client.delete_table(TableName="tofu-locks")
