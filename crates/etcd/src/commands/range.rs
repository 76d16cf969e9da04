//! Reads a range of keys at a revision. A job holds up its bucket, so it reads a bounded part, and the next job goes on
//! at the same revision. Only within a `Txn` must a range fit one job.

use bytes::Bytes;
use prost::Message;
use prost::encoding::encoded_len_varint;
use torc_txn::limits::{ITEM_BYTES, PAGE_RECORDS_MAX, PIPELINE_BYTES};

use crate::commands::counts::Counts;
use crate::job::{Scan, Scanned};
use crate::mutants::{Mutant, active};
use crate::protocol::error::{Error, Result};
use crate::protocol::keys::{KeyRange, successor};
use crate::protocol::messages::kv::{RangeRequest, RangeResponse, ResponseHeader};
use crate::storage::history::{Found, History};
use crate::storage::key_pages::KeyPages;
use crate::storage::leases::NO_LEASE;
use crate::storage::records::KeyRecord;
use crate::storage::versions::read_values;

/// A job looks up the old versions of at most so many keys, since each takes a scan.
const OLD_VERSIONS_MAX: usize = 64;

/// Reads a whole range within a `Txn`, which has checked its revision.
pub(crate) async fn whole(history: &History<'_>, request: &RangeRequest) -> Result<RangeResponse> {
    let mut scan = request.scan();
    let mut kvs = Vec::new();
    loop {
        let mut part = read(history, scan).await?;
        for kv in &part.kvs {
            history.tx.hold(kv.key.len() + kv.value.len() + ITEM_BYTES)?;
        }
        kvs.append(&mut part.kvs);
        let Some(rest) = part.rest else {
            let header = ResponseHeader::at(history.state.revision);
            let response = request.response(kvs, part.count);
            return Ok(RangeResponse { header, ..response });
        };
        scan = rest;
    }
}

/// Reads the next part of a range.
pub(crate) async fn part(history: &History<'_>, scan: Scan) -> Result<Scanned> {
    let revision = scan.request.revision;
    if scan.is_continued && !history.is_stored(revision) {
        return Err(Error::COMPACTED);
    } else if revision > history.state.revision || (revision > 0 && !scan.is_continued) {
        history.check_revision(revision)?;
    }
    read(history, scan).await
}

async fn read(history: &History<'_>, mut scan: Scan) -> Result<Scanned> {
    if scan.request.revision <= 0 || (scan.is_continued && active(Mutant::RangeFollowsPresent)) {
        scan.request.revision = history.state.revision;
    }
    let range = KeyRange::new(&scan.request.key, &scan.request.range_end);
    // The revision of a `Txn` that has written may still be rolled back, and then be given out again.
    let counts = (!range.is_single() && !history.has_changes()).then(|| history.tx.memo::<Counts>());
    if !scan.is_continued && scan.total.is_none() {
        let is_all = range == KeyRange::all() && scan.request.revision == history.state.revision;
        let remembered = || counts.as_ref()?.take(scan.request.revision, &range);
        scan.total = is_all.then_some(history.state.keys).or_else(remembered);
    }
    let mut reading = Reading {
        history,
        scan,
        taken: Vec::new(),
        taken_bytes: 0,
        old_versions: 0,
    };
    let next_key = reading.pass(&range).await?;
    let Reading {
        mut scan, mut taken, ..
    } = reading;
    if !scan.request.needs_values() {
        // etcd answers `keys_only` from its index, which has no leases.
        (taken.iter_mut()).for_each(|found| {
            found.value = None;
            found.value_bytes = 0;
            found.metadata.lease = NO_LEASE;
        });
    } else if !scan.is_measuring {
        read_values(history.tx, &mut taken).await?;
    }
    let measured_bytes = (scan.is_measuring).then(|| taken.drain(..).map(encoded_bytes).sum());
    let mut scanned = Scanned {
        kvs: taken.into_iter().map(Found::into_key_value).collect(),
        measured_bytes,
        ..Scanned::default()
    };
    if let Some(next_key) = next_key {
        scan.request.key = next_key;
        scan.is_continued = true;
        scanned.rest = Some(scan);
        return Ok(scanned);
    }
    scanned.count = scan.total.unwrap_or(scan.counted);
    let left = scanned.count.saturating_sub(scan.counted_before_next_page);
    if let Some(counts) = counts
        && !scan.is_measuring
        && !scan.next_page.is_empty()
        && left > 0
    {
        counts.remember(scan.request.revision, &scan.next_page, &range.end, left);
    }
    Ok(scanned)
}

/// The bytes that a key takes in a `RangeResponse`.
fn encoded_bytes(found: Found) -> u64 {
    let field_bytes = |bytes: u64| 1 + encoded_len_varint(bytes) as u64 + bytes;
    let value_bytes = found.value_bytes;
    let without_value = Found { value: None, ..found }.into_key_value().encoded_len() as u64;
    field_bytes(without_value + if value_bytes > 0 { field_bytes(value_bytes) } else { 0 })
}

/// One job's pass over the key records of a range.
struct Reading<'a> {
    history: &'a History<'a>,
    scan: Scan,
    /// The keys for the response.
    taken: Vec<Found>,
    taken_bytes: usize,
    /// How many keys have changed since the revision that is read.
    old_versions: usize,
}

impl Reading<'_> {
    /// Returns the key at which the next job goes on; `None` if the range is done.
    async fn pass(&mut self, range: &KeyRange) -> Result<Option<Bytes>> {
        if range.is_single() {
            if let Some(record) = self.history.key_record(&range.start).await? {
                self.visit(range.start.clone(), record).await?;
            }
            return Ok(None);
        }
        let mut pages = KeyPages::new(range, self.scan.request.revision, self.history);
        let mut records_max = 0;
        while pages.next_key().is_some() && !self.is_done() {
            records_max = self.next_page_records(records_max);
            let page = pages.next(self.history, records_max).await;
            for (key, record) in page.records {
                if self.is_done() {
                    return Ok(None);
                } else if self.taken_bytes >= PIPELINE_BYTES || self.old_versions >= OLD_VERSIONS_MAX {
                    return Ok(Some(key));
                }
                self.visit(key, record.ok_or(torc_txn::Error::Damaged)?).await?;
            }
            if !self.is_done() && (page.is_short || self.history.tx.should_yield()) {
                return Ok(pages.next_key());
            }
        }
        Ok(None)
    }

    /// A range that needs no count asks for a few more keys than it wants, and for more if those were deleted.
    fn next_page_records(&self, last: u32) -> u32 {
        let wanted = match self.scan.total {
            Some(_) if !self.scan.request.has_filters() => self.scan.wanted.saturating_add(16),
            _ => u64::MAX,
        };
        wanted.max(2 * u64::from(last)).min(PAGE_RECORDS_MAX.into()) as u32
    }

    fn is_done(&self) -> bool {
        self.scan.wanted == 0 && self.scan.total.is_some()
    }

    async fn visit(&mut self, key: Bytes, record: KeyRecord) -> Result<()> {
        let revision = self.scan.request.revision;
        let scan = &mut self.scan;
        let is_changed = record.position.revision > revision;
        if scan.wanted == 0 && is_changed && record.metadata.create_revision <= revision {
            // The key was created by then, and deleted later if at all, so a count needs no version of it.
            scan.counted += 1;
            return Ok(());
        }
        self.old_versions += usize::from(is_changed);
        let Some(found) = self.history.find_at(key, record, revision).await? else {
            return Ok(());
        };
        scan.counted += 1;
        if scan.wanted == 0 || !scan.request.passes(&found) {
            return Ok(());
        }
        scan.wanted -= 1;
        if scan.wanted == 0 {
            scan.next_page = successor(&found.key);
            scan.counted_before_next_page = scan.counted;
        }
        let value_bytes = if scan.request.needs_values() && !scan.is_measuring {
            found.value_bytes
        } else {
            0
        };
        self.taken_bytes += found.key.len() + value_bytes as usize + ITEM_BYTES;
        self.taken.push(found);
        Ok(())
    }
}
