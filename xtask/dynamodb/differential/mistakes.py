"""Makes one mistake in a request. The result is mostly invalid; the peers say whether it is."""

import re
from collections.abc import Iterator
from typing import Any

from values import TYPES, Json, Values

TOKENS = ["(", ")", ",", "AND", "NOT", "=", "<>", "+", ".", "[", "SET", "ADD", "size", "name", "#no", ":no", "$", "1"]
STRANGERS = {
    "ExpressionAttributeNames": [{}, {"#unused": "a"}, {"bare": "a"}],
    "ExpressionAttributeValues": [{}, {":unused": {"S": "a"}}, {"bare": {"S": "a"}}],
    "AttributesToGet": [[], ["s"], ["s", "s"]],
    "Expected": [{"s": {"Exists": True}}, {"s": {"Exists": False}}],
    "ConditionExpression": ["", "attribute_exists(s)"],
    "ProjectionExpression": ["", "m, m.x", "l[0], l.x"],
    "ReturnValues": ["ALL_NEW", "UPDATED_OLD", "SOME"],
    "ReturnConsumedCapacity": ["SOME"],
    "Select": ["COUNT", "SPECIFIC_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES", "ALL_ATTRIBUTES"],
    "IndexName": ["absent", "x"],
    "ConsistentRead": [True],
    "Limit": [0, -1],
    "Segment": [0, 9],
    "ExclusiveStartKey": [{}, {"other": {"S": "a"}}],
}


def places(node: Any) -> Iterator[tuple[Any, Any]]:
    """Each container with each of its keys. A typed value is not taken apart."""
    for key in list(node) if isinstance(node, dict) else range(len(node)):
        yield node, key
        if isinstance(node[key], dict | list) and not is_value(node[key]):
            yield from places(node[key])


def is_value(node: Any) -> bool:
    return isinstance(node, dict) and len(node) == 1 and next(iter(node)) in TYPES


def spoil(draw: Values, request: Json) -> None:
    everywhere = list(places(request))
    expressions = [(parent, key) for parent, key in everywhere if str(key).endswith("Expression")]
    if expressions and draw.chance(0.35):
        parent, key = draw.choice(expressions)
        parent[key] = misspelled(draw, parent[key])
        return
    if not everywhere or draw.chance(0.25):
        member = draw.choice(list(STRANGERS))
        request[member] = draw.choice(STRANGERS[member])
        return
    parent, key = draw.choice(everywhere)
    old = parent[key]
    if draw.chance(0.3):
        del parent[key]
    elif is_value(old):
        parent[key] = draw.invalid_value() if draw.chance(0.6) else draw.value()
    elif isinstance(old, list):
        parent[key] = draw.choice([[], old + old[:1], old * 26, old[::-1]])
    elif isinstance(old, dict):
        parent[key] = draw.choice([{}, old | {"other": {"S": "a"}}])
    elif isinstance(old, str):
        parent[key] = draw.choice(["", "x", "absent", "a b!", "x" * 256, 1])
    else:
        parent[key] = draw.choice([0, -1, 1_000_001, "x"])


def misspelled(draw: Values, expression: str) -> str:
    tokens = re.findall(r"[#:]?\w+|<>|<=|>=|\S", expression)
    at = draw.randrange(len(tokens))
    token = draw.choice(TOKENS)
    tokens[at : at + 1] = draw.choice([[], [token], [tokens[at], token], [tokens[at]] * 2, [tokens[at].upper()]])
    return " ".join(tokens)
