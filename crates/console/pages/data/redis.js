// Redis commands in a bucket, and changes that apply only if what the user has seen is still there.

import { ApiError, call, segment } from "../api.js";
import { bytesOf, fromBase64, toBase64, utf8 } from "../text.js";

/** @import { Bucket } from "../documents.js" */

/** @typedef {(string | number | Uint8Array)[]} Command */

/**
 * A reply as the API gives it: a string, a number, null, an array, or an object with one of `status`, `error`, `base64`
 * and `integer`.
 * @typedef {any} Reply
 */

/**
 * A read, and the reply that it must still have.
 * @typedef {{command: Command, reply: Uint8Array | string | number | null}} Check
 */

/**
 * ARGV[1] is the expected reply after a "=", or empty for nil. Commands follow, each after its number of words: the
 * read, and then the writes. WATCH would also fail for a write to any other element of the key.
 */
const CHECKED = `local at = 2
local function run()
  local words = tonumber(ARGV[at])
  at = at + words + 1
  return redis.call(unpack(ARGV, at - words, at - 1))
end
local found = run()
if type(found) == 'number' then found = string.format('%.0f', found) end
if (found and '=' .. found or '') ~= ARGV[1] then return 0 end
while at <= #ARGV do run() end
return 1`;

export const conflict = () =>
  new ApiError(412, "conflict", "somebody has changed this since you read it, so nothing was written; read it again");

/**
 * The bytes of a string or a number.
 * @param {Reply} reply
 * @returns {Uint8Array<ArrayBuffer>}
 */
export const bytesIn = (reply) =>
  reply.base64 === undefined ? bytesOf(String(reply.integer ?? reply)) : fromBase64(reply.base64);

/**
 * Bytes in JSON, as the API takes them.
 * @param {Uint8Array} bytes
 */
export const asJson = (bytes) => utf8(bytes) ?? { base64: toBase64(bytes) };

/**
 * An entry of a map, which RESP2 gives as names and values in turn.
 * @param {Reply[]} map
 * @param {string} name
 * @returns {Reply} Undefined if there is none.
 */
export const entryIn = (map, name) => map.find((_, at) => at % 2 === 1 && map[at - 1] === name);

/**
 * When something expires, by the browser's clock.
 * @param {Reply} leftMs The reply of PTTL, or a part of that of HPTTL.
 * @returns {number | null} Null for never.
 */
export function expiryIn(leftMs) {
  const left = Number(leftMs.integer ?? leftMs);
  return left >= 0 ? Date.now() + left : null;
}

/**
 * The replies of a pipeline, errors included.
 * @param {string} bucket
 * @param {Command[]} commands
 * @returns {Promise<Reply[]>}
 */
export async function send(bucket, commands) {
  const encode = (/** @type {Command[number]} */ word) => (word instanceof Uint8Array ? asJson(word) : String(word));
  const body = JSON.stringify({ commands: commands.map((words) => words.map(encode)) });
  return (await call("POST", `v1/redis/${segment(encodeURIComponent(bucket))}`, { body })).json.replies;
}

/**
 * The same, but the first error is thrown.
 * @param {string} bucket
 * @param {Command[]} commands
 */
export async function run(bucket, commands) {
  const replies = await send(bucket, commands);
  /** @type {string | undefined} */
  const error = replies.find((reply) => reply?.error !== undefined)?.error;
  if (error === undefined) return replies;
  const [code] = error.split(" ");
  // The script that has failed is the console's own, so its hash and line would tell the user nothing.
  const message = error.replace(/ script: [0-9a-f]{40}, on @user_script.*/, "");
  throw new ApiError(code === "NOPERM" ? 403 : 0, code, message, code === "UNKNOWN");
}

/** @type {Command} What follows it in a request does not count as a use of its keys. */
export const NO_TOUCH = ["CLIENT", "NO-TOUCH", "ON"];

/**
 * Runs the writes if the check holds. In a consistent bucket that is one step. An available bucket has no such step, so
 * it misses a write that falls between the two requests.
 * @param {Bucket} bucket
 * @param {Uint8Array} key
 * @param {Check | null} check
 * @param {Command[]} writes
 */
export async function change({ name, mode }, key, check, writes) {
  if (check === null) return void (await run(name, writes));
  const { command, reply } = check;
  const expected = reply === null ? null : reply instanceof Uint8Array ? reply : bytesIn(reply);
  if (mode === "consistent") {
    const marked = expected === null ? "" : Uint8Array.from([...bytesOf("="), ...expected]);
    const words = [command, ...writes].flatMap((words) => [words.length, ...words]);
    // Without NO-TOUCH, the bucket would take a revision that is checked for a fencing token, and never split unasked.
    const [, isDone] = await run(name, [NO_TOUCH, ["EVAL", CHECKED, 1, key, marked, ...words]]);
    if (isDone !== 1) throw conflict();
    return;
  }
  const [found] = await run(name, [command]);
  if ((found === null ? null : toBase64(bytesIn(found))) !== (expected && toBase64(expected))) throw conflict();
  await run(name, writes);
}
