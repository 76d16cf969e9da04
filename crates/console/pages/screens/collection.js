// A key that is a hash, list, set, sorted set or stream: a page of its elements, and changing them one at a time.

import { ApiError } from "../api.js";
import { COLLECTIONS } from "../data/collections.js";
import { exportElements, firstIndex, readPage, withExpiries } from "../data/elements.js";
import { mayWrite } from "../data/grants.js";
import { bytesIn, change, expiryIn, run, send } from "../data/redis.js";
import { decoded } from "../decode/reading.js";
import { focusOn, h } from "../dom.js";
import { download } from "../parts/download.js";
import { replicas } from "../parts/replicas.js";
import { cursorPages, paged } from "../parts/table.js";
import { Text, Viewer, raceNote, secondsIn } from "../parts/value.js";
import { badge, button, empty, field, loaded, muted, notice, readOnly, switcher } from "../parts/widgets.js";
import { ONCE, poll, whileShown } from "../poll.js";
import { bytesOf, oneLine, percentDecode, percentEncode, plural, size, timeUntil, toBase64 } from "../text.js";
import { elements } from "./elements.js";
import { groups } from "./groups.js";
import { renameButton } from "./rename.js";

/** @import { Change, Collection, Row } from "../data/collections.js" */
/** @import { Check, Command, Reply } from "../data/redis.js" */
/** @import { Bucket } from "../documents.js" */
/** @import { Task } from "../parts/task.js" */

/**
 * @typedef {object} Panel
 * @property {string} name
 * @property {string} key Percent-encoded.
 * @property {Task} task
 * @property {Text | null} newName
 * @property {string} creating The type of a key that does not exist yet.
 * @property {number} reads How often the user has had the key read again.
 * @property {(exists: boolean) => void} onChanged
 */

/**
 * @typedef {object} Page
 * @property {Collection} type
 * @property {Row[]} rows
 * @property {string | null} next
 * @property {Reply} revision Null in an available bucket.
 * @property {Reply} expiry The reply of PEXPIRETIME.
 * @property {number | null} expiresAt By the browser's clock.
 */

const PAGE_ELEMENTS = 50;
/** A scan with a pattern reads this many elements at a time, and so often before it shows an empty page. */
const [MATCHED_AT_ONCE, SCANS_MAX] = [500, 20];
/** A longer name is shown like a value, and not in the title. Job queues keep whole jobs in their members. */
const NAME_BYTES_MAX = 40;
const DIRECTIONS = ["forwards", "backwards"];
const FIELDS_AT_ONCE = 10;
const IF_CUT = "A download of the key has all of it.";

/** What the user is doing with the collection. */
class Work {
  typed = "";
  pattern = "";
  typedFrom = "";
  /** The index of the first page; empty for one end. */
  from = "";
  isBackwards = false;
  /** Each jump begins at its first page again. */
  jumps = 0;
  viewer = new Viewer();
  /** @type {Row | null} The element that is open, as it was read. */
  row = null;
  /** @type {{name: string, value: Text, isRebased?: boolean} | null} A change of that element, or else a new one. */
  draft = null;
  /** @type {string | null} The time to live that is being typed. */
  ttl = null;

  /**
   * @param {Bucket} bucket
   * @param {Panel} panel
   */
  constructor(bucket, panel) {
    this.bucket = bucket;
    this.panel = panel;
    this.key = percentDecode(panel.key);
    this.reads = panel.reads;
    if (panel.creating) this.edit(null);
  }

  /**
   * Once the user has had the key read again, a draft is based on the element as it is now.
   * @param {Page} page
   */
  follow({ type, rows }) {
    if (this.reads === this.panel.reads) return;
    this.reads = this.panel.reads;
    const name = this.row && type.name && toBase64(this.row.name);
    const now = rows.find((row) => this.row && type.name && toBase64(row.name) === name);
    if (now === undefined || this.row === null) return;
    if (this.draft && !this.draft.value.isChanged) this.draft.value = new Text([now.value]);
    else if (this.draft && toBase64(now.value) !== toBase64(this.row.value)) this.draft.isRebased = true;
    this.row = now;
  }

  /** @param {Row | null} row */
  open(row) {
    [this.row, this.draft, this.ttl, this.viewer] = [row, null, null, new Viewer()];
    this.panel.task.clear();
    focusOn(row ? ".panel button" : ".tools button");
  }

  /** @param {Row | null} row */
  edit(row) {
    this.open(row);
    this.draft = { name: "", value: new Text(row ? [row.value] : []) };
    focusOn(".panel :is(input, textarea)");
  }

  /** @param {Change} wanted */
  async apply({ check, writes }) {
    await change(this.bucket, this.key, check, writes);
    // The key goes with its last element. The change is made, even if this read fails.
    const [exists] = await run(this.bucket.name, [["EXISTS", this.key]]).catch(() => [1]);
    [this.row, this.draft, this.ttl] = [null, null, null];
    this.panel.onChanged(exists === 1);
  }
}

/**
 * @param {Bucket} bucket
 * @param {Panel} panel
 */
export function collectionPanel(bucket, panel) {
  const work = whileShown(`collection ${panel.name} ${panel.creating}`, () => new Work(bucket, panel));
  if (panel.creating) return [panel.task.view(), element(work, COLLECTIONS[panel.creating])];
  const selection = `${work.jumps} ${work.from} ${work.isBackwards} ${work.pattern}`;
  const { start, pager } = cursorPages(`elements ${panel.name} ${selection}`);
  const name = `value ${panel.name} elements`;
  const source = poll(`${name} ${start} ${selection}`, ONCE, () => fetchPage(work, start));
  const onkeydown = (/** @type {KeyboardEvent} */ event) => void (event.key === "Escape" && work.open(null));
  return loaded(source, (page) => {
    if (page === "other") return empty("The key is no collection any more. Choose “Read again”.");
    work.follow(page);
    // Counting takes long for a large hash of an available bucket, so the page does not wait for it.
    const measured = poll(name, ONCE, () => measure(work, page.type)).data;
    return h(
      "div.stack",
      { onkeydown },
      summary(page, measured),
      tools(work, page, measured?.length),
      panel.task.view(),
      work.ttl !== null && expiry(work, page),
      (work.row || work.draft) && element(work, page.type),
      page.type.isIndexed && work.pattern === "" && position(work),
      elements(page, (row) => work.open(row)),
      pager(page.next),
      measured && measured.groups.length > 0 && groups(bucket.name, panel.key, measured.groups),
    );
  });
}

/**
 * @param {Work} work
 * @param {string} start
 * @returns {Promise<{json: Page | "other", bytes: number}>}
 */
async function fetchPage({ bucket, key, pattern, from, isBackwards }, start) {
  // The revision is read first, so it is never newer than the elements.
  /** @type {Command[]} */
  const first = bucket.mode === "consistent" ? [["TORC.REVISION", key]] : [];
  const about = ["TYPE", "PEXPIRETIME", "PTTL"].map((command) => [command, key]);
  const replies = await run(bucket.name, [...first, ...about]);
  const [{ status }, expiry, leftMs] = replies.slice(first.length);
  const type = COLLECTIONS[status];
  if (type === undefined) return { json: "other", bytes: 0 };
  const expiresAt = expiryIn(leftMs);
  const wanted = { key, start, count: pattern ? MATCHED_AT_ONCE : PAGE_ELEMENTS, pattern, isBackwards };
  if (type.isIndexed && pattern === "") {
    wanted.start = String(await firstIndex(bucket.name, type, { ...wanted, start: start || from }));
  }
  const hasExpiries = type === COLLECTIONS.hash && bucket.mode === "consistent";
  for (let scans = 1; ; scans++) {
    const { rows, next, count } = await readPage(bucket.name, type, wanted);
    if (rows.length > 0 || next === null || scans === SCANS_MAX) {
      const revision = first.length > 0 ? replies[0] : null;
      const shown = hasExpiries ? await withExpiries(bucket.name, key, rows) : rows;
      return { json: { type, rows: shown, next, revision, expiry, expiresAt }, bytes: 0 };
    }
    wanted.start = next;
    wanted.count = count;
  }
}

/**
 * @param {Work} work
 * @param {Collection} type
 */
async function measure({ bucket, key }, type) {
  /** @type {Command[]} */
  const ofStream = type === COLLECTIONS.stream ? [["XINFO", "GROUPS", key]] : [];
  const [length, bytes, groups] = await send(bucket.name, [[type.length, key], ["MEMORY", "USAGE", key], ...ofStream]);
  const number = (/** @type {Reply} */ reply) => (typeof reply === "number" ? reply : undefined);
  const json = { length: number(length), bytes: number(bytes), groups: Array.isArray(groups) ? groups : [] };
  return { json, bytes: 0 };
}

/**
 * @param {Page} page
 * @param {{length?: number, bytes?: number} | null} measured
 */
function summary({ type, expiresAt }, measured) {
  const parts = [
    measured?.length !== undefined && plural(measured.length, type.noun),
    measured?.bytes !== undefined && `about ${size(measured.bytes)}`,
    expiresAt === null ? "no expiry" : `expires in ${timeUntil(expiresAt)}`,
  ];
  return h("div.row.summary", {}, badge("info", type.title), muted(parts.filter(Boolean).join(" · ")));
}

/**
 * @param {Work} work
 * @param {Page} page
 * @param {number} [length]
 */
function tools(work, { type, revision }, length) {
  const { key, panel } = work;
  const drop = () => {
    /** @type {Check} An available bucket has no revisions. */
    const check =
      revision === null
        ? { command: [type.length, key], reply: length ?? null }
        : { command: ["TORC.REVISION", key], reply: bytesIn(revision) };
    const what = length === undefined ? `all its ${type.noun}s` : `its ${plural(length, type.noun)}`;
    const apply = () => work.apply({ check, writes: [["DEL", key]] });
    panel.task.ask(`Delete this key with ${what}?`, "Yes, delete", apply, "Deleted.");
  };
  const save = async () => download(panel.key, "json", await exportElements(work.bucket.name, type, key));
  const isWriter = mayWrite(work.bucket.name);
  const expire = () => {
    work.open(null);
    work.ttl = "";
    focusOn(".panel input");
  };
  return h(
    "div.row.between.opener",
    {},
    h(
      "div.row.tools",
      {},
      isWriter === false && readOnly(work.bucket.name),
      isWriter && [
        button(`Add ${type.noun}`, () => work.edit(null), "primary"),
        button("Set expiry", expire),
        renameButton(work.bucket, panel),
        button("Delete key", (revision !== null || length !== undefined) && drop, "danger"),
      ],
      button("Download", panel.task.handler(save, ""), "plain"),
    ),
    type.canMatch &&
      h(
        "form.row.opener",
        { onsubmit: () => (work.pattern = /[*?[]|^$/.test(work.typed) ? work.typed : `*${work.typed}*`) },
        field(`Find ${type.noun}s`, work.typed, (text) => (work.typed = text), { type: "search" }),
        h("button", {}, "Filter"),
      ),
  );
}

/**
 * @param {Work} work
 * @param {Page} page
 */
function expiry(work, { expiry }) {
  const { key } = work;
  const save = async () => {
    const seconds = secondsIn(work.ttl ?? "");
    const write = seconds === null ? ["PERSIST", key] : ["EXPIRE", key, seconds];
    await work.apply({ check: { command: ["PEXPIRETIME", key], reply: bytesIn(expiry) }, writes: [write] });
  };
  return h(
    "form.row.opener.panel",
    { onsubmit: work.panel.task.handler(save, "Saved.") || (() => {}) },
    field("Seconds to live, or never", work.ttl ?? "", (text) => (work.ttl = text), {
      required: true,
      placeholder: "90, 15m, 1h or 7d",
    }),
    h("button.primary", {}, "Save"),
    button("Cancel", () => work.open(null)),
  );
}

/**
 * Where a list or sorted set is opened, and in which direction.
 * @param {Work} work
 */
function position(work) {
  const jump = (/** @type {string} */ from, /** @type {boolean} */ isBackwards) =>
    Object.assign(work, { from, isBackwards, jumps: work.jumps + 1 });
  const turn = (/** @type {string} */ direction) => void jump(work.from, direction === DIRECTIONS[1]);
  const attributes = { pattern: "-?[0-9]{1,15}", title: "A whole number", placeholder: "0 is the first, -1 the last" };
  return h(
    "form.row.opener",
    { onsubmit: () => void jump(work.typedFrom, work.isBackwards) },
    field("From index", work.typedFrom, (text) => (work.typedFrom = text), attributes),
    h("button", {}, "Go"),
    switcher(DIRECTIONS[Number(work.isBackwards)], DIRECTIONS, turn),
  );
}

/**
 * The element that is open, or the form for a new one.
 * @param {Work} work
 * @param {Collection} type
 */
function element(work, type) {
  const { row, draft, key, panel } = work;
  const isField = type === COLLECTIONS.hash;
  const isNameViewed = row !== null && (row.name.length > NAME_BYTES_MAX || decoded(row.name) !== null);
  const title = row ? [type.name || type.value, " ", !isNameViewed && oneLine(row.name)] : `New ${type.noun}`;
  const name = isNameViewed && [work.viewer.view(row.name, IF_CUT), draft === null && h("h3", {}, type.value)];
  const close = () => {
    work.open(null);
    panel.creating = "";
  };
  const frame = (/** @type {unknown[]} */ ...content) => h("div.stack.panel", {}, h("h3", {}, title), name, content);
  if (draft !== null) {
    const save = async () => {
      const value = draft.value.bytes();
      const exists = new ApiError(412, "exists", `this ${type.noun} exists already, so nothing was written`);
      if (row === null) {
        return work.apply(type.add(key, { name: bytesOf(draft.name), value })).catch((error) => {
          throw error.code === "conflict" ? exists : error;
        });
      }
      if (type.edit === null || !draft.value.isChanged || toBase64(value) === toBase64(row.value)) return close();
      return work.apply(type.edit(key, row, value, work.bucket.mode === "consistent"));
    };
    const isConflict = row !== null && panel.task.error?.code === "conflict";
    return frame(
      row === null && type.isNamedByUser && field(type.name, draft.name, (name) => (draft.name = name)),
      draft.value.view(type.value, type === COLLECTIONS.zset ? 1 : 6),
      type === COLLECTIONS.stream && muted('Words as in a command: name Ana city "New York"'),
      isConflict && notice("info", "Your text is kept. “Read again” shows the new value, and lets you replace it."),
      // The table has only the start of a value, which may not be where it has changed.
      row !== null &&
        draft.isRebased &&
        h("div.stack", {}, muted("Saving replaces this:"), work.viewer.view(row.value, IF_CUT)),
      raceNote(work.bucket, isField ? row?.value : undefined, "HINCRBY"),
      h("div.row", {}, button("Save", panel.task.handler(save, "Saved."), "primary"), button("Cancel", close)),
    );
  }
  if (row === null) return null;
  const isWriter = mayWrite(work.bucket.name);
  const remove = () => work.apply(type.remove(key, row));
  const drop = () => panel.task.ask(`Delete this ${type.noun}?`, "Yes, delete", remove, "Deleted.");
  const { shown: fields, pager } = paged(`fields ${panel.name}`, row.fields ?? [], FIELDS_AT_ONCE);
  const values = row.fields ? fields.map(({ value }) => value) : [row.value];
  return frame(
    row.fields
      ? [fields.map(({ name, value }) => [oneLine(name), work.viewer.view(value, IF_CUT)]), pager]
      : work.viewer.view(row.value, IF_CUT),
    h(
      "div.row.between",
      {},
      h(
        "div.row",
        {},
        isWriter && type.edit && button(Text.canHold(row.value) ? "Edit" : "Replace", () => work.edit(row), "primary"),
        button("Close", close),
        isWriter && button("Delete", drop, "danger"),
        !row.fields && muted(size(row.value.length)),
      ),
      work.viewer.switcher(isNameViewed ? [row.name, ...values] : values),
    ),
    isField && work.bucket.conflict === "merge" && replicas(work.bucket, panel.key, `%01${percentEncode(row.name)}`),
  );
}
