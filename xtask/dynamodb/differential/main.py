"""Sends seeded random requests to Torc, dynalite and moto. Wherever these two agree, Torc must too.

A seed makes two tables, works on their items, and takes further tables through their life. exceptions.toml lists where
AWS differs from both peers.
"""

import argparse
import copy
import json
import re
import sys
import time
import tomllib
from collections import Counter
from pathlib import Path

from facts import canonical, contents, observe, store, stored
from mistakes import spoil
from servers import Dynalite, Moto, PeerCrashed, Torc
from steps import Step, Steps
from values import Json, Table, Values, key_schema

STEPS = 150
LIVES = 4
SHOWN_CHARACTERS = 1_500
EXCEPTIONS = tomllib.loads(Path(__file__).with_name("exceptions.toml").read_text()).get("exception", [])


class Trial:
    def __init__(self, is_verbose: bool) -> None:
        self.is_verbose = is_verbose
        self.servers = self.torc, self.dynalite, self.moto = Torc(), Dynalite(), Moto()
        self.counts: Counter[str] = Counter()
        self.seed = 0

    def run(self, seed: int) -> None:
        self.seed, draw = seed, Values(seed)
        try:
            self.work_on_items(draw)
            for life in range(LIVES):
                self.live(draw, f"life{life}")
        except PeerCrashed:
            self.counts["seeds cut short by a crash of dynalite"] += 1
        self.drop_tables()

    def work_on_items(self, draw: Values) -> None:
        tables = []
        for name in ("first", "second"):
            table, request = draw.table(name)
            if not self.take(Step("CreateTable", request)):
                return
            self.settle(name)
            tables.append(table)
            for key in (draw.key(table) for _ in range(10)):
                self.level(draw, table, key)
        steps = Steps(draw, tables)
        for _ in range(STEPS):
            step = steps.next()
            is_alike = self.take(step)
            for table in {table.name: table for table, _ in step.written}.values():
                self.check_contents(draw, table, step, is_judged=is_alike)

    def check_contents(self, draw: Values, table: Table, step: Step, is_judged: bool) -> None:
        """Judges what a write has left. Where the servers have parted, they all get a new item."""
        torc, dynalite = contents(self.torc, table), contents(self.dynalite, table)
        # moto's scans are slow, so it is asked only for the items that matter.
        keys = {json.dumps(key) for written, key in step.written if written is table}
        keys |= {key for key in torc | dynalite if torc.get(key) != dynalite.get(key)}
        for key in sorted(keys):
            items = [torc.get(key), dynalite.get(key), canonical(stored(self.moto, table.name, json.loads(key)))]
            if is_judged:
                self.judge(step, "stored item", items)
            if not items[0] == items[1] == items[2]:
                self.level(draw, table, json.loads(key))

    def level(self, draw: Values, table: Table, key: Json) -> None:
        """Only Torc's verdict on a key is asked: a peer may hold an item under one that it should have refused."""
        item = draw.item(table, key)
        is_valid = not self.torc.ask("PutItem", {"TableName": table.name, "Item": item}).error
        for server in (self.dynalite, self.moto):
            store(server, table.name, key, item if is_valid else None)

    def live(self, draw: Values, name: str) -> None:
        table, create = draw.table(name)
        named, resource = {"TableName": name}, {"ResourceArn": f"arn:aws:dynamodb:us-east-1:000000000000:table/{name}"}
        throughput = {"ProvisionedThroughput": {"ReadCapacityUnits": draw.choice([5, 9]), "WriteCapacityUnits": 7}}
        index = {"IndexName": "added", "KeySchema": key_schema(["added"]), "Projection": {"ProjectionType": "ALL"}}
        changes = [
            throughput,
            {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "global"}}]},
            {"GlobalSecondaryIndexUpdates": [{"Update": {"IndexName": "global"} | throughput}]},
            {
                "AttributeDefinitions": [{"AttributeName": "added", "AttributeType": "S"}],
                "GlobalSecondaryIndexUpdates": [{"Create": index | ({} if "BillingMode" in create else throughput)}],
            },
        ]
        requests = [
            ("CreateTable", create),
            ("TagResource", resource | {"Tags": [{"Key": key, "Value": key * 2} for key in draw.some("abcd", 3)]}),
            ("UntagResource", resource | {"TagKeys": draw.some("abcd", 2)}),
            ("ListTagsOfResource", resource),
            ("ListTables", draw.choice([{}, {"Limit": 1}, {"ExclusiveStartTableName": "first"}])),
            ("DescribeTimeToLive", named),
            ("CreateTable", create),
            ("UpdateTable", named | draw.choice(changes)),
            ("DescribeTable", named),
            ("DeleteTable", named),
            ("GetItem", named | {"Key": draw.key(table)}),
        ]
        for operation, request in requests:
            request = copy.deepcopy(request)
            if draw.chance(0.5 if operation == "CreateTable" else 0.2):
                spoil(draw, request)
            if not self.take(Step(operation, request)):
                break
            self.settle(name)
        self.drop_tables(but=("first", "second"))

    def settle(self, name: str) -> None:
        """dynalite changes a table after it has answered."""
        for _ in range(100):
            if not re.search("(CREAT|UPDAT|DELET)ING", str(self.dynalite.ask("DescribeTable", {"TableName": name}))):
                return
            time.sleep(0.005)

    def drop_tables(self, but: tuple[str, ...] = ()) -> None:
        for server in self.servers:
            for name in set(server.ask("ListTables", {}).body["TableNames"]).difference(but):
                self.settle(name)
                server.ask("DeleteTable", {"TableName": name})
                self.settle(name)

    def take(self, step: Step) -> bool:
        """Whether all succeeded or all failed."""
        facts = [observe(server, step) for server in self.servers]
        outcomes = [fact["outcome"] for fact in facts]
        self.counts[f"requests that were {'valid' if outcomes[0] == 'success' else 'invalid'}"] += 1
        if outcomes[0] == "crash":
            self.fail(step, "outcome", facts)
        elif outcomes[1] == outcomes[2] == "crash":
            self.counts["requests on which both peers crash"] += 1
        elif outcomes[0] == outcomes[1] == outcomes[2]:
            names = set().union(*facts)
            # The text of an error of another type would be a second report of one difference.
            names -= {"message"} if facts[0].get("type") != facts[1].get("type") else set()
            for name in sorted(names):
                found = [fact.get(name) for fact in facts]
                # What dynalite does not show may be newer than it is.
                if name != "reason" and (found[1] is not None or name in ("Item", "Attributes", "LastEvaluatedKey")):
                    self.judge(step, name, found, facts if outcomes[0] == "error" else None)
            return True
        else:
            self.judge(step, "outcome", outcomes, facts)
        return False

    def judge(self, step: Step, name: str, found: list[object], shown: list[Json] | None = None) -> None:
        torc, dynalite, moto = found
        shown = shown or found
        if dynalite != moto:
            self.counts["facts on which the peers differ"] += 1
            if self.is_verbose and torc not in (dynalite, moto) and step.plain is None:
                self.show("all differ", step, name, shown)
        elif torc == dynalite:
            self.counts["facts on which all agree"] += 1
        elif listed := self.exception_for(step, name, shown):
            self.counts[f"exceptions: {listed['name']}"] += 1
        else:
            self.fail(step, name, shown)

    def exception_for(self, step: Step, name: str, shown: list[object]) -> Json | None:
        items = [stored(self.dynalite, table.name, key) for table, key in step.written]
        parts = {"request": step.request, "torc": shown[0], "peers": shown[1], "items": items}
        texts = {"fact": f"{name} of {step.operation}"} | {part: json.dumps(value) for part, value in parts.items()}
        for exception in EXCEPTIONS:
            if all(re.search(exception.get(part, ""), text) for part, text in texts.items()):
                return exception
        return None

    def fail(self, step: Step, name: str, shown: list[object]) -> None:
        self.counts["failures"] += 1
        self.show("FAILED", step, name, shown)

    def show(self, verdict: str, step: Step, name: str, shown: list[object]) -> None:
        print(f"{verdict}: {name} of {step.operation}; again with --from {self.seed} --seeds 1")
        for label, content in zip(["request", *(server.name for server in self.servers)], [step.request, *shown]):
            text = re.sub(r"(.)\1{40,}", r"\1\1\1…", json.dumps(content, ensure_ascii=False))
            print(f"  {label:8} {text[:SHOWN_CHARACTERS]}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--from", dest="first", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=40)
    parser.add_argument("--verbose", action="store_true", help="also show where all three differ")
    options = parser.parse_args()
    trial = Trial(options.verbose)
    try:
        for seed in range(options.first, options.first + options.seeds):
            trial.run(seed)
    finally:
        trial.dynalite.stop()
    for what, count in sorted(trial.counts.items()):
        print(f"{count:8} {what}")
    return int(trial.counts["failures"] > 0 or trial.counts["facts on which all agree"] == 0)


if __name__ == "__main__":
    sys.exit(main())
