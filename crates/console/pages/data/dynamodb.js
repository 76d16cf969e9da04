// DynamoDB's operations on a table. Items stay in DynamoDB's JSON, whose numbers are strings and so keep every digit.
// Each change has a condition on what the user has seen.

import { ApiError, call } from "../api.js";
import { conflict } from "./redis.js";

/** @typedef {Record<string, Record<string, unknown>>} Item */
/** @typedef {{AttributeName: string, KeyType: string}[]} KeySchema */

/**
 * @typedef {object} Index
 * @property {string} IndexName
 * @property {KeySchema} KeySchema
 * @property {{ProjectionType: string}} Projection
 * @property {string} [IndexStatus]
 */

/**
 * @typedef {object} Table
 * @property {string} TableName
 * @property {string} TableStatus
 * @property {KeySchema} KeySchema
 * @property {{AttributeName: string, AttributeType: string}[]} AttributeDefinitions
 * @property {Index[]} [GlobalSecondaryIndexes]
 * @property {Index[]} [LocalSecondaryIndexes]
 * @property {{StreamEnabled: boolean, StreamViewType: string}} [StreamSpecification]
 */

/** @typedef {{name: string, operator: string, type: string, value: string, upper: string}} Condition */

/** An expression may have 300 operators. */
const COMPARED_MAX = 100;
/** A name in a path: bare, or in double quotes as in PartiQL. */
const NAME = String.raw`(?:"(?:[^"]|"")+"|[^."[\]]+)`;
const PATH = new RegExp(String.raw`^${NAME}(?:\.${NAME}|\[\d+\])*$`);

/**
 * @param {string} operation
 * @param {object} request
 */
export async function ask(operation, request) {
  try {
    return (await call("POST", `v1/dynamodb/${operation}`, { body: JSON.stringify(request) })).json;
  } catch (error) {
    if (error instanceof ApiError && error.code === "AccessDeniedException") error.status = 403;
    throw error;
  }
}

/** The placeholders of one request's expressions. No name or value of the user becomes a part of their text. */
export class Placeholders {
  /** @type {Record<string, string>} */
  names = {};
  /** @type {Record<string, unknown>} */
  values = {};

  /** @param {string} name */
  name(name) {
    const mark = `#${Object.keys(this.names).length}`;
    this.names[mark] = name;
    return mark;
  }

  /** @param {unknown} value */
  value(value) {
    const mark = `:${Object.keys(this.values).length}`;
    this.values[mark] = value;
    return mark;
  }

  /**
   * A nested attribute, as in `info.tags[0]` or `"a.b".c`. Text that is no such path is one name.
   * @param {string} text
   */
  path(text) {
    if (!PATH.test(text)) return this.name(text);
    return text.replace(new RegExp(`\\[\\d+\\]|${NAME}`, "g"), (part) => {
      if (part.startsWith("[")) return part;
      return this.name(part.startsWith('"') ? part.slice(1, -1).replaceAll('""', '"') : part);
    });
  }

  /**
   * @param {string} path The placeholders of the attribute.
   * @param {Condition} condition
   */
  condition(path, { operator, type, value, upper }) {
    if (operator === "exists" || operator === "not_exists") return `attribute_${operator}(${path})`;
    if (type === "BOOL" && !["true", "false"].includes(value)) throw new ApiError(0, "type", "a BOOL is true or false");
    const mark = (/** @type {string} */ text) => this.value({ [type]: type === "BOOL" ? text === "true" : text });
    if (operator === "between") return `${path} BETWEEN ${mark(value)} AND ${mark(upper)}`;
    return /^\w/.test(operator) ? `${operator}(${path}, ${mark(value)})` : `${path} ${operator} ${mark(value)}`;
  }

  /**
   * The condition that an attribute is as it was.
   * @param {Item} old
   * @param {string} name
   */
  unchanged(old, name) {
    const path = this.name(name);
    return Object.hasOwn(old, name) ? `${path} = ${this.value(old[name])}` : `attribute_not_exists(${path})`;
  }

  /** DynamoDB refuses empty maps. */
  fields() {
    const unlessEmpty = (/** @type {object} */ map) => (Object.keys(map).length > 0 ? map : undefined);
    return { ExpressionAttributeNames: unlessEmpty(this.names), ExpressionAttributeValues: unlessEmpty(this.values) };
  }
}

/** @param {{KeySchema: KeySchema}} keyed */
export const keyNames = ({ KeySchema }) => KeySchema.map(({ AttributeName }) => AttributeName);

/**
 * @param {Table} table
 * @param {string} name
 */
export const typeOf = (table, name) =>
  table.AttributeDefinitions.find(({ AttributeName }) => AttributeName === name)?.AttributeType ?? "S";

/**
 * @param {Table} table
 * @param {Item} item
 */
export const keyOf = (table, item) => Object.fromEntries(keyNames(table).map((name) => [name, item[name]]));

/** @type {(a: unknown, b: unknown) => boolean} */
export const isSame = (a, b) => JSON.stringify(a) === JSON.stringify(b);

/**
 * @param {Table} table
 * @param {Item} item It needs only its key.
 * @returns {Promise<Item | undefined>}
 */
export async function getItem(table, item) {
  return (await ask("GetItem", { TableName: table.TableName, Key: keyOf(table, item), ConsistentRead: true })).Item;
}

/**
 * @param {string} operation
 * @param {object} request
 * @param {() => ApiError} refusal The error if the condition fails.
 */
function askIf(operation, request, refusal) {
  return ask(operation, request).catch((error) => {
    throw error.code === "ConditionalCheckFailedException" ? refusal() : error;
  });
}

/**
 * @param {Table} table
 * @param {Item} Item
 */
export async function createItem(table, Item) {
  const marks = new Placeholders();
  const ConditionExpression = marks.unchanged({}, keyNames(table)[0]);
  const exists = () => new ApiError(412, "exists", "an item with this key exists, so nothing was written");
  await askIf("PutItem", { TableName: table.TableName, Item, ConditionExpression, ...marks.fields() }, exists);
}

/**
 * Writes only the attributes that differ, so what others have done to the rest stays.
 * @param {Table} table
 * @param {Item} old
 * @param {Item} item
 */
export async function updateItem(table, old, item) {
  if (!isSame(keyOf(table, old), keyOf(table, item))) {
    throw new ApiError(0, "key", "the key of an item can't change; create a new item, and delete this one");
  }
  const set = Object.keys(item).filter((name) => !Object.hasOwn(old, name) || !isSame(old[name], item[name]));
  const removed = Object.keys(old).filter((name) => !Object.hasOwn(item, name));
  if (set.length + removed.length === 0) return;
  const marks = new Placeholders();
  const clauses = [
    set.length > 0 && `SET ${set.map((name) => `${marks.name(name)} = ${marks.value(item[name])}`)}`,
    removed.length > 0 && `REMOVE ${removed.map((name) => marks.name(name))}`,
  ];
  const conditions = [keyNames(table)[0], ...set, ...removed].map((name) => marks.unchanged(old, name));
  const expressions = {
    UpdateExpression: clauses.filter(Boolean).join(" "),
    ConditionExpression: conditions.join(" AND "),
  };
  const request = { TableName: table.TableName, Key: keyOf(table, old), ...expressions, ...marks.fields() };
  await askIf("UpdateItem", request, conflict);
}

/**
 * No condition can say that an item has no further attributes, so it is also read once more.
 * @param {Table} table
 * @param {Item} old
 */
export async function deleteItem(table, old) {
  if (!isSame(await getItem(table, old), old)) throw conflict();
  const marks = new Placeholders();
  const conditions = Object.keys(old)
    .slice(0, COMPARED_MAX)
    .map((name) => marks.unchanged(old, name));
  const request = { TableName: table.TableName, Key: keyOf(table, old), ConditionExpression: conditions.join(" AND ") };
  await askIf("DeleteItem", { ...request, ...marks.fields() }, conflict);
}
