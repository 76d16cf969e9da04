// The members side by side, and which of them reaches which.

import { cluster, conditionOf, currentStatus, statusOf } from "../data/cluster.js";
import { h } from "../dom.js";
import { table } from "../parts/table.js";
import { badge, card, commands, field, heading, loaded, meter, muted, nodeLink, nodeName } from "../parts/widgets.js";
import { parameter } from "../place.js";
import { poll } from "../poll.js";
import { count, duration, plural, size } from "../text.js";
import { node, placeOf } from "./node.js";

/** @import { Child } from "../dom.js" */
/** @import { Cluster, Member, Stats, Status } from "../documents.js" */
/** @import { Source } from "../poll.js" */
/** @import { Column } from "../parts/table.js" */

/** Of more, a matrix can't be read. Each node's page lists its peers. */
const MATRIX_NODES_MAX = 12;

let filter = "";

/** @type {Column<Member>[]} */
export const MEMBER_COLUMNS = [
  ["Node", ({ name }) => nodeLink(name)],
  ["State", (member) => badge(conditionOf(member).level, conditionOf(member).word)],
  ["Data>", (member) => gossiped(member, member.bytes, size)],
  ["Disk", (member) => gossiped(member, member.disk_percent, percentMeter)],
  ["Busy", (member) => gossiped(member, member.busy_percent, percentMeter)],
];

/** @type {Column<Member>[]} */
const MORE_COLUMNS = [
  [
    "Reaches>",
    told(({ queues: { peers } }) => `${peers.filter(({ reachable }) => reachable).length} of ${peers.length}`),
  ],
  ["Hints>", told(({ hints }) => count(hints.pending))],
  ["Repair", told(repair)],
  ["Place", (member) => muted(placeOf(member))],
  ["Version", (member) => muted(versionOf(member))],
];

export function nodes() {
  const name = parameter("name");
  if (name !== "") return node(name);
  const matches = (/** @type {Member} */ member) =>
    [member.name, placeOf(member), conditionOf(member).word].some((word) => word.includes(filter.trim()));
  return h(
    "div.stack",
    {},
    heading(
      "Nodes",
      "Every member, as gossip and its own status describe it.",
      field("Filter", filter, (text) => (filter = text), { type: "search", placeholder: "name, place or state" }),
    ),
    loaded(cluster(), (data) => [
      card(
        "Members",
        plural(data.nodes.length, "node"),
        table("Nodes", data.nodes.filter(matches), [...MEMBER_COLUMNS, ...MORE_COLUMNS], "No node matches the filter."),
      ),
      h(
        "div.columns",
        {},
        matrix(data),
        card(
          "Change the members",
          "in a terminal",
          commands([
            ["Add a node, on its machine", "sudo torc setup --host ITS_ADDRESS --join MEMBER"],
            ["Have a node hand over its data and leave", "torc cluster leave NODE"],
            ["Remove one that is lost for good", "torc cluster remove NODE"],
          ]),
        ),
      ),
    ]),
  );
}

/** @param {Cluster} data */
function matrix({ nodes }) {
  if (nodes.length < 2 || nodes.length > MATRIX_NODES_MAX) return null;
  const cell = (/** @type {Member} */ from, /** @type {Member} */ to) => {
    if (from === to) return muted("·");
    const peer = currentStatus(from)?.queues.peers.find((peer) => peer.node === to.name);
    if (peer === undefined) return badge("quiet", "unknown");
    return peer.reachable ? badge("good", "yes") : badge("bad", "no");
  };
  /** @type {Column<Member>[]} */
  const columns = nodes.map((to) => [`to ${to.name}`, (from) => cell(from, to)]);
  return card(
    "Who reaches whom",
    "as each node says",
    table("Links", nodes, [["From", ({ name }) => nodeName(name)], ...columns], ""),
  );
}

/**
 * The last report of a node that is down says nothing about now.
 * @param {Member} member
 * @param {number | null} value
 * @param {(value: number) => Child} view
 */
function gossiped(member, value, view) {
  return value === null || conditionOf(member).isDown ? muted("–") : view(value);
}

/** @param {number} percent */
function percentMeter(percent) {
  return meter(percent / 100, `${percent} %`, percent >= 90 ? "bad" : percent >= 75 ? "warn" : "");
}

/**
 * A cell that needs the node's own answer.
 * @param {(status: Status) => Child} view
 */
function told(view) {
  return (/** @type {Member} */ member) => {
    const [status, source] = [currentStatus(member), statusOf(member)];
    return status ? view(status) : muted(source?.data === null && source.error === null ? "…" : "–");
  };
}

/** @param {Status} status */
function repair({ transfers, dirty_ranges, data_centres = [] }) {
  if (transfers.length > 0) {
    const done = transfers.reduce((total, { share_done }) => total + share_done, 0) / transfers.length;
    return meter(done, "rebuilding", "info");
  }
  const behind = data_centres.filter(({ behind_ms }) => behind_ms >= 2000);
  if (behind.length > 0) return behind.map((it) => `${it.dc} is ${duration(it.behind_ms / 1000)} behind`).join(", ");
  return dirty_ranges > 0 ? `${plural(dirty_ranges, "range")} to repair` : muted("none due");
}

/** @param {Member} member */
function versionOf(member) {
  if (conditionOf(member).isDown) return "–";
  /** @type {Source<Stats>} */
  const { data } = poll(`v1/stats?samples=1&node=${encodeURIComponent(member.name)}`, 30_000);
  return data?.version ?? "–";
}
