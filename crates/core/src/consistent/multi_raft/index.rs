//! Event dispatch: finds the group that a store reply, a request or a timer belongs to, so that no event has to visit
//! every group.

use std::collections::BTreeSet;

use crate::base::id::{GroupId, RequestId, Token};
use crate::base::map::FastMap;
use crate::base::time::Time;
use crate::consistent::group::BucketGroup;
use crate::consistent::group::index_entry::IndexEntry;

#[derive(Debug, Default)]
pub(crate) struct Index {
    /// The group that waits for each reply of the store.
    pub tokens: FastMap<Token, GroupId>,
    /// The group of each blocking request.
    pub blocking: FastMap<RequestId, GroupId>,
    schedule: BTreeSet<(Time, GroupId)>,
    logs: u64,
    calls: usize,
}

impl Index {
    /// Records that a group has made the store requests with the tokens (request ids) after `before`, up to `last`.
    pub(crate) fn record_tokens(&mut self, group: GroupId, before: Token, last: Token) {
        self.tokens
            .extend((before.0 + 1..=last.0).map(|token| (Token(token), group)));
    }

    /// Updates the index after an event in a group.
    pub(crate) fn follow(&mut self, id: GroupId, group: &mut BucketGroup) {
        let new = IndexEntry {
            due: group.due,
            has_log: group.member.is_some(),
            calls: group.calls.len(),
        };
        self.update(id, std::mem::replace(&mut group.indexed, new), new);
        for request in group.calls.unblocked.drain(..) {
            self.blocking.remove(&request);
        }
    }

    /// Replaces what is known of a group.
    pub(crate) fn update(&mut self, group: GroupId, old: IndexEntry, new: IndexEntry) {
        if old.due != new.due {
            self.schedule.remove(&(old.due, group));
            if new.due != Time::NEVER {
                self.schedule.insert((new.due, group));
            }
        }
        self.logs = self.logs + u64::from(new.has_log) - u64::from(old.has_log);
        self.calls = self.calls + new.calls - old.calls;
    }

    /// The groups that have work to do now, in the order of their ids.
    pub(crate) fn due_at(&self, now: Time) -> Vec<GroupId> {
        let due = self.schedule.iter().take_while(|(due, _)| *due <= now);
        let mut groups: Vec<GroupId> = due.map(|(_, group)| *group).collect();
        groups.sort_unstable();
        groups
    }

    pub(crate) fn next_due(&self) -> Time {
        self.schedule.first().map_or(Time::NEVER, |(due, _)| *due)
    }

    /// How many groups have a log at this node.
    pub(crate) fn logs(&self) -> u64 {
        self.logs
    }

    /// The calls of all groups together.
    pub(crate) fn calls(&self) -> usize {
        self.calls
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_entry_of_each_group_counts() {
        let entry = |due, calls| IndexEntry {
            due: Time(due),
            has_log: true,
            calls,
        };
        let mut index = Index::default();
        index.update(GroupId(1), IndexEntry::ABSENT, entry(5, 2));
        index.update(GroupId(2), IndexEntry::ABSENT, entry(20, 1));
        index.update(GroupId(3), IndexEntry::ABSENT, entry(40, 0));
        index.update(GroupId(1), entry(5, 2), entry(30, 4));
        assert_eq!(index.due_at(Time(19)), []);
        assert_eq!(index.due_at(Time(30)), [GroupId(1), GroupId(2)]);
        assert_eq!((index.next_due(), index.logs(), index.calls()), (Time(20), 3, 5));
        index.update(GroupId(2), entry(20, 1), IndexEntry::ABSENT);
        assert_eq!((index.next_due(), index.logs(), index.calls()), (Time(30), 2, 4));
    }
}
