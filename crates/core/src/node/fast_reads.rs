//! Single-replica fast path for reads: answered synchronously from records that the store has *cached* (in memory),
//! without an operation or a message. Anything else (other replicas, a commit in flight, a record to fetch, an invalid
//! command) takes the normal path, which gives the same answer.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::coordinator::alone::ALONE;
use crate::available::coordinator::visible_values::{Shown, found, shown};
use crate::available::replica::LocalReplica;
use crate::base::id::BucketId;
use crate::base::limits::{GATHER_BYTES_MAX, PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX};
use crate::base::time::{Hlc, Now, Wall};
use crate::model::bucket::{Bucket, Mode};
use crate::model::causality::{LwwRecord, codec};
use crate::model::command::{Command, Get, Options, Target, ViewKey};
use crate::model::key::RecordKey;
use crate::model::keyspace::{Gathered, Want, records_wanted, view};
use crate::model::outcome::Outcome;
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::{CachedRecords, Kept};
use crate::node::Node;
use crate::site::Site;

impl Node {
    /// Answers a read without a call of `step`, if this node alone holds what it asks for, and `storage` has it at
    /// hand. `None`: make it an `Input::Request`, whose outcome is the same.
    pub fn answer_now(&mut self, now: Now, command: &Command, storage: &mut impl CachedRecords) -> Option<Outcome> {
        // After a jump of the wall clock, `Node::step` must check the clock's health before any key expires by it.
        if self.site.has_jumped(now) || self.doubts_ring_until.is_some() {
            return None;
        }
        self.site.now = now;
        let outcome = match command {
            Command::Get(command) => get(command, &self.local_replica, &self.site, storage),
            Command::View(command) => fields(command, &self.local_replica, &self.site, storage),
            Command::Put(_)
            | Command::Update(_)
            | Command::List(_)
            | Command::Keys(_)
            | Command::Clear(_)
            | Command::Batch(_)
            | Command::Call(_)
            | Command::Inspect(_)
            | Command::Import(_) => None,
        }?;
        self.site.stats.requests += 1;
        Some(outcome)
    }

    /// The value of a string without a copy of it, as [`Self::answer_now`] would find it: `Some(None)` if there is
    /// none.
    pub fn string_now<'a>(
        &mut self,
        now: Now,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        storage: &'a mut impl CachedRecords,
    ) -> Option<Option<&'a [u8]>> {
        if self.site.has_jumped(now) || self.doubts_ring_until.is_some() {
            return None;
        }
        self.site.now = now;
        let value = string(bucket, key, options, &self.local_replica, &self.site, storage)?;
        self.site.stats.requests += 1;
        Some(value)
    }

    /// Tells `storage` which keys the next commands will probably name. It finds many records together faster than one
    /// by one.
    pub fn look_ahead<'a>(&self, bucket: BucketId, keys: impl Iterator<Item = &'a [u8]>, storage: &impl CachedRecords) {
        // Other commands are prefetched at the end of their burst.
        if !may_be_alone(bucket, &self.site) {
            return;
        }
        let Some(bucket) = self.site.catalog.bucket(bucket) else {
            return;
        };
        let legal = keys.filter(|key| key.len() <= PARTITION_KEY_BYTES_MAX);
        let names: Vec<_> = legal.map(|key| self.site.record_key(bucket, key, &[])).collect();
        storage.look_ahead(&names);
    }
}

/// The value of a string, borrowed from where it lies: `Some(None)` if there is none, and `None` if the normal path is
/// needed.
fn string<'a>(
    bucket: BucketId,
    key: &[u8],
    options: &Options,
    local_replica: &LocalReplica,
    site: &Site,
    storage: &'a mut impl CachedRecords,
) -> Option<Option<&'a [u8]>> {
    let (bucket, key) = alone(bucket, key, &[], options.read, |bucket| bucket.r, site)?;
    if !local_replica.may_show_stored(&key, site) {
        return None;
    }
    let cleared_at = local_replica.cleared_at(&key);
    let wall = site.expiry_wall();
    match storage.kept(&key, bucket.storage)? {
        None => Some(None),
        Some(Kept::Decoded(record)) => string_in(record.as_lww()?, cleared_at, wall),
        Some(Kept::Encoded(stored)) => {
            let (record, value) = codec::lend_kept(stored)?;
            Some(string_in(&record, cleared_at, wall)?.and(Some(value)))
        }
    }
}

/// The string that a record shows; `None` if it is a hash, a set or a counter.
fn string_in(record: &LwwRecord, cleared_at: Hlc, wall: Wall) -> Option<Option<&[u8]>> {
    match shown(record, cleared_at, wall) {
        _ if !record.shares.is_empty() => None,
        Shown::Nothing => Some(None),
        Shown::Value(value) => Some(Some(&value.data[..])),
        Shown::Collection => None,
    }
}

/// Answers a get; `None` if the normal path is needed.
fn get(command: &Get, local_replica: &LocalReplica, site: &Site, storage: &mut impl CachedRecords) -> Option<Outcome> {
    let (bucket, key) = alone_at(&command.target, command.options.read, |bucket| bucket.r, site)?;
    let record = local_replica.at_hand(&key, bucket, site, storage)?;
    let cleared_at = local_replica.cleared_at(&key);
    let found = found(record.map(AsRef::as_ref), cleared_at, site.expiry_wall(), ALONE);
    Some(Outcome::Found(Box::new(found)))
}

/// Answers a view of named fields; `None` if the normal path is needed.
fn fields(
    command: &ViewKey,
    local_replica: &LocalReplica,
    site: &Site,
    storage: &mut impl CachedRecords,
) -> Option<Outcome> {
    let Want::Fields(_) = &command.want else { return None };
    let (bucket, head) = alone_at(&command.target, command.options.read, |bucket| bucket.r, site)?;
    if !bucket.conflict.is_lww() {
        return None;
    }
    let ReadWant::Records { keys, .. } = records_wanted(&head, &command.want) else {
        return None;
    };
    let mut gathered = Gathered {
        partition_cleared_at: local_replica.cleared_at(&head),
        ..Gathered::default()
    };
    let mut records: SmallVec<[_; 4]> = SmallVec::new();
    let mut bytes = 0;
    for key in &keys {
        let record = local_replica.at_hand(key, bucket, site, storage)?.cloned();
        bytes += record.as_ref().map_or(0, |record| record.weight());
        records.push(record);
    }
    // A view of too many bytes is refused, and that is left to the normal path.
    if bytes > GATHER_BYTES_MAX {
        return None;
    }
    for (key, record) in keys.iter().zip(records) {
        if let Some(record) = record {
            gathered.absorb(key, &record);
        }
    }
    let seen = view(&gathered, &command.want, site.expiry_wall());
    Some(Outcome::View(Box::new(seen), ALONE))
}

/// Like [`alone`], with bucket, key and sort key taken from `target`.
fn alone_at<'a>(
    target: &Target,
    asked: Option<QuorumSize>,
    of_bucket: fn(&Bucket) -> QuorumSize,
    site: &'a Site,
) -> Option<(&'a Arc<Bucket>, RecordKey)> {
    alone(target.bucket, &target.key, &target.sort, asked, of_bucket, site)
}

/// The bucket and name of a target whose one replica is this node and whose quorum it meets by itself.
fn alone<'a>(
    bucket: BucketId,
    key: &[u8],
    sort: &[u8],
    asked: Option<QuorumSize>,
    of_bucket: fn(&Bucket) -> QuorumSize,
    site: &'a Site,
) -> Option<(&'a Arc<Bucket>, RecordKey)> {
    // This saves hashing the key where no read is answered alone.
    if !may_be_alone(bucket, site) {
        return None;
    }
    let (bucket, key) = checked_key(bucket, key, sort, site)?;
    is_alone(&key, asked.unwrap_or_else(|| of_bucket(bucket)), site).then_some((bucket, key))
}

/// False if no partition of the bucket has a single replica.
#[inline]
pub(super) fn may_be_alone(bucket: BucketId, site: &Site) -> bool {
    site.routing.members().len() <= 1 || site.routing.ring().has_lone_replica(bucket)
}

/// The bucket and name of a valid target in an available bucket.
#[inline]
pub(super) fn checked_key<'a>(
    bucket: BucketId,
    key: &[u8],
    sort: &[u8],
    site: &'a Site,
) -> Option<(&'a Arc<Bucket>, RecordKey)> {
    let bucket = site.catalog.bucket(bucket)?;
    let is_legal = bucket.mode == Mode::Available
        && (1..=PARTITION_KEY_BYTES_MAX).contains(&key.len())
        && sort.len() <= SORT_KEY_BYTES_MAX;
    is_legal.then(|| (bucket, site.record_key(bucket, key, sort)))
}

/// True if this node is the record's one replica, and so meets a quorum of this size by itself.
#[inline]
pub(super) fn is_alone(key: &RecordKey, size: QuorumSize, site: &Site) -> bool {
    let only = site.routing.only_replica(site.routing.place_of(key));
    only.is_some_and(|only| only.node == site.id && size.is_met_by(only))
}
