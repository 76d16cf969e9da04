//! Watchers and backups, which read the same change feed of a consistent bucket.

use torc_core::base::id::GroupId;
use torc_core::cluster;
use torc_core::model::bucket::Bucket;
use torc_txn::feed::{BackupPoint, Call, Position, Refusal, Watcher};
use torc_txn::slots::SLOTS;

use crate::scenarios::fixture::Fixture;
use crate::scenarios::full_disks::call;
use crate::scenarios::split_bucket::STRONG;

const KEPT_MS: u64 = 3_600_000;

/// A backup turns the feed on, and a value comes and goes before the first watch. No watcher gets it, and the watch
/// misses no later change. In the second bucket, both also outlast splits, which move the slot of `foo` each time.
pub(crate) fn a_backup_lets_watchers_read_no_more_than_before(seed: u64) {
    let whole = Fixture::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"));
    watch_after_a_backup(whole, |_, _| {});
    watch_after_a_backup(Fixture::with_split_bucket(seed, 3), |fixture, first| {
        let groups = fixture.leaders();
        let group = groups.last().map_or(GroupId::of(STRONG), |(_, view)| view.id);
        fixture.decide(|_| cluster::Command::Split { group, first });
        fixture.until(|fixture| fixture.leaders().len() > groups.len() && fixture.cluster().splits().count() == 0);
    });
}

fn watch_after_a_backup(mut fixture: Fixture, split_at: impl Fn(&mut Fixture, u16)) {
    let revision_of = |fixture: &mut Fixture, mark: Call| {
        let point = BackupPoint::of(&call(fixture, 0, mark.job()));
        point.expect("the feed is on").revision
    };
    let saved = revision_of(&mut fixture, Call::Mark { kept_ms: KEPT_MS });
    split_at(&mut fixture, SLOTS / 2);
    fixture.run_line(1, "SET foo secret");
    fixture.run_line(1, "DEL foo");
    let opened = revision_of(&mut fixture, Call::Watch { kept_ms: KEPT_MS });
    split_at(&mut fixture, SLOTS / 8 * 5);
    fixture.run_line(1, "SET foo public");

    let mut changes_after = |revision| {
        let mut watcher = Watcher::after(revision);
        let mut changes = 0;
        while !watcher.is_current() {
            let commits = watcher.on_replies(&call(&mut fixture, 2, watcher.job()))?;
            changes += commits.iter().map(|commit| commit.changes.len()).sum::<usize>();
        }
        Ok::<_, Refusal>(changes)
    };
    assert_eq!(changes_after(opened), Ok(1));
    for revision in 0..opened {
        let seen = changes_after(revision);
        assert!(
            matches!(seen, Ok(1) | Err(Refusal::TooOld { .. })),
            "after {revision}: {seen:?}"
        );
    }
    let replies = call(&mut fixture, 0, Call::Read(Position::after(saved)).job());
    assert_eq!(Refusal::check(&replies), Ok(()), "the next backup finds all changes");
}
