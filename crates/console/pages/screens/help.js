// The help beside the command box: the commands that begin like the last line, with their syntax.

import { bucketList } from "../data/cluster.js";
import { mayWrite } from "../data/grants.js";
import { commandTable } from "../data/syntax.js";
import { h } from "../dom.js";
import { card, loaded, muted, notice, readOnly } from "../parts/widgets.js";
import { ONCE, poll } from "../poll.js";
import { names } from "../text.js";

/** @import { Help, Usage } from "../data/syntax.js" */

const HELP_MAX = 12;
/** The command table is the same for all buckets. */
const IN_MERGING =
  "In this bucket increments add up, but two clients may get the same total. SET and DEL reset a counter. It refuses " +
  "INCRBYFLOAT, SET NX, SPOP, commands on several sets, lists, sorted sets, scripts and the like.";
const IN_AVAILABLE = "This bucket is available, so it refuses INCR, sets, lists, scripts and the like.";

/**
 * @param {string} bucket
 * @param {string} typed
 */
export function help(bucket, typed) {
  const { mode, conflict } = bucketList().data?.buckets.find(({ name }) => name === bucket) ?? {};
  const line = typed.split("\n").findLast((line) => line.trim() !== "") ?? "";
  const words = line.trimStart().toLowerCase().split(/\s+/, 2);
  const load = async () => ({ json: await commandTable(bucket), bytes: 0 });
  const isReader = mayWrite(bucket) === false;
  const isOffered = (/** @type {Help} */ { flags }) => !isReader || !flags.includes("write");
  return card(
    "Help",
    "from the command table",
    isReader && notice("info", readOnly(bucket), " Commands that write are not listed."),
    mode === "available" && notice("info", conflict === "merge" ? IN_MERGING : IN_AVAILABLE),
    loaded(poll("command table", ONCE, load), (all) => matches(all.filter(isOffered), words)),
  );
}

/**
 * @param {Help[]} all
 * @param {string[]} words The second is there once a space follows the first.
 */
function matches(all, [word, second]) {
  const groups = [...new Set(all.map(({ group }) => group))].sort();
  if (word === "") return muted(`Type the start of a name, or a group: ${groups.join(", ")}.`);
  const chosen = all.find(({ name }) => name === word);
  if (chosen && second !== undefined) {
    const below = chosen.subcommands.filter(({ name }) => name.startsWith(`${word} ${second}`));
    const items = below.map((usage) => h("li", {}, described(usage)));
    return h("ul.help", {}, entry(chosen), items);
  }
  const found = all.filter(({ name, group }) => name.startsWith(word) || group === word);
  if (found.length === 0) return muted("No command begins so.");
  const most = groups.includes(word) ? found.length : HELP_MAX;
  const rest = found.slice(most).map(({ name }) => name.toUpperCase());
  return [h("ul.help", {}, found.slice(0, most).map(entry)), rest.length > 0 && muted(`Also ${names(rest)}.`)];
}

/** @param {Usage} usage */
function described({ name, syntax, summary }) {
  return [h("code", {}, h("strong", {}, name.toUpperCase()), " ", syntax), h("p", {}, summary)];
}

/** @param {Help} command */
function entry(command) {
  const { group, arity, flags } = command;
  const words = Math.abs(arity) - 1;
  const takes = `${words}${arity < 0 ? " or more" : ""} argument${words === 1 && arity > 0 ? "" : "s"}`;
  return h("li", {}, described(command), h("p.muted.note", {}, [group, takes, ...flags].join(" · ")));
}
