//! Reads within one key that need no job, because the store has their records in memory. They serve
//! [comparisons](crate::available::coordinator::comparison), and work on stored forms, so that a digest decodes
//! nothing.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::replica::held::Current;
use crate::available::replica::reads::page_size;
use crate::available::replica::service::LocalReplica;
use crate::base::id::NodeId;
use crate::base::limits::STEP_RECORDS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::causality::codec;
use crate::model::digest::Digest;
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::model::storage::{CachedRecords, Kept};
use crate::protocol::bundle::names_bytes;
use crate::protocol::comparison::{COMPARED_BYTES_MAX, COMPARED_READS_MAX, Compare, CompareReply};
use crate::protocol::message::{Message, ReadAnswer, Records};
use crate::site::Site;

/// What a name counts for beside its record.
pub(crate) const NAME_BYTES: usize = 512;
/// The answers in one reply weigh no more than this, so that they hold up no other message for long.
const ANSWERS_BYTES_MAX: usize = 128 << 10;

/// What a read makes of the records that it passes.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    /// `None` if no digest is wanted. It also covers records that the answer leaves out as cleared.
    pub digest: Option<Digest>,
    /// `None` if no records are wanted, as at a peer that compares. It shows nothing, so it need not wait for writes
    /// under way: its latest state includes all that it has acknowledged.
    records: Option<Records>,
    /// The work so far, which counts against [`COMPARED_BYTES_MAX`].
    pub bytes: usize,
    /// A record may be loaded if that takes no waiting. A read that may be repeated must not, since the cache would
    /// take it for two.
    pub may_load: bool,
    /// A long record that is loaded may come without its values.
    pub needs_no_value: bool,
    is_broken: bool,
}

impl Reading {
    pub(crate) fn of_records(needs_digest: bool) -> Self {
        Self {
            digest: needs_digest.then(Digest::default),
            records: Some(Vec::new()),
            ..Self::default()
        }
    }

    #[inline]
    fn add(&mut self, key: &RecordKey, kept: Kept<'_>) {
        self.bytes += kept.bytes();
        if let Some(digest) = &mut self.digest {
            digest.add_record(key, kept);
        }
        let Some(records) = &mut self.records else { return };
        let record = match kept {
            Kept::Encoded(stored) => codec::decode_kept(stored),
            Kept::Decoded(record) => Some(record.clone()),
        };
        // Most reads have one record, and a vector would make room for four.
        records.reserve_exact(usize::from(records.is_empty()));
        match record {
            Some(record) => records.push((key.clone(), Arc::new(record))),
            None => self.is_broken = true,
        }
    }

    /// Forgets the records that were passed so far.
    pub(crate) fn restart(&mut self) {
        self.digest = self.digest.map(|_| Digest::default());
        self.records = self.records.as_ref().map(|_| Vec::new());
        self.is_broken = false;
    }
}

impl LocalReplica {
    /// Sends a peer the digests of the answers that this replica has in memory, and the answers if it wants them.
    pub(crate) fn compare(&self, from: NodeId, compare: &Compare, site: &mut Site, cache: &mut dyn CachedRecords) {
        let mut reply = CompareReply {
            op: compare.op,
            known: 0,
            digests: Vec::with_capacity(compare.reads.len()),
            answers: Vec::new(),
        };
        let mut reading = Reading::of_records(true);
        if !compare.wants_answers {
            reading.records = None;
        }
        let mut answers_bytes = 0;
        for (at, (epoch, want)) in compare.reads.iter().enumerate().take(COMPARED_READS_MAX) {
            if reading.bytes > COMPARED_BYTES_MAX || answers_bytes > ANSWERS_BYTES_MAX {
                break;
            }
            reading.restart();
            if !site.routing.is_question_in_time(*epoch, want) {
                continue;
            }
            let Some(answer) = self.cached_answer(want, &mut reading, site, cache) else {
                continue;
            };
            if compare.wants_answers {
                // The peer has reserved no memory for a long answer.
                if answer.weight() > site.memory_budget.short_bytes_max {
                    continue;
                }
                answers_bytes += answer.weight();
                reply.answers.push(answer);
            }
            reply.known |= 1 << at;
            reply.digests.extend(reading.digest.map(|digest| digest.0));
        }
        site.send(&[from], Message::CompareReply(reply));
    }

    /// The answer to a read, without records if `reading` wants none. `None` if it needs a job.
    #[inline]
    pub(crate) fn cached_answer(
        &self,
        want: &ReadWant,
        reading: &mut Reading,
        site: &Site,
        cache: &mut dyn CachedRecords,
    ) -> Option<ReadAnswer> {
        let (key, cleared_at, next) = self.pass_cached(want, reading, site, cache)?;
        let mut records = reading.records.as_mut().map(std::mem::take).unwrap_or_default();
        if let ReadWant::Range { above, .. } = want {
            let hidden_up_to = cleared_at.max(*above);
            records.retain(|(_, record)| record.as_lww().is_none_or(|lww| lww.highest() > hidden_up_to));
        }
        let mut cleared = Vec::new();
        if cleared_at != Hlc::ZERO {
            let (partition, bucket) = site.routing.place_of(&key);
            cleared.push((partition, bucket, cleared_at));
        }
        Some(ReadAnswer {
            records,
            complete_up_to: next,
            cleared,
            ..ReadAnswer::default()
        })
    }

    /// Passes the records of a read to `reading`. Returns the read's first name, the clock of its partition's last
    /// FLUSHDB, and where the next page of a range begins.
    #[inline]
    fn pass_cached(
        &self,
        want: &ReadWant,
        reading: &mut Reading,
        site: &Site,
        cache: &mut dyn CachedRecords,
    ) -> Option<(RecordKey, Hlc, Option<Bytes>)> {
        let first = match want {
            ReadWant::Records { keys, .. } => keys.first()?.clone(),
            ReadWant::Range { summary: Some(_), .. } => return None,
            ReadWant::Range { range, .. } => range.first_name_if_within_key()?,
        };
        let place = site.routing.place_of(&first);
        let is_shown = reading.records.is_some();
        let is_ready = if is_shown {
            self.may_show_stored(&first, site)
        } else {
            !site.out_of_service && site.is_whole(place)
        };
        if first.is_partition_head() || !site.routing.is_replica(site.id, place) || !is_ready {
            return None;
        }
        let class = site.class_of(first.bucket());
        let mut next = None;
        match want {
            ReadWant::Records { keys, .. } => {
                let is_ready_field =
                    |key: &RecordKey| key.group() == first.group() && !(is_shown && self.is_busy_with(key));
                if keys.len() > STEP_RECORDS_MAX as usize + 1 || !keys[1..].iter().all(is_ready_field) {
                    return None;
                }
                reading.bytes += NAME_BYTES * keys.len() + names_bytes(want);
                for key in keys {
                    if reading.bytes > 2 * COMPARED_BYTES_MAX {
                        return None;
                    }
                    if !is_shown && let Some(held) = self.held.find(key) {
                        let Current::Known(record) = &held.current else {
                            return None;
                        };
                        record.iter().for_each(|record| reading.add(key, Kept::Decoded(record)));
                        continue;
                    }
                    let kept = match cache.kept(key, class) {
                        Some(kept) => kept,
                        None if reading.may_load && reading.needs_no_value => {
                            let record = cache.outline_at_hand(key, class)?;
                            record.iter().for_each(|record| reading.add(key, Kept::Decoded(record)));
                            continue;
                        }
                        None if reading.may_load => cache.at_hand(key, class)?.map(|record| Kept::Decoded(record)),
                        None => return None,
                    };
                    if let Some(kept) = kept {
                        reading.add(key, kept);
                    }
                }
            }
            ReadWant::Range {
                range,
                records_max,
                bytes_max,
                ..
            } => {
                let size = page_size(*records_max, *bytes_max);
                next = cache.lend_page(range, class, size, &mut |key, kept| {
                    reading.is_broken |= is_shown && self.is_busy_with(key) && !active(Mutant::AtOnceUndurable);
                    reading.bytes += NAME_BYTES;
                    reading.add(key, kept);
                })?;
            }
        }
        let cleared_at = self.cleared.at(&first);
        if let Some(digest) = &mut reading.digest {
            digest.add_clear(place.0, cleared_at);
            digest.add_end(next.as_deref());
        }
        (!reading.is_broken).then_some((first, cleared_at, next))
    }
}
