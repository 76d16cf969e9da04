// The type, size and expiry of the keys that a list shows. Only those are read, one batch at a time.

import { redraw } from "../dom.js";
import { percentDecode } from "../text.js";
import { COLLECTIONS } from "./collections.js";
import { expiryIn, NO_TOUCH, send } from "./redis.js";

/**
 * @typedef {object} Detail It is empty until it is read, and stays so if that fails.
 * @property {string} [type] The reply of TYPE.
 * @property {number | null} [expiresAt]
 * @property {number} [length] Bytes of a string, or elements of a collection.
 */

const READ_AT_ONCE = 100;

export class Details {
  /** @type {Map<string, Detail>} By percent-encoded key. */
  known = new Map();
  /** @type {{key: Uint8Array, detail: Detail}[]} */
  waiting = [];
  isReading = false;

  /** @param {string} bucket */
  constructor(bucket) {
    this.bucket = bucket;
  }

  /**
   * What is known of a key so far. The first call has it read.
   * @param {string} key Percent-encoded.
   * @returns {Detail}
   */
  of(key) {
    const known = this.known.get(key);
    if (known) return known;
    const detail = {};
    this.known.set(key, detail);
    this.waiting.push({ key: percentDecode(key), detail });
    // The rest of the drawing names more keys.
    if (!this.isReading) queueMicrotask(() => this.readWaiting());
    this.isReading = true;
    return detail;
  }

  stop() {
    this.waiting = [];
  }

  async readWaiting() {
    while (this.waiting.length > 0) {
      // The list is of use without details, and opening a key shows the error.
      await this.read(this.waiting.splice(0, READ_AT_ONCE)).catch(() => {});
      redraw();
    }
    this.isReading = false;
  }

  /** @param {Details["waiting"]} batch */
  async read(batch) {
    const questions = batch.flatMap(({ key }) => ["TYPE", "PTTL"].map((command) => [command, key]));
    const replies = await send(this.bucket, questions);
    for (const [at, { detail }] of batch.entries()) {
      detail.type = replies[2 * at].status;
      detail.expiresAt = expiryIn(replies[2 * at + 1]);
    }
    // Counting takes long for a large hash of an available bucket, so the types do not wait for it.
    redraw();
    const counts = batch.map(({ key, detail }) => [COLLECTIONS[detail.type ?? ""]?.length ?? "STRLEN", key]);
    // Listing a key must not protect it from eviction.
    const [, ...lengths] = await send(this.bucket, [NO_TOUCH, ...counts]);
    for (const [at, { detail }] of batch.entries()) {
      if (typeof lengths[at] === "number") detail.length = lengths[at];
    }
  }
}
