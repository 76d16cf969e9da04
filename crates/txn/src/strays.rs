//! Moves strays to their keys' slots. A *stray* is a key whose id, and so whose elements, lie in another slot than its
//! head. `RENAME` makes one while the bucket has a single group, so that it need copy nothing.
//!
//! The first split waits until the sweep has given each stray a new id. The key stays in use while its records are
//! copied, and what is written meanwhile is copied again. The last step switches its head to the new id.

use bytes::Bytes;

use crate::expiry::orphans::has_cleanups;
use crate::model::cleanups::{CleanupTask, rest_under};
use crate::model::head::Head;
use crate::model::limits::{PAGE_RECORDS_MAX, PIPELINE_BYTES};
use crate::model::names::{self, ELEMENT_PREFIX_BYTES, Name};
use crate::model::page::Range;
use crate::model::slots::slot_of;
use crate::model::sweep::{SweepProgress, SweepResult};
use crate::state::background::strays::StrayCopy;
use crate::tx::Tx;

/// The most records that a step copies again. A job writes fewer, so the copy catches up.
const REWRITTEN_MAX: usize = 16_000;

/// The id of a head, if it is a stray.
pub(crate) fn stray_id(name: &Name, record: &Bytes) -> Option<u64> {
    let id = Head::decode(record)?.id?;
    (names::slot_of_id(id) != slot_of(name.get(8..)?)).then_some(id)
}

/// The sweep's task. An abort rolls its writes back, so each part changes the leader's memory after its last `await`.
pub(crate) async fn move_next(tx: &Tx) -> SweepResult {
    let key = {
        let state = tx.state();
        let key = state.strays.copy.as_ref().map(|copy| copy.key.clone());
        if key.is_none() && !(state.strays.are_unwanted && state.root.has_strays) {
            return Ok(SweepProgress::Done);
        }
        key
    };
    let Some(key) = key else { return find_next(tx).await };
    let name = Name::copy_from_slice(&tx.state().root.head_name(&key));
    let head = tx.get(&name).await.as_ref().and_then(Head::decode);
    let Some(head) = head.filter(|head| head.id == Some(with_copy(tx, |copy| copy.old_id))) else {
        let copy = tx.state().strays.copy.take().expect("a copy is under way");
        tx.state().on_slotted_cleanup(&copy.cleanup);
        return Ok(SweepProgress::More);
    };
    if !copy_some(tx).await {
        return Ok(SweepProgress::More);
    }
    // The cleanup task of a trim names the old id, so the trimmed records would stay for ever under the new one.
    if has_cleanups(tx) || !tx.may_clean(&name) {
        return Ok(SweepProgress::Done);
    }
    let state = &mut *tx.state();
    let copy = state.strays.copy.take().expect("a copy is under way");
    let id = Some(copy.new_id);
    let record = state.encode_head(&Head { id, ..head.clone() }, head.revision, head.renewal);
    state.write_head(&key, Some(record));
    state.write_set.write(copy.cleanup, None);
    state.discard(Some(copy.old_id));
    Ok(SweepProgress::More)
}

fn with_copy<T>(tx: &Tx, read: impl FnOnce(&mut StrayCopy) -> T) -> T {
    read(tx.state().strays.copy.as_mut().expect("a copy is under way"))
}

/// Reads a page of heads, and begins to copy its first stray.
async fn find_next(tx: &Tx) -> SweepResult {
    let (start, end) = tx.heads_from(0);
    let from = tx.state().strays.heads_from.clone().max(start);
    let records_max = tx.context().background_page(PAGE_RECORDS_MAX);
    let page = tx.scan(Range::forwards(from, end, records_max)).await;
    let found = (page.records.iter()).find_map(|(name, record)| Some((name, stray_id(name, record)?)));
    let Some((name, old_id)) = found else {
        // The cleanup tasks that a copy has from a bucket without slots would stay in the first group.
        if page.next.is_none() && tx.context().cursor_tag != 0 && has_cleanups(tx) {
            return Ok(SweepProgress::Done);
        }
        let state = &mut *tx.state();
        state.root.has_strays = page.next.is_some();
        state.strays.heads_from = page.next.unwrap_or_default();
        return Ok(SweepProgress::More);
    };
    let name = Name::copy_from_slice(name);
    let key = name.slice(8..);
    let new_id = tx.new_id(&key);
    let old_prefix = tx.name_prefix(old_id);
    let state = &mut *tx.state();
    let cleanup = names::cleanup_at(state.root.revision, new_id);
    let task = CleanupTask::new(state.root.generation(), Some(new_id));
    state.write_set.write(cleanup.clone(), Some(task.encode()));
    state.strays.heads_from = name;
    state.strays.copy = Some(StrayCopy {
        key,
        old_id,
        new_id,
        old_prefix,
        cleanup,
        next: Some(Name::new()),
        written: Default::default(),
    });
    Ok(SweepProgress::More)
}

/// Copies some rewritten records and a page of new ones. True if the copy is then complete.
async fn copy_some(tx: &Tx) -> bool {
    let (prefix, new_id, next) = with_copy(tx, |copy| (copy.old_prefix, copy.new_id, copy.next.clone()));
    let renamed = |name: &Name| tx.name(new_id, &[&name[ELEMENT_PREFIX_BYTES..]]);
    // Earlier tasks of this step may have swept trimmed records.
    let all = rest_under(&prefix, &Name::new(), PAGE_RECORDS_MAX);
    let swept = Vec::from_iter(tx.state().write_set.writes.within(&all).map(|(name, _)| name.clone()));
    let written = with_copy(tx, |copy| {
        swept.iter().for_each(|name| copy.on_write(name));
        Vec::from_iter(copy.written.iter().take(REWRITTEN_MAX).cloned())
    });
    let bytes_max = tx.written_bytes() + 2 * PIPELINE_BYTES;
    let mut copied = 0;
    for name in written.iter().take_while(|_| tx.written_bytes() < bytes_max) {
        // The size counts only what the job has read of the records that it replaces.
        tx.get(&renamed(name)).await;
        let record = tx.get(name).await;
        let name = renamed(name);
        tx.state().write_set.write(name, record);
        copied += 1;
    }
    let mut rest = None;
    if let Some(from) = next {
        let records_max = tx.context().background_page(PAGE_RECORDS_MAX);
        let page = tx.scan(rest_under(&prefix, &from, records_max)).await;
        (page.records.into_iter()).for_each(|(name, record)| tx.put(renamed(&name), record));
        rest = page.next;
    }
    with_copy(tx, |copy| {
        written[..copied].iter().for_each(|name| _ = copy.written.remove(name));
        copy.next = rest;
        copy.next.is_none() && copy.written.is_empty()
    })
}
