//! Saves a consistent bucket. If its *change feed*, the log of its recent writes, still reaches back to the last
//! backup, only that feed is saved. Otherwise all its records are saved too, as *pages*. The copy ends at a *backup
//! point*, a revision of the bucket with its time. `feed_ms` is how long the bucket is to keep its feed for the next
//! backup.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_dynamodb::Schemas;
use torc_txn::feed::{Call, Copied, Copier};

use crate::error::{Error, Result};
use crate::format::manifest::SavedGroup;
use crate::save::definitions;
use crate::save::destination::{Destination, Saved};
use crate::task::backup_points;
use crate::task::record_files::RecordWriter;
use crate::task::worker::refused;

pub(super) async fn save(to: &Destination<'_>, bucket: BucketId, feed_ms: u64) -> Result<Saved<SavedGroup>> {
    if let Some(base) = to.base.and_then(|base| base.bucket(bucket.0)?.group()) {
        match copy(to, bucket, feed_ms, Some(base)).await {
            Err(Error::FeedExpired) => {
                tracing::info!(bucket = bucket.0, "the feed has lapsed, so the bucket is copied whole")
            }
            Err(Error::Unreadable) => {
                tracing::warn!(
                    bucket = bucket.0,
                    "the feed can't be read, so the bucket is copied whole"
                )
            }
            other => return other,
        }
    }
    copy(to, bucket, feed_ms, None).await
}

/// Saves the feed since `base`; without a base, saves all records first.
async fn copy(
    to: &Destination<'_>,
    bucket: BucketId,
    feed_ms: u64,
    base: Option<&SavedGroup>,
) -> Result<Saved<SavedGroup>> {
    let mut copier = base.map_or(Copier::whole(feed_ms), |base| {
        Copier::after(base.last.revision, feed_ms)
    });
    let [mut pages, mut feed] = [(); 2].map(|()| RecordWriter::new(to.worker, to.folder, to.id));
    let mut saved = base.cloned().unwrap_or_default();
    // In the bucket that holds DynamoDB's tables, follow which tables exist, since the manifest lists their names.
    let mut schemas = Schemas(saved.tables.drain(..).map(|name| (name, Default::default())).collect());
    let mut tables = None;
    if bucket == TABLES_BUCKET_ID {
        tables = Some(definitions::of(to, &saved).await?);
    }
    let mut has_lost = false;
    loop {
        let replies;
        // The request for the backup point goes through `backup_points::take`, which also dates it by this node's
        // clock.
        if copier.job() == (Call::Mark { kept_ms: feed_ms }).job() {
            (saved.last, replies) = backup_points::take(to.worker, bucket, copier.job()).await?;
        } else {
            replies = to.worker.call_feed(bucket, copier.job()).await?;
        }
        let copied = copier.on_replies(&replies).map_err(refused)?;
        if let Some(keys) = copier.keys().filter(|keys| *keys > 0) {
            to.worker.progress().records_expected = Some(keys);
        }
        has_lost |= matches!(copied, Copied::PartialPage(_));
        match copied {
            Copied::Page(records) | Copied::PartialPage(records) => {
                for (name, value) in &records {
                    pages.push(name, Some(value)).await?;
                    if let Some(tables) = &mut tables {
                        schemas.on_write(name, Some(value));
                        tables.on_write(name, Some(value));
                    }
                }
                to.worker.count(records.len(), replies.0.len()).await;
            }
            Copied::Feed(records, point) => {
                for record in &records {
                    let (name, value) = record.stored();
                    feed.push(&name, Some(&value)).await?;
                    let Some(tables) = &mut tables else { continue };
                    for (name, value) in definitions::writes_of(record)? {
                        schemas.on_write(&name, value.as_deref());
                        tables.on_write(&name, value.as_deref());
                    }
                }
                to.worker.count(records.len(), replies.0.len()).await;
                if point.is_some() {
                    break;
                }
            }
        }
    }
    saved.pages.extend(pages.finish().await?);
    saved.feed.extend(feed.finish().await?);
    saved.first = base.map_or(&saved.last, |base| &base.first).clone();
    saved.tables = schemas.0.into_keys().collect();
    saved.definitions = tables;
    Ok(Saved { files: saved, has_lost })
}
