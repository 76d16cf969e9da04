//! Loads one range of a hidden available bucket: the records of the full backup, as the later one has changed them.

use bytes::Bytes;
use futures_util::{TryStreamExt, stream};
use torc_core::base::id::BucketId;
use torc_core::model::causality::codec;
use torc_core::model::command::{Command, Import, Options, Target};
use torc_core::model::key::RecordKey;
use torc_core::model::quorum::QuorumSize;
use torc_txn::feed::Write;

use crate::error::Result;
use crate::files::Reader;
use crate::manifest::SavedRange;
use crate::worker::{Worker, options};

/// The records of a round share their syncs.
const ROUND_RECORDS: usize = 512;
const ROUND_BYTES: usize = 4 << 20;

struct Merged<'a> {
    records: Reader<'a>,
    changes: Reader<'a>,
    /// The next change.
    change: Option<Write>,
}

pub(super) async fn load(worker: &Worker, folder: &str, saved: &SavedRange, bucket: BucketId) -> Result<()> {
    let mut merged = Merged {
        records: Reader::new(worker, folder, &saved.records),
        changes: Reader::new(worker, folder, &saved.changes),
        change: None,
    };
    loop {
        let (mut round, mut bytes) = (Vec::new(), 0);
        while round.len() < ROUND_RECORDS
            && bytes < ROUND_BYTES
            && let Some((name, value)) = merged.next().await?
        {
            if let Some(value) = value {
                bytes += value.len();
                round.push(import(bucket, &name, &value).ok_or_else(|| merged.records.unreadable())?);
            }
        }
        if round.is_empty() {
            return Ok(());
        }
        let imports = stream::iter(round.iter().map(Ok));
        (imports.try_for_each_concurrent(None, async |import| worker.run(import).await.map(drop))).await?;
        worker.count(round.len(), bytes).await;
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

fn import(bucket: BucketId, name: &[u8], record: &Bytes) -> Option<Command> {
    let name = RecordKey::from_bytes(&[&bucket.0.to_be_bytes(), name].concat())?;
    Some(Command::Import(Import {
        target: Target {
            bucket,
            key: Bytes::copy_from_slice(&name.partition_key()),
            sort: Bytes::copy_from_slice(name.sort_key()),
        },
        // A copy, or the store's cache would keep the whole file alive.
        record: Box::new(codec::decode(&Bytes::copy_from_slice(record)).ok()?),
        options: Options {
            read: Some(QuorumSize::One),
            write: Some(QuorumSize::Quorum),
            strict: true,
            ..options()
        },
    }))
}
