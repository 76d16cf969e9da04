// The guided experiments. Each step does something to the real cluster, and reports what the cluster answered. It fails
// if that is not what its explanation says.

import { ApiError } from "../api.js";
import { plural } from "../text.js";
import {
  COUNTERS,
  get,
  heal,
  increment,
  order,
  read,
  setRepair,
  status,
  until,
  untilLinked,
  valuesAt,
  write,
} from "./control.js";

/** @import { Cluster, LabNode, Partitions } from "../documents.js" */
/** @import { Result, Target } from "./control.js" */

/** @typedef {{label: string, act: () => Promise<string>, look: string}} Step */

/**
 * @typedef {object} Experiment
 * @property {string} title
 * @property {string} about
 * @property {string} bucket
 * @property {boolean} [isAboutRing]
 * @property {(target: Target, replicas: string[], fallback: string, nodes: LabNode[]) => Step[]} steps The fallback is
 *   that of the second replica.
 */

/**
 * @param {Result} result
 * @param {boolean} [isAsExplained]
 */
function report(result, isAsExplained = result.isDone) {
  if (!isAsExplained)
    throw new ApiError(
      0,
      "unexpected",
      `${result.words} That is not what this step is to show. If nodes were changed meanwhile, start over`,
    );
  return result.words;
}

/** @type {(request: Promise<Result>, value: string) => Promise<string>} */
const expect = (request, value) => request.then((result) => report(result, String(result.values) === value));

/**
 * A client that remembers the context of its last request.
 * @param {Target} target
 */
function client(target) {
  /** @type {string | null} */
  let context = null;
  const note = (/** @type {Result} */ result) => {
    context = result.context ?? context;
    return result;
  };
  return {
    /** @type {(node: string, value: string, query: string) => Promise<Result>} */
    write: (node, value, query) => write(node, target, value, query, context).then(note),
    /** @type {(node: string, query: string) => Promise<Result>} */
    read: (node, query) => read(node, target, query).then(note),
  };
}

/**
 * @param {string} node
 * @param {"kill" | "cut"} how
 */
async function isolate(node, how) {
  await order(`nodes/${node}/${how}`);
  await untilLinked(node);
  return how === "kill"
    ? `${node} got SIGKILL, and the others have noticed.`
    : `${node} runs, but no message passes to or from it.`;
}

/** @param {string} node */
async function reconnect(node) {
  await order(`nodes/${node}/reconnect`);
  await untilLinked();
}

/**
 * @param {string} node
 * @param {Target} target
 * @param {string} value
 */
const untilHeld = (node, target, value) =>
  until(`${node} holds “${value}”`, async () => String(await valuesAt(node, target)) === value);

/** @type {Experiment["steps"]} */
function handoff(target, [a, b], fallback) {
  const user = client(target);
  return [
    {
      label: "Write “tea” with w = 2",
      act: async () => report(await user.write(a, "tea", "w=2")),
      look: `With n = 2, the key's replicas are ${a} and ${b}. ${fallback} is next in line: the fallback.`,
    },
    {
      label: `Kill ${b}`,
      act: () => setRepair({ paused: true }, ["anti_entropy"]).then(() => isolate(b, "kill")),
      look: "One replica is left, and a write needs two copies. A strict quorum would now refuse.",
    },
    {
      label: "Write “milk” with w = 2",
      act: () => user.write(a, "milk", "w=2").then((result) => report(result, result.isSloppy)),
      look: `That is a sloppy quorum. Look at ${fallback}: it keeps the second copy as a hint for ${b}.`,
    },
    {
      label: `Start ${b}`,
      act: async () => {
        await order(`nodes/${b}/start`);
        await untilHeld(b, target, "milk");
        await until("the hint is gone", async () => (await status(fallback)).hints.pending === 0);
        return `${b} is back, and ${fallback} has handed the hint over.`;
      },
      look: `${b} holds “milk”, which was written while it was dead, and the hint is gone. That is hinted handoff.`,
    },
  ];
}

/** @type {Experiment["steps"]} */
function siblings(target, [a, b]) {
  const [ana, ben] = [client(target), client(target)];
  return [
    {
      label: "Write the cart “bread”",
      act: async () => `${report(await ana.write(a, "bread", "w=3"))} ${report(await ben.read(b, "r=3"))}`,
      look: `Two clients have seen this version. Beside it is its dot: the first write that ${a} has coordinated.`,
    },
    {
      label: `Cut off ${b}, and write on both sides`,
      act: async () => {
        await setRepair({ paused: true });
        await isolate(b, "cut");
        return `${report(await ana.write(a, "bread, tea", "w=2"))} ${report(await ben.write(b, "bread, jam", "w=1"))}`;
      },
      look: "Each client has added an item. Compare the vector clocks: each is ahead of the other in one entry.",
    },
    {
      label: `Reconnect ${b}, and read`,
      act: () =>
        reconnect(b)
          .then(() => ana.read(a, "r=3"))
          .then((result) => report(result, result.values.length === 2)),
      look: "Neither write knew of the other, so both are kept, as siblings. The read has also repaired the replicas.",
    },
    {
      label: "Merge them",
      act: async () => report(await ana.write(a, "bread, jam, tea", "w=3")),
      look: "This write carried the read's context, which covers both dots. So it replaces both, and no item is lost.",
    },
  ];
}

/** @type {Experiment["steps"]} */
function quorums(target, [a, b, c]) {
  const user = client(target);
  return [
    {
      label: `Write “old”, and cut off ${c}`,
      act: async () => {
        await setRepair({ paused: true });
        return `${report(await user.write(a, "old", "w=3"))} ${await isolate(c, "cut")}`;
      },
      look: "All n = 3 replicas hold “old”. Background repair is paused, so only reads and writes change them.",
    },
    {
      label: `Write “new” with w = 1, and read at ${c} with r = 1`,
      act: async () => `${report(await user.write(a, "new", "w=1"))} ${await expect(read(c, target, "r=1"), "old")}`,
      look: "A stale read. Since r + w is not more than n, a read can miss every replica that took the write.",
    },
    {
      label: `Write “newer” with w = 2, and read at ${c} with r = 2`,
      act: async () => {
        const written = report(await user.write(a, "newer", "w=2&strict=true"));
        const result = await read(c, target, "r=2&strict=true&timeout_ms=2000");
        return `${written} ${report(result, !result.isDone)}`;
      },
      look: `Now r + w > n. ${c} can't get two answers, so it gives none rather than an old one. That is the price.`,
    },
    {
      label: `Cut off ${a} instead, and read again`,
      act: async () => {
        await reconnect(c);
        await isolate(a, "cut");
        return expect(read(c, target, "r=2&strict=true"), "newer");
      },
      look: `Any two replicas include one that took the write: here ${b}. The read has repaired ${c} as well.`,
    },
  ];
}

/** @type {Experiment["steps"]} */
function minority(target, voters) {
  let [leader, follower] = voters;
  const leaderAt = async (/** @type {string} */ node) =>
    (await status(node)).groups.find(({ bucket }) => bucket === target.bucket)?.leader;
  /** @type {(node: string, value: string) => Promise<string>} */
  const insist = async (node, value) => {
    let words = "";
    await until("the group has a leader", async () => (words = report(await write(node, target, value, ""))));
    return `${words} ${await leaderAt(node)} leads.`;
  };
  return [
    {
      label: "Write the balance “100”",
      act: () => insist(follower, "100"),
      look: "A consistent bucket is a Raft group. Its leader acknowledges a write once a majority has logged it.",
    },
    {
      label: "Cut off the leader, and write “0” there",
      act: async () => {
        leader = (await leaderAt(follower)) ?? leader;
        follower = voters.find((name) => name !== leader) ?? follower;
        await isolate(leader, "cut");
        await until(`${leader} steps down`, async () => (await leaderAt(leader)) !== leader);
        const result = await write(leader, target, "0", "timeout_ms=3000");
        return report(result, !result.isDone);
      },
      look: "It is a minority now, and has stepped down. An available bucket would take the write with w = 1.",
    },
    {
      label: "Write “80” on the other side",
      act: () => insist(follower, "80"),
      look: "The other two are a majority. They have elected a new leader, and go on.",
    },
    {
      label: "Reconnect the old leader, and read there",
      act: async () => {
        await reconnect(leader);
        return expect(read(leader, target, ""), "80");
      },
      look: "It catches up from the new leader's log. There was only ever one balance, so there is nothing to merge.",
    },
  ];
}

/** @type {Experiment["steps"]} */
function merkle(target, [a, b], fallback) {
  const user = client(target);
  const repaired = async () =>
    (await status(a)).anti_entropy.keys_repaired + (await status(b)).anti_entropy.keys_repaired;
  return [
    {
      label: `Write “v1”, cut off ${b}, and write “v2”`,
      act: async () => {
        await setRepair({ paused: true });
        report(await user.write(a, "v1", "w=2"));
        await isolate(b, "cut");
        return user.write(a, "v2", "w=2").then((result) => report(result, result.isSloppy));
      },
      look: `${b} has missed “v2”, and ${fallback} keeps a hint for it. Handoff and anti-entropy are paused.`,
    },
    {
      label: `Wipe the disk of ${fallback}`,
      act: async () => {
        await reconnect(b);
        await order(`nodes/${fallback}/wipe`);
        await untilLinked();
        return `${fallback} has rebuilt its own partitions from their other replicas, and ${b} is reconnected.`;
      },
      look: `The hint went with the disk. ${b} still holds “v1”, and no node has a note of what it lacks.`,
    },
    {
      label: "Let anti-entropy run",
      act: async () => {
        const before = await repaired();
        await setRepair({ paused: false, run_now: true }, ["anti_entropy"]);
        await untilHeld(b, target, "v2");
        await until("the repair is counted", async () => (await repaired()) > before);
        return `Anti-entropy has repaired ${plural((await repaired()) - before, "record")} between ${a} and ${b}.`;
      },
      look: `They compared Merkle trees, went down only where the hashes differed, and sent ${b} that record.`,
    },
  ];
}

/** @type {Experiment["steps"]} */
function join({ bucket }) {
  let name = "";
  /** @type {() => Promise<Cluster>} */
  const cluster = () => get("v1/cluster");
  const newcomer = async () => (await cluster()).nodes.find((member) => member.name === name);
  return [
    {
      label: "Start a load",
      act: () => order("load/start").then(() => "Eight clients read and write, at all nodes."),
      look: "Watch the chart. Beside it, each node has a circle in the ring, drawn where it holds a partition.",
    },
    {
      label: "Add a node",
      act: async () => {
        name ||= (await order("nodes")).nodes.at(-1)?.name ?? "";
        await until(`${name} is a member`, newcomer);
        return `${name} is a member.`;
      },
      look: "Its circle fills, and the others get gaps. A partition is copied first; then requests switch over.",
    },
    {
      label: "Wait until the ring has settled",
      act: async () => {
        await until(
          "the ring has settled",
          async () => (await newcomer())?.holds && (await cluster()).state === "settled",
        );
        /** @type {Partitions} */
        const { partitions } = await get(`v1/partitions?bucket=${bucket}`);
        const own = partitions.filter(({ homes }) => homes.includes(name));
        return `${name} has a replica of ${own.length} of the ${partitions.length} partitions.`;
      },
      look: "Only its own share has moved, taken evenly from the others. The chart shows what clients noticed of it.",
    },
  ];
}

/** @type {Experiment["steps"]} */
function counting(target, replicas, _, nodes) {
  const [a, b] = ["dc1", "dc2"].map(
    (dc) => replicas.find((replica) => nodes.some((node) => node.name === replica && node.dc === dc)) ?? "",
  );
  const agree = async () => {
    const totals = await Promise.all(replicas.map((node) => valuesAt(node, target)));
    return new Set(totals.map(String)).size === 1;
  };
  return [
    {
      label: "Add 10 in dc1",
      act: async () => {
        const words = await expect(increment(a, target, 10), "10");
        await until("all replicas hold it", agree);
        return words;
      },
      look: "This merging bucket has three replicas in each data centre. All hold the 10 as its coordinator's share.",
    },
    {
      label: "Cut the data centres apart",
      act: async () => {
        await setRepair({ paused: true });
        await order("dcs/dc2/cut");
        return "No message passes between dc1 and dc2, and background repair is paused.";
      },
      look: "Here r and w are local_quorum: two of the three replicas where the client is. Each side has those.",
    },
    {
      label: "Add 5 in dc1, and 3 in dc2",
      act: async () => `${await expect(increment(a, target, 5), "15")} ${await expect(increment(b, target, 3), "13")}`,
      look: "Neither side knows the true total. Each coordinator has added only to a share of its own.",
    },
    {
      label: "Let them meet, and read at both",
      act: async () => {
        await heal();
        await setRepair({ paused: false, run_now: true }, ["anti_entropy"]);
        await until("all replicas agree", agree);
        return `${await expect(read(a, target, ""), "18")} ${await expect(read(b, target, ""), "18")}`;
      },
      look: "Background repair has merged the shares: 10 + 5 + 3. The 10, which both sides had, count only once.",
    },
  ];
}

/** @type {Experiment[]} */
export const EXPERIMENTS = [
  {
    title: "Hinted handoff",
    about: "A write goes to a fallback, and is handed off.",
    bucket: "lab-pair",
    steps: handoff,
  },
  { title: "Siblings", about: "Two writes conflict, and are merged.", bucket: "lab", steps: siblings },
  { title: "Quorums", about: "r + w > n, against r = w = 1.", bucket: "lab", steps: quorums },
  { title: "A minority", about: "A consistent bucket refuses a write.", bucket: "lab-raft", steps: minority },
  { title: "Merkle repair", about: "A disk is wiped, and a lost write is found.", bucket: "lab-pair", steps: merkle },
  {
    title: "A node joins",
    about: "Partitions move while clients go on.",
    bucket: "lab",
    steps: join,
    isAboutRing: true,
  },
  {
    title: "Two data centres",
    about: "Both count while cut apart, and the totals add up. Needs --dcs 2.",
    bucket: COUNTERS,
    steps: counting,
  },
];
