// Tables, a page at a time. Cells are made only for the rows that are shown, so only those rows' nodes are asked.

import { h } from "../dom.js";
import { count } from "../text.js";
import { button, empty, muted } from "./widgets.js";

/** @import { Child } from "../dom.js" */

/**
 * A title, and how to make a cell. A title that ends with ">" is that of numbers, which stand at the right.
 * @template T
 * @typedef {[string, (row: T) => Child]} Column
 */

/** @type {Map<string, number>} */
const pages = new Map();

/**
 * @template T
 * @param {string} name Each name remembers its page.
 * @param {T[]} rows
 * @param {number} size
 * @returns {{shown: T[], pager: Child}}
 */
export function paged(name, rows, size) {
  const last = Math.max(0, Math.ceil(rows.length / size) - 1);
  const page = Math.min(pages.get(name) ?? 0, last);
  pages.set(name, page);
  const [first, end] = [page * size, Math.min(rows.length, (page + 1) * size)];
  const pager =
    last > 0 &&
    h(
      "div.pager",
      {},
      muted(`${count(first + 1)}–${count(end)} of ${count(rows.length)}`),
      button("Previous", page > 0 && (() => pages.set(name, page - 1))),
      button("Next", page < last && (() => pages.set(name, page + 1))),
    );
  return { shown: rows.slice(first, end), pager };
}

/**
 * @template T
 * @param {string} name
 * @param {T[]} rows
 * @param {Column<T>[]} columns
 * @param {string} ifEmpty
 * @param {number} [size]
 */
export function table(name, rows, columns, ifEmpty, size = 25) {
  if (rows.length === 0) return empty(ifEmpty);
  const { shown, pager } = paged(name, rows, size);
  const kind = (/** @type {string} */ title) => (title.endsWith(">") ? "number" : "");
  const head = columns.map(([title]) => h(`th.${kind(title)}`, { scope: "col" }, title.replace(/>$/, "")));
  const body = shown.map((row) =>
    h(
      "tr",
      {},
      columns.map(([title, cell]) => h(`td.${kind(title)}`, {}, cell(row))),
    ),
  );
  return h(
    "div",
    {},
    h(
      "div.scroll",
      { tabindex: 0, role: "region", "aria-label": name },
      h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)),
    ),
    pager,
  );
}

/** @type {Map<string, string[]>} */
const cursors = new Map();

/**
 * Pages of a list whose length only the cluster knows. Each page names the start of the next.
 * @param {string} name
 */
export function cursorPages(name) {
  const starts = cursors.get(name) ?? [];
  cursors.set(name, starts);
  const pager = (/** @type {string | null} */ next) =>
    (starts.length > 0 || next !== null) &&
    h(
      "div.pager",
      {},
      muted(`Page ${count(starts.length + 1)}`),
      button("Previous", starts.length > 0 && (() => starts.pop())),
      button("Next", next !== null && (() => starts.at(-1) === next || starts.push(next))),
    );
  return { start: starts.at(-1) ?? "", pager };
}
