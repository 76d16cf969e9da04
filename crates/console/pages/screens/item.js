// One item of a table: showing, creating, changing and deleting it.

import { ApiError, asApiError } from "../api.js";
import { createItem, deleteItem, getItem, keyNames, typeOf, updateItem } from "../data/dynamodb.js";
import { mayWrite } from "../data/grants.js";
import { fromPlain, toPlain } from "../data/plain.js";
import { HIDDEN, focusOn, h } from "../dom.js";
import { Task } from "../parts/task.js";
import { area, button, card, empty, switcher } from "../parts/widgets.js";
import { formatJson } from "../words.js";

/** @import { Item, Table } from "../data/dynamodb.js" */

/** An attribute that is no longer than this stands on one line. */
const LINE_CHARACTERS_MAX = 80;
const TYPED = "DynamoDB’s JSON";
const PLAIN = "plain JSON";
const TYPED_VALUE = /\{\s*"(S|N|B|SS|NS|BS|M|L|BOOL|NULL)"\s*:/;

export class ItemPanel {
  task = new Task(".item button, .items button");
  isOpen = false;
  /** @type {Item | null} As it was read; null for a new one, or one that is gone. */
  item = null;
  /** @type {string | null} */
  draft = null;
  /** The form of the draft. */
  form = TYPED;

  /**
   * @param {Table} table
   * @param {(item: Item, now: Item | null) => void} onChanged
   */
  constructor(table, onChanged) {
    this.table = table;
    this.onChanged = onChanged;
  }

  /**
   * The handler that opens an item. It is read anew, since a row may be old, or have only some attributes.
   * @param {Item} row
   */
  opener(row) {
    return this.task.handler(async () => {
      [this.item, this.draft, this.isOpen] = [(await getItem(this.table, row)) ?? null, null, true];
    }, "");
  }

  create() {
    const blank = (/** @type {string} */ type) => ({ [type]: type === "N" ? "0" : "" });
    const key = keyNames(this.table).map((name) => [name, blank(typeOf(this.table, name))]);
    [this.item, this.isOpen] = [null, true];
    this.edit(Object.fromEntries(key));
  }

  /** @param {Item} item */
  edit(item) {
    this.form = TYPED;
    this.draft = textOf(this.table, item, TYPED);
    this.task.clear();
    focusOn(".item textarea");
  }

  /**
   * Rewrites the draft in another form. One that can't be read in its present form stays as it was typed.
   * @param {string} form
   */
  convert(form) {
    this.task.clear();
    try {
      this.draft = textOf(this.table, parse(this.draft ?? "", this.form), form);
    } catch (thrown) {
      const error = asApiError(thrown);
      // As plain JSON, each typed value would become a map.
      const hasTypes = form === PLAIN && TYPED_VALUE.test(this.draft ?? "");
      if (error.code === "lossy" || hasTypes) return void (this.task.error = error);
    }
    this.form = form;
  }

  close() {
    [this.isOpen, this.draft] = [false, null];
    this.task.cancel();
  }

  async save() {
    const wanted = parse(this.draft ?? "", this.form);
    await (this.item ? updateItem(this.table, this.item, wanted) : createItem(this.table, wanted));
    // The item is saved, even if this read fails.
    [this.item, this.draft] = [(await getItem(this.table, wanted).catch(() => wanted)) ?? null, null];
    this.onChanged(this.item ?? wanted, this.item);
  }

  /** @param {Item} item */
  askToDelete(item) {
    const drop = async () => {
      await deleteItem(this.table, item);
      this.isOpen = false;
      this.onChanged(item, null);
    };
    this.task.ask("Delete this item?", "Yes, delete", drop, "Deleted.");
  }

  view() {
    const { item, draft, task } = this;
    if (!this.isOpen) return task.view();
    const onkeydown = (/** @type {KeyboardEvent} */ event) => void (event.key === "Escape" && !draft && this.close());
    const text = draft ?? (item && textOf(this.table, item, TYPED));
    const rows = Math.min(20, (text ?? "").split("\n").length + 1);
    const save = task.handler(() => this.save(), "Saved.");
    const isWriter = mayWrite(`ddb.${this.table.TableName}`);
    const forms = switcher(this.form, [TYPED, PLAIN], (form) => this.convert(form));
    const buttons =
      draft !== null
        ? [button("Save", save, "primary"), button("Cancel", () => (item ? (this.draft = null) : this.close()))]
        : [
            isWriter && item && button("Edit", () => this.edit(item), "primary"),
            button("Close", () => this.close()),
            isWriter && item && button("Delete", () => this.askToDelete(item), "danger"),
          ];
    return card(
      item || draft === null ? "Item" : "New item",
      item && button(draft === null ? "Read again" : "Discard, and read again", this.opener(item), "plain"),
      h(
        "div.stack.item",
        { onkeydown },
        draft !== null
          ? area(`The item in ${this.form}`, draft, (typed) => (this.draft = typed), { rows })
          : text
            ? h("pre.data", { tabindex: 0 }, text)
            : empty("This item is gone."),
        h("div.row.between", {}, h("div.row", {}, buttons), draft !== null && forms),
        task.view(),
      ),
    );
  }
}

/**
 * The key comes first. Characters that can't be seen become JSON's escapes.
 * @param {Table} table
 * @param {Item} item
 * @param {string} form
 */
function textOf(table, item, form) {
  const keys = keyNames(table).filter((name) => Object.hasOwn(item, name));
  const lines = [...new Set([...keys, ...Object.keys(item).sort()])].map((name) => {
    const value = form === PLAIN ? toPlain(item[name]) : JSON.stringify(item[name]);
    const isShort = value.length <= LINE_CHARACTERS_MAX;
    return `  ${JSON.stringify(name)}: ${isShort ? value : (formatJson(value) ?? value).replaceAll("\n", "\n  ")}`;
  });
  const escape = (/** @type {string} */ unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return `{\n${lines.join(",\n")}\n}`.replace(HIDDEN, (hidden) => hidden.split("").map(escape).join(""));
}

/**
 * @param {string} text
 * @param {string} form
 * @returns {Item}
 */
function parse(text, form) {
  const refuse = (/** @type {string} */ why) => new ApiError(0, "json", `this is no item: ${why}`);
  let item;
  try {
    // A bare number would have lost digits here already.
    item = JSON.parse(text, (name, value) => {
      if (form === PLAIN || typeof value !== "number") return value;
      throw new Error(`write the number at "${name}" in quotes, as in {"N": "1.5"}, or choose plain JSON first`);
    });
  } catch (error) {
    throw refuse(error instanceof Error ? error.message : "it is not JSON");
  }
  if (item === null || typeof item !== "object" || Array.isArray(item)) throw refuse("it must be a JSON object");
  return form === PLAIN ? fromPlain(text) : item;
}
