//! The *gaps* that a leader knows: stretches of key records in which every key is deleted. A deleted key keeps its
//! record until compaction, and each lock with a new lease leaves one. Ranges skip the gaps, and a put splits its gap.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use torc_txn::Name;

use crate::protocol::keys::successor;

/// Skipping a gap takes a further scan, which costs about as much as passing so many records.
const RECORDS_MIN: u64 = 128;
/// Beyond this the smallest gap is forgotten, or all if a put makes one more: the sizes of split gaps are guesses.
const GAPS_MAX: usize = 256;

#[derive(Clone, Debug)]
pub(super) struct Gap {
    pub start: Name,
    pub end: Name,
    /// None of its keys has existed since this revision.
    pub revision: i64,
    /// About how many records it has.
    pub records: u64,
}

/// By their starts. They don't overlap.
#[derive(Default)]
pub(super) struct Gaps(RefCell<BTreeMap<Name, Gap>>);

impl Gap {
    pub(super) fn at(start: &Name) -> Self {
        Self {
            start: start.clone(),
            end: start.clone(),
            revision: 0,
            records: 0,
        }
    }

    /// Takes in the gap that follows this one.
    pub(super) fn extend(&mut self, next: Self) {
        self.end = next.end;
        self.revision = self.revision.max(next.revision);
        self.records += next.records;
    }
}

impl Gaps {
    /// The gap that has this name, if it was one at the revision.
    pub(super) fn around(&self, name: &Name, revision: i64) -> Option<Gap> {
        let gaps = self.0.borrow();
        let (_, gap) = gaps.range::<Name, _>(..=name).next_back()?;
        (*name < gap.end && gap.revision <= revision).then(|| gap.clone())
    }

    /// The start of the first gap from this name on that was one at the revision.
    pub(super) fn next_start(&self, name: &Name, revision: i64) -> Option<Name> {
        let gaps = self.0.borrow();
        let mut later = gaps.range::<Name, _>(name..).map(|(_, gap)| gap);
        Some(later.find(|gap| gap.revision <= revision)?.start.clone())
    }

    /// Keeps a gap in place of those that it contains, if it is worth it.
    pub(super) fn remember(&self, gap: &Gap) {
        if gap.records < RECORDS_MIN || gap.start >= gap.end {
            return;
        }
        let gaps = &mut *self.0.borrow_mut();
        gaps.retain(|start, known| known.end <= gap.start || gap.end <= *start);
        // The names are copied, or they would keep whole pages in memory.
        let [start, end] = [&gap.start, &gap.end].map(|name| Bytes::copy_from_slice(name));
        gaps.insert(start.clone(), Gap { start, end, ..*gap });
        if gaps.len() > GAPS_MAX {
            let smallest = gaps.values().min_by_key(|gap| gap.records).expect("there are many");
            gaps.remove(&smallest.start.clone());
        }
    }

    /// The key with this record's name may exist from now on.
    pub(super) fn split_at(&self, name: &Name) {
        let Some(mut before) = self.around(name, i64::MAX) else {
            return;
        };
        if self.0.borrow().len() >= GAPS_MAX {
            return self.0.borrow_mut().clear();
        }
        self.0.borrow_mut().remove(&before.start);
        before.records = RECORDS_MIN.max(before.records / 2);
        let after = Gap {
            start: successor(name),
            ..before.clone()
        };
        before.end = name.clone();
        self.remember(&before);
        self.remember(&after);
    }
}
