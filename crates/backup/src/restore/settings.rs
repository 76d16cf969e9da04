//! Fits a backup's settings to the cluster that restores it, and says in notes what differs from the backup. The
//! *tables' bucket* is the one consistent bucket that holds all of DynamoDB's tables, so they share its replication.

use std::sync::Arc;

use torc_core::base::limits::TABLE_QUOTAS_MAX;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Command};
use torc_core::model::bucket::{Api, Bucket, Databases, TABLES_BUCKET, TABLES_BUCKET_ID};
use torc_core::model::quorum::QuorumSize;

use crate::format::manifest::Manifest;
use crate::restore::plan::RestorePlan;
use crate::restore::request::Request;

/// The numbered Redis databases that are mapped to another bucket than they were in the backup.
pub(super) struct ChangedDatabases {
    /// Their former bucket exists or is being restored, so they can be set back.
    pub restorable: Databases,
    /// Their former bucket is gone.
    pub lost: Databases,
}

/// Replaces a read or write quorum (r or w) that exceeds the bucket's new number of copies by `quorum` or `all`. If the
/// bucket gets its former copies back, the named quorum asks for at least as many answers as the number did.
pub(super) fn fit_quorums(bucket: &mut Bucket, copies: u8, notes: &mut Vec<String>) {
    for (setting, size) in [("r", &mut bucket.r), ("w", &mut bucket.w)] {
        if let QuorumSize::Count(count) = *size
            && count > copies
        {
            *size = if count <= bucket.n / 2 + 1 {
                QuorumSize::Quorum
            } else {
                QuorumSize::All
            };
            let name = &bucket.name;
            let size = size.as_text();
            notes.push(format!(
                "'{name}' gets {setting}={size} instead of {count}, since it will have fewer copies."
            ));
        }
    }
}

/// The replication that the tables' bucket is to get; `None` if it keeps its settings. Restoring one table changes
/// nothing for the others, and only `--replace` or `--n` lowers the number of copies.
pub(super) fn tables_replication(
    saved: Wanted,
    is_all_tables: bool,
    cluster: &Cluster,
    request: &Request,
    notes: &mut Vec<String>,
) -> Option<Wanted> {
    let asked = request.wanted.clone().unwrap_or(saved);
    let is_decided = request.replaces || request.wanted.is_some();
    let current = cluster.wanted_by(TABLES_BUCKET_ID);
    let wanted = match current {
        Some(current) if !is_all_tables || (!is_decided && current.copies() >= asked.copies()) => current.clone(),
        Some(_) | None => nearest_possible(asked.clone(), cluster),
    };
    if wanted != asked {
        let gets = describe(&wanted);
        let asked = describe(&asked);
        notes.push(format!(
            "The tables will have {gets}, not {asked}; `torc bucket set {TABLES_BUCKET}` changes that."
        ));
    } else if let Some(current) = current.filter(|current| **current != wanted) {
        notes.push(format!(
            "All tables will have {} instead of {}.",
            describe(&wanted),
            describe(current)
        ));
    }
    (is_all_tables || current.is_none()).then_some(wanted)
}

/// The replication nearest to `wanted` that the tables' bucket can get. A placement by data centre needs enough nodes
/// in each, and every added copy needs a node.
fn nearest_possible(wanted: Wanted, cluster: &Cluster) -> Wanted {
    if cluster.copies_placed(&wanted) == wanted.copies() {
        return wanted;
    }
    let spread = Wanted::Copies(wanted.copies());
    match (cluster.wanted_by(TABLES_BUCKET_ID), cluster.copies_placed(&spread)) {
        (Some(current), placed) if spread.copies() > current.copies() => Wanted::Copies(placed.max(current.copies())),
        _ => spread,
    }
}

fn describe(wanted: &Wanted) -> String {
    match wanted {
        Wanted::Copies(copies) => format!("n={copies}"),
        Wanted::ByDc(by_dc) => {
            let each = Vec::from_iter(by_dc.iter().map(|(dc, copies)| format!("{dc}={copies}")));
            format!("the placement {}", each.join(","))
        }
    }
}

/// The tables' bucket with the groups and the quotas of a backup. It keeps its own quotas.
fn with_saved(old: &Bucket, saved: Bucket) -> Bucket {
    let mut new = old.clone();
    new.groups = saved.groups.max(old.groups);
    if old.requests_max == 0 {
        new.requests_max = saved.requests_max;
    }
    let lacking = saved
        .table_quotas
        .into_iter()
        .filter(|(name, _)| !old.table_quotas.contains_key(name));
    new.table_quotas
        .extend(lacking.take(TABLE_QUOTAS_MAX.saturating_sub(old.table_quotas.len())));
    new
}

impl RestorePlan {
    /// The command that creates the tables' bucket, if it is unused so far. It gets the backup's settings, so that all
    /// its groups share the work of loading.
    #[must_use]
    pub fn to_create_tables_bucket(&self, cluster: &Cluster) -> Option<Command> {
        let ((saved, wanted), unused) = self.tables_bucket().zip(cluster.unused_named(TABLES_BUCKET))?;
        Some(cluster.to_create(with_saved(&unused, saved), nearest_possible(wanted, cluster)))
    }

    /// The command that gives the backup's settings to an existing tables' bucket, if they differ. It never lowers the
    /// number of groups.
    #[must_use]
    pub fn to_adjust_tables_bucket(&self, cluster: &Cluster) -> Option<Command> {
        let ((saved, wanted), old) = self.tables_bucket().zip(cluster.bucket_named(TABLES_BUCKET))?;
        let new = with_saved(old, saved);
        let wanted = nearest_possible(wanted, cluster);
        let is_new = new != *old || cluster.wanted_by(TABLES_BUCKET_ID) != Some(&wanted);
        is_new.then(|| cluster.to_adjust(new, wanted))
    }

    fn tables_bucket(&self) -> Option<(Bucket, Wanted)> {
        Bucket::from_saved(&self.tables.as_ref()?.bucket_settings.as_ref()?.0)
    }

    pub(super) fn databases(&self, cluster: &Cluster, manifest: &Manifest) -> ChangedDatabases {
        let catalog = cluster.catalog();
        let restored = Vec::from_iter(self.settings());
        let differs = |(number, name): &(&u8, &String)| {
            self.is_all && catalog.database((**number).into()).is_none_or(|now| **now != ***name)
        };
        let differing = manifest.databases.iter().filter(differs);
        let is_there = |name: &str| {
            let new = restored.iter().find(|(new, _)| *new.name == *name);
            let api = new.map(|(new, _)| new.api).or(catalog.named(name).map(|old| old.api));
            api == Some(Api::Keys)
        };
        let (restorable, lost) = (differing.map(|(number, name)| (*number, name.as_str().into())))
            .partition(|(_, name): &(_, Arc<str>)| is_there(name));
        ChangedDatabases { restorable, lost }
    }
}
