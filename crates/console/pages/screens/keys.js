// The key browser: a bucket's keys, a page at a time from the node, beside the key that is open.

import { call, segment } from "../api.js";
import { bucketList, usualBucket } from "../data/cluster.js";
import { h } from "../dom.js";
import { cursorPages } from "../parts/table.js";
import { card, choice, empty, field, heading, loaded, notice, switcher } from "../parts/widgets.js";
import { go, href, parameter } from "../place.js";
import { ONCE, poll } from "../poll.js";
import { bytesOf, percentDecode, percentEncode, recordName } from "../text.js";
import { isTable } from "./buckets.js";
import { items } from "./items.js";
import { keyPanel } from "./key.js";

/** @import { Bucket } from "../documents.js" */

/** @typedef {{items: {key: string, sort: string}[], next: string | null}} Page */

const PAGE_KEYS = 50;
/** A page of the API may be empty and yet not the last. */
const REQUESTS_A_PAGE_MAX = 20;
const READS = ["quorum", "one replica"];

let [typed, reads] = ["", READS[0]];

export function keys() {
  const list = bucketList().data;
  const all = list ? [...list.buckets, ...(list.tables ?? [])] : [];
  const name = parameter("bucket") || (list ? usualBucket(list) || (all[0]?.name ?? "") : "");
  const bucket = all.find((bucket) => bucket.name === name);
  return h(
    "div.stack",
    {},
    heading(
      "Keys",
      bucket && isTable(bucket)
        ? "The items of a table, as a scan finds them."
        : "Read and change values, and see what each replica holds.",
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
    loaded(bucketList(), ({ tables_error }) => {
      if (bucket === undefined) return empty(tables_error ?? "No bucket that you may read has this name.");
      return isTable(bucket) ? items(bucket) : browser(bucket);
    }),
  );
}

/** @param {Bucket} bucket */
function browser(bucket) {
  // Anybody can write a link, so what it names is encoded anew before it goes into a path.
  const [key, sort] = ["key", "sort"].map((name) => percentEncode(percentDecode(parameter(name))));
  const query = bucket.mode === "available" && reads !== READS[0] ? "&r=1" : "";
  const onsubmit = () => go("keys", { bucket: bucket.name, key: percentEncode(bytesOf(typed)) });
  const opener = h(
    "form.row.opener",
    { onsubmit },
    field("Open or create a key", typed, (text) => (typed = text), { required: true, placeholder: "cart:7" }),
    h("button", {}, "Open"),
  );
  return [
    query !== "" && notice("info", "One replica answers alone. That works without a quorum, but may show old values."),
    h(
      `div.columns.wide-right.${key && "open"}`,
      {},
      card(
        "Keys",
        bucket.mode === "available" && "in the ring's order",
        h("div.stack", {}, opener, listing(bucket.name, query, key, sort)),
      ),
      key === ""
        ? h("section.card", {}, empty("Choose a key to see its values, their dots, and what each replica holds."))
        : keyPanel(bucket, key, sort, query),
    ),
  ];
}

/**
 * @param {string} bucket
 * @param {string} query
 * @param {string} openKey
 * @param {string} openSort
 */
function listing(bucket, query, openKey, openSort) {
  const { start, pager } = cursorPages(`keys ${bucket}`);
  const source = poll(`keys ${bucket} ${start} ${query}`, ONCE, () => fetchPage(bucket, start, query));
  const row = (/** @type {Page["items"][number]} */ { key, sort }) => {
    const current = key === openKey && sort === openSort && "true";
    return h(
      "li",
      {},
      h("a", { href: href("keys", { bucket, key, sort }), "aria-current": current }, recordName(key, sort, 80)),
    );
  };
  return [
    loaded(source, ({ items, next }) => {
      if (items.length > 0) return h("ul.keys", {}, items.map(row));
      if (next !== null) return empty("This stretch has no keys, but the bucket goes on.");
      return empty(start === "" ? "The bucket is empty." : "There are no more keys.");
    }),
    pager(source.data?.next ?? null),
  ];
}

/**
 * @param {string} bucket
 * @param {string} start
 * @param {string} query
 */
async function fetchPage(bucket, start, query) {
  /** @type {Page} */
  const page = { items: [], next: start };
  for (let asked = 0; asked < REQUESTS_A_PAGE_MAX && page.next !== null && page.items.length < PAGE_KEYS; asked++) {
    const path = `v1/keys/${segment(encodeURIComponent(bucket))}?limit=${PAGE_KEYS - page.items.length}`;
    const { json } = await call("GET", `${path}&start=${encodeURIComponent(page.next)}${query}`);
    page.items.push(...json.items);
    page.next = json.next;
  }
  return { json: page, bytes: 0 };
}
