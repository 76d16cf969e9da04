// What the lab does to the cluster. Its requests go straight to each node, so it sees even one that is cut off.

import { ApiError, call } from "../api.js";
import { versionsOf } from "../parts/replicas.js";
import { poll, refresh } from "../poll.js";
import { fromBase64, utf8 } from "../text.js";

/** @import { Found, Inspected, Lab, LabNode, Status } from "../documents.js" */
/** @import { Source } from "../poll.js" */

/** @typedef {{bucket: string, key: string}} Target The key is percent-encoded. */
/** @typedef {{isDone: boolean, words: string, context: string | null, values: string[], isSloppy: boolean}} Result */

export const COUNTERS = "lab-count";
const WAIT_MS_MAX = 90_000;
const REPAIRS = ["hints", "anti_entropy"];

/** @type {Record<string, object>} */
const BUCKETS = {
  lab: { n: 3, conflict: "siblings" },
  // With two replicas, three nodes are enough to have a fallback.
  "lab-pair": { n: 2, conflict: "siblings" },
  "lab-raft": { n: 3, mode: "consistent" },
  [COUNTERS]: { conflict: "merge", placement: { dc1: 3, dc2: 3 }, r: "local_quorum", w: "local_quorum" },
};

/** @returns {Source<Lab>} */
export const labState = () => poll("lab/state");

/**
 * @param {string} node
 * @param {string} path
 */
export const at = (node, path) => `lab/nodes/${node}/v1/${path}`;

/** @param {string} path */
export const get = async (path) => (await call("GET", path)).json;

/** @returns {Promise<Lab>} */
const state = () => get("lab/state");

/** @type {(node: string) => Promise<Status>} */
export const status = (node) => get(at(node, "status"));

/** @param {string} change Such as "load/start" or "nodes/n1/kill". */
export async function order(change) {
  const { json } = await call("POST", `lab/${change}`);
  refresh("lab/");
  return /** @type {Lab} */ (json);
}

/**
 * Tries until it holds. A request that fails is a "not yet".
 * @param {string} what
 * @param {() => Promise<unknown>} holds
 */
export async function until(what, holds) {
  const giveUp = Date.now() + WAIT_MS_MAX;
  while (!(await holds().catch(() => false))) {
    if (Date.now() > giveUp) throw new ApiError(0, "late", `gave up waiting until ${what}; try again, or start anew`);
    await new Promise((resolve) => setTimeout(resolve, 250));
  }
}

/**
 * Waits until every running node reaches all others but this one.
 * @param {string} [isolated]
 */
export async function untilLinked(isolated) {
  const what = isolated ? `the nodes notice that ${isolated} is gone` : "all nodes reach one another";
  await until(what, async () => {
    const running = (await state()).nodes.filter((node) => node.state === "running");
    const all = await Promise.all(running.map(({ name }) => status(name)));
    const isReady = (/** @type {Status} */ { name, warnings }) =>
      name === isolated || !warnings.some((it) => it.startsWith("not ready"));
    return all.every(
      (own) =>
        isReady(own) &&
        own.queues.peers.every(({ node, reachable }) => reachable === (own.name !== isolated && node !== isolated)),
    );
  });
}

/**
 * Pauses or resumes background repair at every node, so that there is time to look.
 * @param {{paused: boolean, run_now?: boolean}} change
 * @param {string[]} [kinds]
 */
export async function setRepair(change, kinds = REPAIRS) {
  for (const { name } of (await state()).nodes.filter((node) => node.state === "running")) {
    for (const kind of kinds) await call("POST", at(name, `admin/${kind}`), { body: JSON.stringify(change) });
  }
}

/** Undoes every fault, and waits until the cluster is whole. */
export async function heal() {
  for (const { name, state: how, cut, slow } of (await state()).nodes) {
    const acts = [how === "stopped" && "start", how === "paused" && "resume", cut && "reconnect", slow && "fast"];
    for (const act of acts.filter(Boolean)) await order(`nodes/${name}/${act}`);
  }
  await untilLinked();
  await setRepair({ paused: false });
}

/**
 * Creates one of the lab's buckets, unless it is there.
 * @param {string} bucket
 */
export async function ensureBucket(bucket) {
  const { status } = await call("GET", `v1/buckets/${bucket}`, { expected: ["no_such_bucket"] });
  if (status === 404) await call("PUT", `v1/buckets/${bucket}`, { body: JSON.stringify(BUCKETS[bucket]) });
}

/**
 * The node that keeps hints for a replica. One of its own data centre comes first.
 * @param {string} replica
 * @param {string[]} fallbacks
 * @param {LabNode[]} nodes
 */
export function fallbackOf(replica, fallbacks, nodes) {
  const dcOf = (/** @type {string} */ node) => nodes.find(({ name }) => name === node)?.dc;
  return fallbacks.find((node) => dcOf(node) === dcOf(replica)) ?? fallbacks[0];
}

/**
 * The values that a replica holds itself.
 * @param {string} node
 * @param {Target} target
 */
export async function valuesAt(node, { bucket, key }) {
  /** @type {Inspected} */
  const { homes } = await get(at(node, `inspect/${bucket}/${key}?timeout_ms=500`));
  const record = homes.find((holding) => holding.node === node)?.record;
  return record ? versionsOf(record).map(({ value }) => textOf(value ?? "")) : [];
}

/** @param {string} base64 */
const textOf = (base64) => utf8(fromBase64(base64).subarray(0, 200)) ?? "(bytes)";

/**
 * A client's write at one node. A refusal is a result too.
 * @param {string} node
 * @param {Target} target
 * @param {string} value
 * @param {string} query
 * @param {string | null} [context]
 */
export function write(node, target, value, query, context) {
  const headers = { "content-type": "text/plain", ...(context ? { "torc-context": context } : {}) };
  return ask("PUT", node, target, query, { headers, body: value });
}

/**
 * @param {string} node
 * @param {Target} target
 * @param {string} query
 */
export const read = (node, target, query) => ask("GET", node, target, query, { expected: ["not_found"] });

/**
 * @param {string} node
 * @param {Target} target
 * @param {number} by
 * @returns {Promise<Result>}
 */
export async function increment(node, { bucket, key }, by) {
  const body = JSON.stringify({ commands: [["INCRBY", key, by]] });
  const [reply] = (await call("POST", at(node, `redis/${bucket}`), { body })).json.replies;
  refresh("lab/");
  const total = String(reply.error ?? reply.integer ?? reply);
  const words = `${node} answers INCRBY ${by} with ${total}.`;
  return { isDone: !reply.error, words, context: null, values: [total], isSloppy: false };
}

/**
 * @param {string} method
 * @param {string} node
 * @param {Target} target
 * @param {string} query
 * @param {import("../api.js").Options} options
 * @returns {Promise<Result>}
 */
async function ask(method, node, { bucket, key }, query, options) {
  try {
    const { headers, json } = await call(method, at(node, `kv/${bucket}/${key}?${query}`), options);
    const values = /** @type {Found | null} */ (json)?.siblings?.map(({ value }) => textOf(value)) ?? [];
    const isSloppy = headers.has("torc-sloppy");
    const quorum = `${headers.get("torc-answered")?.replace("/", " of ")}${isSloppy ? ", counting a fallback" : ""}`;
    const found = values.length === 0 ? "no value" : values.map((value) => `“${value}”`).join(" and ");
    const words =
      method === "GET"
        ? `${node} returns ${found} (answers: ${quorum}).`
        : `${node} acknowledges it (copies: ${quorum}).`;
    return { isDone: true, words, context: headers.get("torc-context"), values, isSloppy };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const refuses = `refuses the ${method === "GET" ? "read" : "write"}`;
    const words = `${node} ${error.isUnknown ? "can't say whether it was applied" : refuses}: ${error.message}.`;
    return { isDone: false, words, context: null, values: [], isSloppy: false };
  } finally {
    refresh("lab/");
  }
}
