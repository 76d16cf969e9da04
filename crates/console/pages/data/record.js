// Reading and changing one key. Each change names the read that it is based on, and carries that read's context or
// revision. So it never replaces what the user has not seen. A last-writer-wins bucket refuses no write, so there the
// key is read once more just before.

import { ApiError, asHeader, call, segment } from "../api.js";
import { fromBase64, utf8 } from "../text.js";
import { isLww } from "./cluster.js";
import { conflict } from "./redis.js";

/** @import { Bucket, Found, Sibling } from "../documents.js" */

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
  const { path, guard, skewMs } = basis;
  await checkUnchanged(basis);
  const seconds = expires_at ? Math.round((Date.parse(expires_at) - Date.now() - skewMs) / 1000) : null;
  if (seconds !== null && seconds < 1) {
    throw new ApiError(0, "expired", "the value has expired meanwhile, so nothing was written; cancel, and read again");
  }
  const headers = content_type === "" ? guard : { ...guard, "content-type": asHeader(content_type) };
  await call("PUT", seconds === null ? path : `${path}&ttl=${seconds}`, { headers, body: bytes });
}

/** @param {Read} basis */
export async function remove(basis) {
  await checkUnchanged(basis);
  await call("DELETE", basis.path, { headers: basis.guard });
}
