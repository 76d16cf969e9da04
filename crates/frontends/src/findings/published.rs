//! A node's latest findings, for the health calls of its protocols: Redis's `INFO`, etcd's alarms and the like. Those
//! are answered on any thread and without the grant `monitor`, so they learn the kinds of findings but not the causes.

use std::collections::BTreeSet;

use super::{Kind, table};
use crate::http::api::{Finding, Severity};

#[derive(Debug, Default)]
pub struct Published {
    findings: Vec<Finding>,
    failed_slots: u16,
}

impl Published {
    #[must_use]
    pub fn new(findings: Vec<Finding>, failed_slots: u16) -> Self {
        Self { findings, failed_slots }
    }

    /// `healthy`, `warning` or `critical`, as the command line judges these findings.
    #[must_use]
    pub fn health(&self) -> &str {
        let severities = self.findings.iter().map(|finding| &finding.severity);
        match severities.min_by_key(|severity| severity.rank()) {
            None | Some(Severity::Notice) => "healthy",
            Some(worst) => worst.as_str(),
        }
    }

    #[must_use]
    pub fn has(&self, kind: &Kind) -> bool {
        self.findings.iter().any(|finding| finding.is(kind))
    }

    /// How many hash slots of Redis database 0 are not served.
    #[must_use]
    pub fn failed_slots(&self) -> u16 {
        self.failed_slots
    }

    /// True if a bucket, or one of its Raft groups, serves no requests.
    #[must_use]
    pub fn is_stopped(&self, bucket: &str) -> bool {
        self.findings.iter().any(|finding| finding.stops(bucket))
    }

    /// How many Raft groups of a bucket serve no requests.
    #[must_use]
    pub fn stopped_groups(&self, bucket: &str) -> usize {
        let stopping = self.findings.iter().filter(|finding| finding.stops(bucket));
        BTreeSet::from_iter(stopping.map(|finding| finding.subject.get("first_slot"))).len()
    }

    /// True if the node's store refuses writes, or may not keep them.
    #[must_use]
    pub fn do_writes_fail(&self) -> bool {
        self.has_any(&[
            &table::DISK_FULL,
            &table::STORE_OUT_OF_SERVICE,
            &table::STORE_FILES_MISSING,
        ])
    }

    /// True if the node's store has failed, or lacks records or files.
    #[must_use]
    pub fn is_store_damaged(&self) -> bool {
        self.has_any(&[
            &table::STORE_OUT_OF_SERVICE,
            &table::STORE_FILES_MISSING,
            &table::DAMAGE_UNREPAIRED,
            &table::RECORDS_LOST,
        ])
    }

    /// True if backups are not made, or the last one may not restore.
    #[must_use]
    pub(crate) fn do_backups_fail(&self) -> bool {
        self.has_any(&[
            &table::BACKUP_FAILED,
            &table::BACKUP_OVERDUE,
            &table::BACKUP_UNUSABLE,
            &table::BACKUP_LOST,
        ])
    }

    fn has_any(&self, kinds: &[&Kind]) -> bool {
        kinds.iter().any(|kind| self.has(kind))
    }
}
