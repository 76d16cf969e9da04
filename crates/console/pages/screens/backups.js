// Backups: the last good one, the job that runs, and those at the target.

import { cluster, membersOf } from "../data/cluster.js";
import { findingsOf } from "../data/health.js";
import { h } from "../dom.js";
import { findingList } from "../parts/findings.js";
import { table } from "../parts/table.js";
import { badge, card, commands, facts, heading, loaded, meter, muted, nodeLink, notice } from "../parts/widgets.js";
import { ONCE, poll, refresh } from "../poll.js";
import { capital, clock, count, duration, plural, sentence, size } from "../text.js";

/** @import { Backup, BackupJob, BackupStatus } from "../documents.js" */
/** @import { Source } from "../poll.js" */

const LIST = "v1/backup/list";
/** Listing the target costs requests there, so that is repeated only when a job has ended. */
let lastEnded = 0;

export function backups() {
  const status = /** @type {Source<BackupStatus>} */ (poll("v1/backup"));
  return h(
    "div.stack",
    {},
    heading("Backups", "The nodes write them in parallel, and verify each."),
    troubles(),
    loaded(status, (data) =>
      data.target === null
        ? notice("warn", "This node has no target for backups. Set backup.to at every node.")
        : [summary(data), jobs(data.jobs), stored(data.jobs), howTo()],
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
      ["Last good backup", last_good_at === null ? badge("warn", "none yet") : `${last_good}, of ${clock(last_good_at)}`],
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
  const failures = all.flatMap(({ kind, error }) => (error === null ? [] : [`the last ${kind} has failed: ${error}`]));
  return card(
    "Jobs",
    "The last one of each kind",
    failures.map((text) => notice("bad", sentence(text))),
    table(
      "Jobs",
      all,
      [
        ["Job", ({ kind }) => capital(`${kind} `)],
        ["Backup", ({ backup }) => backup],
        ["State", ({ state }) => badge({ done: "good", failed: "bad" }[state] ?? "info", state)],
        ["Progress", progress],
        ["Records>", ({ records }) => count(records)],
        ["Size>", ({ bytes }) => size(bytes)],
        ["Nodes", ({ nodes }) => h("div.row", {}, nodes.map(nodeLink))],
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
  const missing = Object.keys(content.missing);
  if (missing.length > 0) return [badge("warn", "partial"), ` lacks ${missing.join(", ")}`];
  return verified ? badge("good", "verified") : [badge("warn", "not verified"), error && ` ${error}`];
}

const howTo = () =>
  card(
    "Commands",
    null,
    commands([
      ["Back up now", "torc backup now"],
      ["Restore a bucket beside the one that is there", "torc restore latest --bucket NAME --as NEW-NAME"],
    ]),
  );
