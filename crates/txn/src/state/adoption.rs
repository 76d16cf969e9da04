//! Takes records that were made elsewhere: by a transaction, by the parent of a split, or by the source of a copy.

use bytes::Bytes;

use crate::model::answers::Answer;
use crate::model::head::Head;
use crate::model::names::{self, Name};
use crate::model::role::Role;
use crate::state::leader::State;

impl State {
    /// Replaces `old` with a record that was made elsewhere, and updates all that the group derives from it.
    pub(crate) fn adopt(&mut self, name: Name, old: Option<Bytes>, mut record: Option<Bytes>, revision: u64) {
        if names::is_head(&name) {
            let key = &name[8..];
            self.root.keys = (self.root.keys + u64::from(record.is_some())).saturating_sub(old.is_some().into());
            if record.is_none() {
                self.deletions.record(self.root.class(key), revision);
            }
            let expiry_ms = |record: &Option<Bytes>| Some(Head::decode(record.as_ref()?)?.expiry?.at_ms);
            self.replace_expiry(key, expiry_ms(&old), expiry_ms(&record));
        } else if name.starts_with(names::CLEANUPS) {
            // A copy runs no cleanup task before it is opened.
            if self.root.role == Role::Open {
                self.on_slotted_cleanup(&name);
            }
        } else if name.starts_with(names::ANSWERS) {
            // Stored answers expire by this group's time, which differs from that of their origin.
            let answer = record.as_ref().and_then(Answer::decode);
            let time_ms = self.context.time_ms;
            let time_ms = if self.awaits_slots() { None } else { Some(time_ms) };
            record = answer.map(|answer| {
                let time_ms = time_ms.unwrap_or(answer.time_ms);
                Answer { time_ms, ..answer }.encode()
            });
        } else if name.starts_with(&names::lasting(names::TIMED_KEYS, b"")) {
            self.start_steady_calendar();
            if let Some(group) = self.scope.group_mut() {
                let lowest = &mut group.lowest_timed_key;
                *lowest = Some(lowest.as_ref().map_or(&name, |lowest| lowest.min(&name)).clone());
            }
        }
        self.write_set.write(name, record);
    }
}
