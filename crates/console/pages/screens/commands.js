// The command box: Redis commands in a bucket, with a history, and help from the node's command table.

import { bucketList, chosenBucket, usualBucket } from "../data/cluster.js";
import { bytesIn, send } from "../data/redis.js";
import { h } from "../dom.js";
import { Task } from "../parts/task.js";
import { area, button, card, choice, empty, heading, loaded, muted } from "../parts/widgets.js";
import { go } from "../place.js";
import { whileShown } from "../poll.js";
import { count, names, visible } from "../text.js";
import { quoted, splitWords } from "../words.js";
import { help } from "./help.js";

/** @import { Reply } from "../data/redis.js" */

const HISTORY_ITEM = `torc-history ${location.pathname}`;
const [HISTORY_MAX, HISTORY_CHARACTERS_MAX] = [100, 10_000];
const [TRANSCRIPT_MAX, LINES_MAX, SHOWN_BYTES_MAX] = [30, 500, 4096];
/** How many characters of a command stand above its reply. */
const ECHOED_MAX = 200;
/** The arguments of these commands may be keys or passwords. */
const HAS_SECRETS = /^(auth|hello|migrate|acl|config set) /;
const IS_SCRIPT = /^(eval|evalsha|fcall) /;
const DESTROYS = [
  IS_SCRIPT,
  /^(flush|swapdb|migrate|unlink|rename |h?getdel|[hx]?del|xackdel|torc\.kvdel|[lsz]rem|[lx]trim)/,
  /^([lrsz]m?pop|lmove|xadd \S* (nomkstream |keepref |delref |acked )*(maxlen|minid) )/,
  // These replace their destination.
  /^(([sz]|geosearch)\w*store |bitop |(sort|georadius|georadiusbymember) .* store(dist)? )/,
  /^((copy|restore|restore-asking) .* replace |function load replace )/,
  /^(xgroup (destroy|delconsumer)|(function|script) (flush|delete|restore)|client kill)/,
];

let typed = "";
/** How many steps back in the history the box is, and what was typed before the first. */
let [recalled, unsent] = [0, ""];
/** @type {{bucket: string, line: string, reply: string, isError: boolean}[]} The newest first. */
let transcript = [];

/** @returns {string[]} The newest first. It lasts until the tab is closed. */
const pastInputs = () => JSON.parse(sessionStorage.getItem(HISTORY_ITEM) ?? "[]");

export const forgetHistory = () => sessionStorage.removeItem(HISTORY_ITEM);

export function commandBox() {
  const list = bucketList().data;
  const all = list?.buckets.map(({ name }) => name) ?? [];
  const usual = all.includes("redis") ? "redis" : list ? usualBucket(list) : "";
  const bucket = chosenBucket("commands", list?.buckets ?? [], usual);
  return h(
    "div.stack",
    {},
    heading(
      "Commands",
      "Redis commands, with your grants. Several lines run as one pipeline.",
      choice("Bucket", bucket, all, (name) => go("commands", { bucket: name })),
    ),
    loaded(bucketList(), () =>
      all.includes(bucket)
        ? h("div.columns.wide-left.top.shell", {}, box(bucket), help(bucket, typed), replies())
        : empty("No bucket that you may read has this name."),
    ),
  );
}

/** @param {string} bucket */
function box(bucket) {
  const task = whileShown(`commands ${bucket}`, () => new Task("textarea"));
  const submit = task.of(async () => {
    const input = typed;
    const lines = input.split("\n").filter((line) => line.trim() !== "");
    if (lines.length === 0) return;
    const commands = lines.map(splitWords);
    const outlines = commands.map(outline);
    const secret = outlines.map((line) => HAS_SECRETS.test(line));
    const destroying = outlines.filter(destroys);
    const execute = async () => {
      if (!secret.includes(true)) remember(input);
      const answers = await send(bucket, commands);
      const entries = answers.map((reply, at) => ({
        bucket,
        line: secret[at] ? `${new TextDecoder().decode(commands[at][0])} …` : lines[at],
        reply: layOut(reply).join("\n"),
        isError: reply?.error !== undefined,
      }));
      transcript = [...entries, ...transcript].slice(0, Math.max(TRANSCRIPT_MAX, entries.length));
      if (typed === input) typed = "";
    };
    task.clear();
    recalled = 0;
    if (destroying.length === 0) return execute();
    task.ask(questionBefore(destroying, bucket), "Yes, run it", execute, "");
  });
  // A question is about what the box held when it was asked, so it goes when that does.
  const move = (/** @type {number} */ step) => {
    recall(step);
    task.question = null;
  };
  const onkeydown = (/** @type {KeyboardEvent & {target: HTMLTextAreaElement}} */ event) => {
    const { key, shiftKey, isComposing, target } = event;
    if (shiftKey || isComposing) return;
    const isAtTop = !target.value.slice(0, target.selectionStart).includes("\n");
    const isAtEnd = !target.value.slice(target.selectionEnd).includes("\n");
    const step = key === "ArrowUp" && isAtTop ? 1 : key === "ArrowDown" && isAtEnd ? -1 : 0;
    if (key !== "Enter" && step === 0) return;
    event.preventDefault();
    return step === 0 ? submit && submit() : move(step);
  };
  const type = (/** @type {string} */ text) => {
    typed = text;
    task.question = null;
  };
  const clear = () => {
    transcript = [];
    forgetHistory();
  };
  return h(
    "section.card.stack",
    {},
    area("Command", typed, type, { rows: Math.min(8, typed.split("\n").length + 1), onkeydown }),
    h(
      "div.row",
      {},
      button("Run", submit, "primary"),
      button("Earlier", recalled < pastInputs().length && (() => move(1))),
      button("Later", recalled > 0 && (() => move(-1))),
      button("Clear the history", clear, "plain"),
      h("span.muted.note", {}, "Enter runs, Shift+Enter adds a line, ↑ and ↓ recall."),
    ),
    task.view(),
  );
}

/**
 * A command as the patterns expect it: in lower case, with a space after each word and none inside.
 * @param {Uint8Array[]} words
 */
const outline = (words) =>
  words.map((word) => `${new TextDecoder().decode(word).toLowerCase().replace(/\s/g, "_")} `).join("");

/** @param {string} line An outline. */
function destroys(line) {
  const expiry = /^h?(p?)expire(at)? \S* (-?\d+) /.exec(line);
  if (expiry === null) return DESTROYS.some((pattern) => pattern.test(line));
  // An expiry that is not in the future deletes at once.
  const [, isInMs, isAbsolute, time] = expiry;
  return Number(time) * (isInMs ? 1 : 1000) <= (isAbsolute ? Date.now() : 0);
}

/**
 * @param {string[]} destroying Outlines.
 * @param {string} bucket
 */
function questionBefore(destroying, bucket) {
  const which = [...new Set(destroying.map((line) => line.split(" ")[0].toUpperCase()))];
  const sentences = [
    `Run ${names(which)} in the bucket ${bucket}?`,
    which.includes("FLUSHALL") && "FLUSHALL may empty the other databases too.",
    destroying.some((line) => IS_SCRIPT.test(line)) && "A script may change or delete keys.",
    "It can't be undone.",
  ];
  return sentences.filter(Boolean).join(" ");
}

function replies() {
  const entry = (/** @type {(typeof transcript)[number]} */ { bucket, line, reply, isError }) =>
    h(
      "li",
      {},
      h(
        "div",
        {},
        muted(`${bucket} › `),
        h("bdi.data", {}, visible(line.slice(0, ECHOED_MAX), "line"), line.length > ECHOED_MAX && "…"),
      ),
      h(`pre.data.${isError ? "bad" : ""}`, { tabindex: 0 }, visible(reply, "lines")),
    );
  return card("Replies", "the newest first", h("ol.transcript", {}, transcript.map(entry)));
}

/** @param {string} input */
function remember(input) {
  if (input.length > HISTORY_CHARACTERS_MAX) return;
  const inputs = [input, ...pastInputs().filter((past) => past !== input)];
  sessionStorage.setItem(HISTORY_ITEM, JSON.stringify(inputs.slice(0, HISTORY_MAX)));
}

/** @param {number} step 1 for an earlier input, -1 for a later one. */
function recall(step) {
  if (recalled === 0) unsent = typed;
  const inputs = [unsent, ...pastInputs()];
  recalled = Math.max(0, Math.min(inputs.length - 1, recalled + step));
  typed = inputs[recalled];
}

/**
 * The first lines of a reply, in the manner of redis-cli.
 * @param {Reply} reply
 * @returns {string[]}
 */
function layOut(reply) {
  if (reply === null) return ["(nil)"];
  if (Array.isArray(reply)) {
    const lines = [];
    for (const [at, item] of reply.entries()) {
      if (lines.length >= LINES_MAX) return [...lines, `… and ${count(reply.length - at)} more`];
      const label = `${at + 1}) `;
      lines.push(...layOut(item).map((line, row) => (row === 0 ? label : " ".repeat(label.length)) + line));
    }
    return lines.length > 0 ? lines : ["(empty array)"];
  }
  if (typeof reply === "number" || reply.integer !== undefined) return [`(integer) ${reply.integer ?? reply}`];
  if (reply.error !== undefined) return [`(error) ${reply.error}`];
  if (reply.status !== undefined) return [reply.status];
  // INFO and CLIENT LIST are meant to be read as lines.
  if (typeof reply === "string" && /^(# \w+\r\n|id=\d+ )/.test(reply)) return reply.split(/\r?\n/, LINES_MAX);
  const bytes = bytesIn(reply);
  const rest = bytes.length > SHOWN_BYTES_MAX ? ` … of ${count(bytes.length)} bytes` : "";
  return [quoted(bytes.subarray(0, SHOWN_BYTES_MAX)) + rest];
}
