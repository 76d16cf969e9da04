// Bytes and numbers as text. Keys stay percent-encoded, as the API gives them, until they are shown.

import { escaped, h } from "./dom.js";

const MARKED = /([\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+)/u;
const MARKED_BUT_LINES = /((?:(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])+)/u;
const NOT_PRINTABLE = /([^ -~]+)/;
const LIKE_ESCAPE = /\\(x|u\{)/;
const KEY_CHARACTERS_MAX = 200;
/** Each is an element, and thousands would make the page sluggish. */
const MARKS_MAX = 200;

/** @param {string} text */
export const bytesOf = (text) => new TextEncoder().encode(text);

/** @param {string} text */
export const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

/** @param {Uint8Array} bytes */
export const toBase64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

/** @param {number} byte */
const hex = (byte) => byte.toString(16).padStart(2, "0");

/** @param {Uint8Array} bytes */
export function percentEncode(bytes) {
  const piece = (/** @type {number} */ byte) => {
    const character = String.fromCharCode(byte);
    return /[\w.~-]/.test(character) ? character : `%${hex(byte).toUpperCase()}`;
  };
  return Array.from(bytes, piece).join("");
}

/** @param {string} text */
export function percentDecode(text) {
  const parts = text.split(/%([0-9a-f]{2})/i);
  return Uint8Array.from(parts.flatMap((part, at) => (at % 2 ? [parseInt(part, 16)] : [...bytesOf(part)])));
}

/**
 * @param {Uint8Array} bytes
 * @returns {string | null} Null unless they are UTF-8.
 */
export function utf8(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/**
 * Text in which every character can be seen. Escapes are marked, unless there are too many.
 * @param {string} text
 * @param {"line" | "lines"} form
 */
export function visible(text, form) {
  const parts = text.split(form === "line" ? MARKED : MARKED_BUT_LINES);
  const shown = parts.map((part, at) => (at % 2 ? [...part].map(escaped).join("") : part));
  if (parts.length > 2 * MARKS_MAX) return shown.join("");
  return shown.map((part, at) => (at % 2 ? h("span.escape", {}, part) : part));
}

/**
 * The start of some bytes, on one line. Bytes that are not text are escaped as by redis-cli. A line that has an escape,
 * or text that looks like one, has its backslashes doubled, so no two byte strings read the same.
 * @param {Uint8Array} bytes
 * @param {number} [charactersMax]
 */
export function oneLine(bytes, charactersMax = KEY_CHARACTERS_MAX) {
  const text = utf8(bytes);
  const characters =
    text === null
      ? Array.from(bytes.subarray(0, charactersMax + 1), (byte) => String.fromCharCode(byte))
      : [...text.slice(0, 2 * charactersMax + 2)];
  const start = characters.slice(0, charactersMax).join("");
  const rest = characters.length > charactersMax && "…";
  if (text !== null && !MARKED.test(start) && !LIKE_ESCAPE.test(start)) return h("bdi.data", {}, start, rest);
  const escapeByte = (/** @type {string} */ character) => `\\x${hex(character.charCodeAt(0))}`;
  const escape = text === null ? escapeByte : escaped;
  const parts = start.replaceAll("\\", "\\\\").split(text === null ? NOT_PRINTABLE : MARKED);
  const shown = parts.map((part, at) => (at % 2 ? h("span.escape", {}, [...part].map(escape).join("")) : part));
  return h("bdi.data", {}, shown, rest);
}

/**
 * @param {string} key Percent-encoded.
 * @param {number} [charactersMax]
 */
export const keyText = (key, charactersMax) => oneLine(percentDecode(key), charactersMax);

/**
 * A key with its sort key. That of a Redis hash's field begins with the byte 1.
 * @param {string} key Percent-encoded, like `sort`.
 * @param {string} sort
 * @param {number} [charactersMax]
 */
export function recordName(key, sort, charactersMax) {
  const rest = sort !== "" && h("span.muted", {}, " › ", keyText(sort.replace(/^%01/, ""), charactersMax));
  return [keyText(key, charactersMax), rest];
}

/** @param {Uint8Array} bytes */
export function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 8) {
    const row = [...bytes.subarray(at, at + 8)];
    const letters = row.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "·"));
    lines.push(`${at.toString(16).padStart(4, "0")}  ${row.map(hex).join(" ").padEnd(23)}  ${letters.join("")}`);
  }
  return lines.join("\n");
}

/**
 * A word for a shell's command line.
 * @param {string} word
 */
export function shellWord(word) {
  return /^[\w./:=@%+,-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

const DIGITS = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const SHORT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

/** @param {number} number */
export const count = (number) => (number < 100 ? DIGITS.format(number) : Math.round(number).toLocaleString("en"));

/** @param {number} number */
export const short = (number) => SHORT.format(number);

/**
 * @param {number} number
 * @param {string} noun
 */
export const plural = (number, noun) => `${count(number)} ${number === 1 ? noun : `${noun.replace(/ry$/, "rie")}s`}`;

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${count(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

/** @param {number} us */
export function latency(us) {
  if (us < 1000) return `${count(us)} µs`;
  return us < 1e6 ? `${count(us / 1000)} ms` : `${count(us / 1e6)} s`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
}

/** @param {number} moment Milliseconds since 1970. */
export const timeUntil = (moment) => duration(Math.max(0, moment - Date.now()) / 1000);

/**
 * The time of day, with the date unless that is today's.
 * @param {number | string} moment Milliseconds since 1970, or RFC 3339.
 */
export function clock(moment) {
  const date = new Date(moment);
  const time = date.toLocaleTimeString("en-GB");
  return date.toDateString() === new Date().toDateString() ? time : `${date.toLocaleDateString("en-CA")} ${time}`;
}

/**
 * The first few names.
 * @param {string[]} all
 */
export function names(all) {
  return all.length > 5 ? `${all.slice(0, 4).join(", ")} and ${all.length - 4} more` : all.join(", ");
}

/**
 * The API's messages begin in lower case. One that begins with a name such as n1 stays so.
 * @param {string} text
 */
export const capital = (text) => text.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase());

/**
 * No full stop follows a command, which somebody may copy.
 * @param {string} text
 */
export const sentence = (text) => capital(text) + (/[.?]$|torc [a-z -]+$/.test(text) ? "" : ".");
