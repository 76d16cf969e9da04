//! The table that the cluster's running job is about, if DynamoDB's API has asked for the job.

use serde::de::DeserializeOwned;
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::{Job, JobKind};
use torc_dynamodb::{Backup, SavedTable};

use crate::restore::RestorePlan;
use crate::save::BackupPlan;

/// The table that a restore is loading.
#[must_use]
pub fn being_restored(cluster: &Cluster) -> Option<SavedTable> {
    running::<RestorePlan>(cluster, JobKind::Restore)?.1.new_table
}

/// The table for which CreateBackup has begun a backup, until that has copied all buckets.
#[must_use]
pub fn being_copied(cluster: &Cluster) -> Option<SavedTable> {
    let (job, plan) = running::<BackupPlan>(cluster, JobKind::Backup)?;
    (job.stage() <= 1).then_some(plan.name?.table)
}

/// The backup that CreateBackup has begun. It does not say when it expires.
pub(super) fn being_created(cluster: &Cluster) -> Option<Backup> {
    let (job, plan) = running::<BackupPlan>(cluster, JobKind::Backup)?;
    Some(Backup {
        id: job.backup.to_string(),
        table: plan.name.as_ref()?.table.clone(),
        name: plan.name,
        created_ms: job.began_ms,
        expires_ms: None,
        is_available: false,
    })
}

fn running<Plan: DeserializeOwned>(cluster: &Cluster, kind: JobKind) -> Option<(&Job, Plan)> {
    let job = cluster.backups().job.as_ref().filter(|job| job.kind == kind)?;
    Some((job, serde_json::from_slice(&job.plan).ok()?))
}
