// One member: its findings, requests, storage, background work and peers.

import { cluster, conditionOf, statusOf } from "../data/cluster.js";
import { findingsIn } from "../data/health.js";
import { statsOf } from "../data/history.js";
import { h } from "../dom.js";
import { findingList } from "../parts/findings.js";
import { table } from "../parts/table.js";
import { trafficPanel } from "../parts/traffic.js";
import { badge, card, commands, empty, facts, heading, loaded, meter, nodeLink, notice } from "../parts/widgets.js";
import { href } from "../place.js";
import { clock, count, duration, latency, plural, shellWord, size } from "../text.js";

/** @import { Cluster, Member, Status } from "../documents.js" */

/** @param {string} name */
export function node(name) {
  return loaded(cluster(), (data) => {
    const member = data.nodes.find((member) => member.name === name);
    const back = h("a", { href: href("nodes") }, "All nodes");
    if (member === undefined) return [heading("Nodes", "", back), empty("No member has this name. It may have left.")];
    const [{ level, word }, status] = [conditionOf(member), statusOf(member)];
    const findings = findingsIn(status?.data ?? null);
    return [
      heading([name, " ", badge(level, word)], about(member, data), back),
      status === null &&
        notice("warn", `${name} is ${word}, so it is not asked. The charts show what was fetched before.`),
      findings.length > 0 && card("Findings", null, findingList(findings)),
      trafficPanel([member]),
      status && loaded(status, (data) => [h("div.columns", {}, serving(data), background(data)), peers(data)]),
      card(
        "Change it",
        "in a terminal",
        commands([
          ["Have it hand over its data and leave", `torc cluster leave ${shellWord(name)}`],
          ["Remove it, if it is lost for good", `torc cluster remove ${shellWord(name)}`],
        ]),
      ),
    ];
  });
}

/**
 * @param {Member} member
 * @param {Cluster} data
 */
function about(member, { leader }) {
  const stats = statsOf(member)?.data;
  return [
    `${member.host}:${member.base_port}`,
    placeOf(member),
    member.voter && `${leader === member.name ? "leader" : "voter"} of the cluster group`,
    stats && `version ${stats.version}, up ${duration(stats.uptime_seconds)}`,
  ]
    .filter(Boolean)
    .join(" · ");
}

/** @param {Status} status */
function serving({ store, queues, clock: { skew_ms } }) {
  const reads = store.cache.hits + store.cache.misses;
  return card(
    "Storage and clients",
    "",
    facts([
      ["On disk", size(store.bytes)],
      ["Free", store.free_bytes === null ? "unknown" : size(store.free_bytes)],
      ["Cache hits", reads > 0 ? `${count((100 * store.cache.hits) / reads)} %` : "no reads yet"],
      ["Connections", count(queues.connections)],
      ["Requests", `${count(queues.running)} running, ${count(queues.waiting)} waiting, ${count(queues.shed)} shed`],
      ["Clock", `${skew_ms} ms off the other nodes'`],
    ]),
  );
}

/**
 * @param {{dc: string, behind_ms: number}} other
 * @returns {[string, string]}
 */
function behind({ dc, behind_ms }) {
  return [`Data centre ${dc}`, behind_ms < 1000 ? "up to date" : `${duration(behind_ms / 1000)} behind`];
}

/** @param {Status} status */
function background({ hints, anti_entropy, dirty_ranges, data_centres = [], scrub, reaping, transfers }) {
  const percent = (/** @type {number} */ share) => `${Math.floor(share * 100)} %`;
  const rebuilds = transfers
    .slice(0, 5)
    .map((it) => h("div", {}, meter(it.share_done, `${it.bucket}: ${percent(it.share_done)}`)));
  const lastScrub = scrub.ended_at ? `last ended ${clock(scrub.ended_at)}` : "no pass yet";
  return card(
    "Repair",
    "since its start",
    facts([
      ["Hinted handoff", `${count(hints.pending)} waiting, ${count(hints.delivered)} delivered`],
      [
        "Anti-entropy",
        `${plural(anti_entropy.keys_repaired, "key")} repaired in ${plural(anti_entropy.exchanges, "comparison")}`,
      ],
      ["Known to differ", plural(dirty_ranges, "range")],
      ...data_centres.map(behind),
      ["Rebuilding", rebuilds.length > 0 ? rebuilds : "nothing"],
      ["Scrub", scrub.running ? meter(scrub.share_done, percent(scrub.share_done)) : lastScrub],
      ["Tombstones", `${count(reaping.waiting)} waiting, ${count(reaping.reaped)} collected`],
    ]),
  );
}

/** @param {Status} status */
function peers({ queues, hints }) {
  const unreachedFirst = queues.peers.toSorted((a, b) => Number(a.reachable) - Number(b.reachable));
  return card(
    "Peers",
    "as it sees them",
    table(
      "Peers",
      unreachedFirst,
      [
        ["Node", (peer) => nodeLink(peer.node)],
        ["Link", (peer) => (peer.reachable ? badge("good", "answers") : badge("bad", peer.up ? "silent" : "down"))],
        ["Reads, p95>", (peer) => (peer.read_p95_us > 0 ? latency(peer.read_p95_us) : "–")],
        ["Queued>", (peer) => size(peer.bytes)],
        ["Hints for it>", (peer) => count(hints.homes.find(({ home }) => home === peer.node)?.records ?? 0)],
      ],
      "It is the only node.",
      10,
    ),
  );
}

/**
 * Its data centre and rack, and its machine if it shares one.
 * @param {Member} member
 */
export function placeOf({ name, dc, rack, machine: told }) {
  const machine = told || name;
  const isShared = machine !== name || cluster().data?.nodes.some((it) => it.machine === name && it.name !== name);
  return isShared ? `${dc} / ${rack} / ${machine}` : `${dc} / ${rack}`;
}
