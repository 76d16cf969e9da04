// The verdict on a cluster, and the findings of all its nodes as one list.

import { plural } from "../text.js";
import { conditionOf, currentStatus, membersOf, ownStatus, statusOf } from "./cluster.js";

/** @import { Cluster, Finding, Member, Status } from "../documents.js" */

/** @typedef {Finding & {nodes?: string[]}} Reported A finding, with the nodes that have it. */

const SEVERITIES = ["critical", "warning", "notice"];
/** While a member is down, these findings about it say nothing new. */
const OF_LINKS = ["peer_unreachable", "peer_avoided"];

/**
 * @param {Cluster} cluster
 * @returns {{level: string, verdict: string, findings: Reported[]}}
 */
export function health(cluster) {
  const members = membersOf(cluster);
  const moving = moves(cluster);
  const findings = [...findingsOf(members), ...moving];
  const has = (/** @type {string} */ name) => findings.some((finding) => finding.name === name);
  const worst = findings[0]?.severity ?? "notice";
  const level = worst === "critical" ? "bad" : "warn";
  if (ownStatus().data?.group.has_majority === false) return { level: "bad", verdict: "No majority", findings };
  if (has("bucket_stopped")) return { level, verdict: "Partly unavailable", findings };
  if (members.some((member) => conditionOf(member).isDown)) return { level, verdict: "Degraded", findings };
  if (worst !== "notice") return { level, verdict: "Needs attention", findings };
  if (moving.length > 0) return { level: "info", verdict: "Rebalancing", findings };
  return members.some((member) => currentStatus(member) === null)
    ? { level: "quiet", verdict: "Asking the nodes…", findings }
    : { level: "good", verdict: "Healthy", findings };
}

/**
 * Each finding once, however many members have it, and the most severe first.
 * @param {Member[]} members
 * @returns {Reported[]}
 */
export function findingsOf(members) {
  /** @type {Map<string, Reported>} */
  const byCause = new Map();
  for (const member of members.filter((member) => !conditionOf(member).isDown)) {
    const error = statusOf(member)?.error;
    const cause = `node '${member.name}' gives no status`;
    if (error) byCause.set(cause, plain("warning", cause));
    for (const finding of error ? [] : findingsIn(currentStatus(member))) {
      const nodes = byCause.get(finding.cause)?.nodes ?? [];
      byCause.set(finding.cause, { ...finding, nodes: [...nodes, member.name] });
    }
  }
  const all = [...byCause.values()];
  const down = all.filter(({ name }) => name === "member_down").map(({ subject }) => subject?.peer);
  return all
    .filter(({ name, subject }) => !(OF_LINKS.includes(name) && down.includes(subject?.peer)))
    .sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
}

/**
 * @param {Status | null} status
 * @returns {Finding[]}
 */
export const findingsIn = (status) => status?.findings ?? [];

/**
 * @param {Cluster} cluster
 * @returns {Finding[]}
 */
function moves({ state, nodes }) {
  if (state !== "moving" && state !== "planning") return [];
  const left = nodes.reduce((total, member) => total + member.to_take, 0);
  return [plain("notice", left > 0 ? `${plural(left, "replica")} still to move` : "the next moves are being planned")];
}

/**
 * Something that is shown like a finding, but is not in their table.
 * @param {string} severity
 * @param {string} cause
 * @returns {Finding}
 */
const plain = (severity, cause) => ({ name: "", severity, cause, remedy: "", manual: "" });
