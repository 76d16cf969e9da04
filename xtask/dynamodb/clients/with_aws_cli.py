"""The AWS CLI: its commands, waiters and pages, and a counter through the kill."""

import json
import os
import subprocess
from typing import Any

from cluster import same, table_of, together

COUNT = 9
TABLE = ["--table-name", "cli"]
COUNTER = ["--key", '{"pk": {"S": "counter"}, "sk": {"N": "0"}}']


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([os.environ["CLI"], *words], capture_output=True, text=True, check=False)


def aws(*words: str) -> Any:
    done = run("dynamodb", *words)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout or "null")


def count(_: int) -> int:
    add = ["--update-expression", "ADD n :one", "--expression-attribute-values", '{":one": {"N": "1"}}']
    return int(aws("update-item", *TABLE, *COUNTER, *add, "--return-values", "UPDATED_NEW")["Attributes"]["n"]["N"])


aws("create-table", "--cli-input-json", json.dumps(table_of("cli", pk="S", sk="N")))
aws("wait", "table-exists", *TABLE)
rows = [{"PutRequest": {"Item": {"pk": {"S": "rows"}, "sk": {"N": str(number)}}}} for number in range(25)]
same(aws("batch-write-item", "--request-items", json.dumps({"cli": rows})), {"UnprocessedItems": {}})

same(sorted(together(COUNT, count, threads=3)), list(range(1, COUNT + 1)))

same(aws("get-item", *TABLE, *COUNTER, "--consistent-read")["Item"]["n"], {"N": str(COUNT)})
same(aws("scan", *TABLE, "--page-size", "4")["Count"], len(rows) + 1)
selected = run("ddb", "select", "cli", "--key-condition", 'pk = "rows" AND sk BETWEEN 3 AND 7')
assert "Count: 5" in selected.stdout, selected
refused = run("dynamodb", "delete-item", *TABLE, *COUNTER, "--condition-expression", "attribute_not_exists(n)")
assert refused.returncode != 0 and "(ConditionalCheckFailedException)" in refused.stderr, refused
aws("delete-table", *TABLE)
aws("wait", "table-not-exists", *TABLE)
