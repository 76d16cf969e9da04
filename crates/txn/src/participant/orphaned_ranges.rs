//! Deletes the records of slots that a split has moved to another group.

use crate::model::names::{self, Owner};
use crate::model::sweep::{SweepProgress, SweepResult};
use crate::model::transfer::slotted_from;
use crate::tx::Tx;

/// Deletes one page of the records whose slots have moved away, except those that the group retains until their new
/// group is fully replicated. It must be the last part of its job, because it keeps the job's
/// further writes out of the change feed.
pub(crate) async fn delete_orphaned_range(tx: &Tx) -> SweepResult {
    let (slots, from) = match tx.state().scope.group() {
        Some(group) if group.stored.has_orphaned_range => (group.slots(), group.orphaned_from.clone()),
        _ => return Ok(SweepProgress::Done),
    };
    let (mut range, after) = slotted_from(from);
    range.records_max = tx.context().background_page(range.records_max);
    let page = tx.scan(range).await;
    let state = &mut *tx.state();
    // These deletions must not show in the feed: the keys still exist, in another group.
    state.settle();
    state.write_set.feed_buffer.is_on = false;
    let mut keys = 0;
    let mut bytes = 0;
    for (name, record) in page.records {
        if matches!(names::owner_of(&name), Owner::Slot(slot) if !slots.contains(slot) && !state.group().retains(slot))
        {
            keys += u64::from(names::is_head(&name) && names::generation_of(&name) == state.root.generation());
            if names::has_weight(&name, state.root.generation()) {
                bytes += (name.len() + record.len()) as u64;
            }
            state.write_set.write(name, None);
        }
    }
    state.root.keys = state.root.keys.saturating_sub(keys);
    let group = state.group();
    let next = page.next.or(after);
    group.stored.orphaned_keys.count = group.stored.orphaned_keys.count.saturating_sub(keys);
    if let Some(orphaned_range) = &mut group.orphaned_range {
        orphaned_range.bytes = orphaned_range.bytes.saturating_sub(bytes);
    }
    group.stored.has_orphaned_range = next.is_some();
    group.orphaned_from = next.unwrap_or_default();
    if keys > 0 || !group.stored.has_orphaned_range {
        state.save_group();
    }
    Ok(SweepProgress::More)
}
