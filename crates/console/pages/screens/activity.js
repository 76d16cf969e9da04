// The busiest buckets, clients and keys, and the slow requests, of all nodes.

import { cluster, conditionOf, membersOf, statusOf } from "../data/cluster.js";
import { h } from "../dom.js";
import { table } from "../parts/table.js";
import { badge, card, heading, loaded, meter, muted, nodeLink, notice } from "../parts/widgets.js";
import { href } from "../place.js";
import { isOld, poll } from "../poll.js";
import { clock, count, keyText, latency, names, size } from "../text.js";

/** @import { Accounts, Member, Slow, Status } from "../documents.js" */
/** @import { Source } from "../poll.js" */

/** @type {Record<string, string>} */
const OUTCOME_LEVELS = { done: "good", refused: "quiet", failed: "bad", unknown: "warn" };

export function activity() {
  return h(
    "div.stack",
    {},
    heading(
      "Activity",
      "What clients ask for most, and what has kept them waiting. You see the keys that you may read.",
    ),
    loaded(cluster(), (data) => [accounts(), hotKeys(membersOf(data)), slowRequests(membersOf(data))]),
  );
}

/**
 * Each member's answer, and a sentence about those that have none.
 * @template T
 * @param {Member[]} members
 * @param {(member: Member) => Source<T> | null} sourceOf
 */
function gather(members, sourceOf) {
  const asked = members.map((member) => ({
    node: member.name,
    source: conditionOf(member).isDown ? null : sourceOf(member),
  }));
  const unseen = asked.filter(({ source }) => source === null || source.error !== null || isOld(source));
  const answers = asked.flatMap((it) =>
    it.source?.data && !unseen.includes(it) ? [{ node: it.node, data: it.source.data }] : [],
  );
  const lack =
    unseen.length > 0 && notice("warn", `Left out, for lack of an answer: ${names(unseen.map(({ node }) => node))}.`);
  return { answers, lack, isLoading: answers.length + unseen.length < members.length };
}

/**
 * @param {string | null} bucket
 * @param {string | null} key
 */
function keyLink(bucket, key) {
  return bucket === null || key === null
    ? muted("–")
    : h("a", { href: href("keys", { bucket, key }) }, keyText(key, 60));
}

function accounts() {
  /** @type {Source<Accounts>} */
  const { data, error } = poll("v1/top", 2000);
  const none = data === null && error === null ? "Loading…" : "Nothing was counted.";
  const period = "in the last 10 to 20 s";
  const buckets = table(
    "Accounts",
    data?.buckets ?? [],
    [
      ["Bucket or table", ({ name }) => name],
      ["Keys>", ({ keys }) => (keys === null ? muted("–") : count(keys))],
      ["Size>", ({ bytes }) => (bytes === null ? muted("–") : size(bytes))],
      ["Requests/s>", (it) => count(it.requests_per_second)],
      ["Errors/s>", (it) => count(it.errors_per_second)],
      [
        "Mean time>",
        (it) => (it.requests_per_second ? latency((1e6 * it.seconds_per_second) / it.requests_per_second) : muted("–")),
      ],
      ["In flight>", (it) => size(it.bytes_in_flight)],
    ],
    none,
    10,
  );
  const clients = table(
    "Busiest clients",
    data?.clients ?? [],
    [
      ["Client", ({ client }) => client ?? ""],
      ["User", ({ user }) => user],
      ["Requests/s>", (it) => count(it.requests_per_second)],
    ],
    none,
    10,
  );
  const lack = data?.silent && notice("warn", `Not counted, for lack of an answer: ${names(data.silent)}.`);
  return h("div.stack", {}, card("Accounts", period, lack, buckets), card("Busiest clients", period, clients));
}

/** @param {Member[]} members */
function hotKeys(members) {
  const { answers, lack, isLoading } = gather(members, statusOf);
  /** @type {Map<string, Status["hot_keys"][number] & {nodes: string[]}>} */
  const sums = new Map();
  for (const { node, data } of answers) {
    for (const { bucket, key, requests } of data.hot_keys) {
      const sum = sums.get(`${bucket} ${key}`) ?? { bucket, key, requests: 0, nodes: [] };
      sums.set(`${bucket} ${key}`, { ...sum, requests: sum.requests + requests, nodes: [...sum.nodes, node] });
    }
  }
  const rows = [...sums.values()].sort((a, b) => b.requests - a.requests);
  return card(
    "Hot keys",
    "each node's ten busiest, in the last 30 to 60 s",
    lack,
    table(
      "Hot keys",
      rows,
      [
        ["Key", ({ bucket, key }) => keyLink(bucket, key)],
        ["Bucket", ({ bucket }) => bucket],
        ["Requests", ({ requests }) => meter(requests / rows[0].requests, count(requests), "long")],
        ["Asked at", ({ nodes }) => muted(names(nodes))],
      ],
      isLoading ? "Loading…" : "No key was asked for in the last minute.",
      10,
    ),
  );
}

/** @param {Member[]} members */
function slowRequests(members) {
  /** @type {(member: Member) => Source<Slow>} */
  const slowOf = ({ name }) => poll(`v1/slow?node=${encodeURIComponent(name)}`, 2000);
  const { answers, lack, isLoading } = gather(members, slowOf);
  const rows = answers.flatMap(({ node, data }) => data.requests.map((request) => ({ node, ...request })));
  rows.sort((a, b) => (a.at < b.at ? 1 : -1));
  const limit = answers[0]?.data.slow_ms;
  const none =
    limit === 0
      ? "None are kept, since the setting slow_ms is 0."
      : "No request has been slow since these nodes started.";
  return card(
    "Slow requests",
    limit ? `each node's last 128 that took ${latency(limit * 1000)} or more` : "",
    lack,
    table(
      "Slow requests",
      rows,
      [
        ["When", ({ at }) => clock(at)],
        ["Took>", ({ took_ms }) => latency(took_ms * 1000)],
        ["Operation", ({ operation }) => operation],
        ["Command", ({ command }) => (command ? h("code", {}, command) : muted("–"))],
        [
          "Outcome",
          ({ outcome }) => (outcome === null ? muted("–") : badge(OUTCOME_LEVELS[outcome] ?? "quiet", outcome)),
        ],
        ["Bucket", ({ bucket }) => bucket ?? muted("–")],
        ["Key", ({ bucket, key }) => keyLink(bucket, key)],
        ["Node", ({ node }) => nodeLink(node)],
        ["Client", ({ client }) => muted(client)],
      ],
      isLoading ? "Loading…" : none,
      10,
    ),
  );
}
