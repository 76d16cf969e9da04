"""Random tables, keys, values and items. All come from small sets, so that conditions hold as often as they fail."""

import base64
import copy
from dataclasses import dataclass
from random import Random
from typing import Any

Json = dict[str, Any]

SCALARS = {
    "S": ["a", "ab", "abc", "b", "B", "z", "é", "a b", "10", "9"],
    "N": ["0", "1", "2", "3", "-1", "10", "1.5", "-0.25", "100", "0.001", "123456789012345678901"],
    "B": [base64.b64encode(data).decode() for data in [b"a", b"ab", b"b", b"\0", b"\0\1", b"\x7f", b"\xff"]],
}
ODD_NUMBERS = ["1.0", "01", "1e2", "-0", "1E-130", "9.9E125", "9" * 38, "+1", ".5", "5."]
TYPES = ["S", "N", "B", "BOOL", "NULL", "SS", "NS", "BS", "L", "M"]
# The attributes of items, and the type that each mostly has.
ATTRIBUTES = {"s": "S", "n": "N", "n2": "N", "b": "B", "flag": "BOOL", "ss": "SS", "ns": "NS", "l": "L", "m": "M"}
INVALID_VALUES = [
    {},
    {"S": "a", "N": "1"},
    {"NULL": False},
    {"SS": []},
    {"NS": []},
    {"BS": []},
    {"SS": ["a", "a"]},
    {"NS": ["1", "1.0"]},
    {"N": ""},
    {"N": "one"},
    {"N": "1e126"},
    {"N": "1e-131"},
    {"N": "1" * 39},
    {"B": "a"},
    {"S": 1},
    {"L": [{"SS": []}]},
    {"M": {"a": {"N": "x"}}},
    {"S": ""},
    {"B": ""},
    {"S": "x" * 2049},
    {"S": "x" * 410_000},
]


@dataclass
class Table:
    name: str
    # The type of each attribute that is a key of the table or of an index.
    types: dict[str, str]
    keys: list[str]
    indexes: dict[str, list[str]]


def key_schema(keys: list[str]) -> list[Json]:
    return [{"AttributeName": key, "KeyType": kind} for key, kind in zip(keys, ["HASH", "RANGE"])]


class Values(Random):
    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def some(self, population: Any, most: int, least: int = 1) -> list[Any]:
        population = list(population)
        return self.sample(population, self.randint(least, min(most, len(population))))

    def value(self, kind: str | None = None, depth: int = 0) -> Json:
        kind = kind or self.choice(TYPES if depth < 2 else TYPES[:-2])
        match kind:
            case "N" if self.chance(0.02):
                return {kind: self.choice(ODD_NUMBERS)}
            case "S" | "N" | "B":
                return {kind: self.choice(SCALARS[kind])}
            case "SS" | "NS" | "BS":
                return {kind: self.some(SCALARS[kind[0]][:4], 3)}
            case "L":
                return {kind: [self.value(depth=depth + 1) for _ in range(self.randint(0, 3))]}
            case "M":
                return {kind: {name: self.value(depth=depth + 1) for name in self.some("xyz", 3, least=0)}}
        return {kind: kind == "NULL" or self.chance(0.5)}

    def invalid_value(self) -> Json:
        return copy.deepcopy(self.choice(INVALID_VALUES))

    def value_for(self, table: Table, attribute: str) -> Json:
        usual = table.types.get(attribute) or ATTRIBUTES.get(attribute)
        return self.value(usual if self.chance(0.93) else None)

    def key_part(self, table: Table, attribute: str) -> Json:
        kind = table.types[attribute]
        is_partition = attribute == "gk" or (attribute == "pk" and "sk" in table.keys)
        return {kind: self.choice(SCALARS[kind][: 2 if is_partition else 6])}

    def key(self, table: Table) -> Json:
        return {attribute: self.key_part(table, attribute) for attribute in table.keys}

    def item(self, table: Table, key: Json) -> Json:
        item = {name: self.value_for(table, name) for name in ATTRIBUTES if self.chance(0.75)}
        indexed = {name: self.key_part(table, name) for name in table.types if self.chance(0.8)}
        return item | indexed | copy.deepcopy(key)

    def table(self, name: str) -> tuple[Table, Json]:
        """With the request that creates it."""
        keys = ["pk", "sk"] if self.chance(0.8) else ["pk"]
        indexes = {}
        if "sk" in keys and self.chance(0.6):
            indexes["local"] = ["pk", "lk"]
        if self.chance(0.7):
            indexes["global"] = self.choice([["gk"], ["gk", "gs"], ["gk", keys[-1]]])
        used = dict.fromkeys(keys + [key for index in indexes.values() for key in index])
        table = Table(name, {key: self.choice("SSNB") for key in used}, keys, indexes)
        throughput = {"ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 7}}
        is_provisioned = self.chance(0.5)
        request = {
            "TableName": name,
            "AttributeDefinitions": [{"AttributeName": key, "AttributeType": table.types[key]} for key in used],
            "KeySchema": key_schema(keys),
            **(throughput if is_provisioned else {"BillingMode": "PAY_PER_REQUEST"}),
        }
        for index, index_keys in indexes.items():
            projection = {"ProjectionType": self.choice(["ALL", "ALL", "KEYS_ONLY", "INCLUDE"])}
            if projection["ProjectionType"] == "INCLUDE":
                projection["NonKeyAttributes"] = self.some(ATTRIBUTES, 3)
            definition = {"IndexName": index, "KeySchema": key_schema(index_keys), "Projection": projection}
            if index == "global" and is_provisioned:
                definition |= copy.deepcopy(throughput)
            request[f"{index.title()}SecondaryIndexes"] = [definition]
        return table, request
