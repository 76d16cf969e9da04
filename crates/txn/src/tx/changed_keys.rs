//! Lists recently changed keys, for nodes whose clients cache values. The leader keeps the list in memory, and only
//! while somebody asks for it. A reader gets every change after its cursor, or is told that any key may have changed.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::model::limits::ITEM_BYTES;
use crate::model::names::{self, Name};
use crate::model::slots::slot_of;
use crate::mutants::{Mutant, active};
use crate::state::changed_keys::{ChangeCursor, ChangedKeys};
use crate::state::leader::State;
use crate::tx::Tx;

/// The signal that wakes the readers of the list. Its first byte is the number of no [`Kind`](crate::Kind).
pub(crate) const CHANGED_KEYS_SIGNAL: Bytes = Bytes::from_static(&[0xff]);
/// The size limit of the list: about 60,000 short keys.
const BYTES_MAX: usize = 4 << 20;
const PAGE_BYTES_MAX: usize = 512 << 10;
/// The list is dropped if nobody has asked for it for this many milliseconds.
const KEPT_MS: u64 = 30_000;

impl Tx {
    /// The next keys that earlier jobs have changed, and the cursor after them. `None` means that any key may have
    /// changed. If no key has changed, the job may wait for a change.
    pub fn changed_after(&self, cursor: ChangeCursor) -> (Option<Vec<Bytes>>, ChangeCursor) {
        let list = (self.random() >> 1) | 1;
        let context = self.context();
        let state = &mut *self.state();
        // A stale read runs at a follower, which executes no writes, so a list there would miss changes.
        if context.is_unlogged {
            state.changed = None;
        }
        let changed = state.changed.get_or_insert_with(|| ChangedKeys {
            first: ChangeCursor { list, number: 0 },
            keys: VecDeque::new(),
            bytes: 0,
            asked_at_ms: 0,
        });
        changed.asked_at_ms = context.time_ms;
        let is_own = cursor.list == changed.first.list;
        if !is_own || !(changed.first.number..=changed.end().number).contains(&cursor.number) {
            return (active(Mutant::LostCursorUnnoticed).then(Vec::new), changed.end());
        }
        let mut bytes = 0;
        let fits = |key: &&Bytes| {
            bytes += ITEM_BYTES + key.len();
            bytes <= PAGE_BYTES_MAX
        };
        let rest = changed.keys.range((cursor.number - changed.first.number) as usize..);
        let keys = Vec::from_iter(rest.take_while(fits).cloned());
        if keys.is_empty() {
            state.write_set.signals.waits.push(CHANGED_KEYS_SIGNAL);
        }
        let number = cursor.number + keys.len() as u64;
        (
            Some(keys),
            ChangeCursor {
                number,
                ..changed.first
            },
        )
    }
}

impl State {
    /// Adds the keys that a finished job has written to the list. True if readers have something new.
    pub(crate) fn list_changes(&mut self, writes: &[(Name, Option<Bytes>)]) -> bool {
        self.changed
            .take_if(|changed| self.context.time_ms > changed.asked_at_ms + KEPT_MS);
        let Some(changed) = &mut self.changed else { return false };
        let before = changed.end();
        if self
            .stored_root
            .is_some_and(|stored| stored.flushes != self.root.flushes && !active(Mutant::FlushUntracked))
        {
            // A flush changes every key, so it invalidates all cursors.
            changed.first.number = before.number + 1;
            changed.bytes = 0;
            changed.keys.clear();
        }
        let head_names = names::heads_from(self.root.generation(), 0);
        let heads = writes.iter().filter(|(name, _)| head_names.contains(name));
        // Deleting the keys that a split has moved to another group is no change for clients.
        let is_own = |key: &Bytes| (self.scope.group()).is_none_or(|group| group.slots().contains(slot_of(key)));
        for key in heads
            .filter_map(|(name, _)| Some(names::split_head(name)?.1))
            .filter(is_own)
        {
            changed.bytes += ITEM_BYTES + key.len();
            // The name may share the memory of a whole job.
            changed.keys.push_back(Bytes::copy_from_slice(&key));
        }
        while changed.bytes > BYTES_MAX
            && let Some(key) = changed.keys.pop_front()
        {
            changed.bytes -= ITEM_BYTES + key.len();
            changed.first.number += 1;
        }
        changed.end() != before
    }
}
