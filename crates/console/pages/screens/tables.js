// A DynamoDB table: its schema and indexes, and the items that a scan, a query or a statement finds.

import { bucketList, chosenBucket } from "../data/cluster.js";
import { ask, isSame, keyNames, keyOf, typeOf } from "../data/dynamodb.js";
import { mayWrite } from "../data/grants.js";
import { h } from "../dom.js";
import { Search } from "../parts/search.js";
import { table } from "../parts/table.js";
import { Task } from "../parts/task.js";
import { badge, button, card, choice, empty, heading, loaded, muted, readOnly } from "../parts/widgets.js";
import { go } from "../place.js";
import { ONCE, poll, whileShown } from "../poll.js";
import { bytesOf, oneLine, plural, size } from "../text.js";
import { ItemPanel } from "./item.js";
import { QueryForm, indexesOf } from "./query.js";

/** @import { Index, Item, Table } from "../data/dynamodb.js" */
/** @import { Bucket } from "../documents.js" */
/** @import { Column } from "../parts/table.js" */
/** @import { Request } from "./query.js" */

const FOUND_AT_ONCE = 100;
/** A filter may drop most of what a request reads. */
const FILTERED_AT_ONCE = 1000;
const ATTRIBUTES_MAX = 12;
const CHARACTERS_MAX = 80;

class Browser {
  task = new Task("form textarea");
  runs = 0;
  returned = "";

  /**
   * @param {Table} table
   * @param {string} [index]
   */
  constructor(table, index) {
    this.table = table;
    this.form = new QueryForm(table, index);
    this.panel = new ItemPanel(table, (item, now) => this.replace(item, now));
    this.asked = this.form.request();
    this.search = searchFor(this.asked);
  }

  stop() {
    this.search.stop();
  }

  /** @param {Request} asked */
  find(asked) {
    this.stop();
    [this.asked, this.search] = [asked, searchFor(asked)];
    this.runs++;
  }

  async submit() {
    const asked = this.form.request();
    const verb = /^\s*(\w*)/.exec(String(asked.request.Statement ?? "SELECT"))?.[1].toUpperCase();
    this.task.clear();
    this.returned = "";
    if (verb === "SELECT") return this.find(asked);
    // Anything else may write, and must run only once.
    const execute = async () => {
      const { Items = [] } = await ask(asked.operation, asked.request);
      this.find(this.asked);
      // The attributes that RETURNING asks for.
      this.returned = Items.length > 0 ? JSON.stringify(Items[0]) : "";
    };
    this.task.ask("Run this statement? What it changes can't be undone.", "Yes, run it", execute, "It has run.");
  }

  /**
   * Shows a change in the rows that are found already.
   * @param {Item} item
   * @param {Item | null} now
   */
  replace(item, now) {
    const { items } = this.search;
    const at = items.findIndex((row) => isSame(keyOf(this.table, row), keyOf(this.table, item)));
    this.search.items = items.toSpliced(Math.max(0, at), at < 0 ? 0 : 1, ...(now ? [now] : []));
  }

  /** False if the rows may be of another table. */
  hasOwnRows() {
    const from = /\bFROM\s+(?:"([^"]+)"|(\w+))/i.exec(String(this.asked.request.Statement));
    return this.asked.operation !== "ExecuteStatement" || (from?.[1] ?? from?.[2]) === this.table.TableName;
  }
}

/**
 * @param {Request} asked
 * @returns {Search<Item>}
 */
function searchFor({ operation, request }) {
  const isStatement = operation === "ExecuteStatement";
  const Limit = isStatement || request.FilterExpression ? FILTERED_AT_ONCE : FOUND_AT_ONCE;
  return new Search(FOUND_AT_ONCE, async (next) => {
    const page = await ask(operation, { ...request, Limit, [isStatement ? "NextToken" : "ExclusiveStartKey"]: next });
    const rest = (isStatement ? page.NextToken : page.LastEvaluatedKey) ?? null;
    return { items: page.Items, next: rest, examined: page.ScannedCount ?? page.Items.length };
  });
}

export function tables() {
  const all = bucketList().data?.tables ?? [];
  const shortNames = all.filter(({ mode }) => mode === "table").map(({ name }) => name.slice("ddb.".length));
  const chosen = chosenBucket("tables", all, shortNames.length > 0 ? `ddb.${shortNames[0]}` : "");
  const [name, index] = (chosen.replace(/^ddb\./, "") || (shortNames[0] ?? "")).split("/");
  const describe = async () => ({ json: (await ask("DescribeTable", { TableName: name })).Table, bytes: 0 });
  return h(
    "div.stack",
    {},
    heading(
      "Tables",
      "DynamoDB's tables: find items by a scan, a query or PartiQL, and change them.",
      name !== "" && choice("Table", name, shortNames, (name) => go("tables", { bucket: `ddb.${name}` })),
    ),
    loaded(bucketList(), ({ tables_error }) => {
      if (name === "") return empty(tables_error ?? "You may read no table. DynamoDB's clients create them.");
      return loaded(poll(`table ${name}`, ONCE, describe), (/** @type {Table} */ described) => {
        const browser = whileShown(`table ${name} ${index}`, () => new Browser(described, index));
        const entry = all.find((bucket) => bucket.name === `ddb.${name}`);
        // A question is about the statement as it was, so it goes when that is changed.
        const oninput = () => (browser.task.question = null);
        return [
          schema(described, entry),
          h("div", { oninput }, browser.form.view(browser.task.of(() => browser.submit()))),
          browser.task.view(),
          browser.returned && card("Returned", null, h("pre.data", { tabindex: 0 }, browser.returned)),
          browser.panel.view(),
          results(browser, entry),
        ];
      });
    }),
  );
}

/**
 * @param {Table} described
 * @param {Bucket} [entry]
 */
function schema(described, entry) {
  const { TableName, TableStatus, KeySchema, StreamSpecification: stream } = described;
  /** @type {Index} */
  const own = { IndexName: TableName, KeySchema, Projection: { ProjectionType: "ALL" }, IndexStatus: TableStatus };
  /** @type {(at: number) => (index: Index) => unknown[] | Element} */
  const key = (at) => (index) => {
    const name = keyNames(index).at(at);
    return name === undefined ? muted("–") : [oneLine(bytesOf(name)), " ", muted(typeOf(described, name))];
  };
  const kind = (/** @type {Index} */ index) =>
    index === own ? "table" : described.GlobalSecondaryIndexes?.includes(index) ? "global index" : "local index";
  /** @type {Column<Index>[]} */
  const columns = [
    ["Name", ({ IndexName }) => IndexName],
    ["Kind", kind],
    ["Partition key", key(0)],
    ["Sort key", key(1)],
    ["Projection", ({ Projection }) => Projection.ProjectionType],
    ["State", ({ IndexStatus: state = "ACTIVE" }) => badge(state === "ACTIVE" ? "good" : "info", state.toLowerCase())],
  ];
  const about = [
    entry?.items !== undefined && `${plural(entry.items, "item")}, ${size(entry.bytes ?? 0)}`,
    stream?.StreamEnabled && `stream of ${stream.StreamViewType}`,
  ];
  return card(
    "Schema",
    about.filter(Boolean).join(" · "),
    table("Schema", [own, ...indexesOf(described)], columns, ""),
  );
}

/**
 * The columns are the keys, and then the attributes that most items have.
 * @param {Browser} browser
 * @param {Bucket} [entry]
 */
function results(browser, entry) {
  const { search, panel, asked } = browser;
  const keys = browser.hasOwnRows() ? keyNames(browser.table) : [];
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const name of search.items.flatMap(Object.keys)) counts.set(name, (counts.get(name) ?? 0) + 1);
  const byUse = [...counts].sort((a, b) => b[1] - a[1]).map(([name]) => name);
  const names = [...new Set([...keys.filter((name) => counts.has(name)), ...byUse])];
  const hasKey = (/** @type {Item} */ item) => keys.length > 0 && keys.every((name) => Object.hasOwn(item, name));
  /** @type {Column<Item>[]} */
  const columns = names
    .slice(0, ATTRIBUTES_MAX)
    .map((name) => [
      `${name.slice(0, CHARACTERS_MAX)} ${keys.includes(name) ? "(key)" : ""}`,
      (item) =>
        name === keys[0] && hasKey(item)
          ? button(cell(item, name), panel.opener(item), "plain.data")
          : cell(item, name),
    ]);
  const more = names.length - ATTRIBUTES_MAX;
  const total = asked.operation === "Scan" && !asked.request.IndexName ? entry?.items : undefined;
  const bucket = `ddb.${browser.table.TableName}`;
  const isWriter = mayWrite(bucket);
  const ifEmpty = search.next === null ? "No item was found." : "None yet.";
  return card(
    "Items",
    isWriter === false ? readOnly(bucket) : isWriter && button("New item", () => panel.create(), "plain"),
    h(
      "div.stack.items",
      {},
      h("div.stack", {}, search.view("item", search.items.length, total)),
      table(`Items of search ${browser.runs + 1}`, search.items, columns, ifEmpty),
      more > 0 && h("p.muted", {}, `${plural(more, "more attribute")} not shown. Open an item to see all of it.`),
    ),
  );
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
