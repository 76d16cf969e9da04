// An item as plain JSON. Numbers are converted as text, so they keep every digit.

import { ApiError } from "../api.js";

/** @import { Item } from "./dynamodb.js" */

const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;
/** The tokens of valid JSON that begin or end a value. A string takes its colon along if it is a name. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"(?:\s*:)?|[\w.+-]+|[[\]{}]/g;
/** @type {Record<string, string>} */
const TYPED = {
  "{": '{"M":{',
  "}": "}}",
  "[": '{"L":[',
  "]": "]}",
  true: '{"BOOL":true}',
  false: '{"BOOL":false}',
  null: '{"NULL":true}',
};

/**
 * @param {string} text A valid JSON object.
 * @returns {Item}
 */
export function fromPlain(text) {
  const typed = text.replace(TOKEN, (token) => {
    if (token.endsWith(":")) return token;
    if (token.startsWith('"')) return `{"S":${token}}`;
    return TYPED[token] ?? `{"N":"${token}"}`;
  });
  return JSON.parse(typed).M;
}

/**
 * @param {Record<string, any>} attribute In DynamoDB's JSON.
 * @returns {string}
 * @throws {ApiError} With the code "lossy" if `fromPlain` would read it back as another type.
 */
export function toPlain(attribute) {
  const entries = Object.entries(attribute ?? {});
  const [type, value] = entries.length === 1 ? entries[0] : [];
  if (type === "S" && typeof value === "string") return JSON.stringify(value);
  if (type === "N" && NUMBER.test(value)) return value;
  if (type === "BOOL" && typeof value === "boolean") return String(value);
  if (type === "NULL") return "null";
  if (type === "L") return `[${value.map(toPlain)}]`;
  if (type === "M") return `{${Object.keys(value).map((name) => `${JSON.stringify(name)}:${toPlain(value[name])}`)}}`;
  if (["B", "SS", "NS", "BS"].includes(type ?? "")) {
    throw new ApiError(0, "lossy", "plain JSON has no sets and no binary values, so this item needs DynamoDB’s JSON");
  }
  throw new ApiError(0, "json", "this is no attribute in DynamoDB’s JSON");
}
