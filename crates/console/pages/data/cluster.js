// The documents that several screens share.

import { parameter, place } from "../place.js";
import { isOld, poll, whileShown } from "../poll.js";

/** @import { Source } from "../poll.js" */
/** @import { Bucket, Buckets, Cluster, Member, Partitions, Status } from "../documents.js" */

const COLOURS = 8;

/** @returns {Source<Cluster>} */
export const cluster = () => poll("v1/cluster");

/** @returns {Source<Status>} */
export const ownStatus = () => poll("v1/status", 2000);

/**
 * Listing tables is a request like a client's, and would show in the charts. So the overview, which has those and
 * offers no choice of buckets, fetches the list only when the user goes there.
 * @returns {Source<Buckets>}
 */
export function bucketList() {
  // A user who may not see the cluster begins at the keys instead.
  const isOverview = place().screen === "overview" || (place().screen === "" && cluster().error === null);
  return poll("v1/buckets", isOverview ? 3_600_000 : 5000);
}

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
 * A merging bucket is one of these too.
 * @param {Bucket} bucket
 */
export const isLww = ({ mode, conflict }) => mode === "available" && conflict !== "siblings";

/**
 * The bucket whose ring is shown unless another is chosen.
 * @param {Buckets} list
 */
export function usualBucket({ buckets }) {
  return (buckets.find(({ mode }) => mode === "available") ?? buckets[0])?.name ?? "";
}

/**
 * The bucket that the address names, or else the one that the screen began with. A new bucket that is first in the
 * list must not take its place while the user works in it.
 * @param {string} screen
 * @param {{name: string}[]} all
 * @param {string} usual
 */
export function chosenBucket(screen, all, usual) {
  const first = whileShown(`first bucket ${screen}`, () => ({ name: "" }));
  if (all.length > 0 && !all.some(({ name }) => name === first.name)) first.name = usual;
  return parameter("bucket") || first.name;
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
