// The ring of one bucket: which node has which partitions, what moves, and where a key lives.

import {
  bucketList,
  chosenBucket,
  cluster,
  colourOf,
  conditionOf,
  partitionsOf,
  usualBucket,
} from "../data/cluster.js";
import { h } from "../dom.js";
import { table } from "../parts/table.js";
import { wheel, wheelCaption } from "../parts/wheel.js";
import { badge, card, choice, facts, field, heading, loaded, meter, muted, nodeLink } from "../parts/widgets.js";
import { go, href } from "../place.js";
import { poll } from "../poll.js";
import { bytesOf, count, duration, percentEncode, plural, size } from "../text.js";

/** @import { Cluster, Member, Partition, Preference } from "../documents.js" */
/** @import { Source } from "../poll.js" */

const STAGES = ["copying", "joining", "leaving", "clearing"];

let [typed, chosenNode] = ["", ""];

export function ring() {
  const list = bucketList().data;
  const bucket = chosenBucket("ring", list?.buckets ?? [], list ? usualBucket(list) : "");
  const all = list ? [...list.buckets, ...(list.pool ? [list.pool] : [])].map(({ name }) => name) : [];
  return h(
    "div.stack",
    {},
    heading(
      "Ring",
      "A key's hash picks its partition, and each partition has its replicas on different nodes.",
      choice("Bucket", bucket, all, (name) => go("ring", { bucket: name })),
    ),
    loaded(cluster(), (data) =>
      loaded(bucketList(), () =>
        loaded(partitionsOf(bucket), ({ partitions }) => {
          const key = percentEncode(bytesOf(typed));
          /** @type {Source<Preference> | null} */
          const found = key === "" ? null : poll(`v1/ring?bucket=${encodeURIComponent(bucket)}&key=${key}`, 2000);
          return [
            h(
              "div.columns",
              {},
              card(
                "Partitions",
                data.upgrade && data.upgrade.state !== "final"
                  ? `ring epoch ${data.ring_epoch}; upgrade ${data.upgrade.state} at ${data.upgrade.release_in_force}`
                  : `ring epoch ${data.ring_epoch}`,
                wheel(data, partitions, { node: chosenNode, partition: found?.data?.partition }),
                h("p.muted.centre", {}, wheelCaption(data)),
              ),
              h("div.stack", {}, finder(bucket, key, found), shares(data, partitions)),
            ),
            moves(partitions),
          ];
        }),
      ),
    ),
  );
}

/**
 * @param {string} bucket
 * @param {string} key
 * @param {Source<Preference> | null} found
 */
function finder(bucket, key, found) {
  const links = (/** @type {string[]} */ nodes) => h("span.row", {}, nodes.map(nodeLink));
  return card(
    "Where does a key live?",
    "",
    h(
      "div.stack",
      {},
      field("Key", typed, (text) => (typed = text), { placeholder: "cart:7" }),
      found &&
        loaded(found, ({ partition, homes, fallbacks }) =>
          facts([
            ["Partition", partition],
            ["Replicas", links(homes)],
            ["Fallbacks", fallbacks.length > 0 ? links(fallbacks.slice(0, 6)) : muted("none")],
            ["Value", h("a", { href: href("keys", { bucket, key }) }, "Open the key")],
          ]),
        ),
    ),
  );
}

/**
 * @param {Cluster} data
 * @param {Partition[]} partitions
 */
function shares(data, partitions) {
  /** @type {Map<string, number>} */
  const held = new Map();
  for (const name of partitions.flatMap(({ homes }) => homes)) held.set(name, (held.get(name) ?? 0) + 1);
  const picker = (/** @type {Member} */ { name }) => {
    const onclick = () => (chosenNode = chosenNode === name ? "" : name);
    return h(`button.plain.node.${colourOf(name)}`, { onclick, "aria-pressed": String(chosenNode === name) }, name);
  };
  return card(
    "Shares",
    "choose a node to highlight it",
    table(
      "Shares",
      data.nodes,
      [
        ["Node", picker],
        ["Partitions>", ({ name }) => count(held.get(name) ?? 0)],
        ["Moves, of all buckets", progress],
      ],
      "There are no members.",
      8,
    ),
  );
}

/** @param {Member} member */
function progress(member) {
  const { holds, to_take, to_give, to_clear, bytes_per_second, eta_seconds } = member;
  const { isDown, level, word } = conditionOf(member);
  if (isDown) return badge(level, word);
  if (to_take > 0) {
    const kept = Math.max(0, holds - to_give);
    const pace = eta_seconds === null ? "" : `, ${size(bytes_per_second)}/s, ${duration(eta_seconds)} left`;
    return meter(kept / (kept + to_take), `has ${count(kept)} of ${count(kept + to_take)}${pace}`, "info");
  }
  if (to_give > 0) return `${count(to_give)} to give`;
  return to_clear > 0 ? `${count(to_clear)} to clear` : muted("at rest");
}

/** @param {Partition[]} partitions */
function moves(partitions) {
  const all = partitions.flatMap(({ partition, moves = [] }) => moves.map((move) => ({ partition, ...move })));
  const rank = (/** @type {string} */ stage) => ["leaving", "joining", "copying"].indexOf(stage) >>> 0;
  const name = (/** @type {string | null} */ node) => (node === null ? muted("–") : nodeLink(node));
  const stages = (/** @type {string} */ current) =>
    h(
      "span.stages",
      {},
      STAGES.map((stage) => h("span", { "aria-current": stage === current && "step" }, stage)),
    );
  return card(
    "Moves",
    all.length > 0 && `${plural(all.length, "replica")} on the way`,
    table(
      "Moves",
      all.sort((a, b) => rank(a.stage) - rank(b.stage)),
      [
        ["Partition", ({ partition }) => partition],
        ["From", ({ gives }) => name(gives)],
        ["To", ({ takes }) => name(takes)],
        ["Stage", ({ stage }) => stages(stage)],
      ],
      "Nothing moves. Partitions move when a node joins, leaves or is removed.",
      10,
    ),
  );
}
