// The items of a DynamoDB table or global index, by Scan. They are only shown: DynamoDB's clients change them.

import { call } from "../api.js";
import { h } from "../dom.js";
import { cursorPages, table } from "../parts/table.js";
import { card, loaded, muted } from "../parts/widgets.js";
import { ONCE, poll } from "../poll.js";
import { bytesOf, oneLine, plural } from "../text.js";

/** @import { Bucket } from "../documents.js" */
/** @import { Column } from "../parts/table.js" */
/** @import { Source } from "../poll.js" */

/** @typedef {Record<string, Record<string, unknown>>} Item */

const PAGE_ITEMS = 25;
const ATTRIBUTES_MAX = 12;
const CHARACTERS_MAX = 80;

/** @param {Bucket} bucket */
export function items({ name, items: total }) {
  const { start, pager } = cursorPages(`items ${name}`);
  const [TableName, IndexName] = name.replace(/^ddb\./, "").split("/");
  const scan = { TableName, IndexName, Limit: PAGE_ITEMS, ExclusiveStartKey: start ? JSON.parse(start) : undefined };
  /** @type {Source<{Items: Item[], LastEvaluatedKey?: Item}>} */
  const source = poll(`items ${name} ${start}`, ONCE, () =>
    call("POST", "v1/dynamodb/Scan", { body: JSON.stringify(scan) }),
  );
  const describe = () => call("POST", "v1/dynamodb/DescribeTable", { body: JSON.stringify({ TableName }) });
  /** @type {Source<{Table: {KeySchema: {AttributeName: string}[]}}>} */
  const described = poll(`table ${TableName}`, ONCE, describe);
  const keys = described.data?.Table.KeySchema.map(({ AttributeName }) => AttributeName) ?? [];
  const last = source.data?.LastEvaluatedKey;
  return card(
    "Items",
    plural(total ?? 0, "item"),
    loaded(source, ({ Items }) =>
      itemTable(Items, keys, start === "" ? "The table is empty." : "There are no more items."),
    ),
    pager(last ? JSON.stringify(last) : null),
  );
}

/**
 * The columns are the keys, and then the attributes that most items have.
 * @param {Item[]} all
 * @param {string[]} keys
 * @param {string} ifEmpty
 */
function itemTable(all, keys, ifEmpty) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const name of all.flatMap(Object.keys)) counts.set(name, (counts.get(name) ?? 0) + 1);
  const names = [...new Set([...keys, ...[...counts].sort((a, b) => b[1] - a[1]).map(([name]) => name)])];
  /** @type {Column<Item>[]} */
  const columns = names
    .slice(0, ATTRIBUTES_MAX)
    .map((name) => [
      `${name.slice(0, CHARACTERS_MAX)} ${keys.includes(name) ? "(key)" : ""}`,
      (item) => cell(item, name),
    ]);
  const more = names.length - ATTRIBUTES_MAX;
  return [
    table("Items", all, columns, ifEmpty),
    more > 0 && h("p.muted", {}, `${plural(more, "more attribute")} not shown.`),
  ];
}

/**
 * @param {Item} item
 * @param {string} name
 */
function cell(item, name) {
  if (!Object.hasOwn(item, name)) return muted("–");
  const [[type, value]] = Object.entries(item[name]);
  const text = typeof value === "string" ? value : JSON.stringify(value);
  return [h("small.muted", {}, type), " ", oneLine(bytesOf(text.slice(0, 4 * CHARACTERS_MAX)), CHARACTERS_MAX)];
}
