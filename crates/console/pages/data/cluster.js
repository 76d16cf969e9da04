// The documents that several screens share.

import { place } from "../place.js";
import { isOld, poll } from "../poll.js";

/** @import { Source } from "../poll.js" */
/** @import { Buckets, Cluster, Member, Partitions, Status } from "../documents.js" */

const COLOURS = 8;

/** @returns {Source<Cluster>} */
export const cluster = () => poll("v1/cluster");

/** @returns {Source<Status>} */
export const ownStatus = () => poll("v1/status", 2000);

/**
 * Listing tables is a request like a client's, and would show in the charts. So it is fetched when the user goes
 * somewhere, and otherwise only for the screen that lists the buckets.
 * @returns {Source<Buckets>}
 */
export const bucketList = () => poll("v1/buckets", place().screen === "buckets" ? 5000 : 3_600_000);

/**
 * @param {string} bucket
 * @returns {Source<Partitions>}
 */
export function partitionsOf(bucket) {
  return poll(`v1/partitions?bucket=${encodeURIComponent(bucket)}`, cluster().data?.state === "settled" ? 3000 : 1000);
}

/**
 * A member's status; null if it is not worth asking.
 * @param {Member} member
 * @returns {Source<Status> | null}
 */
export function statusOf(member) {
  if (member.liveness !== "alive") return null;
  const own = ownStatus();
  return own.data?.name === member.name ? own : poll(`v1/status?node=${encodeURIComponent(member.name)}`, 2000);
}

/**
 * A member's status, if it is known and current.
 * @param {Member} member
 */
export function currentStatus(member) {
  const source = statusOf(member);
  return source === null || isOld(source) ? null : source.data;
}

/**
 * A word for how a member is doing. Gossip takes seconds to notice a death, and the link knows sooner.
 * @param {Member} member
 * @returns {{word: string, level: string, isDown: boolean}}
 */
export function conditionOf({ name, liveness, state }) {
  if (state === "removed" || liveness === "left") return { word: "removed", level: "quiet", isDown: true };
  if (liveness !== "alive") return { word: liveness, level: liveness === "dead" ? "bad" : "warn", isDown: true };
  const peer = ownStatus().data?.queues.peers.find(({ node }) => node === name);
  if (peer && !peer.reachable) return { word: "unreachable", level: "warn", isDown: true };
  return { word: state, level: state === "serving" ? "good" : "info", isDown: false };
}

/**
 * The class that gives a member its colour on every screen.
 * @param {string} name
 */
export function colourOf(name) {
  const at = cluster().data?.nodes.findIndex((member) => member.name === name) ?? -1;
  return at < 0 ? "" : `c${at % COLOURS}`;
}

/**
 * The bucket whose ring is shown unless another is chosen.
 * @param {Buckets} list
 */
export function usualBucket({ buckets }) {
  return (buckets.find(({ mode }) => mode === "available") ?? buckets[0])?.name ?? "";
}

/**
 * The members, but for those that are removed and listed only until their replicas are replaced.
 * @param {Cluster} cluster
 */
export const membersOf = ({ nodes }) => nodes.filter(({ state }) => state !== "removed");

/**
 * That of its HTTP port.
 * @param {Member} member
 */
export const addressOf = ({ host, base_port }) =>
  `${host.includes(":") && !host.startsWith("[") ? `[${host}]` : host}:${base_port + 2}`;
