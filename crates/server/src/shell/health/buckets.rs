//! Findings (problems shown to operators, with remedies) about buckets that fail although their nodes serve.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::base::limits::SHARES_MAX;
use torc_frontends::findings::table;

use super::{Report, age_ms};
use crate::shell::state::Shell;

/// Background work may fail for so long before that is a finding: time for a replica to restart.
const FAILING_MS_MAX: u64 = 30_000;

pub(super) fn check(shell: &Shell, report: &mut Report) {
    check_databases(shell, report);
    check_loads(shell, report);
    check_sweeps(shell, report);
    check_folds(shell, report);
}

fn check_databases(shell: &Shell, report: &mut Report) {
    let ring = shell.shared.ring();
    for (number, name) in ring.catalog().databases() {
        if ring.catalog().named(name).is_none() {
            let cause = format!("Redis database {number} is not served: there is no bucket '{name}'");
            let missing = table::DATABASE_WITHOUT_BUCKET.found(cause).about("bucket", &**name);
            let remedy = missing.remedy.replace("NUMBER", &number.to_string());
            report.add(missing.with_remedy(remedy));
        }
    }
}

fn check_loads(shell: &Shell, report: &mut Report) {
    let health = shell.health.borrow();
    let ring = shell.shared.ring();
    for bucket in health.half_loaded.iter().filter_map(|id| ring.catalog().bucket(*id)) {
        let name = &*bucket.name;
        let cause = format!("etcd bucket '{name}' refuses all requests: `torc load` stands still, or has broken off");
        report.add(table::BUCKET_HALF_LOADED.found(cause).about("bucket", name));
    }
}

/// Reports the tasks of each bucket's sweep that keep failing.
fn check_sweeps(shell: &Shell, report: &mut Report) {
    let ring = shell.shared.ring();
    // Several groups of a split bucket may fail in the same way.
    let mut causes = BTreeMap::<&str, BTreeSet<String>>::new();
    for (bucket, failure) in shell.engine.borrow().node().sweep_failures() {
        if failure.failing_ms + age_ms(shell) >= FAILING_MS_MAX
            && let Some(bucket) = ring.catalog().bucket(bucket)
        {
            let cause = format!("the {} keeps failing: {}", failure.task, failure.error);
            causes.entry(&bucket.name).or_default().insert(cause);
        }
    }
    for (name, causes) in causes {
        let cause = format!("in bucket '{name}', {}", Vec::from_iter(causes).join("; "));
        report.add(table::SWEEP_FAILS.found(cause).about("bucket", name));
    }
}

/// Reports the longest counter of each bucket that can't be folded.
fn check_folds(shell: &Shell, report: &mut Report) {
    let engine = shell.engine.borrow();
    let ring = shell.shared.ring();
    let mut longest = BTreeMap::new();
    for (failed, error) in engine.node().failed_folds() {
        let failing_ms = failed.first_at.ms_until(failed.last_at) + age_ms(shell);
        if (failing_ms >= FAILING_MS_MAX || failed.shares >= SHARES_MAX)
            && let Some(bucket) = ring.catalog().bucket(failed.bucket)
            && longest
                .get(&*bucket.name)
                .is_none_or(|(shares, _)| *shares < failed.shares)
        {
            longest.insert(&*bucket.name, (failed.shares, error));
        }
    }
    for (name, (shares, error)) in longest {
        let cause = format!(
            "a counter of bucket '{name}' has {shares} shares and can't be folded; with {SHARES_MAX} it refuses \
             increments. At the last try, {error}"
        );
        report.add(table::FOLD_FAILS.found(cause).about("bucket", name));
    }
}
