//! A reader of the bucket's change feed that turns the feed's records into changes of keys. Its driver sends
//! [`Watcher::job`] to the bucket until that is answered, by whichever leader, and hands the replies back.

use bytes::Bytes;

use crate::model::feed::calls::{Call, Refusal};
use crate::model::feed::entries::{CONTINUES, Entry, FLUSHES, Payload};
use crate::model::feed::records::{Position, Records};
use crate::model::head::Head;
use crate::model::job::{Job, Replies};
use crate::model::names;
use crate::mutants::{Mutant, active};

/// What one command, transaction or script has done to keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Commit {
    /// A watch that starts after this revision continues with the next commit.
    pub revision: u64,
    pub wall_ms: u64,
    /// The commit has deleted all keys, before making its `changes`.
    pub is_flush: bool,
    /// Each key once, in no order.
    pub changes: Vec<Change>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: Bytes,
    /// The key's new head (its main record); `None` if the key was deleted, has expired or was evicted.
    pub head: Option<Head>,
}

#[derive(Clone, Debug)]
pub struct Watcher {
    revision: u64,
    next: Position,
    /// A commit whose rest is in the next record.
    begun: Commit,
    is_current: bool,
}

impl Watcher {
    /// A watcher that sees all changes after this revision.
    pub fn after(revision: u64) -> Self {
        Self {
            revision,
            next: Position::after(revision),
            begun: Commit::default(),
            is_current: false,
        }
    }

    /// All changes up to this revision have been returned.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// True if the last replies reached the end of the feed.
    pub fn is_current(&self) -> bool {
        self.is_current
    }

    pub fn job(&self) -> Job {
        Call::Follow(self.next).job()
    }

    /// The next commits that have changed keys.
    pub fn on_replies(&mut self, replies: &Replies) -> Result<Vec<Commit>, Refusal> {
        let Records { records, next, is_last } = Records::of(replies)?;
        let mut commits = Vec::new();
        for record in records {
            for entry in Payload::decode(&record.payload).ok_or(Refusal::Malformed)?.entries {
                // The first record may begin with entries up to the cursor.
                if entry.revision > self.revision || active(Mutant::WatchRepeatsEntries) {
                    commits.extend(self.take(entry, record.wall_ms)?);
                }
            }
        }
        self.next = next;
        self.is_current = is_last;
        if is_last {
            self.revision = self.revision.max(next.revision.saturating_sub(1));
        }
        Ok(commits)
    }

    fn take(&mut self, entry: Entry, wall_ms: u64) -> Result<Option<Commit>, Refusal> {
        let head_names = names::heads_from(entry.generation, 0);
        for (name, record) in entry.writes {
            if let Some((_, key)) = names::split_head(&name)
                && head_names.contains(&name)
            {
                let head = record.map(|record| Head::decode(&record).ok_or(Refusal::Malformed));
                let head = head.transpose()?;
                self.begun.changes.push(Change { key, head });
            }
        }
        if entry.flags & CONTINUES != 0 {
            return Ok(None);
        }
        self.revision = entry.revision;
        let commit = Commit {
            revision: entry.revision,
            wall_ms,
            is_flush: entry.flags & FLUSHES != 0,
            ..std::mem::take(&mut self.begun)
        };
        Ok((commit.is_flush || !commit.changes.is_empty()).then_some(commit))
    }
}
