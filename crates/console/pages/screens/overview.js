// The overview: the verdict, what needs attention, the requests of the last minutes, and the members at a glance.

import { bucketList, cluster, conditionOf, membersOf, partitionsOf, usualBucket } from "../data/cluster.js";
import { health } from "../data/health.js";
import { h } from "../dom.js";
import { findingList } from "../parts/findings.js";
import { table } from "../parts/table.js";
import { trafficPanel } from "../parts/traffic.js";
import { wheel } from "../parts/wheel.js";
import { card, heading, loaded } from "../parts/widgets.js";
import { href } from "../place.js";
import { isOld } from "../poll.js";
import { plural, size } from "../text.js";
import { MEMBER_COLUMNS } from "./nodes.js";

/** @import { Cluster } from "../documents.js" */

export function overview() {
  return h(
    "div.stack",
    {},
    heading("Overview", "How the cluster is doing, and what its clients ask of it."),
    loaded(cluster(), (data) => [
      verdict(data),
      trafficPanel(membersOf(data)),
      h("div.columns.wide-left", {}, members(data), ringCard(data)),
    ]),
  );
}

/** @param {Cluster} data */
function verdict(data) {
  const found = health(data);
  const { level, verdict } = isOld(cluster()) ? { level: "quiet", verdict: `Last known: ${found.verdict}` } : found;
  const nodes = membersOf(data);
  const up = nodes.filter((member) => !conditionOf(member).isDown).length;
  const bytes = nodes.reduce((total, member) => total + (member.bytes ?? 0), 0);
  return h(
    `section.verdict.${level}`,
    {},
    h(
      "header",
      {},
      h("h2", { role: "status" }, verdict),
      h("p", {}, `${up} of ${plural(nodes.length, "node")} up · ${size(bytes)} stored · ring ${data.state}`),
    ),
    findingList(found.findings),
  );
}

/** @param {Cluster} data */
function members(data) {
  const downFirst = data.nodes.toSorted((a, b) => Number(conditionOf(b).isDown) - Number(conditionOf(a).isDown));
  return card(
    "Nodes",
    h("a", { href: href("nodes") }, "All about them"),
    table("Members", downFirst, MEMBER_COLUMNS, "There are no members.", 6),
  );
}

/** @param {Cluster} data */
function ringCard(data) {
  return card(
    "Ring",
    h("a", { href: href("ring") }, "Find a key"),
    loaded(bucketList(), (list) =>
      loaded(partitionsOf(usualBucket(list)), ({ partitions }) => wheel(data, partitions)),
    ),
  );
}
