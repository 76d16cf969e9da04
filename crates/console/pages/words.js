// Any bytes as text that can be typed, with the escapes and quotes of redis-cli; and JSON laid out for reading.

import { ApiError } from "./api.js";
import { HIDDEN } from "./dom.js";
import { bytesOf, utf8 } from "./text.js";

/** The escapes between double quotes, beside `\xNN`. */
const QUOTED_ESCAPES = { "\\": "\\", '"': '"', "'": "'", n: "\n", r: "\r", t: "\t", a: "\x07", b: "\b" };
/** Deeper JSON is indented no further, or its layout would grow with the square of its length. */
const INDENTS_MAX = 20;

/** @param {number} byte */
const escapeOf = (byte) => `\\x${byte.toString(16).padStart(2, "0")}`;

/**
 * Text in which `\\` is a backslash and `\xNN` a byte. Lines stay lines.
 * @param {Uint8Array} bytes
 */
export function toEscaped(bytes) {
  const text = utf8(bytes);
  if (text !== null) {
    return text.replaceAll("\\", "\\\\").replace(HIDDEN, (hidden) => Array.from(bytesOf(hidden), escapeOf).join(""));
  }
  const piece = (/** @type {number} */ byte) =>
    byte === 92 ? "\\\\" : byte >= 32 && byte < 127 ? String.fromCharCode(byte) : escapeOf(byte);
  return Array.from(bytes, piece).join("");
}

/**
 * Reads what `toEscaped` writes. A backslash that begins no escape is refused.
 * @param {string} text
 * @param {Record<string, string>} [escapes] What each character stands for after a backslash.
 */
export function fromEscaped(text, escapes = { "\\": "\\" }) {
  const bytes = text.split(/\\(x[0-9a-fA-F]{2}|[^]?)/u).flatMap((part, at) => {
    if (at % 2 === 0) return [...bytesOf(part)];
    if (part.length === 3) return [parseInt(part.slice(1), 16)];
    if (Object.hasOwn(escapes, part)) return [...bytesOf(escapes[part])];
    throw new ApiError(0, "escape", `\\${part} is no escape here, so nothing was sent; write \\\\ for a backslash`);
  });
  return Uint8Array.from(bytes);
}

/**
 * A word that `splitWords` reads back.
 * @param {Uint8Array} bytes
 */
export const quoted = (bytes) => `"${toEscaped(bytes).replaceAll('"', '\\"').replaceAll("\n", "\\n")}"`;

/**
 * The words of a line. Escapes count between double quotes; between single ones only `\'` does.
 * @param {string} line
 */
export function splitWords(line) {
  const word = /\s*(?:"((?:[^"\\]|\\[^])*)"|'((?:\\'|[^'])*)'|([^\s"']\S*))(?=\s|$)/y;
  const words = [];
  for (const end = line.trimEnd().length; word.lastIndex < end;) {
    const [found, double, single, bare] = word.exec(line) ?? [];
    if (found === undefined) throw new ApiError(0, "quotes", "a quote is not closed, or no space follows it");
    words.push(
      double === undefined ? bytesOf(bare ?? single.replaceAll("\\'", "'")) : fromEscaped(double, QUOTED_ESCAPES),
    );
  }
  return words;
}

/**
 * An object or array with a line for each member. Only white space changes: numbers keep all their digits, and members
 * their order.
 * @param {string} text
 * @returns {string | null} Null for other text.
 */
export function formatJson(text) {
  if (!/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, INDENTS_MAX))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\[\s*\]|\{\s*\}|[[\]{},:]|\s+/g, (token) => {
    if (token === "[" || token === "{") depth++;
    if (token === "]" || token === "}") depth--;
    if (token === "[" || token === "{" || token === ",") return token + line();
    if (token === "]" || token === "}") return line() + token;
    if (token === ":") return ": ";
    return token.startsWith('"') ? token : token.replace(/\s/g, "");
  });
}
