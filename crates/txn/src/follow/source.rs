//! What a follower reads of its source: marks, and the records that a copy takes.

use bytes::Bytes;

use crate::follow::applier::is_followed;
use crate::model::cleanups::{CleanupTask, Trim};
use crate::model::feed::calls::{BackupPoint, Refusal};
use crate::model::feed::cursor::PageCursor;
use crate::model::feed::moment::Moment;
use crate::model::follow::calls::ReachedMark;
use crate::model::follow::state::Progress;
use crate::model::job::Replies;
use crate::model::names::{self, Name};
use crate::model::page::Write;
use crate::model::role::Role;
use crate::model::root::Root;
use crate::mutants::{Mutant, active};

/// A point in the source's history.
pub(super) struct Mark {
    pub moment: Moment,
    root: Root,
    /// The follower's clock before and after the call.
    asked_ms: u64,
    answered_ms: u64,
}

impl Mark {
    pub(super) fn of(replies: &Replies, asked_ms: u64, answered_ms: u64) -> Result<Self, Refusal> {
        Ok(Self {
            moment: Moment::of(replies)?,
            root: Root::decode(&BackupPoint::of(replies)?.root).ok_or(Refusal::Malformed)?,
            asked_ms,
            answered_ms,
        })
    }

    pub(super) fn groups(&self) -> u16 {
        self.moment.layout.groups.len() as u16
    }

    pub(super) fn keys(&self) -> u64 {
        self.root.keys
    }

    pub(super) fn is_retired(&self) -> bool {
        self.root.role >= Role::Converting
    }

    /// The progress of a copy that begins here.
    pub(super) fn start(&self) -> Progress {
        Progress {
            revision: self.moment.revision,
            generation: self.root.generation(),
            pages: Some(with_requests(&Name::new())),
            may_have_strays: self.groups() == 1,
            complete_ms: None,
        }
    }

    /// Times that the groups have reached by now. They are never ahead, so no ttl that was set before the mark ends
    /// early in the copy.
    pub(super) fn clocks(&self, now_ms: u64) -> Vec<(u16, u64)> {
        let passed_ms = now_ms.saturating_sub(self.answered_ms);
        let groups = self.moment.layout.groups.iter();
        (groups.map(|group| (group.slots.first, group.time_ms.saturating_add(passed_ms)))).collect()
    }

    pub(super) fn reached(&self, now_ms: u64) -> ReachedMark {
        let time_ms = self.clocks(now_ms).into_iter().map(|(_, time_ms)| time_ms).max();
        ReachedMark {
            age_ms: now_ms.saturating_sub(self.asked_ms),
            expiry_held_ms: self.moment.expiry_held_until_ms.saturating_sub(time_ms.unwrap_or(0)),
            guarantees: self.root.guarantees,
        }
    }
}

/// Makes a cursor at the start of a group begin with the results of writes with request ids, which backups leave out.
pub(super) fn with_requests(cursor: &Bytes) -> Bytes {
    let mut cursor = PageCursor::decode(cursor);
    if cursor.name.is_empty() && !active(Mutant::RequestIdsLeftBehind) {
        cursor.name = names::start_of(names::ANSWERS);
    }
    cursor.encode()
}

/// What a copy takes of a write, while the source's keys are in this generation. It empties flushed ones by itself.
pub(super) fn selected((name, record): Write, generation: u16) -> Option<Write> {
    if !is_followed(&name) || ![0, generation].contains(&names::generation_of(&name)) {
        return None;
    }
    let is_due = |record: &Bytes| {
        let is_of_key = |task: CleanupTask| task.generation == generation && task.id.is_some();
        Trim::decode(record).is_some() || CleanupTask::decode(record).is_some_and(is_of_key)
    };
    let is_cleanup = name.starts_with(names::CLEANUPS);
    Some((name, record.filter(|record| !is_cleanup || is_due(record))))
}
