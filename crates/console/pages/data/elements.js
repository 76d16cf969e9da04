// Reading the elements of a collection, a page at a time.

import { ApiError, asApiError } from "../api.js";
import { size } from "../text.js";
import { asJson, expiryIn, run } from "./redis.js";

/** @import { Collection, PageWanted, Row } from "./collections.js" */

/** If the elements are too long for one answer, a page has fewer. */
const SMALLER_COUNTS = [50, 5, 1];
/** A command over HTTP has at most 1,000 words. */
const FIELDS_AT_ONCE = 500;
const EXPORTED_AT_ONCE = 1000;
/** An export is held in the tab's memory. */
const EXPORTED_CHARACTERS_MAX = 64 << 20;

/**
 * @param {string} bucket
 * @param {Collection} type
 * @param {PageWanted} wanted
 * @returns {Promise<{rows: Row[], next: string | null, count: number}>} With the count that has fitted an answer.
 */
export async function readPage(bucket, type, wanted) {
  const answer = await run(bucket, [type.read(wanted)]).catch(asApiError);
  if (!(answer instanceof Error)) return { ...type.page(answer[0], wanted), count: wanted.count };
  const isTooLarge = answer.status === 413 || /^(TOOLARGE|BUSY|ERR the reply is too large)/.test(answer.message);
  const count = SMALLER_COUNTS.find((count) => count < wanted.count);
  if (!isTooLarge || count === undefined) throw answer;
  return readPage(bucket, type, { ...wanted, count });
}

/**
 * The index at which a page starts. A negative one counts from the end.
 * @param {string} bucket
 * @param {Collection} type
 * @param {PageWanted} wanted Its start is empty for the first element in its direction.
 */
export async function firstIndex(bucket, type, { key, start, isBackwards }) {
  const index = Number(start || (isBackwards ? -1 : 0));
  if (index >= 0 && !isBackwards) return index;
  const [length] = await run(bucket, [[type.length, key]]);
  return Math.max(0, index < 0 ? length + index : Math.min(index, length - 1));
}

/**
 * The fields of a hash in a consistent bucket, each with its expiry.
 * @param {string} bucket
 * @param {Uint8Array} key
 * @param {Row[]} rows
 * @returns {Promise<Row[]>}
 */
export async function withExpiries(bucket, key, rows) {
  if (rows.length === 0) return rows;
  const questions = [];
  for (let at = 0; at < rows.length; at += FIELDS_AT_ONCE) {
    const names = rows.slice(at, at + FIELDS_AT_ONCE).map(({ name }) => name);
    questions.push(["HPTTL", key, "FIELDS", names.length, ...names]);
  }
  const leftMs = (await run(bucket, questions)).flat();
  return rows.map((row, at) => ({ ...row, expiresAt: expiryIn(leftMs[at]) }));
}

/**
 * All elements as a JSON array. It is no snapshot: the key may change between pages.
 * @param {string} bucket
 * @param {Collection} type
 * @param {Uint8Array} key
 */
export async function exportElements(bucket, type, key) {
  const wanted = { key, start: "", count: EXPORTED_AT_ONCE, pattern: "" };
  const lines = [];
  let characters = 0;
  for (;;) {
    const { rows, next, count } = await readPage(bucket, type, wanted);
    for (const row of rows) {
      const line = JSON.stringify(exported(type, row));
      characters += line.length;
      lines.push(line);
    }
    if (characters > EXPORTED_CHARACTERS_MAX) {
      throw new ApiError(0, "too_large", `a download has at most ${size(EXPORTED_CHARACTERS_MAX)}; use a Redis client`);
    }
    if (next === null) return `[\n${lines.join(",\n")}\n]\n`;
    wanted.start = next;
    wanted.count = count;
  }
}

/**
 * @param {Collection} type
 * @param {Row} row
 */
function exported(type, { name, value, fields }) {
  if (fields) return { id: asJson(name), fields: fields.map((field) => [asJson(field.name), asJson(field.value)]) };
  if (!type.isNamedByUser) return asJson(value);
  return { [type.name.toLowerCase()]: asJson(name), [type.value.toLowerCase()]: asJson(value) };
}
