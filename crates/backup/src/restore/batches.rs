//! The writes that make a consistent bucket of a backup: its pages, its feed, and beyond the backup the feed that the
//! bucket itself still has.

use bytes::Bytes;
use futures_util::{TryStreamExt, stream};
use torc_core::base::id::BucketId;
use torc_txn::feed::{Copied, Copier, Loader, Mark, Record};

use crate::error::Result;
use crate::files::Reader;
use crate::manifest::Manifest;
use crate::restore::Source;
use crate::save::unknown_job;
use crate::worker::{Worker, refused};

/// Keeps the leader busy while the answers travel.
const PAGES_AT_ONCE: usize = 4;

/// A manifest, a bucket of it, and the last moment that is wanted.
pub(super) type Wanted<'a> = (&'a Manifest, &'a Source, Option<u64>);

pub(super) struct Batches<'a> {
    pub loader: Loader,
    pub pages: Reader<'a>,
    worker: &'a Worker,
    feed: Reader<'a>,
    /// Of the files, until they have been read.
    last: Option<Mark>,
    live: Option<(BucketId, Copier)>,
}

impl<'a> Batches<'a> {
    pub(super) fn new(worker: &'a Worker, (manifest, source, until_ms): Wanted<'a>) -> Result<Self> {
        let saved = manifest.bucket(source.id).and_then(|content| content.group());
        let saved = saved.ok_or_else(unknown_job)?;
        let live = source.live().filter(|_| until_ms.is_some());
        let mut loader = Loader::new((&saved.first).into(), until_ms);
        loader.is_split = source.is_split;
        Ok(Self {
            loader,
            pages: Reader::new(worker, manifest.folder(), &saved.pages),
            worker,
            feed: Reader::new(worker, manifest.folder(), &saved.feed),
            last: Some((&saved.last).into()),
            live: live.map(|bucket| (bucket, Copier::after(saved.last.revision, 0))),
        })
    }

    /// The next batch of pages. These may be written in any order.
    pub(super) async fn next_page(&mut self) -> Result<Option<(u64, Bytes)>> {
        let mut records = 0;
        while !self.loader.is_full()
            && let Some((name, value)) = self.pages.next().await?
        {
            self.loader.push(&name, value.as_deref());
            records += 1;
        }
        Ok(self.take(records).await)
    }

    /// The next batch of the feed. These follow all pages, one by one.
    pub(super) async fn next_feed(&mut self) -> Result<Option<(u64, Bytes)>> {
        let mut records = 0;
        while !self.loader.is_full() && !self.loader.is_past_until() {
            if let Some((name, value)) = self.feed.next().await? {
                let record = value.and_then(|value| Record::from_stored(&name, &value));
                let pushed = record.and_then(|record| self.loader.push_feed(&record).ok());
                pushed.ok_or_else(|| self.feed.unreadable())?;
                records += 1;
            } else if let Some(last) = self.last.take() {
                self.loader.pass(&last);
            } else if let Some((bucket, copier)) = &mut self.live {
                let replies = self.worker.call_feed(*bucket, copier.job()).await?;
                if let Copied::Feed(page, mark) = copier.on_replies(&replies).map_err(refused)? {
                    (page.iter().try_for_each(|record| self.loader.push_feed(record))).map_err(refused)?;
                    records += page.len();
                    self.live.take_if(|_| mark.is_some());
                }
            } else {
                break;
            }
        }
        Ok(self.take(records).await)
    }

    async fn take(&mut self, records: usize) -> Option<(u64, Bytes)> {
        let batch = self.loader.take()?;
        self.worker.count(records, batch.1.len()).await;
        Some(batch)
    }

    /// Writes all batches with `load`.
    pub(super) async fn load<F>(&mut self, load: impl Fn(u64, Bytes) -> F) -> Result<()>
    where
        F: Future<Output = Result<()>>,
    {
        let pages = stream::try_unfold(&mut *self, async |batches| {
            Ok(batches.next_page().await?.map(|batch| (batch, batches)))
        });
        (pages.try_for_each_concurrent(PAGES_AT_ONCE, |(stage, writes)| load(stage, writes))).await?;
        while let Some((stage, writes)) = self.next_feed().await? {
            load(stage, writes).await?;
        }
        Ok(())
    }
}
