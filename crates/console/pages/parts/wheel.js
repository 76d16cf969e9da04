// The ring as a picture. Partitions go round clockwise from the top. In a small cluster each node has a circle, drawn
// where it has a replica. In a large one the circles are the first replicas, the second ones, and so on.

import { colourOf, conditionOf } from "../data/cluster.js";
import { h } from "../dom.js";
import { count, plural } from "../text.js";

/** @import { Cluster, Partition } from "../documents.js" */

/** @typedef {{strong: string, pale: string}} Paths */

const OUTER = 98;
const INNER = 48;
const GAP = 2;
const CIRCLES_OF_NODES_MAX = 8;

/** @type {WeakMap<Partition[], {members: string, paths: Paths[]}>} */
const computed = new WeakMap();

/** @param {Cluster} cluster */
export function wheelCaption({ nodes }) {
  const circles =
    nodes.length <= CIRCLES_OF_NODES_MAX
      ? "A circle for each node: strong where it is a partition's first replica, pale where it is another."
      : "The outer circle has each partition's first replica. Those of nodes that are down are red.";
  return `${circles} Marks around the ring are moves.`;
}

/**
 * @param {Cluster} cluster
 * @param {Partition[]} partitions
 * @param {{node?: string, partition?: number}} [chosen] What is to stand out.
 */
export function wheel(cluster, partitions, chosen = {}) {
  const { nodes } = cluster;
  const isByNode = nodes.length <= CIRCLES_OF_NODES_MAX;
  const circles = isByNode ? nodes.length : partitions.reduce((most, { homes }) => Math.max(most, homes.length), 1);
  const width = Math.min(12, (OUTER - INNER) / circles - GAP);
  const radiusOf = (/** @type {number} */ circle) => OUTER - width / 2 - circle * (width + GAP);
  const at = (/** @type {number} */ partition, /** @type {number} */ radius) => {
    const angle = (2 * Math.PI * partition) / cluster.partitions;
    return `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;
  };
  const arc = (/** @type {number} */ partition, /** @type {number} */ radius) =>
    `M${at(partition, radius)}A${radius} ${radius} 0 0 1 ${at(partition + 1, radius)}`;
  /** @type {(partition: number, place: number, node: number) => [keyof Paths, string]} */
  const piece = (partition, place, node) =>
    isByNode
      ? [place > 0 ? "pale" : "strong", arc(partition, radiusOf(node))]
      : ["strong", arc(partition, radiusOf(place))];
  const paths = pathsOf(
    nodes.map(({ name }) => name),
    partitions,
    piece,
  );
  const drawn = nodes.map((member, number) => {
    const isFaint = chosen.node ? chosen.node !== member.name : conditionOf(member).isDown;
    const { strong, pale } = paths[number];
    // So many colours would blur into grey.
    const ofMany = conditionOf(member).isDown ? "bad" : chosen.node === member.name ? "chosen" : "c0.pale";
    const kind = isByNode ? `${colourOf(member.name)}.${isFaint ? "faint" : ""}` : ofMany;
    return h(`g.${kind}`, {}, h("path.pale", { d: pale }), h("path", { d: strong }));
  });
  const tracks = Array.from({ length: circles }, (_, circle) => h("circle.track", { r: radiusOf(circle) }));
  const moving = partitions.filter(({ moves }) => moves?.some(({ stage }) => stage !== "clearing"));
  const marked = chosen.partition;
  const noun = partitions.length === 1 ? "partition" : "partitions";
  const [figure, caption] =
    marked === undefined
      ? [count(partitions.length), moving.length > 0 ? `${count(moving.length)} moving` : noun]
      : [String(marked), "key's partition"];
  const label = `The ring: ${plural(partitions.length, "partition")} on ${plural(nodes.length, "node")}`;
  return h(
    "svg.wheel",
    { viewBox: "-110 -110 220 220", role: "img", "aria-label": label },
    h("g", { "stroke-width": width }, h("g", {}, tracks), drawn),
    h("path.moving", { d: moving.map(({ partition }) => arc(partition, OUTER + 4)).join("") }),
    marked !== undefined && h("path.needle", { d: `M${at(marked + 0.5, INNER - 2)}L${at(marked + 0.5, OUTER + 10)}` }),
    h("text.figure", { y: 3 }, figure),
    h("text.caption", { y: 17 }, caption),
  );
}

/**
 * Two paths for each node keep the picture light. They are computed once for each answer, not for each drawing.
 * @param {string[]} names
 * @param {Partition[]} partitions
 * @param {(partition: number, place: number, node: number) => [keyof Paths, string]} piece
 */
function pathsOf(names, partitions, piece) {
  const [members, known] = [String(names), computed.get(partitions)];
  if (known?.members === members) return known.paths;
  const paths = names.map(() => ({ strong: "", pale: "" }));
  const numbers = new Map(names.map((name, number) => [name, number]));
  for (const { partition, homes } of partitions) {
    for (const [place, name] of homes.entries()) {
      const node = numbers.get(name);
      if (node === undefined) continue;
      const [kind, arc] = piece(partition, place, node);
      paths[node][kind] += arc;
    }
  }
  computed.set(partitions, { members, paths });
  return paths;
}
