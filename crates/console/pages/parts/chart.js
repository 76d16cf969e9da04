// A chart of lines over time. The plot stretches with the page, and its labels are ordinary text beside it. The pointer
// or the arrow keys choose a moment, whose values the legend shows.

import { h } from "../dom.js";
import { clock } from "../text.js";

/** @typedef {{name: string, colour: string, values: (number | null)[], isFilled?: boolean}} Series */

const GRID_STEPS = 4;

/**
 * The index of the chosen moment. All charts of a screen show the same one.
 * @type {number | null}
 */
let chosen = null;

/**
 * @param {string} title
 * @param {Series[]} all Of one length.
 * @param {{end: number, step: number, least: number, format: (value: number) => string}} axes `end` is the last
 *   value's second, and `least` the lowest top of the scale.
 */
export function chart(title, all, { end, step, least, format }) {
  const last = all[0].values.length - 1;
  const top = roundUp(Math.max(least, ...all.flatMap(({ values }) => values.map((value) => value ?? 0))));
  const timeOf = (/** @type {number} */ at) => (end > 0 ? clock((end - (last - at) * step) * 1000) : "");
  const levels = Array.from({ length: GRID_STEPS + 1 }, (_, at) => at / GRID_STEPS);
  const at = chosen === null ? null : Math.min(chosen, last);
  const legend = all.map(({ name, colour, values }) => {
    const value = at === null ? null : values[at];
    return h(`span.node.${colour}`, {}, name, at !== null && h("b", {}, value === null ? "–" : format(value)));
  });
  const onpointermove = (/** @type {PointerEvent & {currentTarget: Element}} */ event) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    chosen = Math.max(0, Math.round(((event.clientX - left) / width) * last));
  };
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    const move = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (move !== undefined) chosen = Math.max(0, Math.min(last, (chosen ?? last + 1) + move));
  };
  const leave = () => (chosen = null);
  const label = `${title}; the arrow keys choose a moment`;
  return h(
    "div.chart",
    {},
    h("div.legend", {}, legend, h("span.muted", {}, at !== null && timeOf(at))),
    h(
      "div.y",
      { "aria-hidden": "true" },
      levels.map((level) => h("span", {}, level === 1 ? "0" : format(top * (1 - level)))),
    ),
    h(
      "div.plot",
      { tabindex: 0, role: "img", "aria-label": label, onpointermove, onpointerleave: leave, onkeydown, onblur: leave },
      h(
        "svg",
        { viewBox: `0 0 ${last} 1`, preserveAspectRatio: "none" },
        levels.map((y) => h("line.grid", { x1: 0, x2: last, y1: y, y2: y })),
        all.map((series) => lines(series, top)),
        at !== null && h("line.cursor", { x1: at, x2: at, y1: 0, y2: 1 }),
      ),
    ),
    h(
      "div.x",
      { "aria-hidden": "true" },
      [0, Math.round(last / 2), last].map((at) => h("span", {}, timeOf(at))),
    ),
  );
}

/**
 * A line is broken where nothing is known.
 * @param {Series} series
 * @param {number} top
 */
function lines({ colour, values, isFilled }, top) {
  let [line, area, dots] = ["", "", ""];
  values.forEach((value, x) => {
    if (value === null) return;
    const point = `${x} ${(1 - value / top).toFixed(4)}`;
    const [isFirst, isLast] = [values[x - 1], values[x + 1]].map((next) => next === null || next === undefined);
    line += `${isFirst ? "M" : "L"}${point}`;
    if (isFirst && isLast) dots += `M${point}h0.01`;
    area += `${isFirst ? `M${x} 1` : ""}L${point}${isLast ? "V1Z" : ""}`;
  });
  return h(
    `g.${colour}`,
    {},
    isFilled && h("path.area", { d: area }),
    h("path.line", { d: line }),
    h("path.line.dots", { d: dots }),
  );
}

/**
 * The top of a scale whose grid lines are round numbers.
 * @param {number} highest
 */
function roundUp(highest) {
  const step = highest / GRID_STEPS;
  const unit = 10 ** Math.floor(Math.log10(step));
  return GRID_STEPS * unit * ([1, 1.5, 2, 2.5, 3, 4, 5, 6, 8].find((factor) => factor * unit >= step) ?? 10);
}
