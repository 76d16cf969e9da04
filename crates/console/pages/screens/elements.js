// The table of a page of a collection's elements.

import { COLLECTIONS } from "../data/collections.js";
import { table } from "../parts/table.js";
import { button, muted } from "../parts/widgets.js";
import { oneLine, percentDecode, percentEncode, timeUntil } from "../text.js";
import { toEscaped } from "../words.js";

/** @import { Collection, Row } from "../data/collections.js" */
/** @import { Column } from "../parts/table.js" */

const CHARACTERS_MAX = 80;
const FIELD_COLUMNS_MAX = 8;

/**
 * @param {{type: Collection, rows: Row[], next: string | null}} page
 * @param {(row: Row) => void} open
 */
export function elements({ type, rows, next }, open) {
  const opener = (/** @type {Row} */ row) => {
    const label = type.name ? row.name : row.value;
    return button(label.length > 0 ? oneLine(label, CHARACTERS_MAX) : muted("(empty)"), () => open(row), "plain.data");
  };
  /** @type {Column<Row>[]} */
  const columns = [[type.name || type.value, opener]];
  if (type === COLLECTIONS.stream) columns.push(...fieldColumns(rows));
  else if (type.name) columns.push([type.value, ({ value }) => oneLine(value, CHARACTERS_MAX)]);
  if (type === COLLECTIONS.zset && rows[0]?.index !== undefined) columns.unshift(["Index", ({ index }) => index]);
  if (rows.some(({ expiresAt }) => expiresAt)) {
    columns.push(["Expires in", ({ expiresAt }) => (expiresAt ? timeUntil(expiresAt) : muted("never"))]);
  }
  const ifEmpty = next !== null ? "None in this stretch, but the key goes on." : "There are none, or no more.";
  return table("Elements", rows, columns, ifEmpty, 100);
}

/**
 * A column for each of the first fields of a stream's entries, and one that counts the values that have no cell.
 * @param {Row[]} entries
 */
function fieldColumns(entries) {
  /** @type {Set<string>} Percent-encoded. */
  const names = new Set();
  /** @type {Map<Row, Map<string, Uint8Array>>} */
  const cells = new Map();
  for (const entry of entries) {
    const values = new Map();
    for (const field of entry.fields?.slice(0, FIELD_COLUMNS_MAX) ?? []) {
      if (field.name.length > CHARACTERS_MAX) continue;
      const name = percentEncode(field.name);
      if (names.size < FIELD_COLUMNS_MAX) names.add(name);
      // An entry may repeat a field.
      if (names.has(name) && !values.has(name)) values.set(name, field.value);
    }
    cells.set(entry, values);
  }
  /** @type {Column<Row>[]} */
  const columns = [...names].map((name) => [
    // The space keeps a name that ends with ">" from being taken for the title of numbers.
    `${toEscaped(percentDecode(name)).replaceAll("\n", "\\x0a")} `,
    (entry) => {
      const value = cells.get(entry)?.get(name);
      return value ? oneLine(value, CHARACTERS_MAX) : muted("–");
    },
  ]);
  const leftOut = (/** @type {Row} */ entry) => (entry.fields?.length ?? 0) - (cells.get(entry)?.size ?? 0);
  if (entries.some(leftOut)) columns.push(["", (entry) => leftOut(entry) > 0 && muted(`${leftOut(entry)} more`)]);
  return columns;
}
