"""What a server does with a step, as named facts. Each is compared alone: peers often agree on only some of them.

What DynamoDB leaves open is taken out: the order of sets, scans and batches, and so the places where such pages end.
"""

import json
import re
from typing import Any

from servers import Answer, Dynalite, Server
from steps import Step
from values import Json, Table

UNORDERED = {"SS", "NS", "BS", "Tags", "AttributeDefinitions", "NonKeyAttributes", "GlobalSecondaryIndexes"}
# Times, ids and counts that may lag. Torc's tables and indexes are ACTIVE at once, on purpose.
UNSTABLE = ("DateTime", "TableId", "Status", "ItemCount", "SizeBytes", "Backfilling", "SizeEstimateRangeGB")
# AWS puts this before more of its texts than it did when dynalite recorded them.
ONE = "1 validation error detected: "
PAGES_MAX = 50


def canonical(node: Any, name: str = "") -> Any:
    if isinstance(node, dict):
        return {key: canonical(node[key], key) for key in sorted(node) if not key.endswith(UNSTABLE)}
    if isinstance(node, list):
        elements = [canonical(element) for element in node]
        return sorted(elements, key=json.dumps) if name in UNORDERED else elements
    return node


def as_set(elements: list[Any]) -> list[Any]:
    return sorted(canonical(elements), key=json.dumps)


def observe(server: Server, step: Step) -> Json:
    if step.plain is not None:
        return of_plain(server, step) if isinstance(server, Dynalite) else of_compound(server, step)
    answer = server.ask(step.operation, step.request)
    if answer.error:
        return of_error(answer)
    body = answer.body
    if step.operation in ("Query", "Scan") and (step.order != "key" or "IndexName" in step.request):
        body = all_pages(server, step, body)
    elif step.operation == "BatchGetItem":
        body["Responses"] = {table: as_set(items) for table, items in body["Responses"].items()}
    if isinstance(body.get("ConsumedCapacity"), list):
        body["ConsumedCapacity"] = as_set(body["ConsumedCapacity"])
    for description in ("Table", "TableDescription"):
        body |= body.pop(description, {})
    return {"outcome": "success"} | canonical(body)


def of_error(answer: Answer) -> Json:
    message = answer.body.get("message", answer.body.get("Message")) or ""
    # moto names its own exceptions as the reasons of a cancelled transaction.
    has_crashed = answer.status >= 500 or re.search(r"[\[ ](Value|Type|Key|Attribute|Index)Error[,\]]", message)
    return {"outcome": "crash" if has_crashed else "error", "type": answer.error, "message": message.removeprefix(ONE)}


def all_pages(server: Server, step: Step, page: Json) -> Json:
    pages = [page]
    while (start := pages[-1].get("LastEvaluatedKey")) and len(pages) < PAGES_MAX:
        pages.append(server.ask(step.operation, step.request | {"ExclusiveStartKey": start}).body)
    items = [item for page in pages for item in page.get("Items", [])]
    whole = {count: sum(page.get(count, 0) for page in pages) for count in ("Count", "ScannedCount")}
    whole |= {"Items": as_set(items), "start key": sorted(page.get("LastEvaluatedKey", {}))}
    if len(pages) == 1 and "ConsumedCapacity" in page:
        whole["ConsumedCapacity"] = page["ConsumedCapacity"]
    if "Segment" in step.request or "ExclusiveStartKey" in step.request:
        return {}
    return whole | {"order": [item.get(step.order) for item in items] if step.order else None}


def of_compound(server: Server, step: Step) -> Json:
    """A transaction or a statement, reduced to what plain requests can tell too."""
    answer = server.ask(step.operation, step.request)
    responses = answer.body.get("Responses", [])
    if answer.error or any("Error" in response for response in responses):
        return of_error(answer)
    items = answer.body.get("Items") or [response["Item"] for response in responses if response.get("Item")]
    return {"outcome": "success", "Items": canonical(items) if step.order else as_set(items)}


def of_plain(server: Server, step: Step) -> Json:
    """Sends the plain requests in turn, and undoes them all if one fails."""
    before = [stored(server, table.name, key) for table, key in step.written]
    items = []
    for operation, request in step.plain:
        if operation == "ConditionCheck":
            item = stored(server, request["TableName"], request["Key"])
            answer = server.ask("DeleteItem", request)
            store(server, request["TableName"], request["Key"], item)
        else:
            answer = server.ask(operation, request)
        if answer.error:
            for (table, key), item in zip(step.written, before):
                store(server, table.name, key, item)
            # A plain request words its error in its own way, so only the outcome can be compared.
            return {"outcome": "error", "reason": answer.body.get("message")}
        items += answer.body.get("Items") or ([answer.body["Item"]] if answer.body.get("Item") else [])
    return {"outcome": "success", "Items": canonical(items) if step.order else as_set(items)}


def contents(server: Server, table: Table) -> Json:
    """Each item under the JSON of its key."""
    items = canonical(server.ask("Scan", {"TableName": table.name, "ConsistentRead": True}).body["Items"])
    return {json.dumps({name: item[name] for name in table.keys}): item for item in items}


def stored(server: Server, table: str, key: Json) -> Json | None:
    return server.ask("GetItem", {"TableName": table, "Key": key, "ConsistentRead": True}).body.get("Item")


def store(server: Server, table: str, key: Json, item: Json | None) -> None:
    operation, request = ("PutItem", {"Item": item}) if item else ("DeleteItem", {"Key": key})
    server.ask(operation, {"TableName": table} | request)
