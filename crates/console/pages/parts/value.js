// Showing and editing a value of any bytes.

import { ApiError } from "../api.js";
import { isLww } from "../data/cluster.js";
import { decoded, reading } from "../decode/reading.js";
import { h } from "../dom.js";
import { bytesOf, hexDump, visible } from "../text.js";
import { formatJson, fromEscaped, toEscaped } from "../words.js";
import { area, button, notice, switcher } from "./widgets.js";

/** @import { Bucket } from "../documents.js" */

const FORMS = ["decoded", "JSON", "text", "hex"];
const SHOWN_FIRST = 2048;
const SHOWN_MAX = 65_536;
const EDITED_BYTES_MAX = 1 << 20;
/** With escapes, a byte may take four characters. */
const ESCAPED_BYTES_MAX = 65_536;
/** @type {Record<string, number>} */
const UNIT_SECONDS = { s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 };
/** A longer time to live is more likely a timestamp. */
const TYPED_SECONDS_MAX = 999_999_999;

/**
 * The forms in which a value can be shown, the most readable first.
 * @param {Uint8Array} bytes
 */
function formsOf(bytes) {
  if (decoded(bytes)) return ["decoded", "hex"];
  return reading(bytes).json ? ["JSON", "text", "hex"] : ["text", "hex"];
}

/** Shows the start of values: decoded, as formatted JSON, as text, or in hex. */
export class Viewer {
  /** Empty until the user has chosen one. */
  form = "";
  shown = SHOWN_FIRST;

  /**
   * @param {Uint8Array} stored
   * @param {string} ifCut Where the rest of a long value can be seen.
   */
  view(stored, ifCut) {
    const content = this.form === "hex" ? null : decoded(stored);
    const bytes = content?.bytes ?? stored;
    const text = content ? content.text : this.textOf(stored);
    const [length, shown] = text === null ? [bytes.length, this.shown / 4] : [text.length, this.shown];
    const more = this.shown < SHOWN_MAX ? button("Show more", () => (this.shown = SHOWN_MAX), "plain") : ifCut;
    const start = text === null ? hexDump(bytes.subarray(0, shown)) : visible(text.slice(0, shown), "lines");
    const cut = length > shown && h("p.muted", {}, "This is only its start. ", more);
    const origin = content && h("p.muted.note", {}, `Decoded from ${content.from}. “hex” shows the stored bytes.`);
    return [h("pre.data", { tabindex: 0 }, start), cut, origin];
  }

  /** @param {Uint8Array} bytes */
  textOf(bytes) {
    const { text, json } = reading(bytes);
    if (this.form === "hex") return null;
    return this.form === "text" ? text : json || text;
  }

  /** @param {Uint8Array[]} values All that are shown. */
  switcher(values) {
    const possible = values.flatMap(formsOf);
    const forms = FORMS.filter((form) => possible.includes(form));
    return switcher(forms.includes(this.form) ? this.form : forms[0], forms, (form) => (this.form = form));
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
 * A time to live as the user has typed it: seconds, or a duration such as `1h30m`.
 * @param {string} text
 * @returns {number | null} Null for never.
 */
export function secondsIn(text) {
  const typed = text.trim().toLowerCase();
  if (typed === "never") return null;
  let seconds = /^\d+$/.test(typed) ? Number(typed) : 0;
  if (/^(\d+ ?(min|[smhdw]) ?)+$/.test(typed)) {
    for (const [, number, unit] of typed.matchAll(/(\d+) ?(\w)/g)) seconds += Number(number) * UNIT_SECONDS[unit];
  }
  if (seconds >= 1 && seconds <= TYPED_SECONDS_MAX) return seconds;
  const forms = "a whole number of seconds, a duration such as 15m, 1h30m or 7d, or the word never";
  throw new ApiError(0, "ttl", `the time to live is from a second to 31 years: ${forms}`);
}
