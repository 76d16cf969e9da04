//! Scenarios of buckets that are made read-only while clients write.

use torc_core::base::id::BucketId;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, Conflict, WriteFence};
use torc_core::model::outcome::{Cause, Failure, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::orders::{Awaited, Closing, NotClosed};
use torc_core::protocol::work::Work;
use torc_redis::Reply;
use torc_txn::feed;

use crate::scenarios::fixture::{BUCKET, Fixture, goal, id};
use crate::scenarios::split_bucket::NODES;
use crate::setup::releases::ReleasePlan;
use crate::workloads::orders::{Progress, Running};

const CLOSED: WriteFence = WriteFence(3);
const OPENED: WriteFence = WriteFence(4);

impl Fixture {
    fn set_fence(&mut self, fence: WriteFence) {
        let (bucket, _) = self.cluster().buckets().next().expect("there is one");
        let bucket = Bucket {
            fence,
            ..bucket.clone()
        };
        let command = self.cluster().to_adjust(bucket, Wanted::Copies(3));
        self.decide(|_| command);
    }

    fn split_in_two(&mut self) {
        self.ask_for_groups(2);
        self.until(|fixture| fixture.group_count() == 2);
        self.pass_ms(2_000);
    }

    /// `None` if the order has not ended within so many milliseconds.
    fn close_within(&mut self, ms: u64, order: &mut Running<Closing>) -> Option<Result<(), NotClosed>> {
        (0..ms).find_map(|_| {
            self.pass_ms(1);
            match order.poll(&mut self.world) {
                Progress::Reported(result) => Some(result),
                Progress::Waiting | Progress::Died => None,
            }
        })
    }
}

/// A consistent bucket is closed under load, and no node hears of that from the cluster group. By the seed it is
/// whole, or is split before or afterwards. Then its leaders change.
pub(crate) fn a_node_that_has_not_heard_takes_no_write(seed: u64) {
    let mut fixture = Fixture::with_default_bucket(seed);
    fixture.run_line(0, "MSET a 0 b 0");
    if seed % 3 == 1 {
        fixture.split_in_two();
    }
    let mut closing = None;
    for number in 1..40 {
        fixture.send_line(number % NODES, &format!("MSET a {number} b {number}"));
        if number == 20 {
            closing = Some(fixture.send_job(0, feed::Call::Close(CLOSED).job()));
        }
        fixture.pass_ms(1);
    }
    let closing = closing.expect("it was sent");
    fixture.until(|fixture| fixture.outcomes.contains_key(&closing));
    let outcome = &fixture.outcomes[&closing];
    assert!(matches!(outcome, Outcome::Replies(replies, _) if feed::Refusal::check(replies).is_ok()));
    let last = fixture.run_line(0, "MGET a b");
    if seed % 3 == 2 {
        fixture.split_in_two();
    }
    for (leader, _) in fixture.leaders() {
        fixture.kill(leader);
        fixture.start(leader);
        fixture.pass_ms(5_000);
    }
    for (host, line) in ["SET a x", "SET b x", "MSET a x b x", "FLUSHDB"]
        .into_iter()
        .enumerate()
    {
        let reply = fixture.run_line(host, line);
        assert!(
            matches!(&reply, Reply::Error(text) if text.starts_with(b"READONLY")),
            "{line}: {reply:?}"
        );
    }
    assert_eq!(fixture.run_line(1, "MGET a b"), last);
    // A late copy of the call does not undo the opening.
    fixture.set_fence(OPENED);
    fixture.send_job(0, feed::Call::Close(CLOSED).job());
    fixture.pass_ms(1_000);
    assert_eq!(fixture.run_line(2, "MSET a x b x"), Reply::OK);
}

/// By the seed, a replica is down, or a hint waits for it, or a write to it is under way.
pub(crate) fn an_available_bucket_is_closed_once_its_replicas_have_all_writes(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Siblings);
    let mut fixture = Fixture::with_setup(seed, NODES, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    let fallbacks = [3, 4];
    fixture.move_to(&[0, 1, 2]);
    fixture.decide(goal(&[0, 1, 2], &fallbacks));
    fixture.come_to_rest();
    let [coordinator, late, asker] = [0, 2, 4];
    let new_order = |fixture: &Fixture| Running::new(asker, Closing::new(fixture.bucket, CLOSED), &fixture.world);
    if seed % 3 == 2 {
        fixture.world.network.cut(coordinator, late);
        let write = fixture.to_write(Some("last"), QuorumSize::All);
        let write = fixture.world.request(coordinator, write).expect("the host runs");
        fixture.pass_ms(5);
        fixture.set_fence(CLOSED);
        let result = fixture.close_within(400, &mut new_order(&fixture));
        assert!(result.is_none() || fixture.outcomes.contains_key(&write));
        fixture.world.network.repair(coordinator, late);
        fixture.until(|fixture| fixture.outcomes.contains_key(&write));
    } else {
        let has_hint = seed % 3 == 1;
        fallbacks
            .into_iter()
            .for_each(|host| fixture.world.pause_work(host, Work::Hints, true));
        fixture.kill(late);
        fixture.pass_ms(5_000);
        if has_hint {
            fixture.is_strict = false;
            fixture.put(coordinator, "last", QuorumSize::Count(3), &[]);
            fixture.start(late);
            fixture.pass_ms(3_000);
        }
        fixture.set_fence(CLOSED);
        let Some(Err(NotClosed::Awaits(awaited))) = fixture.close_within(20_000, &mut new_order(&fixture)) else {
            panic!("the order names nobody");
        };
        if has_hint {
            assert!(awaited.iter().all(|(_, what)| *what == Awaited::Hints), "{awaited:?}");
        } else {
            assert_eq!(awaited, [(id(late), Awaited::Answer)]);
            fixture.start(late);
        }
        fallbacks
            .into_iter()
            .for_each(|host| fixture.world.pause_work(host, Work::Hints, false));
    }
    assert_eq!(fixture.close_within(20_000, &mut new_order(&fixture)), Some(Ok(())));
    assert!(seed % 3 != 1 || fixture.holds(late));
    for host in 0..NODES {
        let outcome = fixture.outcome_of(host, fixture.to_write(Some("refused"), QuorumSize::One));
        assert_eq!(outcome, Outcome::Failed(Failure::refused(Cause::ReadOnly)));
    }
}
