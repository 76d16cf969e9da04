//! Reads the key records of a range, without those of keys that are deleted by the revision that is read.

use bytes::Bytes;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Name, Range};

use crate::protocol::keys::KeyRange;
use crate::storage::gaps::{Gap, Gaps};
use crate::storage::history::History;
use crate::storage::names;
use crate::storage::records::KeyRecord;

pub(crate) struct KeyPages {
    start: Name,
    end: Name,
    /// The revision that is read, but none that the running operation may yet roll back.
    revision: i64,
    /// The gap that ends at `start`, as far as it is known.
    gap: Option<Gap>,
}

#[derive(Default)]
pub(crate) struct KeyPage {
    /// Each key with its record; `None` for one that can't be decoded.
    pub records: Vec<(Bytes, Option<KeyRecord>)>,
    /// The store has cut the page short after many tombstones of its own, which is work that no job counts.
    pub is_short: bool,
}

impl KeyPages {
    pub(crate) fn new(range: &KeyRange, revision: i64, history: &History<'_>) -> Self {
        let (start, end) = names::keys(range);
        Self {
            start,
            end,
            revision: revision.min(history.revision_before()),
            gap: None,
        }
    }

    /// The key at which the next page begins; `None` after the last page.
    pub(crate) fn next_key(&self) -> Option<Bytes> {
        (self.start < self.end).then(|| names::key_in(&self.start))
    }

    pub(crate) async fn next(&mut self, history: &History<'_>, records_max: u32) -> KeyPage {
        let gaps = history.tx.memo::<Gaps>();
        // A read of the past can't use all gaps, and would replace some with smaller ones.
        let learns = self.revision == history.revision_before();
        while let Some(known) = gaps.around(&self.start, self.revision) {
            self.start = known.end.clone();
            self.gap.get_or_insert_with(|| Gap::at(&known.start)).extend(known);
        }
        let next_gap = gaps.next_start(&self.start, self.revision);
        let end = next_gap.map_or(self.end.clone(), |start| start.min(self.end.clone()));
        let stored = (history
            .tx
            .scan(Range::forwards(self.start.clone(), end.clone(), records_max)))
        .await;
        let mut page = KeyPage {
            is_short: stored.next.is_some() && stored.records.len() < records_max as usize,
            ..KeyPage::default()
        };
        for (name, record) in stored.records {
            match KeyRecord::decode(&record) {
                Some(record) if record.metadata.is_deleted() && record.position.revision <= self.revision => {
                    let gap = self.gap.get_or_insert_with(|| Gap::at(&name));
                    gap.revision = gap.revision.max(record.position.revision);
                    gap.records += 1;
                }
                record => {
                    page.records.push((names::key_in(&name), record));
                    if let Some(gap) = self.gap.take()
                        && learns
                    {
                        gaps.remember(&Gap { end: name, ..gap });
                    }
                }
            }
        }
        if page.is_short && page.records.is_empty() {
            self.gap.get_or_insert_with(|| Gap::at(&self.start)).records += u64::from(PAGE_RECORDS_MAX);
        }
        self.start = stored.next.unwrap_or(end).max(self.start.clone());
        if let Some(gap) = &mut self.gap
            && learns
        {
            gap.end = self.start.clone();
            gaps.remember(gap);
        }
        page
    }
}
