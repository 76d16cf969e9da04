//! The Raft log of one member: its untrimmed entries, the voters that they name, and how much is durable. An entry
//! counts as durable once the save that holds this very entry is done, whatever had its index before. A *save* is one
//! write to the disk. Entries that are in the *records* (the state machine's data) may be *trimmed*, which drops them,
//! or *unloaded*, which leaves their data only on disk.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::raft::message::{Ballot, Content, Entry, MemberId, Position, Save, Start};

/// An entry's overhead in bytes, counted so that the number of empty entries is bounded too.
const ENTRY_BYTES: u64 = 64;
/// The bytes of memory that an unloaded entry takes, here and in the store's index.
const UNLOADED_ENTRY_BYTES: u64 = 160;

#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct Log {
    start: Start,
    /// Bytes of all entries that were trimmed.
    trimmed_bytes: u64,
    entries: VecDeque<Kept>,
    /// The data of the entries up to this index are only on disk. The index may lie before the log's start.
    unloaded: u64,
    /// Indices of the entries that name voters.
    changes: VecDeque<u64>,
    /// The log was restarted, and no save was requested since.
    is_new: bool,
    /// Saves were requested up to here.
    asked: u64,
    /// The saves in flight: each one's number, and its last entry that has not been truncated since.
    saving: VecDeque<(u64, u64)>,
    durable: u64,
}

#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
struct Kept {
    entry: Entry,
    /// Bytes of all entries up to this one, trimmed ones too.
    bytes: u64,
}

impl Log {
    /// A log as it is on disk.
    pub(crate) fn new(start: Start, entries: Vec<Entry>) -> Self {
        let first = start.at.index;
        let mut log = Self {
            start,
            trimmed_bytes: 0,
            entries: VecDeque::new(),
            unloaded: 0,
            changes: VecDeque::new(),
            is_new: false,
            asked: first,
            saving: VecDeque::new(),
            durable: first,
        };
        for entry in entries {
            log.push(entry);
        }
        log.asked = log.last().index;
        log.durable = log.asked;
        log
    }

    /// Restarts the log: everything up to `start` is in the records, or will be.
    pub(crate) fn restart(&mut self, start: Start) {
        let saving = std::mem::take(&mut self.saving);
        *self = Self::new(start, Vec::new());
        self.is_new = true;
        // Of this log nothing is durable yet, and no earlier save changes that.
        self.durable = 0;
        self.saving = saving.into_iter().map(|(number, _)| (number, 0)).collect();
    }

    pub(crate) fn start(&self) -> &Start {
        &self.start
    }

    pub(crate) fn last(&self) -> Position {
        let index = self.start.at.index + self.entries.len() as u64;
        self.entries.back().map_or(self.start.at, |kept| Position {
            term: kept.entry.term,
            index,
        })
    }

    /// An entry that is still here.
    pub(crate) fn entry(&self, index: u64) -> Option<&Entry> {
        Some(&self.kept(index)?.entry)
    }

    fn kept(&self, index: u64) -> Option<&Kept> {
        let at = index.checked_sub(self.start.at.index + 1)?;
        self.entries.get(usize::try_from(at).ok()?)
    }

    /// The position with this index, if it is known.
    pub(crate) fn position(&self, index: u64) -> Option<Position> {
        if index == self.start.at.index {
            return Some(self.start.at);
        }
        let term = self.entry(index)?.term;
        Some(Position { term, index })
    }

    /// Whether the log has an entry with this index and term.
    pub(crate) fn has(&self, position: Position) -> bool {
        self.position(position.index) == Some(position)
    }

    /// The last position that another log can have in common with this one, if it has nothing after `bound`; at least
    /// the start.
    pub(crate) fn common(&self, bound: Position) -> Position {
        let older = self.entries.partition_point(|kept| kept.entry.term <= bound.term);
        let index = bound.index.min(self.start.at.index + older as u64);
        self.position(index).unwrap_or(self.start.at)
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        let bytes = ENTRY_BYTES
            + match &entry.content {
                Content::Data(data) => data.len() as u64,
                Content::Voters(voters) => size_of_val(voters.as_slice()) as u64,
            };
        let bytes = self.bytes_upto(self.last().index) + bytes;
        if let Content::Voters(_) = entry.content {
            self.changes.push_back(self.last().index + 1);
        }
        self.entries.push_back(Kept { entry, bytes });
    }

    /// Drops all entries after this one.
    pub(crate) fn truncate(&mut self, after: u64) {
        assert!(
            after >= self.unloaded(),
            "no entry is truncated that the records reflect"
        );
        let left = after - self.start.at.index;
        self.entries.truncate(usize::try_from(left).unwrap_or(usize::MAX));
        while self.changes.back().is_some_and(|change| *change > after) {
            self.changes.pop_back();
        }
        self.asked = self.asked.min(after);
        self.durable = self.durable.min(after);
        for (_, last) in &mut self.saving {
            *last = (*last).min(after);
        }
    }

    /// Drops all entries up to this one.
    pub(crate) fn trim(&mut self, upto: u64) {
        let Some(start) = self.start_at(upto) else { return };
        self.trimmed_bytes = self.bytes_upto(upto);
        let dropped = (upto - self.start.at.index) as usize;
        self.entries.drain(..dropped);
        while self.changes.front().is_some_and(|change| *change <= upto) {
            self.changes.pop_front();
        }
        self.start = start;
        if self.entries.capacity() > 4 * self.entries.len().max(64) {
            self.entries.shrink_to(2 * self.entries.len());
        }
    }

    /// Drops the data of all entries up to this one. Their terms and sizes stay, and so do the voters.
    pub(crate) fn unload(&mut self, upto: u64) {
        let first = self.start.at.index;
        for index in self.unloaded()..upto {
            if let Content::Data(data) = &mut self.entries[(index - first) as usize].entry.content {
                *data = Bytes::new();
            }
            self.unloaded = index + 1;
        }
    }

    /// The last entry whose data are not here.
    pub(crate) fn unloaded(&self) -> u64 {
        self.unloaded.max(self.start.at.index)
    }

    /// The bytes of memory that the unloaded entries take.
    pub(crate) fn unloaded_bytes(&self) -> u64 {
        (self.unloaded() - self.start.at.index) * UNLOADED_ENTRY_BYTES
    }

    /// The start of a log whose records reflect everything up to this entry.
    pub(crate) fn start_at(&self, index: u64) -> Option<Start> {
        let at = self.position(index)?;
        let voters = self.voters_at(index).to_vec();
        Some(Start { at, voters })
    }

    /// The current voters. A membership entry takes effect as soon as it is appended, and loses it if it is truncated.
    pub(crate) fn voters(&self) -> &[MemberId] {
        self.voters_at(u64::MAX)
    }

    /// The voters as of the entry with this index.
    pub(crate) fn voters_at(&self, index: u64) -> &[MemberId] {
        let change = self.changes.iter().rev().find(|change| **change <= index);
        match change
            .and_then(|change| self.entry(*change))
            .map(|entry| &entry.content)
        {
            Some(Content::Voters(voters)) => voters,
            Some(Content::Data(_)) | None => &self.start.voters,
        }
    }

    /// The entry that named the voters last.
    pub(crate) fn changed_at(&self) -> u64 {
        self.changes.back().map_or(self.start.at.index, |change| *change)
    }

    /// Bytes of the untrimmed entries in `(after, upto]`.
    pub(crate) fn bytes_between(&self, after: u64, upto: u64) -> u64 {
        self.bytes_upto(upto).saturating_sub(self.bytes_upto(after))
    }

    /// Bytes of all entries up to one, trimmed ones too.
    pub(crate) fn bytes_upto(&self, index: u64) -> u64 {
        self.kept(index).map_or(self.trimmed_bytes, |kept| kept.bytes)
    }

    /// The index after which the log has about `bytes` bytes; the log's start if it has fewer.
    pub(crate) fn index_keeping(&self, bytes: u64) -> u64 {
        let dropped = self.bytes_upto(self.last().index).saturating_sub(bytes);
        self.start.at.index + self.entries.partition_point(|kept| kept.bytes <= dropped) as u64
    }

    /// The last index of the batch that follows `after`. A batch has at least one entry, if there is any, and more
    /// while they fit into `bytes_max`.
    pub(crate) fn batch_end(&self, after: u64, bytes_max: u64) -> u64 {
        let fits = |index: &u64| *index == after + 1 || self.bytes_between(after, *index) <= bytes_max;
        (after + 1..=self.last().index).take_while(fits).last().unwrap_or(after)
    }

    /// The batch that follows `after`; empty if it begins with an unloaded entry.
    pub(crate) fn batch(&self, after: u64, bytes_max: u64) -> Vec<Entry> {
        if after < self.unloaded() {
            return Vec::new();
        }
        let indexes = after + 1..=self.batch_end(after, bytes_max);
        indexes.filter_map(|index| self.entry(index).cloned()).collect()
    }

    /// Whether there is something for which no save was requested yet.
    pub(crate) fn is_unsaved(&self) -> bool {
        self.is_new || self.asked < self.last().index
    }

    /// What is to be saved now.
    pub(crate) fn save(&mut self, number: u64, ballot: Ballot) -> Save {
        let after = self.asked;
        assert!(after >= self.unloaded(), "an entry keeps its data until it is saved");
        self.asked = self.last().index;
        self.saving.push_back((number, self.asked));
        Save {
            number,
            ballot,
            start: std::mem::take(&mut self.is_new).then(|| self.start.clone()),
            after,
            entries: self.batch(after, u64::MAX),
        }
    }

    /// All saves up to this one are done.
    pub(crate) fn on_saved(&mut self, number: u64) {
        while let Some((_, last)) = self.saving.pop_front_if(|(saving, _)| *saving <= number) {
            self.durable = last;
        }
    }

    /// The last durable index.
    pub(crate) fn durable(&self) -> u64 {
        self.durable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[u64]) -> Log {
        let content = Content::Data(Default::default());
        let entry = |term: &u64| Entry {
            term: *term,
            content: content.clone(),
        };
        Log::new(Start::default(), terms.iter().map(entry).collect())
    }

    fn replace(log: &mut Log, after: u64, term: u64, number: u64) {
        log.truncate(after);
        let content = Content::Data(Default::default());
        log.push(Entry { term, content });
        log.save(number, Ballot::default());
    }

    #[test]
    fn an_entry_is_durable_once_the_save_is_done_that_holds_it() {
        let mut log = log(&[1, 1, 1]);
        replace(&mut log, 1, 2, 1);
        assert_eq!(log.durable(), 1, "what stood there before was durable, this is not");
        replace(&mut log, 1, 3, 2);
        log.on_saved(1);
        assert_eq!(log.durable(), 1, "the first save held another entry");
        log.on_saved(2);
        assert_eq!(log.durable(), 2);
    }

    #[test]
    fn a_log_that_begins_anew_is_durable_once_that_is_saved() {
        let mut log = log(&[1, 1, 1]);
        replace(&mut log, 3, 1, 1);
        let at = Position { term: 2, index: 9 };
        log.restart(Start { at, voters: Vec::new() });
        assert_eq!(log.durable(), 0);
        log.save(2, Ballot::default());
        log.on_saved(1);
        assert_eq!(log.durable(), 0);
        log.on_saved(2);
        assert_eq!(log.durable(), 9);
    }

    #[test]
    fn what_two_logs_may_have_in_common_is_found_by_terms() {
        let log = log(&[1, 1, 4, 4, 6]);
        let common = |term, index| log.common(Position { term, index }).index;
        assert_eq!(
            [common(5, 9), common(4, 3), common(3, 4), common(6, 5), common(0, 5)],
            [4, 3, 2, 5, 0]
        );
    }
}
