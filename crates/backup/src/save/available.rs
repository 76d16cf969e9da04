//! Saves one hash range of an available bucket, read from a quorum of its own replicas, without fallback nodes. A full
//! backup also saves a hash of each record. A later backup compares the bucket with those hashes, and saves only what
//! differs.
//!
//! A record's name in a file is its `RecordKey` without the bucket's id, so files are in the order of the ring.

use std::collections::BTreeSet;

use bytes::Bytes;
use torc_core::cluster::ring::placement_hash;
use torc_core::model::bucket::Bucket;
use torc_core::model::causality::codec;
use torc_core::model::command::{Command, Keys, KeysStart, KeysWant, Options};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::{DcId, QuorumSize};
use twox_hash::XxHash3_128;

use crate::error::{Error, Result};
use crate::format::manifest::{RANGES, SavedRange};
use crate::save::destination::{Destination, Saved};
use crate::task::record_files::{RecordReader, RecordWriter};
use crate::task::worker::{Worker, options};

/// A hash's top bits, above this many, are the number of its range.
const RANGE_SHIFT: u32 = u64::BITS - RANGES.ilog2();
const PAGE_RECORDS: u32 = 1_000;

/// Reads the records of one hash range, page by page.
struct Walk<'a> {
    worker: &'a Worker,
    bucket: &'a Bucket,
    range: u64,
    quorum: QuorumSize,
    /// Lost records are left out, instead of failing the walk.
    skips_lost: bool,
    /// Some of the range's records are lost.
    has_lost: bool,
    /// The storage key at which the next page begins; `None` at the end of the range.
    next: Option<Bytes>,
    /// The name of the last record that was returned.
    last: Vec<u8>,
}

/// Like [`save`] at a quorum of all replicas. If that does not answer, or `is_partial` says so already, a quorum in
/// one of the data centres is read, and `is_partial` is set.
pub(super) async fn save_or_part(
    to: &Destination<'_>,
    bucket: &Bucket,
    range: usize,
    data_centres: &BTreeSet<DcId>,
    is_partial: &mut bool,
) -> Result<Saved<SavedRange>> {
    let why = match *is_partial {
        true => None,
        false => match save(to, bucket, range, QuorumSize::Quorum).await {
            Err(why @ Error::Unavailable(_)) => Some(why),
            whole => return whole,
        },
    };
    *is_partial = true;
    let quorum = site_that_answers(to.worker, bucket, range, data_centres).await;
    match save(to, bucket, range, quorum).await {
        // This data centre has no copy of some partition.
        Err(Error::Refused(text)) => Err(why.unwrap_or(Error::Unavailable(text))),
        part => part,
    }
}

/// This node's data centre, unless only another has a quorum at the start of the range.
async fn site_that_answers(worker: &Worker, bucket: &Bucket, range: usize, all: &BTreeSet<DcId>) -> QuorumSize {
    let start = RecordKey::range_start(bucket.id, (range as u64) << RANGE_SHIFT);
    let in_each = all.iter().copied().map(QuorumSize::QuorumIn);
    for quorum in [QuorumSize::LocalQuorum].into_iter().chain(in_each) {
        if worker
            .succeeds(read(bucket, start.clone(), KeysWant::Readable(1), quorum))
            .await
        {
            return quorum;
        }
    }
    QuorumSize::LocalQuorum
}

fn read(bucket: &Bucket, start: Bytes, want: KeysWant, quorum: QuorumSize) -> Command {
    Command::Keys(Keys {
        bucket: bucket.id,
        start: KeysStart::At(start),
        want,
        options: Options {
            read: Some(quorum),
            // A strict read counts the replicas of all data centres.
            strict: !quorum.is_local(),
            ..options()
        },
    })
}

pub(super) async fn save(
    to: &Destination<'_>,
    bucket: &Bucket,
    range: usize,
    quorum: QuorumSize,
) -> Result<Saved<SavedRange>> {
    let mut walk = Walk {
        worker: to.worker,
        bucket,
        range: range as u64,
        quorum,
        skips_lost: to.skips_lost,
        has_lost: false,
        next: Some(RecordKey::range_start(bucket.id, (range as u64) << RANGE_SHIFT)),
        last: Vec::new(),
    };
    let files = write(to, &mut walk).await?;
    Ok(Saved {
        files,
        has_lost: walk.has_lost,
    })
}

async fn write(to: &Destination<'_>, walk: &mut Walk<'_>) -> Result<SavedRange> {
    let mut records = RecordWriter::new(to.worker, to.folder, to.id);
    let Some(full) = to
        .base
        .and_then(|base| base.bucket(walk.bucket.id.0)?.range(walk.range as usize))
    else {
        let mut hashes = RecordWriter::new(to.worker, to.folder, to.id);
        while let Some(page) = walk.page().await? {
            for (name, record) in page {
                records.push(&name, Some(&record)).await?;
                hashes.push(&name, Some(&hash(&record))).await?;
            }
        }
        return Ok(SavedRange {
            records: records.finish().await?,
            hashes: hashes.finish().await?,
            changes: Vec::new(),
        });
    };
    let mut hashes = RecordReader::new(to.worker, to.folder, &full.hashes);
    while let Some(page) = walk.page().await? {
        for (name, record) in page {
            while let Some((gone, _)) = hashes.next_if(|old| *old < *name).await? {
                records.push(&gone, None).await?;
            }
            let old = hashes.next_if(|old| old == name).await?.and_then(|(_, hash)| hash);
            if old.is_none_or(|old| old[..] != hash(&record)) {
                records.push(&name, Some(&record)).await?;
            }
        }
    }
    while let Some((gone, _)) = hashes.next().await? {
        records.push(&gone, None).await?;
    }
    let changes = records.finish().await?;
    Ok(SavedRange {
        changes,
        ..full.clone()
    })
}

fn hash(record: &[u8]) -> [u8; 16] {
    XxHash3_128::oneshot(record).to_le_bytes()
}

impl Walk<'_> {
    /// The next names and records of the range, each once.
    async fn page(&mut self) -> Result<Option<Vec<(Vec<u8>, Vec<u8>)>>> {
        let bucket = self.bucket;
        let range = self.range;
        let is_inside = |hash: u64| hash >> RANGE_SHIFT == range;
        let Some(start) = self.next.take() else { return Ok(None) };
        let want = if self.skips_lost {
            KeysWant::Readable
        } else {
            KeysWant::Whole
        };
        let read = read(bucket, start, want(PAGE_RECORDS), self.quorum);
        let Outcome::Keys(page) = self.worker.run(&read).await? else {
            unreachable!("a walk is answered with keys")
        };
        let is_in_range = |name: &Bytes| RecordKey::hash_from(bucket.id, name).is_some_and(is_inside);
        self.next = page.next.filter(is_in_range);
        self.has_lost |= page.first_lost.as_ref().is_some_and(is_in_range);
        let mut records = Vec::with_capacity(page.items.len());
        for item in page.items {
            let key = RecordKey::new(
                bucket.id,
                placement_hash(&bucket.name, &item.key),
                &item.key,
                &item.sort,
            );
            let name = &key.as_bytes()[size_of::<u32>()..];
            // The main record of a Redis hash is repeated on each page that has some of its fields. Save it once.
            if let Some(record) = item.record
                && is_inside(key.hash64())
                && *name > *self.last
            {
                name.clone_into(&mut self.last);
                records.push((name.to_vec(), codec::encode(&record)));
            }
        }
        let bytes = records.iter().map(|(_, record)| record.len()).sum();
        self.worker.count(records.len(), bytes).await;
        Ok(Some(records))
    }
}
