// The form that says which items of a table to find: a scan or a query with filters, or a statement in PartiQL.

import { Placeholders, keyNames, typeOf } from "../data/dynamodb.js";
import { focusOn, h } from "../dom.js";
import { area, button, choice, field, switcher } from "../parts/widgets.js";

/** @import { Condition, Table } from "../data/dynamodb.js" */

/** @typedef {{operation: string, request: Record<string, unknown>}} Request */

const MODES = ["Scan", "Query", "PartiQL"];
const NO_INDEX = "(the table)";
const ON_KEYS = ["=", "<", "<=", ">", ">=", "between", "begins_with"];
const ON_ATTRIBUTES = [...ON_KEYS, "<>", "contains", "exists", "not_exists"];
const TYPES = ["S", "N", "BOOL", "B"];

/** @returns {Condition} */
const blank = () => ({ name: "", operator: "=", type: "S", value: "", upper: "" });

/** @param {Table} table */
export const indexesOf = (table) => [...(table.GlobalSecondaryIndexes ?? []), ...(table.LocalSecondaryIndexes ?? [])];

export class QueryForm {
  mode = MODES[0];
  partition = "";
  sort = blank();
  /** @type {Condition[]} */
  filters = [];

  /**
   * @param {Table} table
   * @param {string} [index]
   */
  constructor(table, index = NO_INDEX) {
    this.table = table;
    this.index = index;
    this.statement = `SELECT * FROM "${table.TableName}"`;
  }

  keys() {
    return keyNames(indexesOf(this.table).find(({ IndexName }) => IndexName === this.index) ?? this.table);
  }

  /** @returns {Request} */
  request() {
    if (this.mode === "PartiQL") return { operation: "ExecuteStatement", request: { Statement: this.statement } };
    const marks = new Placeholders();
    const all = (/** @type {string[]} */ parts) => parts.join(" AND ") || undefined;
    const onKey = (/** @type {Condition} */ key) => marks.condition(marks.name(key.name), key);
    const onPath = (/** @type {Condition} */ filter) => marks.condition(marks.path(filter.name), filter);
    const keys = this.keys()
      .map((name, at) => {
        const typed = at === 0 ? { ...blank(), value: this.partition } : this.sort;
        return { ...typed, name, type: typeOf(this.table, name) };
      })
      .filter(({ value }) => value !== "");
    const request = {
      TableName: this.table.TableName,
      IndexName: this.index === NO_INDEX ? undefined : this.index,
      KeyConditionExpression: this.mode === "Query" ? all(keys.map(onKey)) : undefined,
      FilterExpression: all(this.filters.map(onPath)),
    };
    return { operation: this.mode, request: { ...request, ...marks.fields() } };
  }

  /** @param {(() => unknown) | false} submit */
  view(submit) {
    const isStatement = this.mode === "PartiQL";
    const indexes = [NO_INDEX, ...indexesOf(this.table).map(({ IndexName }) => IndexName)];
    const add = () => {
      this.filters.push(blank());
      focusOn(`.filter:nth-child(${this.filters.length}) input`);
    };
    return h(
      "form.card.stack",
      { onsubmit: submit || (() => {}) },
      h(
        "div.row.opener",
        {},
        switcher(this.mode, MODES, (mode) => (this.mode = mode)),
        !isStatement && indexes.length > 1 && choice("Index", this.index, indexes, (index) => (this.index = index)),
      ),
      this.mode === "Query" && this.keyFields(),
      isStatement
        ? area("Statement", this.statement, (text) => (this.statement = text), { rows: 3, required: true })
        : this.filters.length > 0 && h("div.stack", {}, this.filters.map(this.filterFields, this)),
      h("div.row", {}, h("button.primary", {}, "Run"), !isStatement && button("Add a filter", add)),
    );
  }

  keyFields() {
    const [partition, sort] = this.keys().map((name) => `${name} (${typeOf(this.table, name)})`);
    return h(
      "div.row.opener",
      {},
      field(partition, this.partition, (text) => (this.partition = text), { required: true }),
      sort && [
        choice("Sort key", this.sort.operator, ON_KEYS, (operator) => (this.sort.operator = operator)),
        operands(sort, this.sort),
      ],
    );
  }

  /** @param {Condition} filter */
  filterFields(filter) {
    return h(
      "div.row.opener.filter",
      {},
      field("Attribute", filter.name, (name) => (filter.name = name), { required: true, placeholder: "info.tags[0]" }),
      choice("Condition", filter.operator, ON_ATTRIBUTES, (operator) => (filter.operator = operator)),
      !filter.operator.endsWith("exists") && [
        choice("Type", filter.type, TYPES, (type) => (filter.type = type)),
        operands("Value", filter),
      ],
      button("Remove", () => (this.filters = this.filters.filter((other) => other !== filter))),
    );
  }
}

/**
 * @param {string} label
 * @param {Condition} condition
 */
const operands = (label, condition) => [
  field(label, condition.value, (value) => (condition.value = value)),
  condition.operator === "between" && field("and", condition.upper, (upper) => (condition.upper = upper)),
];
