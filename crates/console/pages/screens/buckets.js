// Buckets and DynamoDB's tables: their settings, and the leaders and voters of the consistent ones.

import { bucketList, cluster, currentStatus } from "../data/cluster.js";
import { h } from "../dom.js";
import { table } from "../parts/table.js";
import {
  badge,
  card,
  commands,
  empty,
  facts,
  field,
  heading,
  loaded,
  muted,
  nodeLink,
  notice,
} from "../parts/widgets.js";
import { href, parameter } from "../place.js";
import { count, duration, names, plural, shellWord, size } from "../text.js";
import { backupOf } from "./backups.js";

/** @import { Bucket, Buckets, Group } from "../documents.js" */
/** @import { Column } from "../parts/table.js" */

/** @type {Record<string, string>} */
const GROUP_LEVELS = { serving: "good", changing: "info", degraded: "warn", stopped: "bad" };
/** @type {Record<string, string>} */
const CONFLICTS = { lww: "last writer wins", merge: "counters and sets merge" };

let filter = "";

/** @param {Bucket} bucket */
const isTable = ({ mode }) => mode === "table" || mode === "index";

/** @type {Column<Bucket>} */
const NAME = ["Name", ({ name }) => h("a.data", { href: href("buckets", { name }) }, name)];

/** @type {Column<Bucket>} */
const BROWSE = ["", (bucket) => h("a", { href: dataOf(bucket), "aria-label": `Browse ${bucket.name}` }, "Browse")];

/** @param {Bucket} bucket */
const dataOf = (bucket) => href(isTable(bucket) ? "tables" : "keys", { bucket: bucket.name });

export function buckets() {
  const name = parameter("name");
  if (name !== "") return loaded(bucketList(), (list) => one(name, list));
  return h(
    "div.stack",
    {},
    heading(
      "Buckets",
      "An available bucket has quorums and no leader. A consistent one has Raft groups.",
      field("Filter", filter, (text) => (filter = text), { type: "search", placeholder: "name or mode" }),
    ),
    loaded(bucketList(), (list) => [bucketTable(list), tableTable(list)]),
    card(
      "Create one, and let a user in",
      "in a terminal",
      commands([
        ["An available bucket", "torc bucket create NAME"],
        ["One whose counters and sets merge", "torc bucket create NAME --conflict merge"],
        ["A consistent bucket", "torc bucket create NAME --mode consistent"],
        ["A user who may read and write it", "torc user create USER --grant write:NAME"],
      ]),
    ),
  );
}

/** @param {Bucket[]} all */
function filtered(all) {
  const wanted = filter.trim().toLowerCase();
  return all.filter(({ name, mode }) => name.toLowerCase().includes(wanted) || mode === wanted);
}

/** @param {Buckets} list */
function bucketTable({ buckets }) {
  const ifEmpty = buckets.length > 0 ? "No bucket matches the filter." : "Your grants name no bucket that exists.";
  const isAvailable = (/** @type {Bucket} */ { mode }) => mode === "available";
  return card(
    "Buckets",
    plural(buckets.length, "bucket"),
    table(
      "Buckets",
      filtered(buckets),
      [
        NAME,
        ["Mode", ({ mode }) => h(`span.tag.${mode === "available" ? "c0" : "c3"}`, {}, mode)],
        ["Replicas>", replicas],
        ["r / w", (bucket) => (isAvailable(bucket) ? `${bucket.r} / ${bucket.w}` : muted("majority"))],
        ["Conflicts", (bucket) => (isAvailable(bucket) ? conflicts(bucket) : muted("none"))],
        ["Storage", ({ storage, durability }) => `${storage}, ${durability}`],
        ["Leader", (bucket) => (isAvailable(bucket) ? muted("leaderless") : leaders(bucket))],
        ["Redis", ({ name }) => muted(databasesOf(name))],
        BROWSE,
      ],
      ifEmpty,
    ),
  );
}

/** @param {Buckets} list */
function tableTable({ pool, tables = [], tables_error }) {
  const content = tables_error
    ? notice("warn", tables_error)
    : table(
        "Tables",
        filtered(tables),
        [
          NAME,
          ["Kind", ({ mode }) => mode],
          ["Items>", ({ items }) => count(items ?? 0)],
          ["Size>", ({ bytes }) => size(bytes ?? 0)],
          BROWSE,
        ],
        tables.length > 0 ? "No table matches the filter." : "There are no tables. DynamoDB's clients create them.",
      );
  return card("DynamoDB tables", pool && leadership(groupOf(pool.name)), content);
}

/**
 * @param {string} name
 * @param {Buckets} list
 */
function one(name, { buckets, pool, tables = [] }) {
  const bucket = [...buckets, ...tables].find((bucket) => bucket.name === name);
  const back = h("a", { href: href("buckets") }, "All buckets");
  if (bucket === undefined) return [heading("Buckets", "", back), empty("No bucket that you may see has this name.")];
  const group = groupOf(isTable(bucket) ? (pool?.name ?? "") : name);
  const word = shellWord(name);
  return [
    heading(
      h("span.data", {}, name),
      isTable(bucket) ? `A DynamoDB ${bucket.mode}` : `Its mode is ${bucket.mode}.`,
      h("a", { href: dataOf(bucket) }, "Browse it"),
      back,
    ),
    h(
      "div.columns",
      {},
      settings(bucket),
      group &&
        card(
          "Raft group",
          "",
          facts([
            ["State", badge(GROUP_LEVELS[group.state] ?? "quiet", group.state)],
            ["Leader", group.leader ? nodeLink(group.leader) : muted("none")],
            ["Voters", h("span.row", {}, group.voters.map(nodeLink))],
            ["Out of reach", group.missing.length > 0 ? h("span.row", {}, group.missing.map(nodeLink)) : muted("none")],
            ["In words", group.message],
          ]),
        ),
    ),
    bucket.groups !== undefined && groups(name),
    bucket.mode !== "index" && backupOf(name),
    !isTable(bucket) &&
      card(
        "Change it",
        "in a terminal",
        commands([
          ["Another number of replicas", `torc bucket set ${word} --n ${bucket.n_wanted}`],
          bucket.api === "etcd"
            ? ["Copy an etcd into it", `torc load ${word} --from etcd://HOST:2379`]
            : ["Export it to a file", `torc export ${word} -o ${shellWord(`${name}.jsonl`)}`],
          ["Delete it with all its keys", `torc bucket drop ${word}`],
        ]),
      ),
  ];
}

/** @param {Bucket} bucket */
function settings(bucket) {
  const { placement, ttl } = bucket;
  const places =
    typeof placement === "string"
      ? placement
      : Object.entries(placement)
          .map(([dc, n]) => `${n} in ${dc}`)
          .join(", ");
  /** @type {[string, string | false][]} */
  const rows = [
    ["Items", bucket.items !== undefined && `${count(bucket.items)}, ${size(bucket.bytes ?? 0)}`],
    ["API", bucket.api ?? false],
    ["Replicas", `${replicas(bucket)}, ${places}`],
    ["Quorums", bucket.mode === "available" && `r = ${bucket.r}, w = ${bucket.w}${bucket.strict ? ", strict" : ""}`],
    ["Conflicts", bucket.mode === "available" && conflicts(bucket)],
    ["Other values", bucket.conflict === "merge" && CONFLICTS.lww],
    ["Storage", `${bucket.storage}, ${bucket.durability}`],
    ["Writes", bucket.read_only === true && "refused: the bucket is read-only"],
    ["Groups", bucket.groups !== undefined && `${bucket.groups} or more`],
    ["Pipeline order", bucket.mode === "consistent" && (bucket.pipeline_order ?? "connection")],
    ["Time to live", !isTable(bucket) && (ttl === null ? "none" : duration(ttl))],
    ["Time to live for", bucket.mode === "available" && ttl !== null && (bucket.ttl_for ?? "values")],
    ["History", bucket.history !== undefined && duration(bucket.history)],
    ["Longest value", size(bucket.value_bytes_max)],
    ["Redis", databasesOf(bucket.name) || false],
  ];
  return card("Settings", "", facts(rows.filter(([, value]) => value !== false)));
}

/** @param {Bucket} bucket */
const replicas = ({ n, n_wanted }) => (n < n_wanted ? `${n} of ${n_wanted}` : String(n));

/** @param {Bucket} bucket */
const conflicts = ({ conflict }) => CONFLICTS[conflict] ?? conflict;

/** @param {string} bucket */
function databasesOf(bucket) {
  const numbers = Object.entries(cluster().data?.databases ?? {}).filter(([, name]) => name === bucket);
  return numbers.length > 0 ? `db ${names(numbers.map(([number]) => number))}` : "";
}

/** @param {string} name */
const groupsOf = (name) => cluster().data?.groups.filter(({ bucket }) => bucket === name) ?? [];

/**
 * The one group of a whole bucket.
 * @param {string} name
 */
export const groupOf = (name) => groupsOf(name).find(({ slots }) => slots === undefined);

/** @param {Bucket} bucket */
function leaders(bucket) {
  if (bucket.groups === undefined) return leadership(groupOf(bucket.name));
  const all = groupsOf(bucket.name);
  const states = [...new Set(all.map(({ state }) => state))].filter((state) => state !== "serving");
  return h(
    "span.row",
    {},
    muted(plural(all.length, "group")),
    states.map((state) => badge(GROUP_LEVELS[state] ?? "quiet", state)),
  );
}

/**
 * The groups of a split bucket.
 * @param {string} name
 */
function groups(name) {
  return card(
    "Raft groups",
    "",
    table(
      "Raft groups",
      groupsOf(name),
      [
        ["Slots", (group) => h("span.data", {}, group.slots ?? "")],
        ["Leader", leadership],
        ["Voters", (group) => h("span.row", {}, group.voters.map(nodeLink))],
        ["Size>", sizeOf],
      ],
      "This node knows no group of the bucket yet.",
    ),
  );
}

/**
 * Only its leader knows.
 * @param {Group} group
 */
function sizeOf({ bucket, slots, leader }) {
  const member = cluster().data?.nodes.find(({ name }) => name === leader);
  const groups = (member && currentStatus(member)?.groups) ?? [];
  const bytes = groups.find((group) => group.bucket === bucket && group.slots === slots)?.bytes;
  return bytes === undefined ? muted("unknown") : size(bytes);
}

/** @param {Group | undefined} group */
function leadership(group) {
  if (group === undefined) return muted("unknown");
  const state = group.state !== "serving" && badge(GROUP_LEVELS[group.state] ?? "quiet", group.state);
  return h(
    "span.row",
    {},
    group.leader && [nodeLink(group.leader), muted(`leads ${plural(group.voters.length, "voter")}`)],
    state,
  );
}
