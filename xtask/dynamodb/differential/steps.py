"""Random requests about items.

dynalite has neither transactions nor PartiQL. Such a step comes with plain requests that mean the same.
"""

from dataclasses import dataclass, field

from expressions import COMPARATORS, Expressions
from mistakes import spoil
from values import ATTRIBUTES, Json, Table, Values

PLAIN = {"Put": "PutItem", "Update": "UpdateItem", "Delete": "DeleteItem", "ConditionCheck": "ConditionCheck"}


@dataclass
class Step:
    operation: str
    request: Json
    # The items that it may change.
    written: list[tuple[Table, Json]] = field(default_factory=list)
    plain: list[tuple[str, Json]] | None = None
    # The order of the answer's items: "key", that of an index's attribute, or none.
    order: str | None = "key"


class Steps:
    def __init__(self, draw: Values, tables: list[Table]) -> None:
        self.draw = draw
        self.tables = tables

    def next(self) -> Step:
        draw, table = self.draw, self.draw.choice(self.tables)
        kinds = {self.write: 10, self.get: 2, self.page: 7, self.batch: 2, self.transaction: 2, self.statement: 2}
        step = draw.choices(list(kinds), list(kinds.values()))[0](table)
        if step.plain is None:
            step.request |= self.perhaps("ReturnConsumedCapacity", "TOTAL", "INDEXES", "NONE", chance=0.15)
            if draw.chance(0.3):
                spoil(draw, step.request)
        return step

    def perhaps(self, member: str, *choices: object, chance: float = 0.4) -> Json:
        return {member: self.draw.choice(choices)} if self.draw.chance(chance) else {}

    def targets(self, most: int) -> list[tuple[Table, Json]]:
        return [(table, self.draw.key(table)) for table in self.draw.choices(self.tables, k=self.draw.randint(1, most))]

    def action(self, kind: str, table: Table, key: Json, is_legacy: bool = False) -> Json:
        words = Expressions(self.draw, table)
        request = {"TableName": table.name}
        request |= {"Item": self.draw.item(table, key)} if kind == "Put" else {"Key": dict(key)}
        if kind == "Update":
            request |= (
                {"AttributeUpdates": words.legacy_updates()} if is_legacy else {"UpdateExpression": words.update()}
            )
        if kind == "ConditionCheck" or self.draw.chance(0.8 if kind == "Delete" else 0.3):
            request |= words.legacy_conditions("Expected") if is_legacy else {"ConditionExpression": words.condition()}
        return request | words.placeholders()

    def write(self, table: Table) -> Step:
        kind, key = self.draw.choice(["Put"] * 3 + ["Update"] * 6 + ["Delete"]), self.draw.key(table)
        returned = ["NONE", "ALL_OLD"] + (["ALL_NEW", "UPDATED_OLD", "UPDATED_NEW"] if kind == "Update" else [])
        request = self.action(kind, table, key, is_legacy=self.draw.chance(0.2))
        return Step(PLAIN[kind], request | self.perhaps("ReturnValues", *returned, chance=0.7), [(table, key)])

    def projection(self, words: Expressions, is_legacy: bool) -> Json:
        if self.draw.chance(0.65):
            return {}
        if is_legacy:
            return {"AttributesToGet": self.draw.some([*ATTRIBUTES, "pk"], 3)}
        return {"ProjectionExpression": words.projection()}

    def read(self, table: Table, is_legacy: bool = False) -> Json:
        words = Expressions(self.draw, table)
        return self.projection(words, is_legacy) | words.placeholders()

    def get(self, table: Table) -> Step:
        request = {"TableName": table.name, "Key": self.draw.key(table)} | self.read(table, self.draw.chance(0.2))
        return Step("GetItem", request | self.perhaps("ConsistentRead", True, False))

    def page(self, table: Table) -> Step:
        draw, words, is_legacy = self.draw, Expressions(self.draw, table), self.draw.chance(0.2)
        operation, index = draw.choice(["Query", "Query", "Scan"]), draw.choice([None, *table.indexes])
        keys = table.indexes[index] if index else table.keys
        request = {"TableName": table.name} | ({"IndexName": index} if index else {})
        request |= self.perhaps("Limit", 1, 2, 3, 100) | self.perhaps("ConsistentRead", True, False, chance=0.1)
        request |= self.projection(words, is_legacy) or self.perhaps("Select", "COUNT", "ALL_ATTRIBUTES", chance=0.2)
        if draw.chance(0.6):
            member = f"{operation}Filter"
            request |= words.legacy_conditions(member) if is_legacy else {"FilterExpression": words.condition()}
        if operation == "Scan":
            return Step(operation, request | words.placeholders(), order=None)
        if is_legacy:
            request["KeyConditions"] = words.legacy_key_conditions(keys)
        else:
            request["KeyConditionExpression"] = words.key_condition(keys)
        request |= self.perhaps("ScanIndexForward", True, False)
        if not index:
            request |= self.perhaps("ExclusiveStartKey", draw.key(table), chance=0.2)
        return Step(operation, request | words.placeholders(), order=keys[-1] if index else "key")

    def batch(self, _: Table) -> Step:
        targets, tables = self.targets(4), {}
        if self.draw.chance(0.5):
            for table, key in targets:
                tables.setdefault(table.name, {"Keys": []} | self.read(table, self.draw.chance(0.2)))["Keys"].append(
                    key
                )
            return Step("BatchGetItem", {"RequestItems": tables})
        for table, key in targets:
            put, delete = {"PutRequest": {"Item": self.draw.item(table, key)}}, {"DeleteRequest": {"Key": dict(key)}}
            tables.setdefault(table.name, []).append(self.draw.choice([put, put, delete]))
        return Step("BatchWriteItem", {"RequestItems": tables}, targets)

    def transaction(self, _: Table) -> Step:
        targets = list({(table.name, str(key)): (table, key) for table, key in self.targets(3)}.values())
        if self.draw.chance(0.3):
            gets = [{"TableName": table.name, "Key": key} | self.read(table) for table, key in targets]
            request = {"TransactItems": [{"Get": get} for get in gets]}
            return Step("TransactGetItems", request, plain=[("GetItem", get) for get in gets])
        kinds = self.draw.choices(list(PLAIN), k=len(targets))
        actions = [(kind, self.action(kind, table, key)) for kind, (table, key) in zip(kinds, targets)]
        request = {"TransactItems": [{kind: action} for kind, action in actions]}
        return Step("TransactWriteItems", request, targets, [(PLAIN[kind], action) for kind, action in actions])

    def statement(self, table: Table) -> Step:
        draw, key = self.draw, self.draw.key(table)
        where, target = " AND ".join(f"{name} = ?" for name in key), {"TableName": table.name, "Key": key}
        attribute = draw.choice(["s", "n", "n2"])
        value = draw.value(ATTRIBUTES[attribute])
        values = {"ExpressionAttributeValues": {":v": value}}
        match draw.randrange(5):
            case 0:
                item = draw.item(table, key)
                members = ", ".join(f"'{name}': ?" for name in item)
                text, parameters = f"INSERT INTO {table.name} VALUE {{{members}}}", list(item.values())
                put = {"TableName": table.name, "Item": item, "ConditionExpression": "attribute_not_exists(pk)"}
                plain = "PutItem", put
            case 1:
                text, parameters = f"UPDATE {table.name} SET {attribute} = ? WHERE {where}", [value, *key.values()]
                update = {"UpdateExpression": f"SET {attribute} = :v", "ConditionExpression": "attribute_exists(pk)"}
                plain = "UpdateItem", target | update | values
            case 2:
                text, parameters = f"DELETE FROM {table.name} WHERE {where}", list(key.values())
                plain = "DeleteItem", target
            case 3:
                text, parameters = f"SELECT * FROM {table.name} WHERE {where}", list(key.values())
                plain = "GetItem", target
            case _:
                test = f"{attribute} {draw.choice(COMPARATORS)}"
                request = {"Statement": f'SELECT * FROM "{table.name}" WHERE {test} ?', "Parameters": [value]}
                scan = {"TableName": table.name, "FilterExpression": f"{test} :v"} | values
                return Step("ExecuteStatement", request, plain=[("Scan", scan)], order=None)
        statement = {"Statement": text, "Parameters": parameters}
        requests = {
            "ExecuteStatement": statement,
            "BatchExecuteStatement": {"Statements": [statement]},
            "ExecuteTransaction": {"TransactStatements": [statement]},
        }
        operation = draw.choice(list(requests))
        return Step(operation, requests[operation], [(table, key)], [plain])
