// A change that the user sets off: the question before it, and the notice after it.

import { focusOn, h } from "../dom.js";
import { Action, button, notice } from "./widgets.js";

/** @import { Child } from "../dom.js" */

const DONE_SHOWN_MS = 15_000;

export class Task extends Action {
  /** @type {{text: Child, yes: string, work: () => Promise<unknown>, done: string} | null} */
  question = null;
  done = "";
  doneAt = 0;

  /** @param {string} home A selector of what gets the keyboard's focus afterwards. */
  constructor(home) {
    super();
    this.home = home;
  }

  /**
   * The handler of a button that needs no question.
   * @param {() => Promise<unknown>} work
   * @param {string} done What to say afterwards.
   */
  handler(work, done) {
    return this.of(async () => {
      this.done = "";
      await work().finally(() => {
        // The button that has the focus goes with the question, also if the work has failed.
        if (this.question !== null) focusOn(this.home);
        this.question = null;
      });
      [this.done, this.doneAt] = [done, Date.now()];
      focusOn(this.home);
    });
  }

  /**
   * Asks first. The focus goes to Cancel, so a second Enter destroys nothing.
   * @param {Child} text
   * @param {string} yes
   * @param {() => Promise<unknown>} work
   * @param {string} done
   */
  ask(text, yes, work, done) {
    this.clear();
    this.question = { text, yes, work, done };
    focusOn("[role=alertdialog] button");
  }

  clear() {
    [this.question, this.error, this.done] = [null, null, ""];
  }

  cancel() {
    this.clear();
    focusOn(this.home);
  }

  view() {
    if (this.question === null) {
      return super.view() ?? (this.done && Date.now() - this.doneAt < DONE_SHOWN_MS ? notice("good", this.done) : null);
    }
    const { text, yes, work, done } = this.question;
    const onkeydown = (/** @type {KeyboardEvent} */ event) => void (event.key === "Escape" && this.cancel());
    return h(
      "section.notice.warn.row",
      { role: "alertdialog", "aria-labelledby": "question", onkeydown },
      h("strong", { id: "question" }, text),
      button("Cancel", () => this.cancel()),
      button(yes, this.handler(work, done), "danger"),
    );
  }
}
