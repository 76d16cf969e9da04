"""boto3: a counter, conditional puts and transfers go on through the kill, and each counts once."""

from decimal import Decimal

import boto3
from boto3.dynamodb.conditions import Attr, Key

from cluster import same, table_of, together

COUNT = 240
ACCOUNTS = ["a", "b", "c"]

resource = boto3.resource("dynamodb")
table = resource.create_table(**table_of("boto3", pk="S", sk="N"))
table.wait_until_exists()
# Unlike the table, its client may be shared by threads.
client = table.meta.client
with table.batch_writer() as batch:
    for name in ACCOUNTS:
        batch.put_item({"pk": name, "sk": 0, "balance": Decimal("1000.10")})


def add(account: str, attribute: str, amount: Decimal) -> dict[str, object]:
    return {
        "TableName": table.name,
        "Key": {"pk": account, "sk": 0},
        "UpdateExpression": f"ADD {attribute} :amount",
        "ExpressionAttributeValues": {":amount": amount},
    }


def work(number: int) -> Decimal:
    ticket = client.update_item(**add("counter", "n", Decimal(1)), ReturnValues="ALL_NEW")["Attributes"]["n"]
    # A put that was applied again would fail its own condition.
    order = {"pk": "orders", "sk": ticket, "tags": {"x", "y"}, "data": b"\0\xff"}
    client.put_item(TableName=table.name, Item=order, ConditionExpression="attribute_not_exists(pk)")
    read = client.get_item(TableName=table.name, Key={"pk": "orders", "sk": ticket}, ConsistentRead=True)
    same(read["Item"], order)
    moves = [add("a", "balance", Decimal("-0.01")), add(ACCOUNTS[1 + number % 2], "balance", Decimal("0.01"))]
    client.transact_write_items(TransactItems=[{"Update": move} for move in moves])
    return ticket


tickets = list(range(1, COUNT + 1))
same(sorted(together(COUNT, work)), tickets)

gets = [{"Get": {"TableName": table.name, "Key": {"pk": name, "sk": 0}}} for name in ACCOUNTS]
balances = [found["Item"]["balance"] for found in client.transact_get_items(TransactItems=gets)["Responses"]]
same(balances, [Decimal("997.7"), Decimal("1001.3"), Decimal("1001.3")])

pages = client.get_paginator("query").paginate(
    TableName=table.name, KeyConditionExpression=Key("pk").eq("orders"), ScanIndexForward=False, Limit=50
)
same([item["sk"] for page in pages for item in page["Items"]], tickets[::-1])
same(table.scan(FilterExpression=Attr("tags").contains("x"), Select="COUNT")["Count"], COUNT)
statement = {"Statement": "SELECT n FROM boto3 WHERE pk = ? AND sk = 0", "Parameters": ["counter"]}
same(client.execute_statement(**statement)["Items"], [{"n": COUNT}])

try:
    table.delete_item(Key={"pk": "counter", "sk": 0}, ConditionExpression=Attr("n").lt(COUNT))
    raise AssertionError("a false condition has held")
except client.exceptions.ConditionalCheckFailedException:
    pass
table.delete()
table.wait_until_not_exists()
