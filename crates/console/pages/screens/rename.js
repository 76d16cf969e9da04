// Giving a key another name. Only consistent buckets can.

import { ApiError } from "../api.js";
import { run } from "../data/redis.js";
import { focusOn, h } from "../dom.js";
import { Text } from "../parts/value.js";
import { button } from "../parts/widgets.js";
import { go, parameter } from "../place.js";
import { percentDecode, percentEncode } from "../text.js";
import { noteKey } from "./tree.js";

/** @import { Bucket } from "../documents.js" */
/** @import { Task } from "../parts/task.js" */

/** @typedef {{key: string, task: Task, newName: Text | null}} Renamed The key is percent-encoded. */

/**
 * @param {Bucket} bucket
 * @param {Renamed} panel
 */
export function renameButton(bucket, panel) {
  const begin = () => {
    panel.task.clear();
    panel.newName = new Text([percentDecode(panel.key)]);
    focusOn(".rename textarea");
  };
  return bucket.mode === "consistent" && button("Rename", begin);
}

/**
 * @param {string} bucket
 * @param {Renamed} panel
 */
export function renameForm(bucket, panel) {
  const { newName, task } = panel;
  if (newName === null) return null;
  const rename = async () => {
    const name = newName.bytes();
    const key = percentEncode(name);
    if (["", ".", ".."].includes(key)) throw new ApiError(0, "name", "a browser could not open a key of this name");
    const [isDone] = await run(bucket, [["RENAMENX", percentDecode(panel.key), name]]);
    if (isDone !== 1) throw new ApiError(412, "exists", "a key of this name exists already, so nothing was renamed");
    panel.newName = null;
    noteKey({ bucket, key: panel.key, sort: "" }, false);
    noteKey({ bucket, key, sort: "" }, true);
    // The user may have opened something else meanwhile.
    if (percentEncode(percentDecode(parameter("key"))) !== panel.key) return;
    go("keys", { bucket, match: parameter("match"), type: parameter("type"), key });
  };
  const submit = task.handler(rename, "");
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    return submit && submit();
  };
  const cancel = () => {
    panel.newName = null;
    task.cancel();
  };
  return h(
    "div.stack.panel.rename",
    {},
    h("div.stack", { onkeydown }, newName.view("New name", 1)),
    h("div.row", {}, button("Rename the key", submit, "primary"), button("Cancel", cancel)),
  );
}
