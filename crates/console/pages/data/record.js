// Reading and changing one key. Each change names the read that it is based on, and carries that read's context or
// revision. So it never replaces what the user has not seen. A last-writer-wins bucket refuses no write, so there the
// key is read once more just before.

import { ApiError, asApiError, asHeader, call, segment } from "../api.js";
import { fromBase64, toBase64, utf8 } from "../text.js";
import { isLww } from "./cluster.js";
import { bytesIn, change, conflict, run } from "./redis.js";

/** @import { Bucket, Found, Sibling } from "../documents.js" */
/** @import { Check, Command } from "./redis.js" */

/** @typedef {Sibling & {bytes: Uint8Array<ArrayBuffer>, text: string | null}} Value */
/** @typedef {Pick<Value, "bytes" | "content_type" | "expires_at">} NewValue */

/**
 * @typedef {object} Read
 * @property {Bucket} bucket
 * @property {string} path
 * @property {string} more
 * @property {Value[]} values
 * @property {number} tombstones
 * @property {string} [revision]
 * @property {boolean} isCollection The key is a Redis hash or set, whose elements a write would hide.
 * @property {Record<string, string>} guard The headers of a change.
 * @property {number} skewMs How far the node's clock is ahead of the browser's.
 */

/**
 * What the user has changed. All that is undefined stays as it is.
 * @typedef {object} Edit
 * @property {Value["bytes"]} [bytes]
 * @property {string} [type]
 * @property {number | null} [seconds] The time to live; null for never.
 */

/** The longest time to live of a PUT. Redis's commands set longer ones. */
const TTL_SECONDS_MAX = 315_360_000;
/** The content type of a value that has none, as after Redis's SET. */
const UNTYPED = "application/octet-stream";

/** @type {(route: string, bucket: Bucket, key: string, sort: string) => string} */
export const pathOf = (route, { name }, key, sort) =>
  `v1/${route}/${segment(encodeURIComponent(name))}/${segment(key)}?sort=${sort}`;

/**
 * @param {Bucket} bucket
 * @param {string} path With a query.
 * @param {string} more Parameters for the read alone.
 * @returns {Promise<Read>}
 */
export async function read(bucket, path, more) {
  const { status, headers, json } = await call("GET", path + more, { expected: ["not_found"] });
  /** @type {Found} */
  const found = status === 404 ? { context: headers.get("torc-context"), siblings: [], tombstones: 0 } : json;
  const values = found.siblings.map((sibling) => {
    const bytes = fromBase64(sibling.value);
    return { ...sibling, bytes, text: utf8(bytes) };
  });
  /** @type {Record<string, string>} */
  const guard = {};
  if (found.revision !== undefined) guard["if-match"] = `"${found.revision}"`;
  else if (bucket.mode === "consistent") guard["if-none-match"] = "*";
  else if (found.context !== null) guard["torc-context"] = found.context;
  const isCollection = status === 404 && /Redis (hash|set)/.test(json.message);
  const skewMs = Date.parse(headers.get("date") ?? "") - Date.now() || 0;
  const { tombstones, revision } = found;
  return { bucket, path, more, values, tombstones, revision, isCollection, guard, skewMs };
}

/**
 * What tells one state of a key from another. An increment may change a counter and not its context.
 * @param {Read} found
 */
export const stateOf = ({ bucket, guard, values }) =>
  JSON.stringify([guard, bucket.conflict === "merge" && values[0]?.value]);

/** @param {Read} basis */
async function checkUnchanged(basis) {
  const { bucket, path, more, values } = basis;
  if (!isLww(bucket)) return;
  const now = await read(bucket, path, more);
  const isStillAbsent = values.length === 0 && now.values.length === 0;
  if (now.isCollection || !(isStillAbsent || stateOf(now) === stateOf(basis))) throw conflict();
}

/**
 * A value that was to expire still does, at the same time.
 * @param {Read} basis
 * @param {NewValue} value
 */
export async function write(basis, { bytes, content_type, expires_at }) {
  await checkUnchanged(basis);
  await put(basis, bytes, content_type, secondsUntil(expires_at, basis));
}

/**
 * Writes the value of a key that has none, or one in place of its siblings. That lives as long as the last of them.
 * @param {Read} basis
 * @param {Value["bytes"]} bytes
 * @param {string} type
 * @param {Edit["seconds"]} seconds
 */
export async function replace(basis, bytes, type, seconds) {
  await checkUnchanged(basis);
  await put(basis, bytes, type, seconds === undefined ? secondsUntil(lastExpiry(basis), basis) : seconds);
}

/** @param {Read} basis */
export function lastExpiry({ values }) {
  const expiries = values.map(({ expires_at }) => expires_at);
  return expiries.every(Boolean) ? expiries.sort().at(-1) : undefined;
}

/**
 * Changes the only value of a key. A PUT sets value, type and expiry at once, so Redis's commands are preferred.
 * @param {Read} basis
 * @param {Uint8Array | null} key Null if those commands can't change this record.
 * @param {Edit} edit
 */
export async function update(basis, key, edit) {
  const [old] = basis.values;
  const { bytes = old.bytes, type = old.content_type, seconds } = edit;
  const isSame = type === old.content_type && (bytes === old.bytes || toBase64(bytes) === old.value);
  if (isSame && (seconds === undefined || (seconds === null && !old.expires_at))) return checkUnchanged(basis);
  if (key === null || (!isSame && seconds !== undefined)) return replace(basis, bytes, type, seconds);
  await checkUnchanged(basis);
  const check = basis.revision === undefined ? null : atRevision(key, basis.revision);
  const apply = (/** @type {Command} */ command) => change(basis.bucket, key, check, [command]);
  if (isSame) return apply(seconds ? ["EXPIRE", key, seconds] : ["PERSIST", key]);
  // SET drops a content type, and may give the bucket's time to live to a value that has none.
  const canSet = type === UNTYPED && old.content_type === UNTYPED && (old.expires_at || !basis.bucket.ttl);
  return canSet ? apply(["SET", key, bytes, "KEEPTTL"]) : putKeepingExpiry(basis, key, bytes, type);
}

/** @type {(key: Uint8Array, revision: string) => Check} */
const atRevision = (key, revision) => ({ command: ["TORC.REVISION", key], reply: revision });

/**
 * Puts a value with the nearest expiry that a PUT can give, and then restores the exact one.
 * @param {Read} basis
 * @param {Uint8Array} key
 * @param {Value["bytes"]} bytes
 * @param {string} type
 */
async function putKeepingExpiry(basis, key, bytes, type) {
  const { bucket } = basis;
  const questions = ["PEXPIRETIME", "TTL"].map((command) => [command, key]);
  const [expiry, left] = await run(bucket.name, questions);
  if (left === -2) throw expired();
  const seconds = left === -1 ? null : Math.min(Number(left.integer ?? left) + 1, TTL_SECONDS_MAX);
  const { headers } = await put(basis, bytes, type, seconds);
  if (seconds === null && !bucket.ttl) return;
  const revision = bucket.mode === "consistent" && headers.get("etag")?.match(/\d+/)?.[0];
  const check = revision ? atRevision(key, revision) : { command: ["GET", key], reply: bytes };
  const restore = seconds === null ? ["PERSIST", key] : ["PEXPIREAT", key, bytesIn(expiry)];
  const error = await change(bucket, key, check, [restore]).catch(asApiError);
  if (!error) return;
  const why = error.code === "conflict" ? "somebody has written the key since" : error.message;
  throw new ApiError(0, "expiry", `the value is saved, but its expiry may have moved: ${why}`);
}

const expired = () =>
  new ApiError(0, "expired", "the value has expired meanwhile, so nothing was written; cancel, and read again");

/**
 * @param {Value["expires_at"]} moment
 * @param {Read} basis
 */
function secondsUntil(moment, { skewMs }) {
  if (!moment) return null;
  const seconds = Math.round((Date.parse(moment) - Date.now() - skewMs) / 1000);
  if (seconds < 1) throw expired();
  return seconds;
}

/**
 * @param {Read} basis
 * @param {Value["bytes"]} body
 * @param {string} type
 * @param {number | null} seconds
 */
function put({ path, guard }, body, type, seconds) {
  const headers = type === "" ? guard : { ...guard, "content-type": asHeader(type) };
  return call("PUT", seconds === null ? path : `${path}&ttl=${seconds}`, { headers, body });
}

/** @param {Read} basis */
export async function remove(basis) {
  await checkUnchanged(basis);
  await call("DELETE", basis.path, { headers: basis.guard });
}
