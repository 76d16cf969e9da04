//! Applies records that were made elsewhere: by a transaction, or by the parent of a split. A group gets heads (the
//! keys' main records) and elements, and derives the rest itself: the key count, the expiry index, the deletions for
//! `WATCH`, and the feed.

use crate::model::error::Result;
use crate::model::feed::records::Position;
use crate::model::feed::window::Consumer;
use crate::model::names;
use crate::mutants::{Mutant, active};
use crate::participant::checkpoints;
use crate::protocol::effects::{Effects, RAISED, RECONCILED, role_in};
use crate::state::job::feed_buffer::FixedEntry;
use crate::state::leader::State;
use crate::tx::Tx;

impl Effects {
    /// False if the effects are too large for the group, whose feed was turned on after it had granted the lock.
    pub(crate) fn fit(&self, state: &State) -> bool {
        !(state.root.feed.is_on() && self.is_large())
    }

    /// Applies the effects. `first_slot` is the lowest slot that the transaction has locked in this group. No `await`
    /// may follow the call, because an abort would not roll back the leader's memory.
    pub(crate) async fn apply(self, tx: &Tx, first_slot: u16) -> Result<()> {
        checkpoints::on_transaction(tx, self.revision);
        let role = self.signals.iter().find_map(role_in);
        let may_align = self.signals.contains(&RECONCILED);
        {
            let state = &mut *tx.state();
            // Other jobs may have had the same revision meanwhile, but none with this slot.
            let revision = self.revision;
            let part = Position::OF_TRANSACTION | (u32::from(first_slot) << 16);
            state.write_set.feed_buffer.fixed = Some(FixedEntry {
                position: Position { revision, part },
                wall_ms: self.wall_ms,
            });
            if (state.root.feed.is_on() || self.feed_kept_ms > 0) && !active(Mutant::DateNotRaised) {
                state.root.feed.wall_ms = state.root.feed.wall_ms.max(self.wall_ms);
            }
            if !self.writes.is_empty() || !active(Mutant::RevisionNotRaised) {
                state.root.revision = state.root.revision.max(self.revision);
            }
            if self.signals.contains(&RAISED) || state.root.role.is_following() {
                state.raise(self.revision);
            }
            if self.flushes > state.root.flushes && !(self.writes.is_empty() && active(Mutant::FlushSkipsGroup)) {
                state.flush_to(self.flushes, self.revision);
            }
            if let Some(until_ms) = self.expiry_held_until_ms {
                state.root.expiry_held_until_ms = until_ms;
            }
            self.signals
                .into_iter()
                .for_each(|signal| state.write_set.signals.signal_key(signal));
        }
        for (name, record) in self.writes {
            if name.starts_with(names::TOPIC_CHANGES) {
                tx.change_topic(&name, record).await;
                continue;
            }
            let old = tx.get_to_replace(&name).await;
            tx.state().adopt(name, old, record, self.revision);
        }
        tx.keep_feed(Consumer::Backup, self.feed_kept_ms, self.revision).await?;
        let state = &mut *tx.state();
        // A group that was rescued (refounded after losing its majority) serves again once the last transaction of
        // reconciling has *aligned* it with the others. One that was prepared before the rescue has a lower revision,
        // and must not align the group.
        let follows_rescue = self.revision >= state.revision_min() || active(Mutant::OldTransactionAligns);
        if self.is_of_bucket && may_align && follows_rescue && state.is_unaligned() {
            state.group().stored.aligned_min = state.context.revision_min;
            state.save_group();
            state.write_set.signals.wakes_all = true;
        }
        if let Some(role) = role {
            state.take_role(role);
        }
        Ok(())
    }
}
