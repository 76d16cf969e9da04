//! Restores one range of key hashes of an available bucket, which is hidden until the restore ends. It loads the
//! records of the full backup, with the changes of the later backup applied.

use bytes::Bytes;
use futures_util::{TryStreamExt, stream};
use torc_core::base::time::Wall;
use torc_core::cluster::ring::placement_hash;
use torc_core::model::bucket::Bucket;
use torc_core::model::causality::Record;
use torc_core::model::command::{Command, Import, Options, Target};
use torc_core::model::quorum::QuorumSize;
use torc_txn::feed::Write;

use crate::error::{Error, Result};
use crate::format::manifest::SavedRange;
use crate::format::records::decode;
use crate::task::record_files::RecordReader;
use crate::task::worker::{Worker, options};

/// Records are read in rounds of this size. Each round is sorted into the order of the keys' hashes, which differs from
/// the backup's if the bucket gets a new name. A round is large enough that several records of one partition come
/// together, and can share a write.
const ROUND_RECORDS: usize = 32_768;
const ROUND_BYTES: usize = 4 << 20;
/// The most records in one import command, and roughly its most bytes. A batch is small because a client's request may
/// have to wait behind it.
const BATCH_RECORDS: usize = 100;
const BATCH_BYTES: usize = 128 << 10;
/// Enough batches to keep an idle cluster busy. While it serves clients, the node runs only a few of them at a time.
const BATCHES_AT_ONCE: usize = 16;

/// Merges the full backup's records with the later changes, both sorted by name. A change replaces its record.
struct Merged<'a> {
    records: RecordReader<'a>,
    changes: RecordReader<'a>,
    /// The next change, which has been read but not returned yet.
    change: Option<Write>,
}

/// Loads the range into `bucket`. Timestamps after `latest` are lowered to it, so that every later write wins over the
/// restored records.
pub(super) async fn load(
    worker: &Worker,
    folder: &str,
    saved: &SavedRange,
    bucket: &Bucket,
    latest: Wall,
) -> Result<()> {
    let mut merged = Merged {
        records: RecordReader::new(worker, folder, &saved.records),
        changes: RecordReader::new(worker, folder, &saved.changes),
        change: None,
    };
    loop {
        let mut round = Vec::new();
        let mut bytes = 0;
        while round.len() < ROUND_RECORDS
            && bytes < ROUND_BYTES
            && let Some((name, value)) = merged.next().await?
        {
            if let Some(value) = value {
                bytes += value.len();
                // Copy the value, or the store's cache would keep the whole file in memory.
                let decoded = decode(bucket, &name, &Bytes::copy_from_slice(&value));
                let (target, record) = decoded.ok_or_else(|| merged.records.unreadable())?;
                round.push((target, record.no_later_than(latest)));
            }
        }
        if round.is_empty() {
            return Ok(());
        }
        round.sort_by_cached_key(|(target, _)| placement_hash(&bucket.name, &target.key));
        let records = round.len();
        let batch_records = (BATCH_BYTES * records / bytes.max(1)).clamp(1, BATCH_RECORDS);
        let batches = stream::iter(round.chunks(batch_records).map(Ok));
        let load = async |batch: &[(Target, Record)]| {
            worker.run(&import(batch.to_vec())).await?;
            worker.count(batch.len(), bytes * batch.len() / records).await;
            Ok::<(), Error>(())
        };
        batches.try_for_each_concurrent(BATCHES_AT_ONCE, &load).await?;
    }
}

impl Merged<'_> {
    async fn next(&mut self) -> Result<Option<Write>> {
        if self.change.is_none() {
            self.change = self.changes.next().await?;
        }
        let Some((changed, _)) = &self.change else {
            return self.records.next().await;
        };
        if let Some(record) = self.records.next_if(|name| *name < changed[..]).await? {
            return Ok(Some(record));
        }
        self.records.next_if(|name| name == changed).await?;
        Ok(self.change.take())
    }
}

fn import(records: Vec<(Target, Record)>) -> Command {
    Command::Import(Import {
        records,
        options: Options {
            write: Some(QuorumSize::Quorum),
            strict: true,
            is_bulk: true,
            ..options()
        },
    })
}
