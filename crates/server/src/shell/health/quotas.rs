//! The finding about buckets and tables that are near their quotas.

use torc_core::model::bucket::{Eviction, Mode, Tenant};
use torc_frontends::findings::table;
use torc_host::config::ByteSize;

use super::Report;
use crate::shell::state::Shell;

/// The share of a quota from which it is a finding.
const NEAR: f64 = 0.8;

pub(super) fn check(shell: &Shell, report: &mut Report) {
    let engine = shell.engine.borrow();
    let node = engine.node();
    let catalog = node.ring().catalog();
    let is_near = |used: u64, limit: u64| limit > 0 && used as f64 >= NEAR * limit as f64;
    let mut add = |tenant: &Tenant, cause: String| {
        if let Some(name) = catalog.label_of(tenant) {
            report.add(
                table::QUOTA_NEAR
                    .found(format!("bucket '{name}' {cause}"))
                    .about("bucket", &name),
            );
        }
    };
    let holds = |bytes: u64, limit| {
        format!(
            "holds {} % of its bytes_max of {}",
            100 * u128::from(bytes) / u128::from(limit),
            ByteSize(limit)
        )
    };
    for view in node.quotas() {
        let requests_max = view.quota.requests_max;
        if let Some(bytes) = view.bytes.filter(|bytes| is_near(*bytes, view.quota.bytes_max)) {
            add(&view.tenant, holds(bytes, view.quota.bytes_max));
        } else if is_near(view.requests, requests_max.into()) {
            add(
                &view.tenant,
                format!(
                    "gets {} requests a second, and its requests_max is {requests_max}",
                    view.requests
                ),
            );
        }
    }
    // A bucket that evicts is meant to be full.
    let refusing = catalog
        .iter()
        .filter(|it| it.mode == Mode::Consistent && it.size.eviction == Eviction::Never);
    for bucket in refusing.filter(|bucket| bucket.size.bytes_max > 0 && bucket.has_its_name()) {
        if let Some(bytes) = node
            .bytes_by_fullest_group(bucket.id)
            .filter(|it| is_near(*it, bucket.size.bytes_max))
        {
            add(&Tenant::of_bucket(bucket.id), holds(bytes, bucket.size.bytes_max));
        }
    }
}
