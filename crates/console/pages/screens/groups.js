// The consumer groups of a stream, and the consumers and pending entries of the one that is open.

import { bytesIn, entryIn, run } from "../data/redis.js";
import { h } from "../dom.js";
import { cursorPages, table } from "../parts/table.js";
import { button, loaded } from "../parts/widgets.js";
import { ONCE, poll, whileShown } from "../poll.js";
import { count, duration, oneLine, percentDecode, percentEncode } from "../text.js";

/** @import { Reply } from "../data/redis.js" */
/** @import { Column } from "../parts/table.js" */

const PENDING_AT_ONCE = 25;

/** @param {Reply} reply */
function shown(reply) {
  return typeof reply === "number" ? count(reply) : oneLine(bytesIn(reply ?? "–"), 80);
}

/** @type {(name: string) => (map: Reply[]) => Element | string} */
const cell = (name) => (map) => shown(entryIn(map, name));

/**
 * @param {string} bucket
 * @param {string} key Percent-encoded.
 * @param {Reply[][]} all The reply of XINFO GROUPS.
 */
export function groups(bucket, key, all) {
  const state = whileShown(`groups ${bucket} ${key}`, () => ({ open: /** @type {string | null} */ (null) }));
  const nameOf = (/** @type {Reply[]} */ group) => percentEncode(bytesIn(entryIn(group, "name")));
  const opener = (/** @type {Reply[]} */ group) =>
    button(cell("name")(group), () => (state.open = nameOf(group)), "plain.data");
  /** @type {Column<Reply[]>[]} */
  const columns = [
    ["Consumer group", opener],
    ["Consumers>", cell("consumers")],
    ["Pending>", cell("pending")],
    ["Lag>", cell("lag")],
    ["Last delivered", cell("last-delivered-id")],
  ];
  const open = all.map(nameOf).find((name) => name === state.open);
  return [table("Consumer groups", all, columns, "", 10), open !== undefined && groupPanel(bucket, key, open)];
}

/**
 * @param {string} bucket
 * @param {string} key Percent-encoded, like `group`.
 * @param {string} group
 */
function groupPanel(bucket, key, group) {
  const name = `${bucket} ${key} group ${group}`;
  const { start, pager } = cursorPages(`pending ${name}`);
  const words = [key, group].map(percentDecode);
  const load = async () => {
    const consumers = ["XINFO", "CONSUMERS", ...words];
    const pending = ["XPENDING", ...words, start || "-", "+", PENDING_AT_ONCE + 1];
    return { json: await run(bucket, [consumers, pending]), bytes: 0 };
  };
  /** @type {Column<Reply[]>[]} */
  const ofConsumer = [
    ["Consumer", cell("name")],
    ["Pending>", cell("pending")],
    ["Idle>", (consumer) => duration(entryIn(consumer, "idle") / 1000)],
  ];
  /** @type {Column<Reply[]>[]} */
  const ofPending = [
    ["Pending entry", ([id]) => shown(id)],
    ["Consumer", ([, consumer]) => shown(consumer)],
    ["Idle>", ([, , idleMs]) => duration(idleMs / 1000)],
    ["Deliveries>", ([, , , deliveries]) => shown(deliveries)],
  ];
  return h(
    "div.stack.panel.group",
    {},
    h("h3", {}, "Group ", oneLine(words[1])),
    loaded(poll(`value ${name} ${start}`, ONCE, load), ([consumers, pending]) => [
      table("Consumers", consumers, ofConsumer, "The group has no consumers.", 10),
      table("Pending entries", pending.slice(0, PENDING_AT_ONCE), ofPending, "No entry is pending.", PENDING_AT_ONCE),
      pager(pending[PENDING_AT_ONCE]?.[0] ?? null),
    ]),
  );
}
