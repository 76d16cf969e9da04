//! The records that all groups have, such as Redis function libraries and DynamoDB table schemas. Every change of them
//! locks all slots, so each group has seen a prefix of one sequence of changes. The *stamp*, the record
//! [`names::STAMP`], says how long that prefix is.

use crate::model::feed::calls::Refusal;
use crate::model::names::{self, Name};
use crate::model::page::{Page, Range};
use crate::model::transfer::is_shared;
use crate::protocol::locks::LockHandle;
use crate::protocol::requests::Reply;
use crate::tx::Tx;

const SCAN_RECORDS_MAX: u32 = 100;
/// Each table has a shared record among its items, so there may be many *spaces* (name prefixes). A page visits at most
/// this many.
const SPACES_MAX: usize = 256;

/// Serves `Request::Shared`: the group's stamp, or 0 without one, and a page of its shared records.
pub(crate) async fn page(tx: &Tx, held: LockHandle, from: &[u8], bytes_max: usize) -> Reply {
    if !tx.state().may_read(held) {
        return Reply::Lost;
    }
    let stamp = tx.get(&names::STAMP).await;
    let stamp = stamp.and_then(|record| record.first_chunk().copied());
    let start = names::start_of(b"\0\0L");
    let end = names::start_of(&[0xff]);
    let mut records = Vec::new();
    let mut bytes = 0;
    let mut next = Some(names::start_of(from).max(start));
    for _ in 0..SPACES_MAX {
        if bytes >= bytes_max {
            break;
        }
        let Some(from) = next.take() else { break };
        let Some(first) = scan(tx, Range::forwards(from, end.clone(), 1)).await else {
            return Reply::Refused(Refusal::Unreadable);
        };
        let Some(name) = first.records.first().map(|(name, _)| name.clone()).or(first.next) else {
            break;
        };
        let space_end = end_of_space(&name);
        next = Some(space_end.clone());
        if !is_shared(&name) {
            continue;
        }
        let Some(page) = scan(tx, Range::forwards(name, space_end, SCAN_RECORDS_MAX)).await else {
            return Reply::Refused(Refusal::Unreadable);
        };
        next = page.next.or(next);
        for (name, record) in page.records {
            if bytes >= bytes_max {
                next = Some(name);
                break;
            }
            bytes += name.len() + record.len();
            records.push((name, record));
        }
    }
    // The stamp must be on the last page.
    let next = next.filter(|next| *next <= names::STAMP);
    Reply::Shared(stamp.map_or(0, u64::from_be_bytes), Page { records, next })
}

/// A rescued group may have lost shared records, and gets them from the others. `None` if any other group has lost one,
/// since reconciling would then delete the remaining copies.
async fn scan(tx: &Tx, range: Range) -> Option<Page> {
    let (page, passed) = tx.scan_past_lost(range).await;
    (tx.state().is_unaligned() || !passed.names.iter().any(|name| is_shared(name))).then_some(page)
}

/// The end of the space that this name lies in. All names of a space are shared, or none is. Each kind of lasting
/// record (one that no flush deletes) counts as a space.
fn end_of_space(name: &[u8]) -> Name {
    let length = if name.starts_with(b"\0\0L") { 8 } else { 3 };
    names::end_of(&name[..length.min(name.len())])
}
