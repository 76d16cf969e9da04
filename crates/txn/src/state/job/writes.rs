//! The records that a job has written. Nested marks are savepoints to which an operation can roll back.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::model::limits::ITEM_BYTES;
use crate::model::names::Name;
use crate::model::page::Range;

#[derive(Default)]
pub(crate) struct Writes {
    records: BTreeMap<Name, Write>,
    /// What writes have replaced: once for each name and open mark, however often a script writes the name.
    replaced: Vec<(Name, Option<Write>)>,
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
    pub(crate) fn get(&self, name: &[u8]) -> Option<Option<&Bytes>> {
        self.records.get(name).map(|write| write.value.as_ref())
    }

    /// In the direction of the range.
    pub(crate) fn within(&self, range: &Range) -> impl Iterator<Item = (&Name, Option<&Bytes>)> {
        let writes = range.direction.over(self.records.range::<Name, _>(range.names()));
        writes.map(|(name, write)| (name, write.value.as_ref()))
    }

    pub(crate) fn put(&mut self, name: Name, value: Option<Bytes>) {
        let weight = |write: &Write| ITEM_BYTES + name.len() + write.value.as_ref().map_or(0, Bytes::len);
        let write = Write { value, mark: self.open };
        self.bytes += weight(&write);
        let old = self.records.insert(name.clone(), write);
        self.bytes -= old.as_ref().map_or(0, weight);
        if precedes(old.as_ref(), self.open) {
            self.replaced.push((name, old));
        }
    }

    /// What was written since the innermost open mark, each name once.
    pub(crate) fn since(&self, mark: &Mark) -> impl Iterator<Item = (&Name, Option<&Bytes>)> + use<'_> {
        let names = self.replaced[mark.replaced..].iter().map(|(name, _)| name);
        names.map(|name| (name, self.get(name).flatten()))
    }

    pub(crate) fn mark(&mut self) -> Mark {
        self.marks += 1;
        Mark {
            outer: std::mem::replace(&mut self.open, self.marks),
            replaced: self.replaced.len(),
            bytes: self.bytes,
        }
    }

    /// Closes a mark and keeps its writes, which now belong to the enclosing mark.
    pub(crate) fn keep(&mut self, mark: Mark) {
        self.open = mark.outer;
        self.replaced
            .extract_if(mark.replaced.., |(_, old)| !precedes(old.as_ref(), mark.outer))
            .for_each(drop);
    }

    pub(crate) fn undo(&mut self, mark: Mark) {
        (self.open, self.bytes) = (mark.outer, mark.bytes);
        if mark.bytes == 0 {
            // Clear all at once: a long job that is stopped must not need seconds more to roll back.
            self.replaced.truncate(mark.replaced);
            return self.records.clear();
        }
        while self.replaced.len() > mark.replaced
            && let Some((name, old)) = self.replaced.pop()
        {
            match old {
                Some(old) => self.records.insert(name, old),
                None => self.records.remove(&name),
            };
        }
    }

    /// All writes, with capacity for the root and the answer.
    pub(crate) fn finish(self) -> Vec<(Name, Option<Bytes>)> {
        if self.bytes == 0 {
            return Vec::new();
        }
        let mut writes = Vec::with_capacity(self.records.len() + 2);
        writes.extend(self.records.into_iter().map(|(name, write)| (name, write.value)));
        writes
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
        writes.put("name".into(), Some("first".into()));
        let (bytes, script) = (writes.bytes(), writes.mark());
        for _ in 0..10 {
            let command = writes.mark();
            writes.put("name".into(), None);
            writes.keep(command);
        }
        assert_eq!((writes.replaced.len(), writes.bytes()), (1, bytes - "first".len()));
        writes.undo(script);
        assert_eq!(writes.finish(), [("name".into(), Some("first".into()))]);
    }
}
