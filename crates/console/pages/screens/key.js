// One key: its siblings side by side, writing, merging and deleting, and what each replica holds. Redis's collections
// are in `collection.js`.

import { ApiError } from "../api.js";
import { isLww } from "../data/cluster.js";
import { COLLECTIONS, collectionsOf } from "../data/collections.js";
import { mayWrite } from "../data/grants.js";
import { lastExpiry, pathOf, read, remove, replace, stateOf, update, write } from "../data/record.js";
import { focusOn, h } from "../dom.js";
import { download } from "../parts/download.js";
import { dot, replicas } from "../parts/replicas.js";
import { paged } from "../parts/table.js";
import { Task } from "../parts/task.js";
import { Text, Viewer, raceNote, secondsIn } from "../parts/value.js";
import { badge, button, card, empty, field, loaded, muted, notice, readOnly } from "../parts/widgets.js";
import { ONCE, forget, poll, refresh } from "../poll.js";
import { clock, duration, percentDecode, recordName, size } from "../text.js";
import { groupOf } from "./buckets.js";
import { collectionPanel } from "./collection.js";
import { renameButton, renameForm } from "./rename.js";
import { noteKey } from "./tree.js";

/** @import { Read, Value } from "../data/record.js" */
/** @import { Bucket } from "../documents.js" */

/**
 * The key may be read again while a draft is open. The draft keeps its basis unless the user has asked for that read.
 * It has a `type` once the user has entered one.
 * @typedef {{text: Text, type?: string, ttl: string, basis: Read | null}} Draft
 */

const MERGED = "The siblings are merged.";

/** What the user is doing with the key that is open. */
class Panel {
  task = new Task(".tools button");
  viewer = new Viewer();
  /** @type {Draft | null} */
  draft = null;
  /** The type of the collection that is being created. */
  creating = "";
  /** @type {Text | null} */
  newName = null;
  reads = 0;
  /** As of the last read that was answered, so a draft of an element outlasts the next. */
  isCollection = false;

  /**
   * @param {string} bucket
   * @param {string} key
   * @param {string} sort
   */
  constructor(bucket, key, sort) {
    this.bucket = bucket;
    this.key = key;
    this.sort = sort;
    this.name = `${bucket} ${key} ${sort}`;
  }

  readAgain() {
    this.task.clear();
    this.reads++;
    if (this.draft) this.draft.basis = null;
    forget("value ");
  }

  /** @param {boolean} exists */
  onChanged(exists) {
    [this.draft, this.creating] = [null, ""];
    this.newName = null;
    this.isCollection &&= exists;
    noteKey(this, exists);
    forget("value ");
    refresh("replicas ");
  }

  /**
   * The handler of a button that writes the key.
   * @param {() => Promise<void>} work
   * @param {string} done What to say afterwards.
   */
  change(work, done) {
    return this.task.handler(() => work().then(() => this.onChanged(true)), done);
  }
}

let panel = new Panel("", "", "");

/**
 * @param {Bucket} bucket
 * @param {string} key Percent-encoded, like `sort`.
 * @param {string} sort
 * @param {string} query More parameters for the read.
 */
export function keyPanel(bucket, key, sort, query) {
  const name = `${bucket.name} ${key} ${sort}`;
  if (panel.name !== name) {
    panel = new Panel(bucket.name, key, sort);
    focusOn(".key button");
  }
  const load = async () => ({ json: await read(bucket, pathOf("kv", bucket, key, sort), query), bytes: 0 });
  const source = poll(`value ${name} ${query}`, ONCE, load);
  if (source.data || source.error) {
    panel.isCollection = sort === "" && (source.data?.isCollection ?? source.error?.code === "wrong_mode");
  }
  const isCollection = panel.isCollection || panel.creating !== "";
  const onkeydown = (/** @type {KeyboardEvent} */ event) => void (event.key === "Escape" && cancel());
  return h(
    "div.stack.key",
    { onkeydown },
    card(
      recordName(key, sort),
      button("Read again", () => panel.readAgain(), "plain"),
      h(
        "div.stack",
        {},
        renameForm(bucket.name, panel),
        isCollection ? collectionPanel(bucket, panel) : loaded(source, content),
      ),
    ),
    !isCollection &&
      (bucket.mode === "consistent"
        ? voters(bucket.name)
        : card("At each replica", "live; a read repairs those that are behind", replicas(bucket, key, sort))),
  );
}

/** @param {Read} found */
function content(found) {
  const { values, tombstones } = found;
  const isConflict = values.length > 1 || (values.length === 1 && tombstones > 0);
  const keep = (/** @type {Value} */ value) =>
    isConflict &&
    mayWrite(found.bucket.name) &&
    button(
      "Keep this one",
      panel.change(() => write(found, value), MERGED),
    );
  const { shown, pager } = paged(`siblings ${panel.name}`, values, 6);
  const cards = shown.map((value) => sibling(value, found, keep(value)));
  const { draft, task } = panel;
  const isOutdated = draft?.basis && stateOf(draft.basis) !== stateOf(found);
  return [
    isConflict &&
      notice(
        "warn",
        h("strong", {}, values.length > 1 ? `${values.length} siblings. ` : "A write beside a delete. "),
        "They were made without knowing of each other, so all are kept until a write that has seen them.",
      ),
    values.length === 0 ? empty("This key has no value.") : h("div.siblings", {}, cards),
    pager,
    task.view(),
    isOutdated && notice("warn", "The key has changed since you began to edit. To replace it, choose “Read again”."),
    draft && editor(draft, draft.basis ?? rebase(draft, found)),
    !draft && !task.question && tools(found),
  ];
}

/**
 * @param {Value} value
 * @param {Read} found
 * @param {Element | false | null} keep
 */
function sibling(value, { bucket, revision, skewMs }, keep) {
  const secondsLeft = Math.max(0, Date.parse(value.expires_at ?? "") - Date.now() - skewMs) / 1000;
  const expiry = value.expires_at ? `expires in ${duration(secondsLeft)}, at ${clock(value.expires_at)}` : "no expiry";
  return h(
    "article.sibling",
    {},
    h(
      "header.row.between",
      {},
      value.dot ? dot(value.dot) : badge("quiet", `revision ${revision}`),
      muted(value.written_at && clock(value.written_at)),
    ),
    panel.viewer.view(value.bytes, "torc get prints all of it."),
    h(
      "footer.row.between",
      {},
      muted(
        "string · ",
        size(value.bytes.length),
        // A value of etcd's has no type, and its lease is not shown.
        bucket.api !== "etcd" && ` · ${value.content_type.slice(0, 80)} · ${expiry}`,
      ),
      h(
        "div.row",
        {},
        button("Download", () => download(panel.key, "bin", value.bytes), "plain"),
        keep,
      ),
    ),
  );
}

/** @param {Read} found */
function tools(found) {
  const { values, bucket } = found;
  const switcher = values.length > 0 && panel.viewer.switcher(values.map(({ bytes }) => bytes));
  if (bucket.api === "etcd") {
    return h("div.row.between.tools", {}, muted("Only etcd’s clients change the keys of this bucket."), switcher);
  }
  const isWriter = mayWrite(bucket.name);
  if (isWriter === null) return null;
  if (!isWriter) return h("div.row.between.tools", {}, readOnly(bucket.name), switcher);
  const canEdit = values.every(({ bytes }) => Text.canHold(bytes));
  const label = values.length === 0 ? "Write a value" : !canEdit ? "Replace" : values.length > 1 ? "Merge" : "Edit";
  const edit = () => {
    panel.task.clear();
    panel.draft = { text: textOf(found), ttl: "", basis: found };
    focusOn("textarea");
  };
  const open = panel;
  const drop = () => remove(found).then(() => open.onChanged(false));
  const ask = () => panel.task.ask("Delete this key?", "Yes, delete", drop, "Deleted.");
  const create = (/** @type {string} */ type) =>
    button(`New ${COLLECTIONS[type].title}`, () => (panel.creating = type));
  return h(
    "div.row.between.tools",
    {},
    h(
      "div.row",
      {},
      button(label, edit, "primary"),
      values.length > 0 && panel.sort === "" && renameButton(bucket, panel),
      values.length > 0 ? button("Delete", ask, "danger") : panel.sort === "" && collectionsOf(bucket).map(create),
    ),
    switcher,
  );
}

/** @param {Read} found */
const textOf = ({ values }) => new Text(values.map(({ bytes }) => bytes));

/**
 * Bases a draft on a newer read. A text that the user has not changed follows it.
 * @param {Draft} draft
 * @param {Read} found
 */
function rebase(draft, found) {
  if (!draft.text.isChanged && found.values.length > 0) draft.text = textOf(found);
  draft.basis = found;
  return found;
}

function cancel() {
  [panel.draft, panel.creating] = [null, ""];
  panel.newName = null;
  panel.task.cancel();
}

/**
 * @param {Draft} draft
 * @param {Read} basis
 */
function editor(draft, basis) {
  const { text } = draft;
  const { values, bucket } = basis;
  const { ttl } = bucket;
  const isUpdate = values.length === 1 && basis.tombstones === 0;
  const isRedisKey = panel.sort === "" && (bucket.mode === "consistent" || isLww(bucket));
  const key = isRedisKey ? percentDecode(panel.key) : null;
  const placeholder = ttl && !lastExpiry(basis) && !(isUpdate && isRedisKey) ? `the bucket’s ${ttl}` : "as it is";
  const keptType = () => (text.isTooLong && text.isChanged ? undefined : values[0]?.content_type);
  const type = () => draft.type ?? keptType() ?? "text/plain";
  const isExpiryOnly = draft.ttl !== "" && !text.isChanged && draft.type === undefined;
  const save = async () => {
    const seconds = draft.ttl.trim() === "" ? undefined : secondsIn(draft.ttl);
    if (seconds === null && ttl) {
      throw new ApiError(0, "ttl", "this bucket gives every value a time to live; enter a number of seconds");
    }
    if (isUpdate)
      return update(basis, key, { bytes: text.isChanged ? text.bytes() : undefined, type: type(), seconds });
    if (text.isTooLong && !text.isChanged) {
      throw new ApiError(0, "empty", "nothing was written; enter a value, or keep one of those that are shown");
    }
    return replace(basis, text.bytes(), type(), seconds);
  };
  return h(
    "div.stack",
    {},
    draft.text.view("New value"),
    raceNote(basis.bucket, panel.sort || isExpiryOnly ? undefined : basis.values[0]?.bytes, "INCRBY"),
    h(
      "div.row.opener",
      {},
      field("Content type", type(), (typed) => (draft.type = typed)),
      field("Seconds to live, or never", draft.ttl, (ttl) => (draft.ttl = ttl), {
        placeholder: `${placeholder}; or 90, 1h, 7d`,
      }),
      button("Save", panel.change(save, basis.values.length > 1 ? MERGED : "Saved."), "primary"),
      button("Cancel", cancel),
    ),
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
