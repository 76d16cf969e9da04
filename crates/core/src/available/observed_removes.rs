//! What a replica writes beside a merge, in a bucket with [observed removes](crate::model::causality::Observed). The
//! merge itself stays pure. These are further writes, which depend on the key's head and on the time, and which spread
//! like any other:
//! - A head learns of the writes in each field that is stored, so a `DEL` misses no field that shows.
//! - A field's shares save what the head hides of them, before a later step replaces it.
//! - A running expiry is extended to the writes that arrive before its time.

use std::sync::Arc;

use crate::model::bucket::Conflict;
use crate::model::causality::{FieldFilter, LwwRecord, Record};
use crate::model::key::RecordKey;
use crate::site::Site;
use crate::site::change::{Change, Changed};

/// Puts a change of its head before each field that is merged, unless one is there that knows of the field's writes.
#[inline]
pub(crate) fn add_heads(changes: &mut Vec<(RecordKey, Change)>, site: &Site) {
    let Some(bucket) = changes.first().and_then(|(key, _)| site.catalog.bucket(key.bucket())) else {
        return;
    };
    if !changes.iter().any(|change| observed_field(change).is_some()) || bucket.conflict != Conflict::Merge {
        return;
    }
    let mut head_at: Option<usize> = None;
    for change in std::mem::take(changes) {
        if change.0.sort_key().is_empty() {
            head_at = Some(changes.len());
        } else if let Some(field) = observed_field(&change) {
            let at = head_at.filter(|at| changes[*at].0.as_bytes() == change.0.group());
            let at = *head_at.insert(at.unwrap_or(changes.len()));
            if at == changes.len() {
                let nothing = Arc::new(Record::Lww(LwwRecord::default()));
                changes.push((change.0.with_sort_key(&[]), Change::Note(nothing)));
            }
            note_in(&mut changes[at].1, field);
        }
        changes.push(change);
    }
}

fn observed_field((key, change): &(RecordKey, Change)) -> Option<&LwwRecord> {
    let (Change::Merge(record) | Change::TakePut(record)) = change else {
        return None;
    };
    (record.as_lww()).filter(|field| field.observed_writes().next().is_some() && key.is_field())
}

fn note_in(change: &mut Change, field: &LwwRecord) {
    let (Change::Merge(head) | Change::TakePut(head) | Change::Note(head)) = change else {
        return;
    };
    let is_known = |head: &LwwRecord| field.observed_writes().all(|write| head.knows_of(write));
    if !head.as_lww().is_some_and(is_known)
        && let Record::Lww(head) = Arc::make_mut(head)
    {
        head.note_writes_of(field);
    }
}

/// The field that a change finds, with all that its head hides of its shares, or of those that the change brings,
/// saved in them. `None` if that is the field as it is.
#[must_use]
pub(crate) fn with_hidden_saved(
    current: Option<&Record>,
    change: &Change,
    head: &LwwRecord,
    site: &Site,
) -> Option<Arc<Record>> {
    let taken = FieldFilter::of_taken(Some(head), head.floor());
    let gone = FieldFilter::of(Some(head), head.floor(), site.expiry_wall());
    let current = current.and_then(Record::as_lww);
    let incoming = change.incoming()?.as_lww();
    let mut saved = (current.into_iter().chain(incoming)).filter_map(|field| field.saving_hidden(&taken, &gone));
    let mut field = saved.next()?;
    saved.for_each(|registers| field.merge(&registers));
    current.iter().for_each(|current| field.merge(current));
    Some(Arc::new(Record::Lww(field))).filter(|field| field.as_lww() != current)
}

/// Extends the running expiry of a head that has changed to all its writes. An unhealthy clock can't tell whether it
/// still runs.
#[inline]
pub(crate) fn spread_expiry(changed: &mut Changed, site: &Site) {
    if let Changed::New { record, .. } = changed
        && let Some(dues) = record.as_lww().and_then(|head| head.spreading(site.now.wall))
        && site.is_clock_healthy()
        && let Record::Lww(head) = Arc::make_mut(record)
    {
        head.merge(&dues);
    }
}
