//! The revision clock: chooses the *base revision* of a consistent bucket whose name may have been used before, above
//! all revisions of the earlier buckets. Clients keep revisions as fencing tokens, ETags and positions of watches.
//!
//! The cluster keeps nothing of a dropped bucket, and a lost cluster can't be asked. So the base comes from a hybrid
//! logical clock that runs faster than buckets are written. Restores, rescues and loads make revisions jump past it.
//! The cluster state shows these jumps while their bucket exists, and each node sets its clock forward by them.

use crate::base::time::Wall;
use crate::cluster::{BucketHistory, Cluster, NameUse};
use crate::model::bucket::{Bucket, Mode};

/// The clock starts with the year 2025.
const START_MS: u64 = 1_735_689_600_000;
/// The clock outruns a bucket that takes up to a million writes a second over its whole life.
const REVISIONS_PER_MS: u64 = 1_000;
/// The most that the date adds, so that no wrong one makes revisions inexact as Lua and JavaScript numbers.
const BY_DATE_MAX: u64 = 1 << 52;
/// Each new bucket advances the clock by this, which is over an hour. So nodes need not agree on the date.
const BUCKET_STEP: u64 = 1 << 32;
/// No clock gets this far, so a peer that reports more is wrong.
const READING_MAX: u64 = 1 << 53;

/// What one node has seen of its cluster's revisions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RevisionClock {
    /// How far the clock was set forward.
    pub lead: u64,
    /// The highest revision at which a group has begun. The clock stays above it when the date goes back.
    pub highest: u64,
}

impl RevisionClock {
    /// Sets the clock forward to the revisions at which the current groups have begun. Returns true if it has changed.
    pub fn on_cluster(&mut self, cluster: &Cluster, now: Wall) -> bool {
        let mut highest = 0;
        for (group, descriptor) in &cluster.descriptors {
            if let Some((bucket, _)) = cluster.bucket_of(*group).and_then(|id| cluster.buckets.get(&id)) {
                highest = highest.max(bucket.base_revision() + descriptor.revision_min());
            }
        }
        let before = *self;
        self.highest = self.highest.max(highest);
        self.lead = self.lead.max(highest.saturating_sub(without_lead(cluster, now)));
        *self != before
    }

    /// Sets the clock forward to another node's [`reading`](Self::reading).
    pub fn on_reading(&mut self, reading: u64) {
        if reading <= READING_MAX {
            self.highest = self.highest.max(reading);
        }
    }

    /// The highest revision that a bucket which this node has seen can have reached.
    #[must_use]
    pub fn reading(mut self, cluster: &Cluster, now: Wall) -> u64 {
        self.on_cluster(cluster, now);
        without_lead(cluster, now).saturating_add(self.lead).max(self.highest)
    }

    /// Raises the base revision of a bucket that is about to be created, unless its name is proven new.
    pub fn stamp(self, bucket: &mut Bucket, names: &BucketHistory, cluster: &Cluster, now: Wall) {
        let name = &bucket.name;
        let is_first = names.use_of(name, cluster) == NameUse::Never || cluster.unused_named(name).is_some();
        if bucket.mode == Mode::Consistent && !is_first {
            let base = self.base_for(bucket, cluster, now).max(bucket.base_revision());
            bucket.set_base_revision(base);
        }
    }

    /// The base revision with which a new bucket begins above all revisions that the cluster has given out.
    #[must_use]
    pub fn base_for(self, bucket: &Bucket, cluster: &Cluster, now: Wall) -> u64 {
        let base = self.reading(cluster, now).saturating_add(BUCKET_STEP);
        // In a rescued cluster the founding of the first group adds a jump, which would pile up from bucket to bucket.
        match bucket.groups {
            0 => base.saturating_sub(cluster.revision_min_of_next_bucket()),
            _ => base,
        }
    }

    /// The highest revision that a bucket can have reached by `now`, if it was at `revision` on the date `then`.
    #[must_use]
    pub fn extrapolate(revision: u64, then: Wall, now: Wall) -> u64 {
        revision.saturating_add(by_date(now).saturating_sub(by_date(then)))
    }
}

fn without_lead(cluster: &Cluster, now: Wall) -> u64 {
    by_date(now).saturating_add(u64::from(cluster.last_bucket) * BUCKET_STEP)
}

fn by_date(date: Wall) -> u64 {
    let elapsed_ms = date.0.saturating_sub(START_MS);
    elapsed_ms.saturating_mul(REVISIONS_PER_MS).min(BY_DATE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::features;
    use crate::base::id::{BucketId, GroupId, NodeId};
    use crate::base::random::Random;
    use crate::cluster::ring::Wanted;
    use crate::cluster::{Command, Member};
    use crate::raft::MemberId;

    const DAY_MS: u64 = 86_400_000;
    const NODE: NodeId = NodeId(1);

    /// A cluster, and what its node remembers.
    struct Fixture {
        cluster: Cluster,
        names: BucketHistory,
        clock: RevisionClock,
        now: Wall,
    }

    impl Fixture {
        fn new() -> Self {
            Self::with_features(features::ALL)
        }

        fn with_features(features: u64) -> Self {
            let member = Member {
                features,
                ..Member::named("n1")
            };
            let cluster = Cluster::found(1, 1, vec![member], Bucket::initial());
            Self {
                names: BucketHistory::of_joiner(&cluster),
                cluster,
                clock: RevisionClock::default(),
                now: Wall(START_MS + 700 * DAY_MS),
            }
        }

        fn apply(&mut self, command: Command) {
            self.cluster.apply(self.cluster.epoch() + 1, command).unwrap();
            self.names.on_cluster(&self.cluster);
            self.clock.on_cluster(&self.cluster, self.now);
        }

        fn bucket(&self) -> &Bucket {
            self.cluster.bucket_named("k8s").unwrap()
        }

        /// Returns the revision above which the bucket begins.
        fn create(&mut self) -> u64 {
            let mut bucket = Bucket::etcd(BucketId(0), "k8s");
            self.clock.stamp(&mut bucket, &self.names, &self.cluster, self.now);
            self.apply(self.cluster.to_create(bucket, Wanted::Copies(1)));
            self.found()
        }

        /// Founds or rescues the bucket's group, and returns the revision above which it goes on.
        fn found(&mut self) -> u64 {
            let group = GroupId::of(self.bucket().id);
            let after = self.cluster.descriptor(group).map_or(0, |before| before.era);
            let voters = vec![MemberId { node: NODE, number: 1 }];
            self.apply(Command::Found { group, after, voters });
            self.bucket().base_revision() + self.cluster.descriptor(group).unwrap().revision_min()
        }

        fn drop_bucket(&mut self) {
            self.apply(Command::Drop(self.bucket().id));
        }
    }

    #[test]
    fn a_name_begins_at_zero_once_and_then_rises_over_rescues_and_wrong_dates() {
        for seed in 0..50 {
            let mut fixture = Fixture::new();
            let mut random = Random::new(seed);
            let mut last = fixture.create();
            assert_eq!(last, 0);
            for _ in 0..20 {
                for _ in 0..random.below(3) {
                    last = fixture.found();
                }
                last += random.below(BUCKET_STEP);
                fixture.drop_bucket();
                match random.below(4) {
                    0 => fixture.now = Wall(random.below(2 * START_MS)),
                    1 => fixture.cluster = fixture.cluster.rescued(NODE, &[]),
                    _ => {}
                }
                let first = fixture.create();
                assert!(first > last, "seed {seed}: {first} after {last}");
                last = first;
            }
        }
    }

    #[test]
    fn a_node_that_saw_nothing_and_whose_date_is_behind_begins_above_a_year_of_writes() {
        let mut fixture = Fixture::new();
        let mut first = fixture.create();
        for _ in 0..3 {
            let last = first + 365 * DAY_MS * REVISIONS_PER_MS;
            fixture.drop_bucket();
            fixture.now.0 += 365 * DAY_MS - 3_600_000;
            fixture.names = BucketHistory::of_joiner(&fixture.cluster);
            fixture.clock = RevisionClock::default();
            first = fixture.create();
            assert!(first > last, "{first} after {last}");
        }
    }

    #[test]
    fn a_node_that_has_missed_a_rescue_begins_above_it_after_the_reading_of_one_that_has_not() {
        let mut fixture = Fixture::new();
        fixture.create();
        fixture.drop_bucket();
        fixture.create();
        let last = fixture.found();
        fixture.drop_bucket();
        let reading = std::mem::take(&mut fixture.clock).reading(&fixture.cluster, fixture.now);
        fixture.clock.on_reading(reading);
        fixture.clock.on_reading(READING_MAX + 1);
        assert!((last + 1..last + 3 * BUCKET_STEP).contains(&fixture.create()));
    }

    #[test]
    fn revisions_stay_exact_as_floats_however_late_the_date_of_a_rescued_cluster_is() {
        let mut fixture = Fixture::new();
        fixture.cluster = fixture.cluster.rescued(NODE, &[]);
        fixture.now = Wall(u64::MAX);
        for _ in 0..1_000 {
            assert!(fixture.create() < 1 << 53);
            fixture.drop_bucket();
        }
    }

    #[test]
    fn the_groups_of_a_split_bucket_cast_no_doubt_on_a_new_name() {
        let mut fixture = Fixture::new();
        let split = Bucket {
            groups: 2,
            ..Bucket::consistent(BucketId(0), "split")
        };
        fixture.apply(fixture.cluster.to_create(split, Wanted::Copies(1)));
        assert_eq!(fixture.cluster.slot_groups.len(), 2);
        assert_eq!(fixture.create(), 0);
    }
}
