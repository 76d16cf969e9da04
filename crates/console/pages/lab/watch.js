// The key that the lab watches: what each node holds of it, and a client that reads and writes it at any node.

import { call } from "../api.js";
import { h } from "../dom.js";
import { held, standing } from "../parts/replicas.js";
import { Action, badge, button, card, choice, field, muted, notice } from "../parts/widgets.js";
import { href } from "../place.js";
import { poll } from "../poll.js";
import { fromBase64, keyText, oneLine } from "../text.js";
import { COUNTERS, at, fallbackOf, increment, read, write } from "./control.js";

/** @import { Child } from "../dom.js" */
/** @import { Found, Inspected, LabNode, Preference, Status } from "../documents.js" */
/** @import { Source } from "../poll.js" */
/** @import { Result, Target } from "./control.js" */

const QUORUMS = ["1", "quorum", "all"];
const LOOK_EVERY_MS = 700;
const TARGET_ITEM = "torc-watched";

/** @type {Target} */
let target = JSON.parse(sessionStorage.getItem(TARGET_ITEM) ?? "null") ?? { bucket: "default", key: "lab" };
const user = { node: "", value: "hello", w: "quorum", r: "quorum", action: new Action() };
/** @type {Result | null} */
let last = null;
/** @type {string | null} */
let context = null;

/** @param {Target} next */
export function watch(next) {
  [target, last, context] = [next, null, null];
  sessionStorage.setItem(TARGET_ITEM, JSON.stringify(next));
}

export const watched = () => target;

/** @returns {Source<Preference>} */
export const whereWatched = () => poll(`v1/ring?bucket=${target.bucket}&key=${target.key}`, 2000);

/**
 * Each node's part in the watched key, by its name.
 * @param {LabNode[]} nodes
 * @param {(node: LabNode) => Status | null} statusOf
 * @returns {(node: LabNode) => Child}
 */
export function holdings(nodes, statusOf) {
  const [{ bucket }, preference] = [target, whereWatched()];
  const { homes = [], fallbacks = [] } = preference.data ?? {};
  const isConsistent = nodes.some((node) => statusOf(node)?.groups.some((group) => group.bucket === bucket));
  const replicas = nodes.filter(({ name, state }) => homes.includes(name) && state === "running");
  const own = new Map(isConsistent ? [] : replicas.map(({ name }) => [name, ownHolding(name)]));
  const records = [...own.values()].flatMap((holding) => holding?.record ?? []);
  return (node) => {
    const head = (/** @type {string} */ role, /** @type {Child} */ aside) =>
      h("div.row.between", {}, h("h4", {}, role), aside);
    if (preference.data === null) return h("p.muted", {}, preference.error?.message ?? "Loading…");
    if (homes.some((home) => fallbackOf(home, fallbacks, nodes) === node.name)) {
      return [
        head("Fallback", null),
        h("p.muted", {}, "While a replica is down, it keeps that one's writes as hints."),
      ];
    }
    if (!homes.includes(node.name)) return [head("No replica", null), h("p.muted", {}, "The key does not live here.")];
    if (node.state !== "running") return [head("Replica", null), h("p.muted", {}, "It can't be asked what it holds.")];
    if (isConsistent) {
      const leader = statusOf(node)?.groups.find((group) => group.bucket === bucket)?.leader;
      return [
        head("Voter", leader === node.name ? badge("info", "leader") : !leader && badge("quiet", "no leader")),
        applied(node.name),
      ];
    }
    const holding = own.get(node.name);
    return [
      head("Replica", holding && standing(holding, records)),
      holding ? held(holding) : h("p.muted", {}, "Asking…"),
    ];
  };
}

/** @param {string} node */
function ownHolding(node) {
  /** @type {Source<Inspected>} */
  const { data, error } = poll(at(node, `inspect/${target.bucket}/${target.key}?timeout_ms=400`), LOOK_EVERY_MS);
  return error ? { node, state: "silent", record: null } : data?.homes.find((holding) => holding.node === node);
}

/**
 * A voter's own value, by a stale read.
 * @param {string} node
 */
function applied(node) {
  const path = at(node, `kv/${target.bucket}/${target.key}?stale=true&timeout_ms=400`);
  /** @type {Source<Partial<Found>>} */
  const { data, error } = poll(path, LOOK_EVERY_MS, () => call("GET", path, { expected: ["not_found"] }));
  const value = data?.siblings?.[0]?.value;
  const version =
    value !== undefined &&
    h("ul.versions", {}, h("li", {}, oneLine(fromBase64(value), 48), muted(`revision ${data?.revision}`)));
  const words = error
    ? `It answers no reads now.${version ? " This was its last value." : ""}`
    : !version && "No value.";
  return [version, words && h("p.muted", {}, words)];
}

/** @param {LabNode[]} nodes */
export function clientCard(nodes) {
  const names = nodes.map(({ name }) => name);
  const node = names.includes(user.node) ? user.node : (names[0] ?? "");
  const note = (/** @type {Result} */ result) => {
    [last, context] = [result, result.context ?? context];
  };
  const isCounter = target.bucket === COUNTERS;
  const seen = context ? "writes replace what you have seen" : "you have seen no version yet";
  const add = user.action.of(() => increment(node, target, 1).then(note));
  return card(
    ["Be the client of ", h("a", { href: href("keys", target) }, target.bucket, " / ", keyText(target.key))],
    isCounter ? "Add 1 uses local quorums; Write resets the counter" : seen,
    h(
      "div.stack",
      {},
      h(
        "div.row.opener",
        {},
        choice("At node", node, names, (name) => (user.node = name)),
        isCounter && button("Add 1", add),
        field("Value", user.value, (text) => (user.value = text)),
        choice("w", user.w, QUORUMS, (w) => (user.w = w)),
        button(
          "Write",
          user.action.of(() => write(node, target, user.value, `w=${user.w}`, context).then(note)),
        ),
        choice("r", user.r, QUORUMS, (r) => (user.r = r)),
        button(
          "Read",
          user.action.of(() => read(node, target, `r=${user.r}`).then(note)),
        ),
      ),
      user.action.view(),
      last && notice(last.isDone ? "good" : "warn", last.words),
    ),
  );
}
