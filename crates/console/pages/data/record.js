// Reading and changing one key. Each change names the read that it is based on, and carries that read's context or
// revision. So it never replaces what the user has not seen.

import { ApiError, asHeader, call } from "../api.js";
import { fromBase64, utf8 } from "../text.js";

/** @import { Bucket, Found, Sibling } from "../documents.js" */

/** @typedef {Sibling & {bytes: Uint8Array<ArrayBuffer>, text: string | null}} Value */
/** @typedef {Pick<Value, "bytes" | "content_type" | "expires_at">} NewValue */

/**
 * @typedef {object} Read
 * @property {string} path
 * @property {Value[]} values
 * @property {number} tombstones
 * @property {string} [revision]
 * @property {boolean} isHash The key is a Redis hash, whose fields a write would hide.
 * @property {Record<string, string>} guard The headers of a change.
 * @property {number} skewMs How far the node's clock is ahead of the browser's.
 */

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
  const isHash = status === 404 && json.message.includes("Redis hash");
  const skewMs = Date.parse(headers.get("date") ?? "") - Date.now() || 0;
  return { path, values, tombstones: found.tombstones, revision: found.revision, isHash, guard, skewMs };
}

/**
 * A value that was to expire still does, at the same time.
 * @param {Read} basis
 * @param {NewValue} value
 */
export async function write({ path, guard, skewMs }, { bytes, content_type, expires_at }) {
  const seconds = expires_at ? Math.round((Date.parse(expires_at) - Date.now() - skewMs) / 1000) : null;
  if (seconds !== null && seconds < 2) {
    throw new ApiError(0, "expired", "the value has expired meanwhile, so nothing was written; cancel, and read again");
  }
  const headers = content_type === "" ? guard : { ...guard, "content-type": asHeader(content_type) };
  await call("PUT", seconds === null ? path : `${path}&ttl=${seconds}`, { headers, body: bytes });
}

/** @param {Read} basis */
export async function remove({ path, guard }) {
  await call("DELETE", path, { headers: guard });
}
