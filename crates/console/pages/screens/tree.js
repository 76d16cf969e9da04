// Finding a bucket's keys by prefix or pattern. Those found so far are shown as a tree, divided at each colon.

import { call, segment } from "../api.js";
import { isLww } from "../data/cluster.js";
import { COLLECTIONS, collectionsOf } from "../data/collections.js";
import { Details } from "../data/details.js";
import { mayWrite } from "../data/grants.js";
import { run } from "../data/redis.js";
import { h } from "../dom.js";
import { Search } from "../parts/search.js";
import { button, choice, empty, field, muted, notice } from "../parts/widgets.js";
import { go, href, parameter } from "../place.js";
import { ONCE, forget, poll, whileShown } from "../poll.js";
import {
  bytesOf,
  count,
  keyText,
  percentDecode,
  percentEncode,
  plural,
  recordName,
  size,
  timeUntil,
  utf8,
} from "../text.js";
import { Removal } from "./removal.js";

/** @import { Detail } from "../data/details.js" */
/** @import { Child } from "../dom.js" */
/** @import { Bucket } from "../documents.js" */

/** @typedef {{key: string, sort: string}} Entry Both are percent-encoded. */

const [COLON, SLASH] = ["%3A", "%2F"];
const FOUND_AT_ONCE = 500;
const PAGE_KEYS = 1000;
const ROWS_AT_ONCE = 100;
/** So few keys are shown with all folders open. */
const FEW_KEYS = 20;
const IS_PATTERN = /[*?[]/;
const ANY_TYPE = "any";
const ORDER = new Intl.Collator("en", { numeric: true });

class Tree {
  /** @type {Map<string, boolean>} The folders that the user has opened or closed. */
  toggled = new Map();
  /** @type {Map<string, number>} How many rows a folder shows. */
  rows = new Map();
  /** @type {{of: Entry[], sorted: Entry[]}} */
  cache = { of: [], sorted: [] };
  /** @type {Removal | null} */
  removal = null;
  /** How many keys the last removal has deleted. */
  deleted = 0;

  /**
   * @param {Bucket} bucket
   * @param {string} match A prefix or a pattern.
   * @param {string} type A reply of TYPE; empty for any.
   * @param {string} query
   */
  constructor(bucket, match, type, query) {
    this.bucket = bucket;
    this.separator = bucket.api === "etcd" ? SLASH : COLON;
    this.match = match;
    this.typed = match;
    this.type = type;
    this.details = new Details(bucket.name);
    this.hasDetails = takesCommands(bucket, query);
    const pattern = IS_PATTERN.test(match) ? match : `${match.replaceAll("\\", "\\\\")}*`;
    const path = `v1/keys/${segment(encodeURIComponent(bucket.name))}?limit=${PAGE_KEYS}${query}`;
    const filter = match && `&match=${percentEncode(bytesOf(pattern))}`;
    /** @param {string} [start] */
    this.fetchPage = async (start = "") => {
      const { json } = await call("GET", `${path}${filter}&start=${encodeURIComponent(start)}`);
      /** @type {Entry[]} */
      const listed = json.items;
      // The elements of a hash or set are records of their own, whose sort keys begin with the byte 1.
      const items = listed.map(({ key, sort }) => ({ key, sort: isLww(bucket) && sort.startsWith("%01") ? "" : sort }));
      return {
        items: await ofType(bucket.name, distinct(items), type),
        next: json.next,
        examined: json.examined ?? listed.length,
        share: json.share_done,
      };
    };
    this.search = new Search(FOUND_AT_ONCE, this.fetchPage);
  }

  stop() {
    this.search.stop();
    this.details.stop();
    this.removal?.stop();
    this.removal = null;
  }

  restart() {
    this.stop();
    this.search = new Search(FOUND_AT_ONCE, this.fetchPage);
    this.details = new Details(this.bucket.name);
    this.deleted = 0;
  }

  previewRemoval() {
    const sought = `“${this.match}”${this.type && ` and the type ${this.type}`}`;
    const removal = new Removal(this.bucket.name, sought, this.fetchPage, (deleted) => {
      if (deleted > 0) forget("value ");
      // Nobody would stop a new search of a tree that the user has left.
      if (this.removal !== removal) return;
      this.restart();
      this.deleted = deleted;
    });
    this.removal = removal;
  }

  /**
   * The address of this search, or of one that differs from it.
   * @param {Record<string, string>} changes
   */
  place(changes) {
    return { bucket: this.bucket.name, match: this.match, type: this.type, ...changes };
  }

  entries() {
    const { items } = this.search;
    if (this.cache.of !== items) {
      const sorted = distinct(items).sort((a, b) => ORDER.compare(a.key, b.key) || ORDER.compare(a.sort, b.sort));
      this.cache = { of: items, sorted };
    }
    return this.cache.sorted;
  }
}

/** @param {Entry[]} entries */
const distinct = (entries) => [...new Map(entries.map((entry) => [`${entry.key} ${entry.sort}`, entry])).values()];

/**
 * Redis's commands don't reach etcd's keys, and always read from a quorum.
 * @param {Bucket} bucket
 * @param {string} query
 */
const takesCommands = (bucket, query) => bucket.api !== "etcd" && query === "";

/**
 * @param {string} bucket
 * @param {Entry[]} entries
 * @param {string} type Empty for any.
 */
async function ofType(bucket, entries, type) {
  if (type === "" || entries.length === 0) return entries;
  const questions = entries.map(({ key }) => ["TYPE", percentDecode(key)]);
  const replies = await run(bucket, questions);
  return entries.filter(({ sort }, at) => (sort === "" ? replies[at].status : "string") === type);
}

/** @param {Detail} detail */
function described({ type, length, expiresAt }) {
  if (type === undefined) return "";
  if (type === "none") return "gone";
  const noun = COLLECTIONS[type]?.noun;
  const amount = length !== undefined && (noun ? plural(length, noun) : size(length));
  return [type, amount, expiresAt && `ttl ${timeUntil(expiresAt)}`].filter(Boolean).join(" · ");
}

/** @type {Tree | null} */
let shown = null;

/**
 * Tells the tree of a key that the user has written or deleted, so that a long search need not be repeated.
 * @param {Entry & {bucket: string}} changed
 * @param {boolean} exists
 */
export function noteKey({ bucket, key, sort }, exists) {
  if (shown?.bucket.name !== bucket) return;
  const { search, match, type, details } = shown;
  details.known.delete(key);
  if (!exists) search.items = search.items.filter((entry) => entry.key !== key || entry.sort !== sort);
  else if (type === "" && key.startsWith(percentEncode(bytesOf(match))))
    search.items = [...search.items, { key, sort }];
}

/**
 * @param {Bucket} bucket
 * @param {string} query More parameters for the reads.
 * @param {string} key The one that is open, with `sort`.
 * @param {string} sort
 */
export function keyTree(bucket, query, key, sort) {
  const match = parameter("match");
  const types = takesCommands(bucket, query) ? ["string", ...collectionsOf(bucket)] : [];
  const type = types.find((type) => type === parameter("type")) ?? "";
  const tree = whileShown(`tree ${bucket.name} ${query} ${type} ${match}`, () => new Tree(bucket, match, type, query));
  shown = tree;
  const onsubmit = () => {
    if (tree.typed === match) tree.restart();
    else tree.stop();
    go("keys", tree.place({ match: tree.typed }));
  };
  const choose = (/** @type {string} */ type) =>
    go("keys", tree.place({ match: tree.typed, type: type === ANY_TYPE ? "" : type }));
  const { search } = tree;
  const entries = tree.entries();
  // The pages of a consistent bucket don't say how far they are, but its keys are counted.
  const countKeys = async () => ({ json: (await run(bucket.name, [["DBSIZE"]]))[0], bytes: 0 });
  const isCounted = bucket.mode === "consistent" && bucket.api !== "etcd";
  const total = isCounted && search.next ? poll(`size ${bucket.name}`, ONCE, countKeys).data : undefined;
  const isSearched = match !== "" && tree.typed === match;
  const canRemove = tree.hasDetails && isSearched && entries.length > 0 && mayWrite(bucket.name);
  const found = () => [
    tree.deleted > 0 && notice("good", `Deleted ${plural(tree.deleted, "key")}.`),
    h("div.stack", {}, search.view("key", entries.length, total)),
    entries.length > 0
      ? h("ul.keys", {}, level(tree, entries, "", { key, sort }))
      : search.next === null && empty(match === "" && type === "" ? "The bucket is empty." : "No key matches."),
    canRemove &&
      h(
        "div.row",
        {},
        button("Delete matching keys…", () => tree.previewRemoval(), "plain.danger"),
      ),
  ];
  return [
    h(
      "form.row.opener",
      { onsubmit },
      field("Prefix or pattern", tree.typed, (text) => (tree.typed = text), { placeholder: "user: or *:cart" }),
      types.length > 1 && choice("Type", type || ANY_TYPE, [ANY_TYPE, ...types], choose),
      h("button", {}, "Find"),
    ),
    h("div.stack", {}, tree.removal ? tree.removal.view() : found()),
  ];
}

/**
 * The rows for keys that begin with a prefix: first the folders, then the keys that share none with another.
 * @param {Tree} tree
 * @param {Entry[]} entries
 * @param {string} prefix
 * @param {Entry} open
 * @returns {Child}
 */
function level(tree, entries, prefix, open) {
  /** @type {Map<string, Entry[]>} */
  const groups = new Map();
  for (const entry of entries) {
    const group = groups.get(folderOf(tree, entry.key, prefix));
    if (group) group.push(entry);
    else groups.set(folderOf(tree, entry.key, prefix), [entry]);
  }
  const folders = [...groups].filter(([name, group]) => name !== "" && group.length > 1);
  const inFolders = new Set(folders.map(([name]) => name));
  const leaves = entries.filter(({ key }) => !inFolders.has(folderOf(tree, key, prefix)));
  const [most, all] = [tree.rows.get(prefix) ?? ROWS_AT_ONCE, folders.length + leaves.length];
  const leaf = (/** @type {Entry} */ { key, sort }) => {
    const target = href("keys", tree.place({ key, sort }));
    const current = key === open.key && sort === open.sort && "true";
    const name = recordName(key.slice(prefix.length) || key, sort, 80);
    const detail = tree.hasDetails && sort === "" && h("small.muted", {}, described(tree.details.of(key)));
    return h("li.leaf", {}, h("a", { href: target, "aria-current": current }, name), detail);
  };
  const more = () => tree.rows.set(prefix, most + ROWS_AT_ONCE);
  return [
    folders.slice(0, most).map(([name, group]) => folder(tree, group, prefix, name, open, all === 1)),
    leaves.slice(0, Math.max(0, most - folders.length)).map(leaf),
    all > most && h("li", {}, button(`Show more of ${count(all)}`, more, "plain")),
  ];
}

/**
 * A key up to its next separator after the prefix; empty if it has none.
 * @param {Tree} tree
 * @param {string} key
 * @param {string} prefix
 */
function folderOf({ separator }, key, prefix) {
  const at = key.indexOf(separator, prefix.length);
  return at < 0 ? "" : key.slice(0, at + separator.length);
}

/**
 * @param {Tree} tree
 * @param {Entry[]} entries
 * @param {string} parent
 * @param {string} first Its name, unless all its keys share a longer one.
 * @param {Entry} open
 * @param {boolean} isAlone
 */
function folder(tree, entries, parent, first, open, isAlone) {
  let name = first;
  for (let deeper; (deeper = folderOf(tree, entries[0].key, name)); name = deeper) {
    if (!entries.every(({ key }) => key.startsWith(deeper))) break;
  }
  const isOpen = tree.toggled.get(name) ?? (isAlone || open.key.startsWith(name) || tree.entries().length <= FEW_KEYS);
  const isPartial = tree.search.next !== null;
  const text = utf8(percentDecode(name));
  const match = text !== null && IS_PATTERN.test(text) ? `${text.replace(/[*?[\\]/g, "\\$&")}*` : text;
  const narrow = isPartial && match !== null && match !== tree.match && tree.place({ match });
  return h(
    "li",
    {},
    h(
      "button.folder",
      { type: "button", "aria-expanded": String(isOpen), onclick: () => tree.toggled.set(name, !isOpen) },
      keyText(name.slice(parent.length), 80),
      muted(` ${count(entries.length)}${isPartial ? "+" : ""}`),
    ),
    isOpen &&
      h(
        "ul",
        {},
        narrow &&
          h(
            "li",
            {},
            button("Find only these", () => go("keys", narrow), "plain"),
          ),
        level(tree, entries, name, open),
      ),
  );
}
