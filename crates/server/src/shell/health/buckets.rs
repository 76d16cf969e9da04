//! Findings (problems shown to operators, with remedies) about buckets that refuse requests although their nodes serve.

use std::collections::BTreeMap;

use torc_core::base::limits::SHARES_MAX;
use torc_frontends::findings::table;

use super::{Report, age_ms};
use crate::shell::state::Shell;

/// The folds of a counter may fail for so long before that is a finding: time for a replica to restart.
const FOLDS_FAIL_MS_MAX: u64 = 30_000;

pub(super) fn check(shell: &Shell, report: &mut Report) {
    check_databases(shell, report);
    check_loads(shell, report);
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

/// Reports the longest counter of each bucket that can't be folded.
fn check_folds(shell: &Shell, report: &mut Report) {
    let engine = shell.engine.borrow();
    let ring = shell.shared.ring();
    let mut longest = BTreeMap::new();
    for failed in engine.node().failed_folds() {
        let failing_ms = failed.first_at.ms_until(failed.last_at) + age_ms(shell);
        if (failing_ms >= FOLDS_FAIL_MS_MAX || failed.shares >= SHARES_MAX)
            && let Some(bucket) = ring.catalog().bucket(failed.bucket)
        {
            let shares = longest.entry(&*bucket.name).or_insert(0);
            *shares = failed.shares.max(*shares);
        }
    }
    for (name, shares) in longest {
        let cause = format!(
            "a counter of bucket '{name}' has {shares} shares and can't be folded; with {SHARES_MAX} it refuses \
             increments"
        );
        report.add(table::FOLD_FAILS.found(cause).about("bucket", name));
    }
}
