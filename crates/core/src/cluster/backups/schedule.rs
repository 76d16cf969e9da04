//! The schedule of backups: which node begins one that is due, and when one is overdue.
//!
//! The schedule is a setting of each node, and the leader may lack it. So every node that has one gets a *turn*, a
//! delay after which it begins the backup if nobody else has; the cluster group's leader comes first. If two begin at
//! once, the cluster group accepts only the first proposal.

use super::{Backups, JobKind};
use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::cluster::Cluster;

/// The time between two nodes' turns, in milliseconds.
const STAGGER_MS: u64 = 3_000;
/// In a larger cluster, several nodes share a turn.
const POSITIONS_MAX: usize = 10;
/// The pause after a backup could not even begin, in milliseconds.
const BEGIN_AGAIN_AFTER_MS: u64 = 15_000;
/// A backup that is due is overdue once all nodes have had their turn twice.
const GRACE_MS: u64 = 2 * STAGGER_MS * POSITIONS_MAX as u64;

/// One node's part in the schedule.
#[derive(Clone, Copy, Debug, Default)]
pub struct Schedule {
    /// Since when this node has seen a backup due.
    due_since: Option<Time>,
    /// This node begins no backup before this time, because its last attempt could not begin.
    not_before: Time,
    /// When the last backup with retention began, if this node has seen others without it since.
    retention_ms: Option<u64>,
}

impl Schedule {
    /// Notes a backup that has begun. One without retention does not put the next scheduled backup off, since frequent
    /// ones would otherwise keep old backups from ever being deleted.
    pub fn on_backup(&mut self, backups: &Backups, has_retention: bool) {
        let last_ms = backups.last(JobKind::Backup).map_or(0, |(job, _)| job.began_ms);
        self.retention_ms = (!has_retention).then_some(self.retention_ms.unwrap_or(last_ms));
    }

    /// True if the backup that is due every `every_ms` is to begin.
    #[must_use]
    pub fn is_due(&self, backups: &Backups, every_ms: u64, now_ms: u64) -> bool {
        let is_put_off = self.retention_ms.is_some_and(|ms| ms.abs_diff(now_ms) >= every_ms);
        backups.is_due(every_ms, now_ms) || (is_put_off && every_ms > 0 && backups.job.is_none())
    }

    /// True if this node is to begin the backup now.
    pub fn is_turn(&mut self, now: Time, is_due: bool, cluster: &Cluster, me: NodeId, is_leading: bool) -> bool {
        self.due_since = is_due.then(|| self.due_since.unwrap_or(now));
        let before = cluster.members().take_while(|(id, _)| *id != me).count();
        let turn = if is_leading { 0 } else { 1 + before % POSITIONS_MAX };
        let is_turn = |since: Time| now >= since.plus_ms(turn as u64 * STAGGER_MS).max(self.not_before);
        self.due_since.is_some_and(is_turn)
    }

    /// Records that the backup could not begin at this node, which then pauses.
    pub fn on_failure(&mut self, now: Time) {
        self.not_before = now.plus_ms(BEGIN_AGAIN_AFTER_MS);
    }
}

impl Backups {
    /// True if the backup that is due every `every_ms` is overdue. Until there is a good backup, lateness is measured
    /// from this node's start. A running backup gets one more interval to finish. If the last backup has failed, no
    /// lateness is allowed at all.
    #[must_use]
    pub fn is_overdue(&self, every_ms: u64, now_ms: u64, uptime_ms: u64) -> bool {
        let late_ms = match &self.last_good {
            Some((_, began_ms)) => began_ms.abs_diff(now_ms).checked_sub(every_ms),
            None => Some(uptime_ms),
        };
        let is_running = self.job.as_ref().is_some_and(|job| job.kind == JobKind::Backup);
        let has_failed = self.last(JobKind::Backup).is_some_and(|(_, error)| error.is_some());
        let allowed_ms = match (has_failed, is_running) {
            (true, _) => 0,
            (false, true) => every_ms,
            (false, false) => GRACE_MS,
        };
        every_ms > 0 && late_ms.is_some_and(|late_ms| late_ms >= allowed_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Member;
    use crate::cluster::backups::Job;
    use crate::model::bucket::Bucket;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn the_leader_begins_at_once_and_the_others_one_after_another() {
        let cluster = Cluster::found(7, 16, ["n1", "n2", "n3"].map(Member::named).into(), Bucket::initial());
        let first_turn_ms = |me, is_leading| {
            let mut schedule = Schedule::default();
            let mut is_turn = |ms| schedule.is_turn(Time(0).plus_ms(ms), true, &cluster, NodeId(me), is_leading);
            (0..60_000).step_by(1_000).find(|ms| is_turn(*ms))
        };
        let turns = [(3, true), (1, false), (2, false)].map(|(me, is_leading)| first_turn_ms(me, is_leading));
        assert_eq!(turns, [Some(0), Some(3_000), Some(6_000)]);
    }

    fn backup(began_ms: u64) -> Job {
        Job {
            number: 1,
            kind: JobKind::Backup,
            backup: "b".into(),
            began_ms,
            changed_ms: began_ms,
            settings: 0,
            plan: Default::default(),
            tasks: Vec::new(),
            is_published: false,
        }
    }

    #[test]
    fn backups_without_retention_do_not_put_the_scheduled_one_off() {
        let mut schedule = Schedule::default();
        let mut backups = Backups::default();
        let mut due_after = |minute: u64, has_retention| {
            schedule.on_backup(&backups, has_retention);
            backups.ended = vec![(backup(minute * 60_000), None)];
            (minute..).find(|minute| schedule.is_due(&backups, HOUR_MS, minute * 60_000))
        };
        let begun = [(5, true), (30, false), (50, false), (65, true)];
        let due = begun.map(|(minute, has_retention)| due_after(minute, has_retention));
        assert_eq!(due, [65, 65, 65, 125].map(Some));
    }

    #[test]
    fn a_backup_is_overdue_unless_one_is_about_to_begin_or_to_end() {
        let job = backup(0);
        let first_overdue_ms = |backups: &Backups| {
            (0..3 * HOUR_MS)
                .step_by(1_000)
                .find(|ms| backups.is_overdue(HOUR_MS, *ms, *ms))
        };
        let mut backups = Backups::default();
        assert_eq!(first_overdue_ms(&backups), Some(GRACE_MS));
        backups.last_good = Some(("a".into(), 0));
        assert_eq!(first_overdue_ms(&backups), Some(HOUR_MS + GRACE_MS));
        backups.job = Some(job.clone());
        assert_eq!(first_overdue_ms(&backups), Some(2 * HOUR_MS));
        backups.ended.push((job, Some("the target is full".into())));
        assert_eq!(first_overdue_ms(&backups), Some(HOUR_MS));
        assert!(!backups.is_overdue(0, 9 * HOUR_MS, 9 * HOUR_MS));
    }
}
