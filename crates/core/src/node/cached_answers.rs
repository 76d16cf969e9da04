//! Reads whose quorum is the local replica, as with r = 1 or a single node. They pass the
//! [first stages of any read](super::comparisons) and are over, so the driver may ask for them without a step.

use crate::available::coordinator::view::outcome_of;
use crate::available::coordinator::visible_values::{Shown, shown};
use crate::base::id::BucketId;
use crate::base::limits::PARTITION_KEY_BYTES_MAX;
use crate::base::time::{Hlc, Now, Wall};
use crate::model::causality::{LwwRecord, codec};
use crate::model::command::{Command, Options};
use crate::model::outcome::Outcome;
use crate::model::quorum::QuorumSize;
use crate::model::storage::{CachedRecords, Kept};
use crate::node::Node;

impl Node {
    /// Answers a read without a call of `step`, if it needs no peer and `storage` shows its records without waiting.
    /// `None`: make it an `Input::Request`, whose outcome is the same.
    pub fn answer_now(&mut self, now: Now, command: &Command, storage: &mut impl CachedRecords) -> Option<Outcome> {
        if !matches!(command, Command::Get(_) | Command::View(_)) {
            return None;
        }
        self.enter_for_read(now, command.bucket()?, command.options()?)?;
        let (mut question, r) = self.question_of(command)?;
        let route = self.route(&question.key, r).filter(|route| !route.needs_peers)?;
        let local = self.read_locally(&mut question, route, storage)?;
        let outcome = outcome_of(command, &local.agreed, self.site.expiry_wall())?;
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
        self.enter_for_read(now, bucket, options)?;
        let (bucket, key, r) = self.checked_read(bucket, key, &[], options)?;
        let class = bucket.storage;
        let route = self.route(&key, r)?;
        if route.needs_peers || route.is_wide || !self.local_replica.may_show_stored(&key, &self.site) {
            return None;
        }
        let cleared_at = self.local_replica.cleared_at(&key);
        let wall = self.site.expiry_wall();
        let value = match storage.kept(&key, class)? {
            None => None,
            Some(Kept::Decoded(record)) => string_in(record.as_lww()?, cleared_at, wall)?,
            Some(Kept::Encoded(stored)) => {
                let (record, value) = codec::lend_kept(stored)?;
                string_in(&record, cleared_at, wall)?.and(Some(value))
            }
        };
        self.site.stats.requests += 1;
        Some(value)
    }

    /// Tells `storage` which keys the next commands will probably name. It finds many records together faster than one
    /// by one.
    pub fn look_ahead<'a>(&self, bucket: BucketId, keys: impl Iterator<Item = &'a [u8]>, storage: &impl CachedRecords) {
        // Other commands are prefetched at the end of their burst.
        if !self.may_need_no_peer(bucket, None) {
            return;
        }
        let Some(bucket) = self.site.catalog.bucket(bucket) else {
            return;
        };
        let legal = keys.filter(|key| key.len() <= PARTITION_KEY_BYTES_MAX);
        let names: Vec<_> = legal.map(|key| self.site.record_key(bucket, key, &[])).collect();
        storage.look_ahead(&names);
    }

    #[inline]
    fn enter_for_read(&mut self, now: Now, bucket: BucketId, options: &Options) -> Option<()> {
        // After a jump of the wall clock, `Node::step` must check the clock's health before any key expires by it.
        if !self.may_need_no_peer(bucket, options.read) || self.site.has_jumped(now) {
            return None;
        }
        if self.quotas.limits_requests_of(bucket) {
            return None;
        }
        self.notice_stall(now.time);
        self.site.now = now;
        Some(())
    }

    /// A quick guess, which saves routing the reads that will wait for the end of the burst in any case.
    #[inline]
    fn may_need_no_peer(&self, bucket: BucketId, r: Option<QuorumSize>) -> bool {
        if self.site.routing.members().len() <= 1 || self.ring().has_lone_replica(bucket) {
            return true;
        }
        let r = r.or_else(|| Some(self.site.catalog.bucket(bucket)?.r));
        matches!(r, Some(QuorumSize::One | QuorumSize::LocalOne | QuorumSize::Count(1)))
    }
}

/// The string that a record shows; `None` if it is a hash, a set or a counter.
fn string_in(record: &LwwRecord, cleared_at: Hlc, wall: Wall) -> Option<Option<&[u8]>> {
    match shown(record, cleared_at, wall) {
        _ if record.is_counter() => None,
        Shown::Nothing => Some(None),
        Shown::Value(value) => Some(Some(&value.data[..])),
        Shown::Collection => None,
    }
}
