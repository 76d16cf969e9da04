//! Prefetching: the store is told which records the reads and writes of a burst will need. It finds many together
//! faster than one by one, in memory and on the disk.

use crate::model::key::RecordKey;
use crate::model::question::Question;
use crate::model::read::ReadWant;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::protocol::message::Message;
use crate::site::local::Local;

/// So many records of each read or write are prefetched. More would push one another out of the processor's cache.
const RECORDS_EACH_MAX: usize = 4;

#[derive(Default)]
struct Needed {
    records: Vec<RecordKey>,
    /// Records whose values are not read.
    outlines: Vec<RecordKey>,
    /// The heads of keys whose first page is read.
    pages: Vec<RecordKey>,
}

impl Needed {
    fn add<'a>(&mut self, keys: impl Iterator<Item = &'a RecordKey>) {
        self.records.extend(keys.take(RECORDS_EACH_MAX).cloned());
    }

    fn add_read(&mut self, want: &ReadWant) {
        match want {
            ReadWant::Records { keys, .. } => self.add(keys.iter()),
            ReadWant::Range { range, .. } => self.pages.extend(RecordKey::from_bytes(&range.start)),
        }
    }

    #[inline]
    fn add_question(&mut self, question: &Question) {
        if question.needs_no_value {
            self.outlines.push(question.key.clone());
        } else {
            self.add_read(&question.want);
        }
    }

    fn tell(&self, cache: &dyn CachedRecords) {
        if self.records.len() > 1 {
            cache.look_ahead(&self.records);
        }
        if self.outlines.len() > 1 {
            cache.look_ahead_to_outlines(&self.outlines);
        }
        if self.pages.len() > 1 {
            cache.look_ahead_to_pages(&self.pages);
        }
    }
}

impl Node {
    /// Prefetches for what this node's operations have just asked of the local replica.
    pub(super) fn prefetch_for_operations(&self, cache: &dyn CachedRecords) {
        if self.site.local.len() < 2 {
            return;
        }
        let mut needed = Needed::default();
        for local in &self.site.local {
            match local {
                Local::Read(_, want) => needed.add_read(want),
                Local::Compare(_, _, question, _) => needed.add_read(&question.want),
                Local::Change(_, changes, ..) => needed.add(changes.iter().map(|(key, _)| key)),
                _ => {}
            }
        }
        needed.tell(cache);
    }
}

pub(super) fn prefetch_for_reads<'a>(wants: impl Iterator<Item = &'a ReadWant>, cache: &dyn CachedRecords) {
    let mut needed = Needed::default();
    wants.for_each(|want| needed.add_read(want));
    needed.tell(cache);
}

pub(super) fn prefetch_for_questions<'a>(questions: impl Iterator<Item = &'a Question>, cache: &dyn CachedRecords) {
    let mut needed = Needed::default();
    questions.for_each(|question| needed.add_question(question));
    needed.tell(cache);
}

/// Prefetches for the items of a bundle.
pub(super) fn prefetch_for(items: &[Message], cache: &dyn CachedRecords) {
    let mut needed = Needed::default();
    for item in items {
        match item {
            Message::Read(read) => needed.add_read(&read.want),
            Message::Write(write) | Message::RelayWrite(write) | Message::RelayedWrite(_, write) => {
                needed.add(write.records.iter().map(|(key, _)| key));
            }
            _ => {}
        }
    }
    needed.tell(cache);
}
