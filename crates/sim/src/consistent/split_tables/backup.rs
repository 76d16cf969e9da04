//! Backup checker for DynamoDB tables in several Raft groups. The *feed*, the bucket's log of changes, is turned on
//! while there are no tables. In the end it is read as by an incremental backup, and must give the records of all
//! tables.

use std::collections::{BTreeMap, BTreeSet};

use torc_txn::feed::{BackupPoint, Copied, Copier, Loader, Refusal, writes_in};
use torc_txn::names::STAMP;

use crate::checkers::Violation;
use crate::consistent::run::ConsistentRun;
use crate::consistent::split_tables::SplitTableClients;
use crate::excuses::Excuse;

/// A retention of the feed that is longer than any run.
pub(super) const KEPT_MS: u64 = 3_600_000;

impl ConsistentRun<SplitTableClients> {
    pub(super) fn check_backup(&mut self, hosts: &[usize]) -> Result<(), Violation> {
        let Some(first) = self.clients.first_mark else {
            return Ok(());
        };
        let mut copier = Copier::after(first, KEPT_MS);
        let mut loader = Loader::new(BackupPoint::default(), None);
        loop {
            let copied = copier.on_replies(&self.call(hosts[0], copier.job(), "feed".into())?);
            // After a rescue (the re-founding of groups that lost their majority), a group that was refilled may have
            // lost changes. It reports that as `TooOld`.
            if matches!(copied, Err(Refusal::TooOld { .. })) && self.world.setup.kind.has_rescue() {
                return Ok(());
            }
            let copied =
                copied.or_else(|refusal| Violation::new("rest", format!("the feed is refused: {refusal:?}")))?;
            if let Copied::Feed(records, mark) = copied {
                (records.iter()).for_each(|record| loader.push_feed(record).expect("the feed can be read"));
                if mark.is_some() {
                    break;
                }
            }
        }
        // A record's name begins with its table's number, from 2 on. The record `STAMP` has a high number, but belongs
        // to no table.
        let is_of_table = |name: &[u8]| name[..2] > [0, 1][..] && name != STAMP;
        let mut restored =
            BTreeMap::from_iter(writes_in(&loader.take().unwrap_or_default().1).expect("it has written them"));
        restored.retain(|name, record| is_of_table(name) && record.is_some());
        self.await_disks()?;
        // A group may have split since the checks began, and still hold old copies of its child's records.
        self.check_groups(hosts)
            .inspect_err(|_| self.world.coverage.excuse(Excuse::SplitDuringBackupCheck))?;
        let groups = self.records_at_rest()?;
        let all = groups.iter().flat_map(|(_, records)| records);
        if all.clone().any(|(name, _)| name[..] == STAMP[..]) {
            self.world.coverage.excuse(Excuse::StampOutsideBackup);
        }
        // Every group has a copy of each table's settings, so the set removes duplicates.
        for (name, record) in BTreeSet::from_iter(all.filter(|(name, _)| is_of_table(name))) {
            if restored.remove(name).flatten().as_ref() != Some(record) {
                return Violation::new("backup", format!("it lacks the last write of {name:?}"));
            }
        }
        match restored.first_key_value() {
            Some((name, _)) => Violation::new("backup", format!("it lacks the deletion of {name:?}")),
            None => Ok(()),
        }
    }
}
