// Redis's types of collections: for each, the commands that read a page, and that add, change and remove an element.

import { bytesOf } from "../text.js";
import { quoted, splitWords } from "../words.js";
import { isLww } from "./cluster.js";
import { bytesIn } from "./redis.js";

/** @import { Bucket } from "../documents.js" */
/** @import { Check, Command, Reply } from "./redis.js" */

/**
 * An element. Its name is a field, an index, a member of a sorted set or an entry's id; a set's members are values.
 * @typedef {object} Row
 * @property {Uint8Array} name
 * @property {Uint8Array} value
 * @property {number} [index] Its place in a list or sorted set.
 * @property {number | null} [expiresAt] Of a hash's field, by the browser's clock.
 * @property {Row[]} [fields] Those of a stream's entry.
 */

/** @typedef {{key: Uint8Array, start: string, count: number, pattern: string, isBackwards?: boolean}} PageWanted */
/** @typedef {{check: Check | null, writes: Command[]}} Change */

/**
 * @typedef {object} Collection
 * @property {string} title
 * @property {string} noun What an element is called.
 * @property {string} name The title of the names; empty if there are none.
 * @property {string} value The title of the values.
 * @property {boolean} isNamedByUser
 * @property {boolean} canMatch
 * @property {boolean} [isIndexed] Without a pattern, a page starts at an index, and may run backwards.
 * @property {string} length The command that counts the elements.
 * @property {(wanted: PageWanted) => Command} read
 * @property {(reply: Reply, wanted: PageWanted) => {rows: Row[], next: string | null}} page
 * @property {(key: Uint8Array, row: Row) => Change} add
 * @property {((key: Uint8Array, old: Row, value: Uint8Array, isConsistent: boolean) => Change) | null} edit The value
 *   must differ from the old one.
 * @property {(key: Uint8Array, old: Row) => Change} remove
 */

const NO_NAME = new Uint8Array();

/**
 * @param {Command} command
 * @param {Check["reply"]} reply
 * @param {...Command} writes
 * @returns {Change}
 */
const onlyIf = (command, reply, ...writes) => ({ check: { command, reply }, writes });

/** @type {(command: string, wanted: PageWanted) => Command} */
const scan = (command, { key, start, count, pattern }) =>
  [command, key, start || 0].concat(["MATCH", pattern || "*", "COUNT", count]);

/** @type {(cursor: string) => string | null} */
const afterScan = (cursor) => (cursor === "0" ? null : cursor);

/**
 * The lowest and highest index of a page. It has one element more than is shown, which tells whether another follows.
 * @type {(wanted: PageWanted) => number[]}
 */
const bounds = ({ start, count, isBackwards }) =>
  isBackwards ? [Math.max(0, Number(start) - count), Number(start)] : [Number(start), Number(start) + count];

/** @type {(command: string, wanted: PageWanted) => Command} */
const range = (command, wanted) => [command, wanted.key, ...bounds(wanted)];

/** @type {(ascending: Row[], wanted: PageWanted) => {rows: Row[], next: string | null}} */
function ofRange(ascending, wanted) {
  const [lowest] = bounds(wanted);
  const rows = ascending.map((row, at) => ({ ...row, index: lowest + at }));
  if (wanted.isBackwards) rows.reverse();
  return { rows: rows.slice(0, wanted.count), next: rows[wanted.count]?.index.toString() ?? null };
}

/** @type {(flat: Reply[]) => Row[]} */
const pairs = (flat) =>
  flat.flatMap((name, at) => (at % 2 ? [] : { name: bytesIn(name), value: bytesIn(flat[at + 1]) }));

/**
 * The types of the keys that a bucket can hold, beside strings.
 * @param {Bucket} bucket
 */
export function collectionsOf(bucket) {
  if (bucket.api === "etcd") return [];
  if (bucket.mode === "consistent") return Object.keys(COLLECTIONS);
  if (bucket.conflict === "merge") return ["hash", "set"];
  return isLww(bucket) ? ["hash"] : [];
}

/** @type {Record<string, Collection>} By the reply of TYPE. */
export const COLLECTIONS = {
  hash: {
    title: "hash",
    noun: "field",
    name: "Field",
    value: "Value",
    isNamedByUser: true,
    canMatch: true,
    length: "HLEN",
    read: (wanted) => scan("HSCAN", wanted),
    page: ([cursor, flat]) => ({ rows: pairs(flat), next: afterScan(cursor) }),
    add: (key, { name, value }) => onlyIf(["HGET", key, name], null, ["HSET", key, name, value]),
    // HSET would end the expiry of a field, which only consistent buckets have.
    edit: (key, { name, value: old }, value, isConsistent) =>
      onlyIf(
        ["HGET", key, name],
        old,
        isConsistent ? ["HSETEX", key, "KEEPTTL", "FIELDS", 1, name, value] : ["HSET", key, name, value],
      ),
    remove: (key, { name, value }) => onlyIf(["HGET", key, name], value, ["HDEL", key, name]),
  },
  list: {
    title: "list",
    noun: "element",
    name: "Index",
    value: "Value",
    isNamedByUser: false,
    canMatch: false,
    isIndexed: true,
    length: "LLEN",
    read: (wanted) => range("LRANGE", wanted),
    page: (/** @type {Reply[]} */ values, wanted) =>
      ofRange(
        values.map((value, at) => ({ name: bytesIn(bounds(wanted)[0] + at), value: bytesIn(value) })),
        wanted,
      ),
    add: (key, { value }) => ({ check: null, writes: [["RPUSH", key, value]] }),
    edit: (key, { name, value: old }, value) => onlyIf(["LINDEX", key, name], old, ["LSET", key, name, value]),
    remove: (key, { name, value }) => {
      // Redis removes by value, so the element first gets one that no other has.
      const mark = crypto.getRandomValues(new Uint8Array(16));
      return onlyIf(["LINDEX", key, name], value, ["LSET", key, name, mark], ["LREM", key, 1, mark]);
    },
  },
  set: {
    title: "set",
    noun: "member",
    name: "",
    value: "Member",
    isNamedByUser: false,
    canMatch: true,
    length: "SCARD",
    read: (wanted) => scan("SSCAN", wanted),
    page: (/** @type {[string, Reply[]]} */ [cursor, members]) => ({
      rows: members.map((member) => ({ name: NO_NAME, value: bytesIn(member) })),
      next: afterScan(cursor),
    }),
    add: (key, { value }) => ({ check: null, writes: [["SADD", key, value]] }),
    // Adding first keeps the set, and so its expiry, if this is its only member.
    edit: (key, { value: old }, value) => onlyIf(["SISMEMBER", key, old], 1, ["SADD", key, value], ["SREM", key, old]),
    remove: (key, { value }) => onlyIf(["SISMEMBER", key, value], 1, ["SREM", key, value]),
  },
  zset: {
    title: "sorted set",
    noun: "member",
    name: "Member",
    value: "Score",
    isNamedByUser: true,
    canMatch: true,
    isIndexed: true,
    length: "ZCARD",
    read: (wanted) => (wanted.pattern ? scan("ZSCAN", wanted) : [...range("ZRANGE", wanted), "WITHSCORES"]),
    page: (reply, wanted) =>
      wanted.pattern ? { rows: pairs(reply[1]), next: afterScan(reply[0]) } : ofRange(pairs(reply), wanted),
    add: (key, { name, value }) => onlyIf(["ZSCORE", key, name], null, ["ZADD", key, value, name]),
    edit: (key, { name, value: old }, value) => onlyIf(["ZSCORE", key, name], old, ["ZADD", key, value, name]),
    remove: (key, { name, value }) => onlyIf(["ZSCORE", key, name], value, ["ZREM", key, name]),
  },
  stream: {
    title: "stream",
    noun: "entry",
    name: "ID",
    value: "Fields and values",
    isNamedByUser: false,
    canMatch: false,
    length: "XLEN",
    read: ({ key, start, count }) => ["XREVRANGE", key, start || "+", "-", "COUNT", count + 1],
    page: (/** @type {[string, Reply[]][]} */ entries, { count }) => ({
      rows: entries.slice(0, count).map(([id, words]) => ({
        name: bytesOf(id),
        value: bytesOf(words.map((word) => quoted(bytesIn(word))).join(" ")),
        fields: pairs(words),
      })),
      next: entries[count]?.[0] ?? null,
    }),
    add: (key, { value }) => ({
      check: null,
      writes: [["XADD", key, "*", ...splitWords(new TextDecoder().decode(value))]],
    }),
    // Redis never changes an entry.
    edit: null,
    remove: (key, { name }) => ({ check: null, writes: [["XDEL", key, name]] }),
  },
};
