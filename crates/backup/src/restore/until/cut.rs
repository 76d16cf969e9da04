//! The *cut* of a point-in-time restore: which records of a consistent bucket's *feed*, the log of its writes, lie
//! before the moment of `--until`. The loader stops by the records' dates, which wrong clocks may have written, so a
//! cut corrects them with the Raft group's own clock, which never jumps (`mod.rs` says how). A *backup point* is a
//! position in the feed: a revision with its times. A bucket is *whole* if it is one Raft group, and *split* if it is
//! several.

use torc_core::base::id::BucketId;
use torc_txn::feed::{BackupPoint, Call, Record};

use crate::error::{Error, Result};
use crate::format::manifest::{SavedGroup, SavedMark};
use crate::restore::feed::{LiveFeed, SavedFeed};
use crate::restore::source::RestorePoint;
use crate::restore::until::offsets::Outside;
use crate::restore::until::split::SplitCut;
use crate::restore::until::whole::{Timeline, WholeCut};
use crate::task::backup_points;
use crate::task::clock::SKEW_MS_MAX;
use crate::task::worker::Worker;

#[derive(Clone, Debug)]
pub(in crate::restore) enum Cut {
    Whole(WholeCut),
    Split(Box<SplitCut>),
}

impl Cut {
    /// Finds the cut for a restore with `--until`; `None` without it. That may read the whole feed.
    pub(in crate::restore) async fn find(worker: &Worker, point: RestorePoint<'_>) -> Result<Option<Self>> {
        let RestorePoint {
            manifest,
            source,
            until_ms,
        } = point;
        let Some(until_ms) = until_ms else { return Ok(None) };
        let saved = source.saved(manifest)?;
        let folder = manifest.folder();
        let mut last = saved.last.clone();
        // A date long after the backup's end is wrong. Release 0.3.0 saved no `clock_ms` to correct it.
        if last.date_ms() > manifest.ended_ms.saturating_add(SKEW_MS_MAX) {
            last.clock_ms = Some(manifest.ended_ms);
        }
        let found = if source.is_split {
            // The live bucket is not asked if the backup's last point is after the moment, and not in the
            // future.
            let is_enough = (until_ms..=worker.clock.now_ms() + SKEW_MS_MAX).contains(&last.date_ms());
            let live = match source.live() {
                Some(bucket) if !is_enough => live_mark(worker, bucket).await.map(Some),
                _ => Ok(None),
            };
            let live = live.or_else(|error| {
                if until_ms <= last.date_ms() {
                    Ok(None)
                } else {
                    Err(error)
                }
            })?;
            SplitCut::new(until_ms, &saved.first, &last, live).map(|cut| Self::Split(Box::new(cut)))
        } else {
            let mut timeline = Timeline::new(until_ms, &saved.first);
            let mut feed = SavedFeed::new(worker, folder, saved);
            while let Some(records) = feed.next().await? {
                records.iter().for_each(|record| timeline.on_record(record));
            }
            timeline.on_point(&last);
            // Read on in the live bucket. Its failure matters only if the moment can't be placed without it.
            if let Some(bucket) = source.live()
                && !timeline.has_the_moment()
                && let Err(error) = follow(&mut timeline, worker, saved, bucket).await
                && timeline.cut(worker.clock.now_ms()).is_err()
            {
                return Err(error);
            }
            timeline.cut(worker.clock.now_ms()).map(Self::Whole)
        };
        let text = |outside| match (outside, source.is_live) {
            (Outside::Before, _) => "lies before this backup; name an earlier one, or a later moment",
            (Outside::After, true) => "is in the future; if this cluster's clocks are behind, set them right",
            (Outside::After, false) => "lies after this backup, and the feed went with the bucket; leave --until out",
            (Outside::Untracked, _) => {
                "can't be found, since the clocks have jumped too often; name another backup, or leave --until out"
            }
        };
        (found.map(Some)).map_err(|outside| Error::Refused(format!("the moment of --until {}", text(outside))))
    }

    /// Corrects the dates of the next records, so that those after the cut are later than the moment. In a split
    /// bucket, `records` must not end within a revision.
    pub(in crate::restore) fn date(&mut self, records: &mut [Record]) {
        match self {
            Self::Whole(cut) => (records.iter_mut()).for_each(|record| record.wall_ms = cut.date_of(record)),
            Self::Split(cut) => (records.chunk_by_mut(|a, b| a.position.revision == b.position.revision))
                .for_each(|revision| cut.date(revision)),
        }
    }

    /// A backup point with its date corrected in the same way.
    pub(in crate::restore) fn dated(&self, point: &SavedMark) -> BackupPoint {
        let wall_ms = match self {
            Self::Whole(cut) => cut.date_at(point.revision, point.time_ms),
            Self::Split(cut) => cut.date_of_point(point),
        };
        BackupPoint {
            wall_ms,
            ..point.into()
        }
    }
}

/// Adds the live bucket's feed since the backup to the timeline, up to the present.
async fn follow(timeline: &mut Timeline, worker: &Worker, saved: &SavedGroup, bucket: BucketId) -> Result<()> {
    let mut feed = LiveFeed::after(saved, bucket);
    while let Some(records) = feed.next(worker).await? {
        records.iter().for_each(|record| timeline.on_record(record));
    }
    timeline.on_present(&live_mark(worker, bucket).await?);
    Ok(())
}

async fn live_mark(worker: &Worker, bucket: BucketId) -> Result<SavedMark> {
    let (point, _) = backup_points::take(worker, bucket, Call::Mark { kept_ms: 0 }.job()).await?;
    Ok(point)
}
