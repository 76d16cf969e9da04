//! The batches of writes that restore a consistent bucket. First come its saved *pages* (its records), then its saved
//! *feed* (the log of its writes) and, for a moment after the backup, the feed that the live bucket still has. With
//! `--until`, a [`Cut`] corrects the dates in the feed, and loading stops at that moment.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::{TryStreamExt, stream};
use torc_txn::feed::{BackupPoint, Loader, Record};

use crate::error::Result;
use crate::format::manifest::SavedMark;
use crate::restore::feed::{LiveFeed, SavedFeed};
use crate::restore::source::RestorePoint;
use crate::restore::until::cut::Cut;
use crate::task::record_files::RecordReader;
use crate::task::worker::{Worker, refused};

/// Enough batches to keep an idle leader busy while the answers travel. While it serves clients, the node runs only a
/// few of them at a time.
const PAGES_AT_ONCE: usize = 32;

/// The writes of one call that loads records.
pub(super) struct LoadBatch {
    /// The number that [`Loader`] has given the batch. The bucket ignores a batch once it has applied one of a later
    /// stage, so a late duplicate can't overwrite newer records.
    pub stage: u64,
    pub writes: Bytes,
}

pub(super) struct Batches<'a> {
    pub loader: Loader,
    pub pages: RecordReader<'a>,
    worker: &'a Worker,
    feed: SavedFeed<'a>,
    /// The point of the feed at which the backup ends. It is passed to the loader once the saved feed has been read.
    last: Option<BackupPoint>,
    live: Option<LiveFeed>,
    cut: Option<Cut>,
    /// Records of the feed that have been read and dated, but are not yet in a batch.
    waiting: VecDeque<Record>,
}

impl<'a> Batches<'a> {
    /// `cut` must be what [`Cut::find`] has returned for `point`.
    pub(super) fn new(worker: &'a Worker, point: RestorePoint<'a>, cut: Option<Cut>) -> Result<Self> {
        let RestorePoint {
            manifest,
            source,
            until_ms,
        } = point;
        let saved = source.saved(manifest)?;
        let dated = |point: &SavedMark| cut.as_ref().map_or_else(|| point.into(), |cut| cut.dated(point));
        let live = if until_ms.is_some() { source.live() } else { None };
        let mut loader = Loader::new(dated(&saved.first), until_ms);
        loader.is_split = source.is_split;
        Ok(Self {
            loader,
            pages: RecordReader::new(worker, manifest.folder(), &saved.pages),
            worker,
            feed: SavedFeed::new(worker, manifest.folder(), saved),
            last: Some(dated(&saved.last)),
            live: live.map(|bucket| LiveFeed::after(saved, bucket)),
            cut,
            waiting: VecDeque::new(),
        })
    }

    /// The next batch of pages. These may be written in any order.
    pub(super) async fn next_page(&mut self) -> Result<Option<LoadBatch>> {
        let mut records = 0;
        while !self.loader.is_full()
            && let Some((name, value)) = self.pages.next().await?
        {
            self.loader.push(&name, value.as_deref());
            records += 1;
        }
        Ok(self.take(records).await)
    }

    /// The next batch of the feed. These must be written after all pages, one at a time.
    pub(super) async fn next_feed(&mut self) -> Result<Option<LoadBatch>> {
        let mut records = 0;
        while !self.loader.is_full() && !self.loader.is_past_until() {
            if let Some(record) = self.waiting.pop_front() {
                self.loader.push_feed(&record).map_err(refused)?;
                records += 1;
            } else if let Some(read) = self.feed.next().await? {
                self.date(read);
            } else if let Some(last) = self.last.take() {
                self.loader.pass(&last);
            } else if let Some(live) = &mut self.live
                && let Some(read) = live.next(self.worker).await?
            {
                self.date(read);
            } else {
                break;
            }
        }
        Ok(self.take(records).await)
    }

    /// Queues records of the feed for the next batches, with their dates corrected if there is a cut.
    fn date(&mut self, mut records: Vec<Record>) {
        if let Some(cut) = &mut self.cut {
            cut.date(&mut records);
        }
        self.waiting = records.into();
    }

    /// Takes the loader's batch, and charges its `records` to the rate limit.
    async fn take(&mut self, records: usize) -> Option<LoadBatch> {
        let (stage, writes) = self.loader.take()?;
        self.worker.count(records, writes.len()).await;
        Some(LoadBatch { stage, writes })
    }

    /// Writes all batches with `load`.
    pub(super) async fn load<F>(&mut self, load: impl Fn(u64, Bytes) -> F) -> Result<()>
    where
        F: Future<Output = Result<()>>,
    {
        let pages = stream::try_unfold(&mut *self, async |batches| {
            Ok(batches.next_page().await?.map(|batch| (batch, batches)))
        });
        (pages.try_for_each_concurrent(PAGES_AT_ONCE, |LoadBatch { stage, writes }| load(stage, writes))).await?;
        while let Some(LoadBatch { stage, writes }) = self.next_feed().await? {
            load(stage, writes).await?;
        }
        Ok(())
    }
}
