//! The cluster's part in [following](torc_txn::follow): it creates a hidden *copy* beside the bucket that has a name,
//! and later gives the copy that name. A name has one copy and one retired bucket at most.

use torc_txn::follow::{Found, NewCopy, Publication, Step};

use crate::base::id::BucketId;
use crate::base::limits::{GROUPS_MAX, VALUE_BYTES_MAX_MAX};
use crate::cluster::ring::Wanted;
use crate::cluster::{Answer, Cluster, Command, Flaw, Refusal};
use crate::model::bucket::{Api, Bucket, Conflict, Mode, Standing, TABLES_BUCKET, WriteFence};

impl Cluster {
    /// The bucket of this name that is a copy, or is retired.
    pub(super) fn bucket_in(&self, standing: Standing, name: &str) -> Option<&Bucket> {
        let mut buckets = self.buckets().map(|(bucket, _)| bucket);
        buckets.find(|bucket| bucket.standing == standing && *bucket.name == *name)
    }

    /// The buckets of a name, for a follower. A database that was never used has none.
    #[must_use]
    pub fn find(&self, name: &str) -> Found {
        let named = self.bucket_named(name);
        let saved = |bucket: &Bucket| Some(bucket.to_saved(self.wanted_by(bucket.id)?));
        Found {
            cluster: self.id,
            named: named.map(|bucket| bucket.id.0),
            settings: named.and_then(saved).unwrap_or_default(),
            fence: named.map_or_default(|bucket| bucket.fence),
            copy: self.bucket_in(Standing::Copy, name).map(|bucket| bucket.id.0),
        }
    }

    /// The command for a follower's step; `None` if nothing is left to do. It may have to place all partitions.
    ///
    /// # Errors
    /// `Unknown` if the name has other buckets than the step expects.
    pub fn to_take(&self, name: &str, step: &Step) -> Result<Option<Command>, Refusal> {
        let found = self.find(name);
        match step {
            Step::Create(_) if found.copy.is_some() => Ok(None),
            Step::Create(new) if found.named == new.named => self.to_create_copy(name, new).map(Some),
            Step::Publish(publication) if found.named == Some(publication.copy) => Ok(None),
            Step::Publish(publication) if self.may_publish(name, &found, publication) => Ok(Some(Command::Publish {
                expected: self.epoch,
                copy: BucketId(publication.copy),
                keeps_replaced: publication.keeps_replaced,
            })),
            Step::Create(_) | Step::Publish(_) => Err(Refusal::Unknown),
            Step::Discard(copy) => Ok((found.copy == Some(*copy)).then_some(Command::Discard(BucketId(*copy)))),
            Step::EndConversion => Ok(self.unconfirmed_conversion(name).and_then(|_| {
                let mut bucket = self.bucket_named(name)?.clone();
                bucket.fence = bucket.fence.next(false, 0);
                Some(self.to_adjust(bucket.clone(), self.wanted_by(bucket.id)?.clone()))
            })),
            Step::Find | Step::Call { .. } => Ok(None),
        }
    }

    /// The available bucket that this name's bucket has replaced, as long as nobody has opened that. Until all members
    /// know the retired bucket's fence, some may still read it.
    #[must_use]
    pub fn unconfirmed_conversion(&self, name: &str) -> Option<&Bucket> {
        let fence = self.bucket_named(name)?.fence;
        (self.bucket_in(Standing::Retired, name))
            .filter(|retired| retired.mode == Mode::Available && retired.fence == fence)
    }

    fn may_publish(&self, name: &str, found: &Found, publication: &Publication) -> bool {
        let is_available = self.bucket_named(name).is_some_and(|old| old.mode == Mode::Available);
        let is_unchanged = found.fence.is_closed() && found.fence == publication.fence && publication.keeps_replaced;
        (found.copy, found.named) == (Some(publication.copy), publication.replaced) && (!is_available || is_unchanged)
    }

    /// The copy has the settings of its source, and the replication of the bucket that it will replace, if any.
    fn to_create_copy(&self, name: &str, new: &NewCopy) -> Result<Command, Refusal> {
        let (source, _) = Bucket::from_saved(&new.settings).ok_or(Refusal::Invalid)?;
        let named = self.bucket_named(name);
        if source.api != Api::Keys || *source.name == *TABLES_BUCKET || name == TABLES_BUCKET {
            return Err(Flaw::NoCopy.into());
        } else if source.conflict == Conflict::Siblings {
            return Err(Flaw::HasSiblings.into());
        } else if new.is_conversion && self.bucket_in(Standing::Retired, name).is_some() {
            return Err(Flaw::HasRetired.into());
        }
        let mut copy = match source.mode {
            Mode::Consistent => source.clone(),
            // The copy gets the source's limits only when it is published, since a merged value may exceed them.
            Mode::Available => Bucket {
                value_bytes_max: VALUE_BYTES_MAX_MAX,
                ..Bucket::consistent(source.id, name)
            },
        };
        copy.name = name.into();
        copy.standing = Standing::Copy;
        copy.is_hidden = false;
        // A source of one group may send strays, which only a copy of one group takes.
        copy.groups = if new.groups > 1 {
            new.groups.min(GROUPS_MAX)
        } else {
            copy.groups.min(1)
        };
        copy.let_split();
        copy.set_base_revision(new.revision.max(1));
        let wanted = named.and_then(|named| self.wanted_by(named.id)).cloned();
        Ok(self.to_create(copy, wanted.unwrap_or(Wanted::Copies(source.n))))
    }

    pub(super) fn publish_copy(&mut self, id: BucketId, keeps_replaced: bool) -> Result<Answer, Refusal> {
        let mut copy = self.hidden_copy(id)?.clone();
        match self.bucket_named(&copy.name).cloned() {
            Some(old) if keeps_replaced => {
                let fence = match old.mode {
                    Mode::Available => old.fence.next(true, 0),
                    Mode::Consistent => old.fence,
                };
                copy = converted(copy, &old, fence);
                let (retired, _) = self.buckets.get_mut(&old.id).ok_or(Refusal::Unknown)?;
                retired.standing = Standing::Retired;
                retired.fence = fence;
            }
            Some(old) => drop(self.drop_bucket(old.id)?),
            None => drop(self.take_reserved_id(&copy.name)),
        }
        copy.standing = Standing::Published;
        self.buckets.get_mut(&id).ok_or(Refusal::Unknown)?.0 = copy;
        self.check_counts()?;
        Ok(Answer::Done)
    }

    pub(super) fn discard(&mut self, id: BucketId) -> Result<Answer, Refusal> {
        self.hidden_copy(id)?;
        self.drop_bucket(id)
    }

    fn hidden_copy(&self, id: BucketId) -> Result<&Bucket, Refusal> {
        let bucket = self.buckets.get(&id).map(|(bucket, _)| bucket);
        bucket
            .filter(|bucket| bucket.standing == Standing::Copy)
            .ok_or(Refusal::Unknown)
    }
}

/// A converted copy with the settings that its source has now.
fn converted(copy: Bucket, source: &Bucket, fence: WriteFence) -> Bucket {
    Bucket {
        ttl_seconds: source.ttl_seconds,
        script_seconds_max: source.script_seconds_max,
        value_bytes_max: source.value_bytes_max,
        size: source.size,
        requests_max: source.requests_max,
        pipeline_order: source.pipeline_order,
        fence,
        ..copy
    }
}
