//! Full disks, and the change feed of a consistent bucket: the recent writes that it keeps for watchers and backups.

use torc_core::base::id::BucketId;
use torc_core::gossip::member::Usage;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::storage::DiskSpace;
use torc_redis::RedisJob;
use torc_txn::feed::{self, BackupPoint, Refusal, Watcher};
use torc_txn::{Job, Replies};

use crate::scenarios::fixture::Fixture;

const STRONG: BucketId = BucketId(1);

/// The feed outlasts one full disk at a time, also while another node is down, and memory buckets that are too large.
/// It is dropped when all disks are full, and its reader is told.
pub(crate) fn disks_fill_in_turn_and_then_together(seed: u64) {
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"));
    let mark = BackupPoint::of(&call(&mut fixture, 0, feed::Call::Watch { kept_ms: 3_600_000 }.job()))
        .expect("the feed is on");
    call(&mut fixture, 0, Job::of(&[b"INCR".as_slice(), b"n"]));
    let commits = |fixture: &mut Fixture, host| {
        let mut watcher = Watcher::after(mark.revision);
        let replies = call(fixture, host, watcher.job());
        watcher.on_replies(&replies).map(|commits| commits.len())
    };
    for host in [0, 1, 2, 0, 1, 2] {
        fill(&mut fixture, &[host], 6_000);
        assert_eq!(commits(&mut fixture, host), Ok(1), "host {host} alone is full");
    }

    fixture.kill(2);
    for host in [0, 1] {
        fill(&mut fixture, &[host], 6_000);
        assert_eq!(
            commits(&mut fixture, host),
            Ok(1),
            "host {host} is full, and another is down"
        );
    }
    fixture.start(2);

    report_free_bytes(&mut fixture, 1 << 40);
    fill(&mut fixture, &[0, 1, 2], 8_000);
    assert_eq!(commits(&mut fixture, 0), Ok(1), "only memory is short");

    report_free_bytes(&mut fixture, 0);
    fixture.pass_ms(8_000);
    assert!(matches!(commits(&mut fixture, 0), Err(Refusal::TooOld { .. })));
}

/// Makes exactly these hosts refuse to add data, and lets `for_ms` pass.
fn fill(fixture: &mut Fixture, full: &[usize], for_ms: u64) {
    for host in 0..3 {
        fixture.world.hosts[host].disk.space = if full.contains(&host) {
            DiskSpace::Scarce
        } else {
            DiskSpace::Enough
        };
        if fixture.world.hosts[host].node.is_some() {
            fixture.world.tell_health(host);
        }
    }
    fixture.pass_ms(for_ms);
}

fn report_free_bytes(fixture: &mut Fixture, free_bytes: u64) {
    for node in fixture.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
        node.set_usage(Usage {
            free_bytes,
            ..Usage::default()
        });
    }
}

#[track_caller]
pub(super) fn call(fixture: &mut Fixture, host: usize, job: Job) -> Replies {
    let call = Call {
        bucket: STRONG,
        job,
        wait_ms: 0,
        options: Options::default(),
    };
    let request = fixture.world.request(host, Command::Call(call)).expect("the host runs");
    fixture.until(|fixture| fixture.outcomes.contains_key(&request));
    match fixture.outcomes.remove(&request) {
        Some(Outcome::Replies(replies, _)) => replies,
        other => panic!("a call gave {other:?}"),
    }
}
