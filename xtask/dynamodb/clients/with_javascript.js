// The SDK for JavaScript and its document client: a counter, conditional puts and transfers through the kill.

const assert = require("node:assert/strict");
const { DynamoDB, waitUntilTableExists } = require("@aws-sdk/client-dynamodb");
const { DynamoDBDocument, paginateQuery } = require("@aws-sdk/lib-dynamodb");

const COUNT = 240;
const TableName = "javascript";
const plain = new DynamoDB();
const client = DynamoDBDocument.from(plain);

const add = (pk, amount) => ({
  TableName,
  Key: { pk, sk: 0 },
  UpdateExpression: "ADD n :amount",
  ExpressionAttributeValues: { ":amount": amount },
});
const putNew = (Item) => client.put({ TableName, Item, ConditionExpression: "attribute_not_exists(pk)" });
const read = async (pk, sk) => (await client.get({ TableName, Key: { pk, sk }, ConsistentRead: true })).Item;

let started = 0;
async function work() {
  while (started < COUNT) {
    if (++started === COUNT / 3) process.kill(Number(process.env.LEADER_PID), "SIGKILL");
    const ticket = (await client.update({ ...add("counter", 1), ReturnValues: "ALL_NEW" })).Attributes.n;
    const order = { pk: "orders", sk: ticket, tags: new Set(["x", "y"]), lines: [{ note: "é", gift: null }] };
    await putNew(order);
    assert.deepEqual(await read("orders", ticket), order);
    await client.transactWrite({ TransactItems: [{ Update: add("from", -2) }, { Update: add("to", 2) }] });
  }
}

async function main() {
  await plain.createTable({
    TableName,
    BillingMode: "PAY_PER_REQUEST",
    AttributeDefinitions: [
      { AttributeName: "pk", AttributeType: "S" },
      { AttributeName: "sk", AttributeType: "N" },
    ],
    KeySchema: [
      { AttributeName: "pk", KeyType: "HASH" },
      { AttributeName: "sk", KeyType: "RANGE" },
    ],
  });
  await waitUntilTableExists({ client: plain, maxWaitTime: 60 }, { TableName });
  await Promise.all(Array.from({ length: 8 }, work));

  const totals = await Promise.all(["counter", "from", "to"].map(async (pk) => (await read(pk, 0)).n));
  assert.deepEqual(totals, [COUNT, -2 * COUNT, 2 * COUNT]);
  const tickets = [];
  const query = { TableName, KeyConditionExpression: "pk = :pk", ExpressionAttributeValues: { ":pk": "orders" } };
  for await (const page of paginateQuery({ client, pageSize: 50 }, query)) {
    tickets.push(...page.Items.map((item) => item.sk));
  }
  assert.deepEqual(tickets, Array.from({ length: COUNT }, (_, number) => number + 1));
  await assert.rejects(putNew({ pk: "orders", sk: 1 }), { name: "ConditionalCheckFailedException" });
  await plain.deleteTable({ TableName });
}

main();
