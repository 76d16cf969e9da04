// Leads through the experiments, a step at a time.

import { ApiError } from "../api.js";
import { focusOn, h } from "../dom.js";
import { Action, button, card, meter, muted } from "../parts/widgets.js";
import { COUNTERS, ensureBucket, fallbackOf, get, heal, order, setRepair, until } from "./control.js";
import { EXPERIMENTS } from "./experiments.js";
import { watch } from "./watch.js";

/** @import { Preference } from "../documents.js" */
/** @import { Experiment, Step } from "./experiments.js" */

const NODES_MIN = 3;

const TERMS = "A key has n replicas. A write is acknowledged once w of them have it, and a read waits for r answers.";

const action = new Action();
/** @type {Set<Experiment>} */
const finished = new Set();
/** @type {{experiment: Experiment, steps: Step[], results: string[]} | null} */
let run = null;

/** The experiment that runs is about the ring, not about a key. */
export const isAboutRing = () => run?.experiment.isAboutRing === true;

export function guide() {
  if (run === null)
    return card(
      "Experiments",
      "a minute or two each",
      h("ol.experiments", {}, EXPERIMENTS.map(offer)),
      h("p.muted.note", {}, TERMS),
    );
  const { experiment, steps, results } = run;
  const leave = () => {
    run = null;
    focusOn(".experiments button");
    order("load/stop")
      .then(heal)
      .catch(() => {});
  };
  const next = EXPERIMENTS[EXPERIMENTS.indexOf(experiment) + 1];
  const [label, work] =
    steps.length === 0
      ? ["Prepare the cluster", () => begin(experiment)]
      : results.length < steps.length
        ? [steps[results.length].label, advance]
        : [next ? `Next: ${next.title}` : "Back to the experiments", async () => (next ? begin(next) : leave())];
  const done = results.map((result, at) =>
    h("li", {}, h("strong", {}, steps[at].label), h("p.result", {}, result), h("p.look", {}, steps[at].look)),
  );
  const waiting = steps.length === 0 ? "Healing the cluster, and choosing a key…" : "Waiting for the cluster…";
  return card(
    experiment.title,
    button("All experiments", !action.isRunning && leave, "plain"),
    h(
      "div.stack.guide",
      {},
      muted(experiment.about),
      h("ol.steps", { "aria-live": "polite" }, done),
      steps.length > 0 && meter(results.length / steps.length, `${results.length} of ${steps.length} steps`, "info"),
      action.view(),
      action.error &&
        button(
          "Start over",
          action.of(() => begin(experiment)),
        ),
      button(action.isRunning ? waiting : label, action.of(work), action.isRunning ? "primary.loading" : "primary"),
    ),
  );
}

/** @param {Experiment} experiment */
function offer(experiment) {
  const label = [h("strong", {}, experiment.title), muted(experiment.about)];
  const start = async () => {
    focusOn(".guide > button");
    await begin(experiment);
  };
  return h(`li.${finished.has(experiment) ? "done" : ""}`, {}, button(label, action.of(start)));
}

/**
 * Every experiment starts from a whole, quiet cluster and a key of its own.
 * @param {Experiment} experiment
 */
async function begin(experiment) {
  const { bucket } = experiment;
  run = { experiment, steps: [], results: [] };
  const { nodes } = await order("load/stop");
  const dcs = Map.groupBy(nodes, ({ dc }) => dc);
  if (bucket === COUNTERS && !dcs.has("dc2")) {
    throw new ApiError(0, "dcs", "this lab has one data centre; stop it, and run `torc dev --lab --dcs 2` instead");
  }
  if ([...dcs.values()].some(({ length }) => length < NODES_MIN)) {
    throw new ApiError(0, "few", `the experiments need ${NODES_MIN} nodes in each data centre; add more`);
  }
  await heal();
  await ensureBucket(bucket);
  await until("the ring has settled", async () => (await get("v1/cluster")).state === "settled");
  const key = `key-${Date.now().toString(36).slice(-5)}`;
  /** @type {Preference} */
  const { homes, fallbacks } = await get(`v1/ring?bucket=${bucket}&key=${key}`);
  watch({ bucket, key });
  run.steps = experiment.steps({ bucket, key }, homes, fallbackOf(homes[1], fallbacks, nodes), nodes);
}

async function advance() {
  if (run === null) return;
  const { experiment, steps, results } = run;
  results.push(await steps[results.length].act());
  if (results.length < steps.length) return;
  finished.add(experiment);
  await setRepair({ paused: false });
}
