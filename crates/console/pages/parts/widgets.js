// The small parts that all screens are made of.

import { asApiError } from "../api.js";
import { colourOf } from "../data/cluster.js";
import { h, redraw } from "../dom.js";
import { href } from "../place.js";
import { isOld, refresh } from "../poll.js";
import { clock, sentence } from "../text.js";

/** @import { ApiError } from "../api.js" */
/** @import { Attribute, Child } from "../dom.js" */
/** @import { Source } from "../poll.js" */

/**
 * @param {Child} title
 * @param {Child} about
 * @param {...Child} tools
 */
export const heading = (title, about, ...tools) =>
  h("header.heading", {}, h("div", {}, h("h1", {}, title), h("p", {}, about)), h("div.row", {}, tools));

/**
 * @param {Child} title
 * @param {Child} aside
 * @param {...Child} content
 */
export const card = (title, aside, ...content) =>
  h("section.card", {}, h("header", {}, h("h2", {}, title), h("div.row.muted", {}, aside)), content);

/**
 * @param {string} level "good", "info", "warn", "bad" or "quiet".
 * @param {string} word
 */
export const badge = (level, word) => h(`span.badge.${level}`, {}, word);

/**
 * @param {string} level
 * @param {...Child} content
 */
export const notice = (level, ...content) =>
  h(`div.notice.${level}`, { role: level === "bad" ? "alert" : "status" }, content);

/** @param {...Child} content */
export const empty = (...content) => h("p.empty", {}, content);

/** @param {...Child} content */
export const muted = (...content) => h("span.muted", {}, content);

/**
 * A button that can't be used now keeps the keyboard's focus.
 * @param {Child} label
 * @param {(() => unknown) | false | null} action
 * @param {string} [kind] "primary", "danger" or "plain".
 */
export const button = (label, action, kind = "") =>
  h(`button.${kind}`, { type: "button", onclick: action || null, "aria-disabled": !action && "true" }, label);

/**
 * Stands in place of the buttons that change a bucket.
 * @param {string} bucket
 */
export const readOnly = (bucket) => muted(`Read-only: changes need the grant write:${bucket}.`);

/** @param {string} name */
export const nodeName = (name) => h(`span.node.${colourOf(name)}`, {}, name);

/** @param {string} name */
export const nodeLink = (name) => h(`a.node.${colourOf(name)}`, { href: href("nodes", { name }) }, name);

/**
 * @param {number} share From 0 to 1.
 * @param {string} label
 * @param {string} [level]
 */
export function meter(share, label, level = "") {
  const bar = h("progress", { max: 1, value: Math.max(0, Math.min(1, share || 0)), "aria-hidden": "true" });
  return h(`span.meter.${level}`, {}, bar, h("span", {}, label));
}

/** @param {[string, Child][]} rows */
export const facts = (rows) =>
  h(
    "dl.facts",
    {},
    rows.map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
  );

/**
 * @param {string} label
 * @param {string} value
 * @param {(value: string) => unknown} set
 * @param {Record<string, string | boolean>} [attributes]
 */
export function field(label, value, set, attributes = {}) {
  const oninput = (/** @type {{target: HTMLInputElement}} */ event) => set(event.target.value);
  const plain = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
  return h("label", {}, h("span", {}, label), h("input", { ...plain, ...attributes, value, oninput }));
}

/**
 * A field of several lines.
 * @param {string} label
 * @param {string} value
 * @param {(value: string) => unknown} set
 * @param {Record<string, Attribute>} [attributes]
 */
export function area(label, value, set, attributes = {}) {
  const oninput = (/** @type {{target: HTMLTextAreaElement}} */ event) => set(event.target.value);
  const plain = { rows: 6, autocapitalize: "off", spellcheck: "false" };
  return h("label", {}, h("span", {}, label), h("textarea.data", { ...plain, ...attributes, value, oninput }));
}

/**
 * @param {string} label
 * @param {string} value
 * @param {string[]} all Only the first 500 are offered.
 * @param {(value: string) => unknown} set
 */
export function choice(label, value, all, set) {
  const onchange = (/** @type {{target: HTMLSelectElement}} */ event) => set(event.target.value);
  const options = [...new Set([...all.slice(0, 500), value])].map((name) => h("option", { value: name }, name));
  return h("label", {}, h("span", {}, label), h("select", { value, onchange }, options));
}

/**
 * @param {string} value
 * @param {string[]} all
 * @param {(value: string) => unknown} set
 */
export function switcher(value, all, set) {
  const option = (/** @type {string} */ name) =>
    h("button", { type: "button", "aria-pressed": String(name === value), onclick: () => set(name) }, name);
  return h("span.switcher", { role: "group" }, all.map(option));
}

let copied = "";

/**
 * A line to copy, such as a command for the user's terminal. The console changes no members or buckets itself.
 * @param {string} line
 */
export function command(line) {
  const copy = async () => {
    await navigator.clipboard.writeText(line).then(
      () => (copied = line),
      () => {},
    );
    setTimeout(() => {
      copied = "";
      redraw();
    }, 1500);
  };
  return h(
    "div.command",
    {},
    h("code", {}, line),
    isSecureContext && button(copied === line ? "Copied" : "Copy", copy, "plain"),
  );
}

/** @param {[string, string][]} rows What for, and the command. */
export const commands = (rows) =>
  h(
    "div.commands",
    {},
    rows.map(([what, line]) => h("div", {}, muted(what), command(line))),
  );

/** @param {ApiError} error */
export function failure(error) {
  const start = error.isUnknown ? "It may or may not have been applied: " : "";
  return notice(error.status === 403 ? "warn" : "bad", sentence(start + error.message));
}

/**
 * What a source holds, or that it is loading, or why it has failed. Old data is dimmed and dated.
 * @template T
 * @param {Source<T>} source
 * @param {(data: T) => Child} view
 */
export function loaded(source, view) {
  if (source.data !== null) {
    const stamp =
      isOld(source) && h("p.stamp", {}, `As of ${clock(source.at)}: ${source.error?.message ?? "no answer yet"}`);
    return h(`div.stack.${stamp ? "old" : ""}`, {}, stamp, view(source.data));
  }
  if (source.error === null) return h("p.empty.loading", { role: "status" }, "Loading…");
  return h(
    "div.stack",
    {},
    failure(source.error),
    h(
      "div.row",
      {},
      button("Try again", () => refresh()),
    ),
  );
}

/** Something that the user sets off. It runs once at a time, and keeps its error. */
export class Action {
  isRunning = false;
  /** @type {ApiError | null} */
  error = null;

  /**
   * The handler for a button; false while the action runs.
   * @param {() => Promise<unknown>} work
   */
  of(work) {
    return (
      !this.isRunning &&
      (async () => {
        if (this.isRunning) return;
        [this.isRunning, this.error] = [true, null];
        await work().catch((error) => (this.error = asApiError(error)));
        this.isRunning = false;
      })
    );
  }

  view() {
    return this.error && failure(this.error);
  }
}
