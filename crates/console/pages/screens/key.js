// One key: its siblings side by side, writing, merging and deleting, and what each replica holds.

import { call, segment } from "../api.js";
import { read, remove, write } from "../data/record.js";
import { HIDDEN, focusOn, h } from "../dom.js";
import { dot, dotLegend, held, standing } from "../parts/replicas.js";
import { paged } from "../parts/table.js";
import {
  Action,
  badge,
  button,
  card,
  empty,
  field,
  loaded,
  muted,
  nodeName,
  notice,
  switcher,
} from "../parts/widgets.js";
import { ONCE, forget, poll, refresh } from "../poll.js";
import { bytesOf, clock, hexDump, recordName, size, visible } from "../text.js";
import { groupOf } from "./buckets.js";

/** @import { Read, Value } from "../data/record.js" */
/** @import { Bucket, Inspected } from "../documents.js" */
/** @import { Source } from "../poll.js" */

/**
 * The key may be read again while a draft is open. The draft keeps its basis unless the user has asked for that read.
 * @typedef {{text: string, type: string, expires?: string, basis: Read | null}} Draft
 */

const SHOWN_FIRST = 2048;
const SHOWN_MAX = 65_536;
const EDITED_BYTES_MAX = 65_536;
const DONE_SHOWN_MS = 15_000;
const MERGED = "The siblings are merged.";

/** What the user is doing with the key that is open. */
class Panel {
  action = new Action();
  form = "text";
  shown = SHOWN_FIRST;
  /** @type {Read | null} What the user is asked to confirm the deletion of. */
  deleting = null;
  /** @type {Draft | null} */
  draft = null;
  done = "";
  doneAt = 0;

  /** @param {string} name */
  constructor(name) {
    this.name = name;
  }

  readAgain() {
    [this.done, this.deleting, this.action.error] = ["", null, null];
    if (this.draft) this.draft.basis = null;
    forget("value ");
  }

  /**
   * The handler of a button that changes the key.
   * @param {() => Promise<void>} work
   * @param {string} done What to say afterwards.
   */
  change(work, done) {
    return this.action.of(async () => {
      this.done = "";
      await work();
      [this.done, this.doneAt, this.draft, this.deleting] = [done, Date.now(), null, null];
      forget("value ");
      refresh("replicas ");
      refresh("keys ");
      focusOn(".tools button");
    });
  }
}

let panel = new Panel("");

/**
 * @param {Bucket} bucket
 * @param {string} key Percent-encoded, like `sort`.
 * @param {string} sort
 * @param {string} query More parameters for the read.
 */
export function keyPanel(bucket, key, sort, query) {
  const name = `${bucket.name} ${key} ${sort}`;
  if (panel.name !== name) {
    panel = new Panel(name);
    focusOn(".key button");
  }
  /** @type {(route: string) => string} */
  const pathAt = (route) => `v1/${route}/${segment(encodeURIComponent(bucket.name))}/${segment(key)}?sort=${sort}`;
  const load = async () => ({ json: await read(bucket, pathAt("kv"), query), bytes: 0 });
  const inspect = () => call("GET", `${pathAt("inspect")}&timeout_ms=1500`);
  const source = poll(`value ${name} ${query}`, ONCE, load);
  const onkeydown = (/** @type {KeyboardEvent} */ event) => void (event.key === "Escape" && cancel());
  return h(
    "div.stack.key",
    { onkeydown },
    card(
      recordName(key, sort),
      button("Read again", () => panel.readAgain(), "plain"),
      source.error?.code === "wrong_mode" && sort === ""
        ? empty("This key is a Redis collection, such as a list or a hash. Redis clients show it.")
        : loaded(source, content),
    ),
    bucket.mode === "consistent" ? voters(bucket.name) : replicas(poll(`replicas ${name}`, 2000, inspect)),
  );
}

/** @param {Read} found */
function content(found) {
  const { values, tombstones, isHash } = found;
  if (isHash) return empty("This key is a Redis hash. Its fields are in the list of keys, and HGETALL shows them all.");
  const isConflict = values.length > 1 || (values.length === 1 && tombstones > 0);
  const keep = (/** @type {Value} */ value) =>
    isConflict &&
    button(
      "Keep this one",
      panel.change(() => write(found, value), MERGED),
    );
  const { shown, pager } = paged(`siblings ${panel.name}`, values, 6);
  const cards = shown.map((value) => sibling(value, found, keep(value)));
  if (panel.deleting !== found) panel.deleting = null;
  const { draft, deleting } = panel;
  const isOutdated = draft?.basis && JSON.stringify(draft.basis.guard) !== JSON.stringify(found.guard);
  return [
    panel.done && Date.now() - panel.doneAt < DONE_SHOWN_MS && notice("good", panel.done),
    isConflict &&
      notice(
        "warn",
        h("strong", {}, values.length > 1 ? `${values.length} siblings. ` : "A write beside a delete. "),
        "They were made without knowing of each other, so all are kept until a write that has seen them.",
      ),
    values.length === 0 ? empty("This key has no value.") : h("div.siblings", {}, cards),
    pager,
    panel.action.view(),
    isOutdated && notice("warn", "The key has changed since you began to edit. To replace it, choose “Read again”."),
    draft && editor(draft, (draft.basis ??= found)),
    deleting && confirmation(deleting),
    !draft && !deleting && tools(found),
  ];
}

/**
 * @param {Value} value
 * @param {Read} found
 * @param {Element | false} keep
 */
function sibling(value, { revision }, keep) {
  const text = panel.form === "text" ? value.text : null;
  const length = text === null ? value.bytes.length : text.length;
  const shown = text === null ? panel.shown / 4 : panel.shown;
  const more = () => (panel.shown = SHOWN_MAX);
  return h(
    "article.sibling",
    {},
    h(
      "header.row.between",
      {},
      value.dot ? dot(value.dot) : badge("quiet", `revision ${revision}`),
      muted(value.written_at && clock(value.written_at)),
    ),
    h(
      "pre.data",
      { tabindex: 0 },
      text === null ? hexDump(value.bytes.subarray(0, shown)) : visible(text.slice(0, shown), "lines"),
    ),
    length > shown &&
      h(
        "p.muted",
        {},
        "This is only its start. ",
        panel.shown < SHOWN_MAX ? button("Show more", more, "plain") : "torc get prints all of it.",
      ),
    h(
      "footer.row.between",
      {},
      muted(
        size(value.bytes.length),
        " · ",
        value.content_type.slice(0, 80),
        value.expires_at && ` · expires ${clock(value.expires_at)}`,
      ),
      keep,
    ),
  );
}

/**
 * A text area would change line ends, and hide what can't be seen.
 * @param {Value} value
 */
const isEditable = ({ text, bytes }) => text !== null && bytes.length <= EDITED_BYTES_MAX && text.search(HIDDEN) < 0;

/** @param {Read} found */
function tools(found) {
  const { values } = found;
  const canEdit = values.every(isEditable);
  const label = values.length === 0 ? "Write a value" : !canEdit ? "Replace" : values.length > 1 ? "Merge" : "Edit";
  const edit = () => {
    const expiries = values.map(({ expires_at }) => expires_at);
    panel.done = "";
    panel.draft = {
      text: canEdit ? values.map(({ text }) => text).join("\n") : "",
      type: canEdit && values.length > 0 ? values[0].content_type : "text/plain",
      expires: expiries.every(Boolean) ? expiries.sort().at(-1) : undefined,
      basis: found,
    };
    focusOn("textarea");
  };
  const ask = () => {
    panel.deleting = found;
    focusOn("[role=alertdialog] button");
  };
  return h(
    "div.row.between.tools",
    {},
    h("div.row", {}, button(label, edit, "primary"), values.length > 0 && button("Delete", ask, "danger")),
    values.length > 0 && switcher(panel.form, ["text", "hex"], (form) => (panel.form = form)),
  );
}

function cancel() {
  [panel.draft, panel.deleting, panel.action.error] = [null, null, null];
  focusOn(".tools button");
}

/** @param {Read} basis */
function confirmation(basis) {
  const question = "Delete this key?";
  return h(
    "div.row",
    { role: "alertdialog", "aria-label": question },
    h("strong", {}, question),
    button("Cancel", cancel),
    button(
      "Yes, delete",
      panel.change(() => remove(basis), "Deleted."),
      "danger",
    ),
  );
}

/**
 * @param {Draft} draft
 * @param {Read} basis
 */
function editor(draft, basis) {
  const oninput = (/** @type {{target: HTMLTextAreaElement}} */ event) => (draft.text = event.target.value);
  const save = () => write(basis, { bytes: bytesOf(draft.text), content_type: draft.type, expires_at: draft.expires });
  const area = h("textarea.data", { rows: 6, spellcheck: "false", value: draft.text, oninput });
  return h(
    "div.stack",
    {},
    h("label", {}, h("span", {}, "New value"), area),
    h(
      "div.row.opener",
      {},
      field("Content type", draft.type, (type) => (draft.type = type)),
      button("Save", panel.change(save, basis.values.length > 1 ? MERGED : "Saved."), "primary"),
      button("Cancel", cancel),
    ),
  );
}

/** @param {Source<Inspected>} source */
function replicas(source) {
  return card(
    "At each replica",
    "live; a read repairs those that are behind",
    loaded(source, ({ homes }) => {
      const records = homes.flatMap(({ record }) => record ?? []);
      return h(
        "div.replicas",
        {},
        homes.map((holding) =>
          h(
            "article.replica",
            {},
            h("header.row.between", {}, nodeName(holding.node), standing(holding, records)),
            held(holding),
          ),
        ),
      );
    }),
    dotLegend(),
  );
}

/** @param {string} bucket */
function voters(bucket) {
  const group = groupOf(bucket);
  return card(
    "At each replica",
    "",
    h(
      "p.muted",
      {},
      "The replicas of a consistent bucket apply one log in one order, so a key has one value and no vector clock. ",
      group && `The group is ${group.message}.`,
    ),
  );
}
