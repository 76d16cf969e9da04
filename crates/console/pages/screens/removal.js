// Deleting the keys that match a search. They are listed first, and no key is deleted that is not in that list.

import { run } from "../data/redis.js";
import { h, redraw } from "../dom.js";
import { Search } from "../parts/search.js";
import { table } from "../parts/table.js";
import { Task } from "../parts/task.js";
import { button, muted } from "../parts/widgets.js";
import { count, keyText, percentDecode, plural } from "../text.js";

/** @import { Entry } from "./tree.js" */

/** The preview pauses after so many keys, which the tab holds in memory. */
const FOUND_AT_ONCE = 10_000;
const DELETED_AT_ONCE = 200;

export class Removal {
  task = new Task(".removal button");
  /** @type {Set<string>} */
  deleted = new Set();
  isStopped = false;

  /**
   * @param {string} bucket
   * @param {string} sought The search, in words.
   * @param {Search<Entry>["fetchPage"]} fetchPage
   * @param {(deleted: number) => void} onClosed
   */
  constructor(bucket, sought, fetchPage, onClosed) {
    this.bucket = bucket;
    this.sought = sought;
    this.search = new Search(FOUND_AT_ONCE, fetchPage);
    this.onClosed = onClosed;
  }

  stop() {
    this.isStopped = true;
    this.search.stop();
  }

  close() {
    this.stop();
    // A batch that is on its way still counts.
    if (!this.task.isRunning) this.onClosed(this.deleted.size);
  }

  /** @param {string[]} keys Percent-encoded. */
  async delete(keys) {
    this.task.question = null;
    for (let at = 0; at < keys.length && !this.isStopped; at += DELETED_AT_ONCE) {
      const batch = keys.slice(at, at + DELETED_AT_ONCE);
      const commands = batch.map((key) => ["DEL", percentDecode(key)]);
      await run(this.bucket, commands);
      for (const key of batch) this.deleted.add(key);
      redraw();
    }
    this.onClosed(this.deleted.size);
  }

  view() {
    const { search, task, deleted } = this;
    const whole = search.items.filter(({ sort }) => sort === "");
    const keys = [...new Set(whole.map(({ key }) => key))].filter((key) => !deleted.has(key));
    const what = plural(keys.length, "key");
    const rest = search.next === null ? "" : " The search has not ended, so more may match.";
    const question = `Delete ${what} matching ${this.sought} from the bucket ${this.bucket}? It can't be undone.${rest}`;
    const ask = () => task.ask(question, "Yes, delete", () => this.delete(keys), "");
    const isReady = keys.length > 0 && search.run === null && !task.isRunning;
    return h(
      "div.stack.panel.removal",
      {},
      !task.question && !task.isRunning && search.view("key", keys.length),
      table("Keys to delete", keys, [["To be deleted", (key) => keyText(key)]], "None.", 10),
      whole.length < search.items.length && muted("Records with a sort key stay."),
      deleted.size > 0 && muted(`${count(deleted.size)} deleted so far.`),
      task.view(),
      !task.question &&
        h(
          "div.row",
          {},
          button(task.isRunning ? "Stop" : "Cancel", () => this.close()),
          button(`Delete ${what}`, isReady && ask, "danger"),
        ),
    );
  }
}
