//! Reads the *change feed* of a consistent bucket, the log of its writes, for a restore: first from the backup's files,
//! and from where the backup ends, from the live bucket. The records of one commit share a *revision* number.

use torc_core::base::id::BucketId;
use torc_txn::feed::{Copied, Copier, Record};

use crate::error::Result;
use crate::format::manifest::SavedGroup;
use crate::task::record_files::RecordReader;
use crate::task::worker::{Worker, refused};

pub(super) struct SavedFeed<'a> {
    reader: RecordReader<'a>,
    /// The first record of the next revision.
    next: Option<Record>,
}

pub(super) struct LiveFeed {
    bucket: BucketId,
    /// `None` once the feed has been read to its end.
    copier: Option<Copier>,
}

impl<'a> SavedFeed<'a> {
    pub(super) fn new(worker: &'a Worker, folder: &'a str, saved: &'a SavedGroup) -> Self {
        let reader = RecordReader::new(worker, folder, &saved.feed);
        Self { reader, next: None }
    }

    /// The records of the next revision.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Record>>> {
        let mut records = Vec::from_iter(self.next.take());
        while let Some((name, value)) = self.reader.next().await? {
            let record = value.and_then(|value| Record::from_stored(&name, &value));
            let record = record.ok_or_else(|| self.reader.unreadable())?;
            if (records.first()).is_some_and(|first| first.position.revision != record.position.revision) {
                self.next = Some(record);
                break;
            }
            records.push(record);
        }
        Ok(Some(records).filter(|records| !records.is_empty()))
    }
}

impl LiveFeed {
    pub(super) fn after(saved: &SavedGroup, bucket: BucketId) -> Self {
        let copier = Some(Copier::after(saved.last.revision, 0));
        Self { bucket, copier }
    }

    /// The next page of the feed, which may be empty. In a split bucket, a page never ends within a revision.
    pub(super) async fn next(&mut self, worker: &Worker) -> Result<Option<Vec<Record>>> {
        let Some(copier) = &mut self.copier else {
            return Ok(None);
        };
        let replies = worker.call_feed(self.bucket, copier.job()).await?;
        let Copied::Feed(records, point) = copier.on_replies(&replies).map_err(refused)? else {
            return Ok(Some(Vec::new()));
        };
        if point.is_some() {
            self.copier = None;
        }
        Ok(Some(records))
    }
}
