//! Reads a whole bucket in parts, for a snapshot: its keys at one revision, and then its leases.

use torc_txn::Range;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::names::end_of;

use crate::commands::range;
use crate::job::{DumpCursor, Dumped, Scan};
use crate::protocol::error::Result;
use crate::protocol::keys::NO_END;
use crate::protocol::messages::kv::RangeRequest;
use crate::protocol::messages::lease::LeaseGrantRequest;
use crate::protocol::messages::load::LoadRequest;
use crate::storage::history::History;
use crate::storage::names;
use crate::storage::records::Lease;

pub(crate) async fn read(history: &History<'_>, mut cursor: DumpCursor) -> Result<Dumped> {
    if cursor.revision <= 0 {
        cursor.revision = history.state.revision;
    }
    let mut part = LoadRequest {
        revision: cursor.revision,
        ..LoadRequest::default()
    };
    match cursor.lease {
        None => keys(history, &mut cursor, &mut part).await?,
        Some(first) => {
            let range = Range::forwards(names::lease(first), end_of(names::LEASES), PAGE_RECORDS_MAX);
            let page = history.tx.scan(range).await;
            for (name, record) in &page.records {
                let lease = names::lease_in(name).zip(Lease::decode(record));
                let (id, lease) = lease.ok_or(torc_txn::Error::Damaged)?;
                let ttl = lease.ttl_seconds;
                part.leases.push(LeaseGrantRequest { ttl, id });
            }
            part.is_last = page.next.is_none();
            cursor.lease = page.next.map(|next| lease_from(&next));
        }
    }
    Ok(Dumped { part, next: cursor })
}

async fn keys(history: &History<'_>, cursor: &mut DumpCursor, part: &mut LoadRequest) -> Result<()> {
    let request = RangeRequest {
        key: std::mem::take(&mut cursor.key),
        range_end: NO_END.into(),
        revision: cursor.revision,
        ..RangeRequest::default()
    };
    let scan = Scan {
        total: Some(0),
        is_continued: true,
        ..request.scan()
    };
    let scanned = range::part(history, scan).await?;
    part.kvs = scanned.kvs;
    match scanned.rest {
        Some(rest) => cursor.key = rest.request.key,
        None => cursor.lease = Some(0),
    }
    Ok(())
}

/// The first lease whose name is not below this bound.
fn lease_from(bound: &[u8]) -> i64 {
    let rest = bound.get(names::LEASES.len()..).unwrap_or_default();
    let padded = std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0));
    i64::from_be_bytes(padded).wrapping_add((rest.len() > padded.len()).into())
}
