// Showing and editing a value of any bytes.

import { ApiError } from "../api.js";
import { isLww } from "../data/cluster.js";
import { HIDDEN, h } from "../dom.js";
import { bytesOf, hexDump, utf8, visible } from "../text.js";
import { formatJson, fromEscaped, toEscaped } from "../words.js";
import { area, button, notice, switcher } from "./widgets.js";

/** @import { Bucket } from "../documents.js" */

const SHOWN_FIRST = 2048;
const SHOWN_MAX = 65_536;
const EDITED_BYTES_MAX = 1 << 20;
/** With escapes, a byte may take four characters. */
const ESCAPED_BYTES_MAX = 65_536;
/** Joiners and tags within an emoji or a word that is not ASCII. They show in its shape. */
const JOINERS = /(?<=\P{ASCII})(?:\p{Join_Control}|[\u{e0020}-\u{e007f}])/gu;

/** @type {WeakMap<Uint8Array, {text: string | null, json: string | null, isPlain: boolean}>} */
const readings = new WeakMap();

/**
 * A value as text and as JSON, kept because the page is drawn often. Plain text survives a text area, which would
 * change line ends and hide what can't be seen.
 * @param {Uint8Array} bytes
 */
function reading(bytes) {
  const known = readings.get(bytes);
  if (known) return known;
  const text = utf8(bytes);
  const isPlain = text !== null && text.replace(JOINERS, "").search(HIDDEN) < 0;
  const read = { text, json: text && formatJson(text), isPlain };
  readings.set(bytes, read);
  return read;
}

/** Shows the start of values as formatted JSON, as text, or in hex. */
export class Viewer {
  form = "JSON";
  shown = SHOWN_FIRST;

  /**
   * @param {Uint8Array} bytes
   * @param {string} ifCut Where the rest of a long value can be seen.
   */
  view(bytes, ifCut) {
    const { text: stored, json } = reading(bytes);
    const text = this.form === "hex" ? null : (this.form === "JSON" && json) || stored;
    const [length, shown] = text === null ? [bytes.length, this.shown / 4] : [text.length, this.shown];
    const more = this.shown < SHOWN_MAX ? button("Show more", () => (this.shown = SHOWN_MAX), "plain") : ifCut;
    const start = text === null ? hexDump(bytes.subarray(0, shown)) : visible(text.slice(0, shown), "lines");
    const cut = length > shown && h("p.muted", {}, "This is only its start. ", more);
    return [h("pre.data", { tabindex: 0 }, start), cut];
  }

  /** @param {Uint8Array[]} values All that are shown. */
  switcher(values) {
    const forms = values.some((bytes) => reading(bytes).json) ? ["JSON", "text", "hex"] : ["text", "hex"];
    return switcher(forms.includes(this.form) ? this.form : "text", forms, (form) => (this.form = form));
  }
}

/** A value in a text area, exactly as it is stored. One that is not plain text is edited with escapes. */
export class Text {
  /** @param {Uint8Array} bytes */
  static canHold(bytes) {
    return bytes.length <= (reading(bytes).isPlain ? EDITED_BYTES_MAX : ESCAPED_BYTES_MAX);
  }

  /** @param {Uint8Array[]} values Each begins a line. If one is too long, the text area starts empty. */
  constructor(values) {
    this.isTooLong = !values.every(Text.canHold);
    const lines = this.isTooLong ? [] : values.flatMap((value, at) => [...bytesOf(at > 0 ? "\n" : ""), ...value]);
    const bytes = Uint8Array.from(lines);
    const { text, isPlain } = reading(bytes);
    this.hasEscapes = !isPlain;
    this.original = isPlain ? (text ?? "") : toEscaped(bytes);
    this.text = this.original;
  }

  get isChanged() {
    return this.text !== this.original;
  }

  bytes() {
    return this.hasEscapes ? fromEscaped(this.text) : bytesOf(this.text);
  }

  /**
   * @param {string} label
   * @param {number} [rows]
   */
  view(label, rows = 6) {
    const format = () => (this.text = formatJson(this.text) ?? this.text);
    return [
      area(label, this.text, (text) => (this.text = text), { rows }),
      this.isTooLong && h("p.muted.note", {}, "The value is too long to edit. It stays, unless you enter another."),
      this.hasEscapes
        ? h("p.muted.note", {}, "This is not plain text, so \\xNN stands for a byte, and \\\\ for a backslash.")
        : /^\s*[[{]/.test(this.text) && h("div.row", {}, button("Format as JSON", format, "plain")),
    ];
  }
}

/**
 * What an editor says in a bucket that can't test and write in one step.
 * @param {Bucket} bucket
 * @param {Uint8Array | undefined} old The string or field that is replaced. Any integer may be counted on elsewhere.
 * @param {string} increment The command that adds to it.
 */
export function raceNote(bucket, old, increment) {
  if (bucket.conflict === "merge" && old && /^-?\d+$/.test(reading(old).text ?? "")) {
    const lost = "your value replaces all increments, even those that have not arrived here yet";
    return notice("warn", `Saving resets this counter: ${lost}. To add to it, run ${increment}.`);
  }
  const race = "In this bucket the last writer wins: a write that comes just as you save can be lost.";
  return isLww(bucket) && h("p.muted.note", {}, race);
}

/**
 * A time to live as the user has typed it.
 * @param {string} text
 * @returns {number | null} Null for never.
 */
export function secondsIn(text) {
  if (text.trim().toLowerCase() === "never") return null;
  if (/^[1-9]\d{0,8}$/.test(text.trim())) return Number(text);
  throw new ApiError(0, "ttl", "the time to live is a whole number of seconds from 1, or the word never");
}
