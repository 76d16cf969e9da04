// The requests of the last ten minutes: each node's samples, fetched as they come, and their sums.

import { call } from "../api.js";
import { isOld, poll } from "../poll.js";
import { conditionOf } from "./cluster.js";

/** @import { Source } from "../poll.js" */
/** @import { Member, Sample, Stats } from "../documents.js" */

/** @typedef {{at: number, rate: number, errors: number, p50: number | null, p99: number | null}} Point */

const SAMPLES_MAX = 600;
/** The sum waits for a node's newest samples only if they are less than this far behind. */
const LAG_SECONDS_MAX = 30;
const RECENT_SECONDS = 5;

/**
 * It outlives the screens, and the nodes: what a dead one has served stays in the charts.
 * @type {Map<string, Stats & {fetchedAt: number}>}
 */
const known = new Map();

/**
 * @param {Member} member
 * @returns {Source<Stats> | null} Null if the member is not worth asking.
 */
export function statsOf(member) {
  if (conditionOf(member).isDown) return null;
  const path = `v1/stats?node=${encodeURIComponent(member.name)}`;
  return poll(path, 1000, async () => {
    const [before, fetchedAt] = [known.get(member.name), Date.now()];
    const lacking = before ? Math.ceil((fetchedAt - before.fetchedAt) / 1000) + 1 : SAMPLES_MAX;
    const answer = await call("GET", `${path}&samples=${Math.max(1, Math.min(lacking, SAMPLES_MAX))}`);
    const stats = /** @type {Stats} */ (answer.json);
    const older = before?.samples.filter(({ at }) => at < (stats.samples[0]?.at ?? Infinity)) ?? [];
    known.set(member.name, {
      ...stats,
      samples: [...older, ...stats.samples].slice(-SAMPLES_MAX - LAG_SECONDS_MAX),
      fetchedAt,
    });
    return answer;
  });
}

/** In seconds. */
export const longestHistory = () => Math.max(0, ...[...known.values()].map(({ samples }) => samples.length));

/**
 * The requests of these members together, in `count` points of `step` seconds. A point is null if no node has a sample.
 * @param {Member[]} members
 * @param {number} count
 * @param {number} step
 */
export function traffic(members, count, step) {
  const sources = members.map((member) => ({ name: member.name, source: statsOf(member) }));
  const failing = sources.filter(({ source }) => source === null || source.error !== null || isOld(source));
  const loading = sources.filter(({ source }) => source !== null && source.data === null && source.error === null);
  const all = members.flatMap(({ name }) => known.get(name) ?? []);
  const lastOf = (/** @type {Stats | undefined} */ stats) => stats?.samples.at(-1)?.at ?? 0;
  const newest = Math.max(0, ...all.map(lastOf));
  const answering = sources.filter((entry) => !failing.includes(entry) && !loading.includes(entry));
  const lagging = answering.filter(({ name }) => lastOf(known.get(name)) <= newest - LAG_SECONDS_MAX);
  const awaited = sources.filter((entry) => !failing.includes(entry)).map(({ name }) => lastOf(known.get(name)));
  const last = Math.min(newest, ...awaited.filter((at) => at > newest - LAG_SECONDS_MAX));
  // Steps lie at fixed times, so that the line does not change its shape as it moves.
  const end = last - (last % step);
  // Before this second, a node has forgotten its share of the sum.
  const begin = Math.max(0, ...all.map(({ samples }) => (samples.length < SAMPLES_MAX ? 0 : samples[0].at)));
  return {
    points: sum(all, end, count, step).map((point) => (point && point.at - step + 1 >= begin ? point : null)),
    recent: sum(all, last, 1, RECENT_SECONDS)[0],
    end,
    unseen: [...failing, ...lagging].map(({ name }) => name),
    loading: loading.length,
  };
}

/**
 * @param {Stats[]} all
 * @param {number} end
 * @param {number} count
 * @param {number} step
 * @returns {(Point | null)[]}
 */
function sum(all, end, count, step) {
  const bounds = all[0]?.latency_bounds_us ?? [];
  const start = end - count * step;
  const sums = Array.from({ length: count }, () => {
    return { seconds: new Set(), requests: 0, errors: 0, latency: Array(bounds.length + 1).fill(0) };
  });
  const add = (/** @type {Sample} */ { at, requests, failed, unknown, latency }) => {
    const total = sums[Math.floor((at - start - 1) / step)];
    if (total === undefined) return;
    total.seconds.add(at);
    total.requests += requests;
    total.errors += failed + unknown;
    latency.forEach((number, bin) => (total.latency[Math.min(bin, bounds.length)] += number));
  };
  for (const stats of all) stats.samples.forEach(add);
  return sums.map(({ seconds, requests, errors, latency }, at) => {
    if (seconds.size === 0) return null;
    const [p50, p99] = [0.5, 0.99].map((share) => percentile(latency, bounds, share));
    return { at: start + (at + 1) * step, rate: requests / seconds.size, errors: errors / seconds.size, p50, p99 };
  });
}

/**
 * Interpolates within the histogram's bin, as Prometheus does.
 * @param {number[]} counts
 * @param {number[]} bounds
 * @param {number} share
 */
function percentile(counts, bounds, share) {
  let rank = share * counts.reduce((total, number) => total + number, 0);
  for (const [bin, number] of counts.entries()) {
    const [low, high] = [bounds[bin - 1] ?? 0, bounds[bin] ?? bounds[bin - 1]];
    if (number > 0 && rank <= number) return low + ((high - low) * rank) / number;
    rank -= number;
  }
  return null;
}
