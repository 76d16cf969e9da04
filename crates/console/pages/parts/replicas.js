// What one replica holds for a key: its versions with their dots, and its vector clock.

import { colourOf } from "../data/cluster.js";
import { h } from "../dom.js";
import { clock, fromBase64, oneLine, size } from "../text.js";
import { badge, muted } from "./widgets.js";

/** @import { Holding, StoredRecord, Version } from "../documents.js" */

const VERSIONS_SHOWN_MAX = 8;
const VALUE_CHARACTERS_MAX = 48;

/**
 * A dot, or an entry of a vector clock. Of the actor, its node and a few digits are enough to tell it from others.
 * @param {string} text As in "n1-63cbe1e459320dd71:2".
 */
export function dot(text) {
  const [, node, actor, counter] = /^(.*)-([0-9a-f]{16,}):(\d+)$/.exec(text) ?? [];
  if (node === undefined) return h("span.dot", {}, text);
  return h(`span.dot.${colourOf(node)}`, { title: text }, node, h("small", {}, actor.slice(-4)), h("b", {}, counter));
}

export const dotLegend = () =>
  h(
    "p.muted.note",
    {},
    "A dot names a write: the node that coordinated it, a few digits of its actor id, and a counter. ",
    "A vector clock has each actor's highest counter. A node that is in doubt takes a new id, so no dot repeats.",
  );

/** @param {StoredRecord} record */
const versionsOf = (record) => record.siblings ?? [record];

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
const lacks = (record, other) => versionsOf(other).some((version) => !hasSeen(record, version, other));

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

/** @param {Version} version */
function valueOf({ holds, value, value_bytes }) {
  if (holds !== "value") return h("i.muted", {}, holds);
  return typeof value === "string" ? oneLine(fromBase64(value), VALUE_CHARACTERS_MAX) : muted(size(value_bytes ?? 0));
}
