//! Reads a range of keys at a revision. A job holds up its bucket, so it reads a bounded part, and the next job goes on
//! at the same revision. Only within a `Txn` must a range fit one job.

use bytes::Bytes;
use torc_txn::Range;
use torc_txn::limits::{ITEM_BYTES, PAGE_RECORDS_MAX, PIPELINE_BYTES};

use crate::commands::counts::Counts;
use crate::job::{Scan, Scanned};
use crate::mutants::{Mutant, active};
use crate::protocol::error::{Error, Result};
use crate::protocol::keys::{KeyRange, successor};
use crate::protocol::messages::kv::{RangeRequest, RangeResponse, ResponseHeader};
use crate::storage::history::{Found, History};
use crate::storage::leases::NO_LEASE;
use crate::storage::names;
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
    if scan.request.needs_values() {
        read_values(history.tx, &mut taken).await?;
    } else {
        // etcd answers `keys_only` from its index, which has no leases.
        (taken.iter_mut()).for_each(|found| {
            found.value = None;
            found.metadata.lease = NO_LEASE;
        });
    }
    let kvs = taken.into_iter().map(Found::into_key_value).collect();
    if let Some(next_key) = next_key {
        scan.request.key = next_key;
        scan.is_continued = true;
        let rest = Some(scan);
        let count = 0;
        return Ok(Scanned { kvs, rest, count });
    }
    let count = scan.total.unwrap_or(scan.counted);
    let left = count.saturating_sub(scan.counted_before_next_page);
    if let Some(counts) = counts
        && !scan.next_page.is_empty()
        && left > 0
    {
        counts.remember(scan.request.revision, &scan.next_page, &range.end, left);
    }
    Ok(Scanned { kvs, rest: None, count })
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
        let (start, end) = names::keys(range);
        let mut rest = Range::forwards(start, end, PAGE_RECORDS_MAX);
        while rest.start < rest.end && !self.is_done() {
            if self.scan.total.is_some() && !self.scan.request.has_filters() {
                // A few more than are wanted make up for tombstones.
                rest.records_max = self.scan.wanted.saturating_add(16).min(PAGE_RECORDS_MAX.into()) as u32;
            }
            let page = self.history.tx.scan(rest.clone()).await;
            // The store cuts a page short when it has skipped many tombstones, which is work that no job counts.
            let is_short = page.records.len() < rest.records_max as usize;
            for (name, record) in page.records {
                if self.is_done() {
                    return Ok(None);
                } else if self.taken_bytes >= PIPELINE_BYTES || self.old_versions >= OLD_VERSIONS_MAX {
                    return Ok(Some(names::key_in(&name)));
                }
                let record = KeyRecord::decode(&record).ok_or(torc_txn::Error::Damaged)?;
                self.visit(names::key_in(&name), record).await?;
            }
            rest.advance(page.next);
            if rest.start < rest.end && !self.is_done() && (is_short || self.history.tx.should_yield()) {
                return Ok(Some(names::key_in(&rest.start)));
            }
        }
        Ok(None)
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
        let value_bytes = if scan.request.needs_values() {
            found.value_bytes
        } else {
            0
        };
        self.taken_bytes += found.key.len() + value_bytes as usize + ITEM_BYTES;
        self.taken.push(found);
        Ok(())
    }
}
