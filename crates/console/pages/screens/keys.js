// The key browser: the keys of a bucket that match a search, beside the key that is open.

import { bucketList, chosenBucket, usualBucket } from "../data/cluster.js";
import { mayWrite } from "../data/grants.js";
import { h } from "../dom.js";
import { card, choice, empty, field, heading, loaded, notice, switcher } from "../parts/widgets.js";
import { go, parameter } from "../place.js";
import { bytesOf, percentDecode, percentEncode } from "../text.js";
import { keyPanel } from "./key.js";
import { tables } from "./tables.js";
import { keyTree } from "./tree.js";

/** @import { Bucket } from "../documents.js" */

const READS = ["quorum", "one replica"];

let [typed, reads] = ["", READS[0]];

export function keys() {
  const list = bucketList().data;
  const all = list?.buckets ?? [];
  const name = chosenBucket("keys", all, list ? usualBucket(list) : "");
  if (name.startsWith("ddb.") || (name === "" && list?.tables?.length)) return tables();
  const bucket = all.find((bucket) => bucket.name === name);
  return h(
    "div.stack",
    {},
    heading(
      "Keys",
      "Find, read and change values of every type, and see what each replica holds.",
      bucket?.mode === "available" &&
        h(
          "div.labelled",
          {},
          h("span", {}, "Read from"),
          switcher(reads, READS, (name) => (reads = name)),
        ),
      choice(
        "Bucket",
        name,
        all.map(({ name }) => name),
        (name) => go("keys", { bucket: name }),
      ),
    ),
    loaded(bucketList(), () => (bucket ? browser(bucket) : empty("No bucket that you may read has this name."))),
  );
}

/** @param {Bucket} bucket */
function browser(bucket) {
  // Anybody can write a link, so what it names is encoded anew before it goes into a path.
  const [key, sort] = ["key", "sort"].map((name) => percentEncode(percentDecode(parameter(name))));
  const query = bucket.mode === "available" && reads !== READS[0] ? "&r=1" : "";
  const onsubmit = () =>
    go("keys", {
      bucket: bucket.name,
      match: parameter("match"),
      type: parameter("type"),
      key: percentEncode(bytesOf(typed)),
    });
  const opener = h(
    "form.row.opener",
    { onsubmit },
    field(mayWrite(bucket.name) === false ? "Open a key" : "Open or create a key", typed, (text) => (typed = text), {
      required: true,
      placeholder: "cart:7",
    }),
    h("button", {}, "Open"),
  );
  return [
    query !== "" && notice("info", "One replica answers alone. That works without a quorum, but may show old values."),
    h(
      `div.columns.wide-right.browser.${key && "open"}`,
      {},
      card("Keys", null, h("div.stack", {}, keyTree(bucket, query, key, sort), opener)),
      key === ""
        ? h("section.card", {}, empty("Choose a key to see its values, their dots, and what each replica holds."))
        : keyPanel(bucket, key, sort, query),
    ),
  ];
}
