// What the replicas hold for a key: versions with their dots and a vector clock, or the shares of a counter.

import { call } from "../api.js";
import { colourOf } from "../data/cluster.js";
import { pathOf } from "../data/record.js";
import { h } from "../dom.js";
import { poll } from "../poll.js";
import { clock, fromBase64, oneLine, plural, size } from "../text.js";
import { badge, loaded, muted, nodeName } from "./widgets.js";

/** @import { Bucket, Counter, Holding, Inspected, Share, StoredRecord, Version } from "../documents.js" */

const [VERSIONS_SHOWN_MAX, SHARES_SHOWN_MAX] = [8, 16];
const VALUE_CHARACTERS_MAX = 48;
const ABOUT_DOTS =
  "A dot names a write: the node that coordinated it, a few digits of its actor id, and a counter. " +
  "A vector clock has each actor's highest counter. A node that is in doubt takes a new id, so no dot repeats.";
const ABOUT_SHARES = "A share is what one coordinator has added. Replicas merge by keeping the latest state of each.";

/**
 * A dot, or an entry of a vector clock. Of the actor, its node and a few digits are enough to tell it from others.
 * @param {string} text As in "n1-63cbe1e459320dd71:2".
 */
export function dot(text) {
  const [, node, actor, counter] = /^(.*)-([0-9a-f]{16,}):(\d+)$/.exec(text) ?? [];
  if (node === undefined) return h("span.dot", {}, text);
  return h(`span.dot.${colourOf(node)}`, { title: text }, node, h("small", {}, actor.slice(-4)), h("b", {}, counter));
}

/** @param {boolean} isCounter */
export const legend = (isCounter) => h("p.muted.note", {}, isCounter ? ABOUT_SHARES : ABOUT_DOTS);

/**
 * @param {Bucket} bucket
 * @param {string} key Percent-encoded, like `sort`.
 * @param {string} sort
 */
export function replicas(bucket, key, sort) {
  const inspect = () => call("GET", `${pathOf("inspect", bucket, key, sort)}&timeout_ms=1500`);
  return loaded(poll(`replicas ${bucket.name} ${key} ${sort}`, 2000, inspect), (/** @type {Inspected} */ { homes }) => {
    const records = homes.flatMap(({ record }) => record ?? []);
    const replica = (/** @type {Holding} */ it) =>
      h("article.replica", {}, h("header.row.between", {}, nodeName(it.node), standing(it, records)), held(it));
    return [h("div.replicas", {}, homes.map(replica)), legend(records.some(({ counter }) => counter))];
  });
}

/** @param {StoredRecord} record */
export const versionsOf = (record) => record.siblings ?? [record];

/**
 * Whether a replica has all that the replicas have together.
 * @param {Holding} holding
 * @param {StoredRecord[]} all
 */
export function standing({ state, record }, all) {
  if (state === "silent") return badge("warn", "no answer");
  if (state === "damaged") return badge("bad", "damaged");
  if (all.length === 0) return null;
  if (record === null) return badge("warn", "lacks it");
  const ahead = all.filter((other) => lacks(record, other));
  if (ahead.length === 0) return badge("good", "up to date");
  return badge("warn", ahead.some((other) => lacks(other, record)) ? "diverged" : "behind");
}

/**
 * @param {StoredRecord} record
 * @param {StoredRecord} other
 */
const lacks = (record, other) =>
  versionsOf(other).some((version) => !hasSeen(record, version, other)) ||
  other.counter?.shares.some((share) => !hasCounted(record, share));

/**
 * A later write of the value erases a share, and a fold stands for all that began before it.
 * @param {StoredRecord} record
 * @param {Share} share
 */
function hasCounted({ written_at = "", counter }, { node, began, steps }) {
  const covers = (/** @type {Share} */ own) =>
    own.fold
      ? own.began.at >= began.at
      : own.node === node && own.began.at === began.at && own.began.count === began.count && own.steps >= steps;
  return began.at < written_at || counter?.shares.some(covers);
}

/**
 * @param {StoredRecord} record
 * @param {Version} version
 * @param {StoredRecord} of The record that has the version.
 */
function hasSeen(record, version, of) {
  const { vector, dots } = record.context;
  if (vector === undefined) return version.dot === record.dot || (of.written_at ?? "") < (record.written_at ?? "");
  const [actor, counter] = version.dot.split(/:(?=\d+$)/);
  return (
    dots?.includes(version.dot) || vector.some((entry) => entry.actor === actor && entry.counter >= Number(counter))
  );
}

/** @param {Holding} holding */
export function held({ state, record }) {
  if (record === null) return h("p.muted", {}, state === "absent" ? "No record." : "What it holds is unknown.");
  if (record.counter) return counted(record, record.counter);
  const versions = versionsOf(record);
  const { vector, dots = [] } = record.context;
  const entries = vector?.map(({ actor, counter }) => dot(`${actor}:${counter}`));
  return h(
    "div.held",
    {},
    h(
      "ul.versions",
      {},
      versions.slice(0, VERSIONS_SHOWN_MAX).map((it) => h("li", {}, valueOf(it), dot(it.dot))),
    ),
    versions.length > VERSIONS_SHOWN_MAX && muted(`and ${versions.length - VERSIONS_SHOWN_MAX} more`),
    entries
      ? h(
          "div.clock",
          {},
          muted("Vector clock"),
          h(
            "div.row",
            {},
            entries,
            dots.map((text) => ["+", dot(text)]),
          ),
        )
      : h("div.clock", {}, muted("Timestamp"), h("div", {}, record.written_at && clock(record.written_at))),
  );
}

/**
 * @param {StoredRecord} record
 * @param {Counter} counter
 */
function counted(record, { total, start, shares }) {
  const line = (/** @type {Share} */ { node, sum, steps, expired }) =>
    h(
      "li.row.between",
      {},
      h("span.row", {}, node === null ? "folded" : nodeName(node), muted(expired ? "expired" : plural(steps, "step"))),
      h("b", {}, sum.startsWith("-") ? sum : `+${sum}`),
    );
  return h(
    "div.held",
    {},
    h("ul.versions", {}, h("li", {}, valueOf(record), muted(total === null ? "hides the shares" : "total"))),
    h(
      "ul.clock",
      {},
      start !== null && start !== "0" && h("li.row.between", {}, "set to", h("b", {}, start)),
      shares.length > SHARES_SHOWN_MAX && h("li.muted", {}, plural(shares.length - SHARES_SHOWN_MAX, "older share")),
      shares.slice(-SHARES_SHOWN_MAX).map(line),
    ),
  );
}

/** @param {Version} version */
function valueOf({ holds, value, value_bytes }) {
  if (holds !== "value" && holds !== "counter") return h("i.muted", {}, holds);
  return typeof value === "string" ? oneLine(fromBase64(value), VALUE_CHARACTERS_MAX) : muted(size(value_bytes ?? 0));
}
