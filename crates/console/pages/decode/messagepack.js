// MessagePack as text for reading, after https://github.com/msgpack/msgpack/blob/master/spec.md. The text is like JSON,
// but keeps what JSON would lose: 64-bit integers, floats, keys of any type, `bin("…")` and `ext(type, "…")`.

import { quoted } from "../words.js";

/** These bound the stack, the time and the length of the text. */
const DEPTH_MAX = 32;
const VALUES_MAX = 100_000;
const BYTES_MAX = 1 << 20;

/**
 * Almost any short bytes are some MessagePack, so only a map or array that ends with the last byte is taken for it.
 * @param {Uint8Array} bytes
 * @returns {string | null} Null for other bytes, and beyond the bounds.
 */
export function formatMessagePack(bytes) {
  const isContainer = (bytes[0] >= 0x80 && bytes[0] <= 0x9f) || (bytes[0] >= 0xdc && bytes[0] <= 0xdf);
  if (!isContainer || bytes.length > BYTES_MAX) return null;
  const reader = new Reader(bytes);
  try {
    const text = reader.value(0);
    return reader.offset === bytes.length ? text : null;
  } catch {
    return null;
  }
}

class Reader {
  offset = 0;
  values = 0;

  /** @param {Uint8Array} bytes */
  constructor(bytes) {
    this.bytes = bytes;
  }

  /** @param {number} length */
  take(length) {
    const start = this.offset;
    this.offset += length;
    if (this.offset > this.bytes.length) throw new RangeError("the bytes end too soon");
    return this.bytes.subarray(start, this.offset);
  }

  /** @param {number} width In bytes. */
  unsigned(width) {
    return this.take(width).reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  }

  /** @param {number} width */
  signed(width) {
    return BigInt.asIntN(8 * width, this.unsigned(width));
  }

  /** @param {number} width */
  length(width) {
    return Number(this.unsigned(width));
  }

  /** @param {number} width */
  float(width) {
    const view = new DataView(this.take(width).slice().buffer);
    const number = width === 4 ? view.getFloat32(0) : view.getFloat64(0);
    return Object.is(number, -0) ? "-0.0" : String(number).replace(/^-?\d+$/, "$&.0");
  }

  /** @param {number} length */
  extension(length) {
    const type = this.signed(1);
    return `ext(${type}, ${quoted(this.take(length))})`;
  }

  /**
   * @param {"[]" | "{}"} brackets
   * @param {number} length
   * @param {number} depth
   */
  container(brackets, length, depth) {
    if (length === 0) return brackets;
    const indent = "  ".repeat(depth);
    let text = brackets[0];
    for (let at = 0; at < length; at++) {
      const key = brackets === "{}" ? `${this.value(depth + 1)}: ` : "";
      text += `${at > 0 ? "," : ""}\n  ${indent}${key}${this.value(depth + 1)}`;
    }
    return `${text}\n${indent}${brackets[1]}`;
  }

  /**
   * @param {number} depth
   * @returns {string}
   */
  value(depth) {
    this.values++;
    if (depth > DEPTH_MAX || this.values > VALUES_MAX) throw new RangeError("too deep or too long");
    const [tag] = this.take(1);
    if (tag <= 0x7f) return String(tag);
    if (tag <= 0x8f) return this.container("{}", tag - 0x80, depth);
    if (tag <= 0x9f) return this.container("[]", tag - 0x90, depth);
    if (tag <= 0xbf) return quoted(this.take(tag - 0xa0));
    if (tag === 0xc0) return "null";
    if (tag === 0xc1) throw new RangeError("this tag is never used");
    if (tag <= 0xc3) return String(tag === 0xc3);
    if (tag <= 0xc6) return `bin(${quoted(this.take(this.length(1 << (tag - 0xc4))))})`;
    if (tag <= 0xc9) return this.extension(this.length(1 << (tag - 0xc7)));
    if (tag <= 0xcb) return this.float(4 << (tag - 0xca));
    if (tag <= 0xcf) return String(this.unsigned(1 << (tag - 0xcc)));
    if (tag <= 0xd3) return String(this.signed(1 << (tag - 0xd0)));
    if (tag <= 0xd8) return this.extension(1 << (tag - 0xd4));
    if (tag <= 0xdb) return quoted(this.take(this.length(1 << (tag - 0xd9))));
    if (tag <= 0xdd) return this.container("[]", this.length(2 << (tag - 0xdc)), depth);
    if (tag <= 0xdf) return this.container("{}", this.length(2 << (tag - 0xde)), depth);
    return String(tag - 0x100);
  }
}
