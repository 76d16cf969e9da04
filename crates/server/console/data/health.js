// The verdict on a cluster, and what needs attention, from the cluster's document and the nodes' warnings.

import { capital, names, plural, sentence, shellWord } from "../text.js";
import { addressOf, conditionOf, currentStatus, membersOf, ownStatus, statusOf } from "./cluster.js";

/** @import { Cluster, Member } from "../documents.js" */

/** @typedef {{level: "bad" | "warn" | "info", text: string, advice?: string, command?: string}} Finding */

/**
 * @param {Cluster} cluster
 * @returns {{level: string, verdict: string, findings: Finding[]}}
 */
export function health(cluster) {
  const members = membersOf(cluster);
  const down = members.filter((member) => conditionOf(member).isDown).map(({ name }) => name);
  const lacksMajority = ownStatus().data?.group.has_majority === false;
  const findings = [...outages(cluster, down, lacksMajority), ...changes(cluster), ...warnings(cluster, down)];
  const has = (/** @type {string} */ level) => findings.some((finding) => finding.level === level);
  if (lacksMajority) return { level: "bad", verdict: "No majority", findings };
  if (has("bad")) return { level: "bad", verdict: "Partly unavailable", findings };
  if (has("warn")) return { level: "warn", verdict: down.length > 0 ? "Degraded" : "Needs attention", findings };
  if (has("info")) return { level: "info", verdict: "Rebalancing", findings };
  const isChecking = members.some((member) => currentStatus(member) === null);
  return isChecking
    ? { level: "quiet", verdict: "Asking the nodes…", findings }
    : { level: "good", verdict: "Healthy", findings };
}

/**
 * @param {Cluster} cluster
 * @param {string[]} down
 * @param {boolean} lacksMajority
 * @returns {Generator<Finding>}
 */
function* outages(cluster, down, lacksMajority) {
  if (down.length > 0 && lacksMajority) {
    const advice = "Available buckets still serve every request whose r or w can be met.";
    yield { level: "bad", text: `${ownStatus().data?.name} can't reach ${names(down)}`, advice };
  } else if (down.length > 0) {
    yield {
      level: "warn",
      text: `${names(down)} can't be reached`,
      advice: "Start it, or mend the network: it then gets what it has missed. Only if it is lost for good:",
      command: `torc cluster remove ${down.length === 1 ? shellWord(down[0]) : "NODE"}`,
    };
  }
  for (const [state, level] of /** @type {const} */ ([
    ["stopped", "bad"],
    ["degraded", "warn"],
  ])) {
    const groups = cluster.groups.filter((group) => group.state === state);
    if (groups.length === 0) continue;
    const buckets = [...new Set(groups.map(({ bucket }) => (bucket === "ddb." ? "DynamoDB's tables" : bucket)))];
    const text = `Consistent ${buckets.length === 1 ? "bucket" : "buckets"} ${names(buckets)}: ${state}`;
    const [{ bucket, message }] = groups;
    yield { level, text, advice: sentence(message.replace(`${state}: `, groups.length > 1 ? `${bucket}: ` : "")) };
  }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* changes({ state, blocked, nodes }) {
  for (const { message, advice } of blocked) yield { level: "warn", text: capital(message), advice: sentence(advice) };
  if (state === "aborted") {
    const advice = "Shares may be uneven, and lost copies are not replaced. To resume it:";
    yield { level: "warn", text: "A change of the members was aborted", advice, command: "torc cluster apply" };
  } else if (state === "moving" || state === "planning") {
    const left = nodes.reduce((total, member) => total + member.to_take, 0);
    yield {
      level: "info",
      text: left > 0 ? `${plural(left, "replica")} still to move` : "The next moves are being planned",
    };
  }
}

/**
 * Each sentence once, however many nodes say it, and none that a finding above has said.
 * @param {Cluster} cluster
 * @param {string[]} down
 * @returns {Finding[]}
 */
function warnings(cluster, down) {
  /** @type {Map<string, Member[]>} */
  const sayers = new Map();
  for (const member of cluster.nodes.filter((member) => !conditionOf(member).isDown)) {
    const status = currentStatus(member);
    const isRepeated = (/** @type {string} */ text) =>
      down.includes(/node '([^']*)'/.exec(text)?.[1] ?? "") ||
      (text.startsWith("no majority") && ownStatus().data?.group.has_majority === false) ||
      status?.groups.some(({ message }) => text.includes(message));
    const error = statusOf(member)?.error;
    const isOlder = error?.code === "change_refused";
    const said = error
      ? [isOlder ? "its release is too old to be asked from here" : "its status can't be fetched"]
      : (status?.warnings ?? []).filter((text) => !isRepeated(text));
    for (const text of said) sayers.set(text, [...(sayers.get(text) ?? []), member]);
  }
  return [...sayers].map(([text, members]) => {
    const who = names(members.map(({ name }) => name));
    const paused = /^(\w+) is paused/.exec(text)?.[1].replace("_", "-");
    if (paused === undefined) return { level: "warn", text: `${who}: ${text}` };
    const command = `torc admin ${paused} --resume --addr ${shellWord(addressOf(members[0]))}`;
    return { level: "warn", text: `${who}: ${paused} paused`, advice: "Each node resumes it for itself:", command };
  });
}
