// The lab: the nodes with buttons that break them, the experiments, and what clients and the ring make of it.

import { cluster, partitionsOf } from "../data/cluster.js";
import { h } from "../dom.js";
import { legend } from "../parts/replicas.js";
import { paged } from "../parts/table.js";
import { recentThroughput } from "../parts/traffic.js";
import { wheel } from "../parts/wheel.js";
import { Action, badge, button, card, heading, loaded, meter, nodeName } from "../parts/widgets.js";
import { poll } from "../poll.js";
import { plural } from "../text.js";
import { COUNTERS, at, heal, labState, order } from "./control.js";
import { guide, isAboutRing } from "./guide.js";
import { clientCard, holdings, watched, whereWatched } from "./watch.js";

/** @import { Child } from "../dom.js" */
/** @import { Cluster, LabNode, Status } from "../documents.js" */
/** @import { Source } from "../poll.js" */

const [action, healing] = [new Action(), new Action()];
/** The node whose wipe awaits a second click. */
let wiping = "";

export function lab() {
  const state = labState();
  const isLoaded = state.data?.load;
  return h(
    "div.stack",
    {},
    heading(
      "Lab",
      "These are real processes on your machine. Break them, and watch one key at each replica.",
      button(
        isLoaded ? "Stop the load" : "Start a load",
        action.of(() => order(isLoaded ? "load/stop" : "load/start")),
      ),
      button(
        "Add a node",
        action.of(() => order("nodes")),
      ),
      button(healing.isRunning ? "Healing…" : "Heal all", healing.of(heal)),
    ),
    action.view(),
    healing.view(),
    loaded(state, ({ nodes }) => {
      const holding = holdings(nodes, statusOf);
      const dcs = Map.groupBy(nodes, ({ dc }) => dc);
      const { shown, pager } = paged("lab", [...dcs.values()].flat(), 12);
      const card = (/** @type {LabNode} */ node) => machine(node, holding(node));
      const rows = [...Map.groupBy(shown, ({ dc }) => dc)].map(([dc, own]) => [
        dcs.size > 1 && dataCentre(dc, dcs.get(dc) ?? []),
        h("div.machines", {}, own.map(card)),
      ]);
      const machines = h("div.stack", {}, rows, pager, legend(watched().bucket === COUNTERS));
      const parts = [machines, loaded(cluster(), effects)];
      const stage = h("div.stack", {}, isAboutRing() ? parts.reverse() : parts, clientCard(nodes));
      return h("div.columns.wide-right", {}, guide(), stage);
    }),
  );
}

/**
 * @param {string} dc
 * @param {LabNode[]} nodes
 */
function dataCentre(dc, nodes) {
  const apart = nodes.filter((node) => node.apart);
  const reconnect = () => Promise.all(apart.map(({ name }) => order(`nodes/${name}/reconnect`)));
  const cut = () => order(`dcs/${encodeURIComponent(dc)}/cut`);
  const [label, work] = apart.length > 0 ? ["Reconnect", reconnect] : ["Cut off", cut];
  return h("div.row.between", {}, h("h2", {}, "Data centre ", dc), button(`${label} ${dc}`, action.of(work)));
}

/**
 * What clients and the ring make of it.
 * @param {Cluster} data
 */
function effects(data) {
  const partition = isAboutRing() ? undefined : whereWatched().data?.partition;
  const ring = loaded(partitionsOf(watched().bucket), ({ partitions }) => wheel(data, partitions, { partition }));
  return h("div.columns.wide-left", {}, recentThroughput(data.nodes), card("Ring", data.state, ring));
}

/** @param {LabNode} node */
function statusOf({ name, state }) {
  /** @type {Source<Status> | null} */
  const source = state === "running" ? poll(at(name, "status")) : null;
  return source?.error ? null : (source?.data ?? null);
}

/**
 * @param {LabNode} node
 * @param {Child} holding
 */
function machine(node, holding) {
  const { name, state, cut, slow } = node;
  const [isRunning, isStopped, status] = [state === "running", state === "stopped", statusOf(node)];
  /** @type {(label: string, act: string, isPossible?: boolean) => Element} */
  const act = (label, act, isPossible = true) =>
    button(label, isPossible && action.of(() => order(`nodes/${name}/${act}`)));
  const wipe = action.of(() => order(`nodes/${name}/wipe`).finally(() => (wiping = "")));
  const [level, word] = condition(node, status);
  return h(
    `article.card.machine.${level}`,
    { "data-node": name },
    h("header", {}, h("h3", {}, nodeName(name)), badge(level, word)),
    h("div.holding", {}, holding),
    h(
      "ul.chores",
      {},
      chores(name, status).map((chore) => h("li", {}, chore)),
    ),
    h(
      "div.buttons",
      { role: "group", "aria-label": name },
      isStopped ? act("Start", "start") : act("Kill", "kill"),
      state === "paused" ? act("Resume", "resume") : act("Pause", "pause", isRunning),
      cut ? act("Reconnect", "reconnect", isRunning) : act("Cut off", "cut", isRunning),
      slow ? act("Fast disk", "fast", isRunning) : act("Slow disk", "slow", isRunning),
      // A double click ends on "Keep".
      wiping === name ? button("Keep", () => (wiping = "")) : button("Wipe", () => (wiping = name), "danger"),
      wiping === name && button("Really wipe its disk", wipe, "danger.whole"),
    ),
  );
}

/**
 * @param {LabNode} node
 * @param {Status | null} status
 */
function condition({ state, cut, apart, slow }, status) {
  if (state === "stopped") return ["bad", "killed"];
  if (state === "paused") return ["warn", "paused"];
  if (apart) return ["warn", "dc cut off"];
  if (cut || slow) return ["warn", cut ? "cut off" : "slow disk"];
  return status ? ["good", "running"] : ["quiet", "starting"];
}

/**
 * The repair that a node has ahead of it.
 * @param {string} name
 * @param {Status | null} status
 * @returns {Child[]}
 */
function chores(name, status) {
  if (status === null) return [];
  const member = cluster().data?.nodes.find((member) => member.name === name);
  const paused = status.warnings.flatMap((text) => /^(\w+) is paused/.exec(text)?.[1].replace("_", "-") ?? []);
  return [
    ...status.hints.homes.map(({ home, records }) => badge("info", `${plural(records, "hint")} for ${home}`)),
    ...status.transfers.slice(0, 1).map(({ bucket, share_done }) => meter(share_done, `rebuilds ${bucket}`, "info")),
    ...(member?.to_take ? [meter(member.holds / (member.holds + member.to_take), "joining", "info")] : []),
    ...(paused.length > 0 ? [`paused: ${paused.join(", ")}`] : []),
  ];
}
