// Backups: the last good one, the job that runs, and those at the target; starting, verifying and restoring them.

import { call } from "../api.js";
import { cluster, membersOf } from "../data/cluster.js";
import { findingsOf } from "../data/health.js";
import { isAdmin } from "../data/grants.js";
import { focusOn, h } from "../dom.js";
import { findingList } from "../parts/findings.js";
import { table } from "../parts/table.js";
import { Task } from "../parts/task.js";
import {
  badge,
  button,
  card,
  choice,
  facts,
  field,
  heading,
  loaded,
  meter,
  muted,
  nodeLink,
  notice,
} from "../parts/widgets.js";
import { go, href, parameter } from "../place.js";
import { ONCE, poll, refresh, whileShown } from "../poll.js";
import { capital, clock, count, duration, plural, sentence, size } from "../text.js";

/** @import { Backup, BackupJob, BackupStatus } from "../documents.js" */
/** @import { Source } from "../poll.js" */

/** @typedef {{backup: Backup, bucket: string, name: string, until: string}} Restore */

const STATUS = "v1/backup";
const LIST = "v1/backup/list";
/** Listing the target costs requests there, so that is repeated only when a job has ended. */
let lastEnded = 0;

const screen = () =>
  whileShown("backups", () => ({
    task: new Task("[aria-label=Jobs]"),
    restoring: new Task("[aria-label=Jobs]"),
    restore: /** @type {Restore | null} */ (null),
  }));

/**
 * Starts or cancels a job.
 * @param {string} method
 * @param {string} path
 * @param {object} [request]
 */
async function order(method, path, request) {
  await call(method, path, { body: request && JSON.stringify(request) });
  // The list at the target is left alone until the job has ended.
  refresh(`${STATUS} `);
}

export function backups() {
  /** @type {Source<BackupStatus>} */
  const status = poll(`${STATUS} `, 1000, () => call("GET", STATUS));
  const { task } = screen();
  const isIdle = Boolean(status.data?.target && status.data.jobs.every(hasEnded));
  const start = (/** @type {boolean} */ full) => isIdle && task.handler(() => order("POST", STATUS, { full }), "");
  return h(
    "div.stack",
    {},
    heading(
      "Backups",
      "The nodes write them in parallel, and verify each.",
      isAdmin() && [button("Back up now", start(false), "primary"), button("Full backup", start(true))],
    ),
    task.view(),
    troubles(),
    loaded(status, (data) =>
      data.target === null
        ? notice("warn", "This node has no target for backups. Set backup.to at every node.")
        : [summary(data), jobs(data.jobs), restoreForm(), isAdmin() && stored(data.jobs)],
    ),
  );
}

/**
 * The card on a bucket's page.
 * @param {string} bucket
 */
export function backupOf(bucket) {
  if (!isAdmin()) return null;
  const task = whileShown("backup of a bucket", () => new Task(""));
  const start = () => order("POST", STATUS, {}).then(() => go("backups", { bucket }));
  return card(
    "Backups",
    "A backup holds all buckets and tables, and each can be restored alone.",
    task.view(),
    h(
      "div.row",
      {},
      button("Back it up", task.handler(start, "")),
      h("a", { href: href("backups", { bucket }) }, "Restore it beside itself"),
    ),
  );
}

function troubles() {
  const { data } = cluster();
  const findings = (data ? findingsOf(membersOf(data)) : []).filter(({ name }) => name.startsWith("backup_"));
  return findings.length > 0 && card("Findings", null, findingList(findings));
}

/** @param {BackupStatus} status */
function summary({ target, encrypted, every_hours, keep_days, last_good, last_good_at }) {
  return card(
    "Settings",
    null,
    facts([
      [
        "Last good backup",
        last_good_at === null ? badge("warn", "none yet") : `${last_good}, of ${clock(last_good_at)}`,
      ],
      ["Target", target],
      ["Encrypted", encrypted ? "yes" : "no"],
      ["Schedule", every_hours > 0 ? `every ${plural(every_hours, "hour")}` : "on request"],
      ["Kept", keep_days > 0 ? `for ${plural(keep_days, "day")}` : "for ever"],
    ]),
  );
}

/** @param {BackupJob} job */
const hasEnded = ({ state }) => state === "done" || state === "failed";

/** @param {BackupJob[]} all */
function jobs(all) {
  const failures = all
    .filter(({ error }) => error !== null)
    .map(({ kind, error }) => notice("bad", sentence(`the last ${kind} has failed: ${error}`)));
  const running = all.find((job) => !hasEnded(job));
  const cancel = () =>
    screen().task.ask(`Cancel the ${running?.kind} that runs?`, "Yes, cancel it", () => order("DELETE", STATUS), "");
  return card(
    "Jobs",
    running && isAdmin() ? button(`Cancel the ${running.kind}`, cancel, "danger") : "The last one of each kind",
    // One child, however many they are: otherwise the table would move, and lose the keyboard's focus.
    failures.length > 0 && h("div.stack.failures", {}, failures),
    table(
      "Jobs",
      all,
      [
        ["Job", ({ kind }) => capital(`${kind} `)],
        ["State", ({ state }) => badge({ done: "good", failed: "bad" }[state] ?? "info", state)],
        ["Progress", progress],
        ["Backup", ({ backup }) => backup],
        ["Records>", ({ records }) => count(records)],
        ["Size>", ({ bytes }) => size(bytes)],
        ["Nodes", ({ nodes }) => h("div.row", {}, [...new Set(nodes)].map(nodeLink))],
      ],
      "No job has run yet.",
    ),
  );
}

/** @param {BackupJob} job */
function progress(job) {
  if (hasEnded(job)) return muted(`${clock(job.began_at)}, took ${duration(job.seconds)}`);
  const parts = [
    job.records_per_second !== null && `${count(job.records_per_second)} records a second`,
    job.seconds_left !== null && `${duration(job.seconds_left)} left`,
  ];
  return meter(job.share_done ?? 0, parts.filter(Boolean).join(", "));
}

/** @param {BackupJob[]} all */
function stored(all) {
  const ended = all.find(hasEnded)?.number ?? 0;
  if (ended !== lastEnded) refresh(LIST);
  lastEnded = ended;
  const list = /** @type {Source<{backups: Backup[]}>} */ (poll(LIST, ONCE));
  const rows = (/** @type {Backup[]} */ found) =>
    table(
      "At the target",
      found,
      [
        ["ID", ({ id }) => id],
        // A phone shows only the first columns without scrolling.
        ["", (backup) => actions(backup, all.every(hasEnded))],
        ["Cluster", ({ own, cluster_id }) => (own ? "this one" : cluster_id)],
        ["Kind", ({ content }) => content && (content.base === null ? "full" : "incremental")],
        ["Size>", ({ content }) => content && size(content.bytes)],
        ["State", condition],
      ],
      "The target has no backup.",
    );
  return card(
    "At the target",
    null,
    loaded(list, (data) => rows(data.backups)),
  );
}

/** @param {Backup} backup */
function condition({ content, error, verified }) {
  if (content === null) return muted(error);
  const missing = Object.keys(content.missing).map((name) =>
    content.buckets.includes(name) ? `lost keys of ${name}` : name,
  );
  if (missing.length > 0) return [badge("warn", "partial"), ` lacks ${missing.join(", ")}`];
  if (verified && content.partial) return [badge("warn", "partial"), ` has ${content.partial.join(", ")} of one site`];
  return verified ? badge("good", "verified") : [badge("warn", "not verified"), error && ` ${error}`];
}

/**
 * Clusters that share a target may have backups with the same ID.
 * @param {Backup} backup
 */
const idOf = ({ cluster_id, id }) => `${cluster_id}/${id}`;

/**
 * @param {Backup} backup
 * @param {boolean} isIdle
 */
function actions(backup, isIdle) {
  const state = screen();
  const verify = () => order("POST", "v1/backup/verify", { backup: idOf(backup) });
  const buckets = backup.content?.buckets ?? [];
  const open = () => {
    const bucket = buckets.find((name) => name === parameter("bucket")) ?? buckets[0];
    state.restore = { backup, bucket, name: `${bucket}-restored`, until: "" };
    state.restoring.clear();
    focusOn(".restore select");
  };
  return h(
    "div.row",
    {},
    button("Verify", isIdle && state.task.handler(verify, ""), "plain"),
    button("Restore", isIdle && buckets.length > 0 && open, "plain"),
  );
}

function restoreForm() {
  const state = screen();
  const { restore, restoring } = state;
  if (restore === null) return null;
  const plan = async () => {
    const { backup, bucket, name, until } = restore;
    const request = { backup: idOf(backup), bucket, as: name.trim(), until: until.trim() || undefined };
    const { json } = await call("POST", "v1/restore/plan", { body: JSON.stringify(request) });
    const question = [
      `Restore ${bucket} of ${clock(json.content.began_at)} as ${request.as}?`,
      `Its copies take ${size(json.bytes)} of the ${size(json.free_bytes)} that are free.`,
      ...json.notes.map(sentence),
    ];
    const start = async () => {
      await order("POST", "v1/restore", request);
      // The user may have opened the form for another restore meanwhile.
      if (state.restore === restore) state.restore = null;
    };
    restoring.ask(question.join(" "), "Yes, restore", start, "");
  };
  /** @param {Partial<Restore>} change */
  const set = (change) => {
    Object.assign(restore, change);
    restoring.clear();
  };
  return card(
    `Restore from ${restore.backup.id}`,
    "beside what is there, which stays as it is",
    h(
      "div.stack.restore",
      {},
      h(
        "form.row.opener",
        { onsubmit: restoring.of(plan) || (() => {}) },
        choice("Bucket or table", restore.bucket, restore.backup.content?.buckets ?? [], (bucket) =>
          set({ bucket, name: `${bucket}-restored` }),
        ),
        field("New name", restore.name, (name) => set({ name }), { required: true }),
        field("As of, if it is consistent", restore.until, (until) => set({ until }), {
          placeholder: "2026-11-23T16:00:00Z",
        }),
        h("button.primary", {}, "Plan the restore"),
        button("Close", () => (state.restore = null)),
      ),
      restoring.view(),
    ),
  );
}
