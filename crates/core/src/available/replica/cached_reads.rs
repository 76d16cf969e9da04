//! Reads that need no job, because all their records are short, *cached* (in memory) and durable. They work on stored
//! forms, so a replica that agrees with a conditional read decodes nothing. Any other read is left to [`super::reads`].

use std::sync::Arc;

use bytes::Bytes;

use crate::available::replica::reads::page_size;
use crate::available::replica::service::LocalReplica;
use crate::base::id::Place;
use crate::base::limits::STEP_RECORDS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::causality::codec;
use crate::model::digest::Digest;
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::model::storage::{CachedRecords, Kept};
use crate::protocol::message::ReadAnswer;
use crate::site::Site;

/// What an answer says beside its records.
struct Context {
    place: Place,
    /// The clock of the partition's last FLUSHDB.
    cleared_at: Hlc,
    /// Where the next page of a range begins.
    next: Option<Bytes>,
}

impl Context {
    fn add_to(&self, digest: &mut Digest) {
        digest.add_clear(self.place.0, self.cleared_at);
        digest.add_end(self.next.as_deref());
    }
}

impl LocalReplica {
    /// The digest of the answer to a read. It also covers records that the answer would leave out as cleared or too
    /// long, so replicas with equal digests have equal answers.
    pub(crate) fn cached_digest(&self, want: &ReadWant, site: &Site, cache: &mut dyn CachedRecords) -> Option<u128> {
        let mut digest = Digest::default();
        let context = self.lend(want, site, cache, |key, stored| {
            digest.add_record(key, Kept::Encoded(stored))
        })?;
        context.add_to(&mut digest);
        Some(digest.0)
    }

    /// The answer to a read. Its [digest](Self::cached_digest) is added to `digest`.
    pub(crate) fn cached_answer(
        &self,
        want: &ReadWant,
        mut digest: Option<&mut Digest>,
        site: &Site,
        cache: &mut dyn CachedRecords,
    ) -> Option<ReadAnswer> {
        let mut records = Vec::with_capacity(records_expected(want));
        let mut is_intact = true;
        let context = self.lend(want, site, cache, |key, stored| {
            if let Some(digest) = &mut digest {
                digest.add_record(key, Kept::Encoded(stored));
            }
            match codec::decode_kept(stored) {
                Some(record) => records.push((key.clone(), Arc::new(record))),
                None => is_intact = false,
            }
        })?;
        if let Some(digest) = digest {
            context.add_to(digest);
        }
        let Context {
            place,
            cleared_at,
            next,
        } = context;
        match want {
            ReadWant::Records { .. } => records.sort_unstable_by(|a, b| a.0.cmp(&b.0)),
            ReadWant::Range { above, .. } => {
                let hidden_up_to = cleared_at.max(*above);
                records.retain(|(_, record)| record.as_lww().is_none_or(|lww| lww.highest() > hidden_up_to));
            }
        }
        let answer = ReadAnswer {
            records,
            complete_up_to: next,
            cleared: Vec::from_iter((cleared_at != Hlc::ZERO).then_some((place.0, place.1, cleared_at))),
            ..ReadAnswer::default()
        };
        is_intact.then(|| answer.within(want.limit()))
    }

    /// Lends `visit` the stored forms of a read within one key. `None` if the read needs a job after all.
    #[inline]
    fn lend(
        &self,
        want: &ReadWant,
        site: &Site,
        cache: &mut dyn CachedRecords,
        mut visit: impl FnMut(&RecordKey, &[u8]),
    ) -> Option<Context> {
        match want {
            ReadWant::Records { keys, .. } => {
                if keys.len() > STEP_RECORDS_MAX as usize + 1 {
                    return None;
                }
                let (first, others) = keys.split_first()?;
                let context = self.context_of(first, site)?;
                let class = site.class_of(first.bucket());
                let is_beside_first = |key: &RecordKey| site.routing.place_of(key) == context.place;
                if !(others.iter())
                    .all(|key| is_beside_first(key) && !key.is_partition_head() && !self.is_busy_with(key))
                {
                    return None;
                }
                for key in keys {
                    if let Some(stored) = cache.lend_stored(key, class)? {
                        visit(key, stored);
                    }
                }
                Some(context)
            }
            ReadWant::Range { summary: Some(_), .. } => None,
            ReadWant::Range {
                range,
                records_max,
                bytes_max,
                ..
            } => {
                let first = range.first_name_if_within_key()?;
                let context = self.context_of(&first, site)?;
                let size = page_size(*records_max, *bytes_max);
                let mut is_durable = true;
                let next = cache.lend_page(range, site.class_of(range.bucket), size, &mut |key, stored| {
                    is_durable &= !self.is_busy_with(key) || active(Mutant::AtOnceUndurable);
                    visit(key, stored);
                })?;
                is_durable.then_some(Context { next, ..context })
            }
        }
    }

    /// `None` unless the stored record may be shown as it is.
    #[inline]
    fn context_of(&self, key: &RecordKey, site: &Site) -> Option<Context> {
        let may_show = !key.is_partition_head() && site.routing.is_own(key) && self.may_show_stored(key, site);
        may_show.then(|| Context {
            place: site.routing.place_of(key),
            cleared_at: self.cleared.at(key),
            next: None,
        })
    }
}

fn records_expected(want: &ReadWant) -> usize {
    match want {
        ReadWant::Records { keys, .. } => keys.len().min(STEP_RECORDS_MAX as usize),
        ReadWant::Range { .. } => 4,
    }
}
