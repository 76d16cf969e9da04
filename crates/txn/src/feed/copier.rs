//! Copies a consistent snapshot of a bucket, without locks: a mark, pages of records, a second mark, and the change
//! feed between the marks. A *mark* is a point in the bucket's history, with its revision. A page shows each record as
//! it was at some time between them, and the feed has every later write of it. So the pages, and then the feed, give
//! the bucket at the second mark. A later copy needs only more feed.
//!
//! Its driver sends [`Copier::job`] to the bucket until that is answered, and hands the replies back.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::feed::calls::{BackupPoint, Call, CopiedPage, Refusal};
use crate::model::feed::cursor::PageCursor;
use crate::model::feed::records::{Position, Record, Records};
use crate::model::job::{Job, Replies};
use crate::model::names::Name;
use crate::mutants::{Mutant, active};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Copier {
    kept_ms: u64,
    /// Where the feed is read next.
    next: Position,
    stage: Stage,
    /// While the copier catches up with the feed: the pages, which go on afterwards.
    paused: Option<(Name, BackupPoint)>,
    /// The next page ends before this name.
    page_end: Option<Name>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Stage {
    Opening,
    /// Reading pages: where the next one begins, and the first mark.
    Pages(Name, BackupPoint),
    Closing,
    Feed(BackupPoint),
}

/// The result of one call of a [`Copier`]. All pages come before the feed, unless it is told to catch up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Copied {
    Page(Vec<(Name, Bytes)>),
    /// A page that lacks lost records, of which no replica has a good copy.
    PartialPage(Vec<(Name, Bytes)>),
    /// Feed records. The last ones come with the closing mark.
    Feed(Vec<Record>, Option<BackupPoint>),
}

impl Copier {
    /// Copies all records. The feed is retained for `kept_ms`, which must be longer than the copy takes.
    pub fn whole(kept_ms: u64) -> Self {
        Self {
            kept_ms,
            next: Position::default(),
            stage: Stage::Opening,
            paused: None,
            page_end: None,
        }
    }

    /// Copies only what has changed since the mark of this revision.
    pub fn after(revision: u64, kept_ms: u64) -> Self {
        Self {
            kept_ms,
            next: Position::after(revision),
            stage: Stage::Closing,
            paused: None,
            page_end: None,
        }
    }

    /// Roughly how many keys the pages will have. `None` unless pages are being read.
    pub fn keys(&self) -> Option<u64> {
        let Stage::Pages(_, first) = &self.stage else {
            return None;
        };
        Some(first.keys())
    }

    pub(super) fn awaits_mark(&self) -> bool {
        matches!(self.stage, Stage::Opening | Stage::Closing)
    }

    /// Interrupts the pages to renew the feed and read it, so that a short retention is enough for a long copy. The
    /// driver must then prefer the feed's writes to the pages, whichever come first.
    pub(super) fn catch_up(&mut self) {
        if let Stage::Pages(from, first) = &self.stage {
            self.paused = Some((from.clone(), first.clone()));
            self.stage = Stage::Closing;
        }
    }

    /// Makes the next page have only wanted records. See [`PageCursor::skip`].
    pub(super) fn skip(&mut self, wanted_after: impl Fn(&Name) -> Option<Range<Name>>) {
        if let Stage::Pages(from, _) = &mut self.stage {
            match PageCursor::decode(from).skip(wanted_after) {
                Some((cursor, end)) => {
                    *from = cursor.encode();
                    self.page_end = Some(end);
                }
                None => self.stage = Stage::Closing,
            }
        }
    }

    pub fn job(&self) -> Job {
        let kept_ms = self.kept_ms;
        match &self.stage {
            Stage::Opening | Stage::Closing => Call::Mark { kept_ms }.job(),
            Stage::Pages(from, _) => match self.page_end.clone() {
                Some(end) => Call::PageBefore {
                    from: from.clone(),
                    end,
                }
                .job(),
                None => Call::Page(from.clone()).job(),
            },
            Stage::Feed(_) => Call::Read(self.next).job(),
        }
    }

    /// Takes the replies to [`Self::job`]. A refusal leaves the copier unchanged.
    pub fn on_replies(&mut self, replies: &Replies) -> Result<Copied, Refusal> {
        let mut copied = Copied::Page(Vec::new());
        self.stage = match &self.stage {
            Stage::Opening => {
                let mark = BackupPoint::of(replies)?;
                self.next = Position::after(mark.revision);
                Stage::Pages(Name::new(), mark)
            }
            Stage::Pages(_, first) => {
                let CopiedPage { page, has_lost } = CopiedPage::of(replies)?;
                copied = if !has_lost || active(Mutant::LossUnreported) {
                    Copied::Page(page.records)
                } else {
                    Copied::PartialPage(page.records)
                };
                match page.next {
                    Some(next) => Stage::Pages(next, first.clone()),
                    None if active(Mutant::BackupEndsAtFirstMark) => Stage::Feed(first.clone()),
                    None => Stage::Closing,
                }
            }
            Stage::Closing => Stage::Feed(BackupPoint::of(replies)?),
            Stage::Feed(mark) => {
                let Records { mut records, next, .. } = Records::of(replies)?;
                records.retain(|record| record.position.revision <= mark.revision);
                let mut closing = (next.revision > mark.revision).then(|| mark.clone());
                self.next = next.min(Position::after(mark.revision));
                if closing.is_some()
                    && let Some((from, first)) = self.paused.take()
                {
                    self.stage = Stage::Pages(from, first);
                    closing = None;
                }
                return Ok(Copied::Feed(records, closing));
            }
        };
        Ok(copied)
    }
}
