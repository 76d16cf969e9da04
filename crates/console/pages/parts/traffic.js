// Throughput, latency and errors of some nodes: the figures of the last seconds, and their charts.

import { longestHistory, traffic } from "../data/history.js";
import { h } from "../dom.js";
import { count, latency, names, plural, short } from "../text.js";
import { chart } from "./chart.js";
import { card, muted, switcher } from "./widgets.js";

/** @import { Point } from "../data/history.js" */
/** @import { Member } from "../documents.js" */

/** @typedef {ReturnType<typeof traffic>} Traffic */

const POINTS = 120;
/** @type {Record<string, number>} */
const STEP_SECONDS = { "2 min": 1, "10 min": 5 };

let chosenSpan = "";

/** @param {Member[]} members */
export function trafficPanel(members) {
  // The history of a young cluster would be a sliver of ten minutes.
  const span = chosenSpan || (longestHistory() < POINTS ? "2 min" : "10 min");
  const step = STEP_SECONDS[span];
  const seen = traffic(members, POINTS, step);
  const recent = seen.unseen.length < members.length && seen.loading === 0 ? seen.recent : null;
  const time = (/** @type {number | null | undefined} */ us) => (typeof us === "number" ? latency(us) : "–");
  return h(
    "div.stack",
    {},
    h(
      "div.tiles",
      {},
      tile("Requests a second", recent ? count(recent.rate) : "–"),
      tile("Median latency", time(recent?.p50)),
      tile("99th percentile", time(recent?.p99)),
      tile("Errors a second", recent ? count(recent.errors) : "–", recent?.errors ? "bad" : ""),
    ),
    h(
      "div.row.between",
      {},
      muted(coverage(seen, members.length)),
      switcher(span, Object.keys(STEP_SECONDS), (name) => (chosenSpan = name)),
    ),
    h(
      "div.columns",
      {},
      card("Throughput", "per second", throughputChart(seen, step)),
      card("Latency", "at the node that is asked", latencyChart(seen, step)),
    ),
  );
}

/**
 * The last two minutes.
 * @param {Member[]} members
 */
export function recentThroughput(members) {
  const seen = traffic(members, POINTS, 1);
  return card(
    "Throughput",
    seen.unseen.length > 0 ? `without ${names(seen.unseen)}` : "per second",
    throughputChart(seen, 1),
  );
}

/**
 * @param {Traffic} seen
 * @param {number} members
 */
function coverage({ unseen, loading, points }, members) {
  if (loading > 0) return `Loading: ${members - loading} of ${plural(members, "node")} so far.`;
  if (unseen.length > 0) return `Not counted now, for lack of an answer: ${names(unseen)}.`;
  if (points.every((point) => !point?.rate)) return "No client has sent a request in this time.";
  return "The figures are those of the last five seconds.";
}

/**
 * @param {string} name
 * @param {string} value
 * @param {string} [level]
 */
const tile = (name, value, level = "") => h(`div.tile.${level}`, {}, muted(name), h("strong", {}, value));

/**
 * @param {Traffic} seen
 * @param {keyof Point} name
 */
const valuesOf = (seen, name) => seen.points.map((point) => point && point[name]);

/**
 * @param {Traffic} seen
 * @param {number} step
 */
function throughputChart(seen, step) {
  const errors = valuesOf(seen, "errors");
  // A line along the floor would look like a fault.
  const nearErrors = errors.map((value, at) => (value || errors[at - 1] || errors[at + 1] ? value : null));
  return chart(
    "Requests and errors a second",
    [
      { name: "requests", colour: "c0", values: valuesOf(seen, "rate"), isFilled: true },
      { name: "errors", colour: "bad", values: nearErrors, isFilled: true },
    ],
    { end: seen.end, step, least: 4, format: short },
  );
}

/**
 * @param {Traffic} seen
 * @param {number} step
 */
function latencyChart(seen, step) {
  return chart(
    "Latency",
    [
      { name: "p99", colour: "c3", values: valuesOf(seen, "p99") },
      { name: "p50", colour: "quiet", values: valuesOf(seen, "p50") },
    ],
    { end: seen.end, step, least: 1000, format: latency },
  );
}
