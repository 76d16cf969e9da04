//! A job's write set. Nested marks are savepoints to which an operation can roll back.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::limits::ITEM_BYTES;
use crate::names::{BucketIndex, Name};

type Records = BTreeMap<Name, Write>;

#[derive(Default)]
pub(crate) struct Writes {
    first: Records,
    /// Most jobs write only to the first bucket, and need no allocation for this.
    others: BTreeMap<BucketIndex, Records>,
    /// What writes have replaced: once for each name and open mark, however often a script writes the name.
    replaced: Vec<(BucketIndex, Name, Option<Write>)>,
    /// How many marks were set.
    marks: u64,
    /// The number of the innermost open mark; 0 if none is open.
    open: u64,
    bytes: usize,
}

struct Write {
    value: Option<Bytes>,
    mark: u64,
}

pub(crate) struct Mark {
    outer: u64,
    replaced: usize,
    bytes: usize,
}

impl Writes {
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// `Some(None)` if the job has deleted the record.
    pub(crate) fn get(&self, bucket: BucketIndex, name: &[u8]) -> Option<Option<&Bytes>> {
        self.records(bucket)?.get(name).map(|write| write.value.as_ref())
    }

    pub(crate) fn from(&self, bucket: BucketIndex, start: &Name) -> impl Iterator<Item = (&Name, Option<&Bytes>)> {
        let range = self.records(bucket).map(|records| records.range::<Name, _>(start..));
        range
            .unwrap_or_default()
            .map(|(name, write)| (name, write.value.as_ref()))
    }

    pub(crate) fn put(&mut self, bucket: BucketIndex, name: Name, value: Option<Bytes>) {
        let weight = |write: &Write| ITEM_BYTES + name.len() + write.value.as_ref().map_or(0, Bytes::len);
        let write = Write { value, mark: self.open };
        self.bytes += weight(&write);
        let old = self.records_mut(bucket).insert(name.clone(), write);
        self.bytes -= old.as_ref().map_or(0, weight);
        if precedes(old.as_ref(), self.open) {
            self.replaced.push((bucket, name, old));
        }
    }

    pub(crate) fn mark(&mut self) -> Mark {
        self.marks += 1;
        Mark {
            outer: std::mem::replace(&mut self.open, self.marks),
            replaced: self.replaced.len(),
            bytes: self.bytes,
        }
    }

    /// The writes since the mark now belong to the mark around it.
    pub(crate) fn keep(&mut self, mark: Mark) {
        self.open = mark.outer;
        self.replaced
            .extract_if(mark.replaced.., |(_, _, old)| !precedes(old.as_ref(), mark.outer))
            .for_each(drop);
    }

    pub(crate) fn undo(&mut self, mark: Mark) {
        (self.open, self.bytes) = (mark.outer, mark.bytes);
        if mark.bytes == 0 {
            // A long job that is stopped must not need seconds more for this.
            self.replaced.truncate(mark.replaced);
            self.others.clear();
            return self.first.clear();
        }
        while self.replaced.len() > mark.replaced
            && let Some((bucket, name, old)) = self.replaced.pop()
        {
            match old {
                Some(old) => self.records_mut(bucket).insert(name, old),
                None => self.records_mut(bucket).remove(&name),
            };
        }
    }

    /// All writes, with capacity for the root and the answer.
    pub(crate) fn finish(self) -> Vec<(BucketIndex, Name, Option<Bytes>)> {
        if self.bytes == 0 {
            return Vec::new();
        }
        let mut writes = Vec::with_capacity(self.first.len() + 2);
        let mut add = |(bucket, records): (BucketIndex, Records)| {
            writes.extend(records.into_iter().map(|(name, write)| (bucket, name, write.value)));
        };
        add((BucketIndex::FIRST, self.first));
        self.others.into_iter().for_each(add);
        writes
    }

    fn records(&self, bucket: BucketIndex) -> Option<&Records> {
        match bucket {
            BucketIndex::FIRST => Some(&self.first),
            other => self.others.get(&other),
        }
    }

    fn records_mut(&mut self, bucket: BucketIndex) -> &mut Records {
        match bucket {
            BucketIndex::FIRST => &mut self.first,
            other => self.others.entry(other).or_default(),
        }
    }
}

/// True if undoing the mark must bring `old` back.
fn precedes(old: Option<&Write>, mark: u64) -> bool {
    old.map_or(0, |old| old.mark) < mark
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_writes_one_name_again_and_again_keeps_one_old_value() {
        let mut writes = Writes::default();
        writes.put(BucketIndex::FIRST, "name".into(), Some("first".into()));
        let (bytes, script) = (writes.bytes(), writes.mark());
        for _ in 0..10 {
            let command = writes.mark();
            writes.put(BucketIndex::FIRST, "name".into(), None);
            writes.keep(command);
        }
        assert_eq!((writes.replaced.len(), writes.bytes()), (1, bytes - "first".len()));
        writes.undo(script);
        assert_eq!(
            writes.finish(),
            [(BucketIndex::FIRST, "name".into(), Some("first".into()))]
        );
    }
}
