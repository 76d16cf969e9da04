// What a value's bytes can be read as. Readings are only ever shown: an editor starts from the stored bytes.

import { HIDDEN, redraw } from "../dom.js";
import { size, utf8 } from "../text.js";
import { formatJson } from "../words.js";
import { UNPACKED_BYTES_MAX, gunzip, isGzip } from "./gzip.js";
import { formatMessagePack } from "./messagepack.js";

/**
 * @typedef {object} Reading
 * @property {string | null} text
 * @property {string | null} json The text, formatted.
 * @property {boolean} isPlain The text survives a text area, which would change line ends and hide what can't be seen.
 */

/** @typedef {{from: string, bytes: Uint8Array, text: string | null}} Decoded The text is null for binary content. */

/** Joiners and tags within an emoji or a word that is not ASCII. They show in its shape. */
const JOINERS = /(?<=\P{ASCII})(?:\p{Join_Control}|[\u{e0020}-\u{e007f}])/gu;

/** Indents can make JSON forty times as long, and a page may have many short values that unpack to long ones. */
const FORMATTED_BYTES_MAX = 65_536;

/** @type {WeakMap<Uint8Array, Reading>} Kept because the page is drawn often, like `decodings`. */
const readings = new WeakMap();
/** @type {WeakMap<Uint8Array, Decoded | null>} */
const decodings = new WeakMap();

/** @param {Uint8Array} bytes */
export function reading(bytes) {
  const known = readings.get(bytes);
  if (known) return known;
  const text = utf8(bytes);
  const isPlain = text !== null && text.replace(JOINERS, "").search(HIDDEN) < 0;
  const read = { text, json: text && formatJson(text), isPlain };
  readings.set(bytes, read);
  return read;
}

/**
 * The content of gzip or MessagePack. The page is drawn again once gzip is unpacked.
 * @param {Uint8Array} bytes
 * @returns {Decoded | null}
 */
export function decoded(bytes) {
  if (!decodings.has(bytes)) {
    decodings.set(bytes, fromMessagePack(bytes));
    if (isGzip(bytes)) unpack(bytes);
  }
  return decodings.get(bytes) ?? null;
}

/** @param {Uint8Array} bytes */
function fromMessagePack(bytes) {
  const text = utf8(bytes) === null ? formatMessagePack(bytes) : null;
  return text === null ? null : { from: "MessagePack", bytes, text };
}

/** @param {Uint8Array} packed */
async function unpack(packed) {
  const content = await gunzip(packed).catch(() => null);
  if (content === null) return;
  const { bytes, isCut } = content;
  if (isCut) {
    // The cut may fall within a character, which has at most four bytes.
    const texts = [0, 1, 2, 3].map((dropped) => utf8(bytes.subarray(0, bytes.length - dropped)));
    const text = texts.find((text) => text !== null) ?? null;
    decodings.set(packed, { from: `gzip, up to ${size(UNPACKED_BYTES_MAX)}`, bytes, text });
  } else {
    const inner = fromMessagePack(bytes);
    const text = utf8(bytes);
    const json = text !== null && bytes.length <= FORMATTED_BYTES_MAX && formatJson(text);
    decodings.set(packed, {
      from: inner ? "gzip and MessagePack" : "gzip",
      bytes,
      text: inner?.text ?? (json || text),
    });
  }
  redraw();
}
