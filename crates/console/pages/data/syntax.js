// The node's command table, with the syntax of each command in the notation of Redis's manual.

import { entryIn, run } from "./redis.js";

/** @import { Reply } from "./redis.js" */

/** @typedef {{name: string, syntax: string, summary: string}} Usage A subcommand's name is like "xinfo groups". */
/** @typedef {Usage & {group: string, arity: number, flags: string[], subcommands: Usage[]}} Help */

/** @param {Reply[]} [flags] */
const statuses = (flags = []) => flags.map((flag) => String(flag.status));

/**
 * @param {string} bucket
 * @returns {Promise<Help[]>} By name.
 */
export async function commandTable(bucket) {
  /** @type {Reply[][]} */
  const [infos, docs] = await run(bucket, [["COMMAND"], ["COMMAND", "DOCS"]]);
  const all = infos.map(([name, arity, flags]) => {
    const doc = entryIn(docs, name) ?? [];
    /** @type {Reply[]} */
    const below = entryIn(doc, "subcommands") ?? [];
    const subcommands = below.flatMap((name, at) => (at % 2 ? [] : usage(name, below[at + 1])));
    return { ...usage(name, doc), group: entryIn(doc, "group"), arity, flags: statuses(flags), subcommands };
  });
  return all.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * @param {string} name
 * @param {Reply[]} doc
 * @returns {Usage}
 */
function usage(name, doc) {
  return { name: name.replace("|", " "), syntax: argumentsOf(doc).join(" "), summary: entryIn(doc, "summary") };
}

/**
 * @param {Reply[]} doc That of a command, or of an argument that has parts.
 * @returns {string[]}
 */
const argumentsOf = (doc) => (entryIn(doc, "arguments") ?? []).map(syntaxOf);

/** @param {Reply[]} argument */
function syntaxOf(argument) {
  const token = entryIn(argument, "token");
  const flags = statuses(entryIn(argument, "flags"));
  const isOptional = flags.includes("optional");
  const isEnclosed = isOptional && token === undefined && !flags.includes("multiple");
  const value = valueOf(argument, isEnclosed);
  const once = [token, value].filter(Boolean).join(" ");
  const again = flags.includes("multiple_token") ? once : value;
  const all = flags.includes("multiple") ? `${once} [${again} ...]` : once;
  return isOptional ? `[${all}]` : all;
}

/**
 * What follows an argument's token.
 * @param {Reply[]} argument
 * @param {boolean} isEnclosed It gets brackets of its own.
 */
function valueOf(argument, isEnclosed) {
  const type = entryIn(argument, "type");
  if (type === "pure-token") return "";
  if (type === "block") return argumentsOf(argument).join(" ");
  if (type !== "oneof") return String(entryIn(argument, "name"));
  const choices = argumentsOf(argument).join(" | ");
  return isEnclosed ? choices : `<${choices}>`;
}
