//! Infers what a put that *reads first* has seen. Such a put replaces whatever a quorum read finds, so its client does
//! not know. When it is *stamped* (given its dot, the id of its version), the record shows what it replaced. Of that,
//! it counts as having seen what a read of some replica could find at that moment.
//!
//! A record's *marks* say which request ids its dots belong to. A tombstone is *unclaimed* until an answer shows which
//! delete has written it.

use std::collections::BTreeSet;

use torc_core::model::causality::{Dot, Record, SiblingsRecord};

use crate::excuses::Excuse;
use crate::history::History;
use crate::history::contexts::covers;
use crate::history::puts::{KeyId, PutHistory, PutId, WriteFate};
use crate::world::World;

/// What a new version replaced when it was stamped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stamp {
    /// The puts so far that it did not replace: its record shows them, or has not seen them.
    pub others: Vec<PutId>,
    /// The puts that it replaced, and that a read could find at that moment.
    pub found: Vec<PutId>,
}

impl History {
    /// What the newest version of a record has replaced. It was just stamped, for a put that was sent at `since_us`.
    #[must_use]
    pub(crate) fn stamp_of(&self, key: KeyId, record: &SiblingsRecord, since_us: u64, world: &World) -> Stamp {
        // What was found may have been lost before the put was stamped.
        let was_lost = self.keys[key].has_loss_since(since_us);
        let is_shown = |dot: &Dot| record.siblings.iter().any(|shown| shown.0 == *dot);
        let is_marked = |dot: &Dot| record.marks.as_slice().iter().any(|mark| mark.dot == *dot);
        let findable = self.findable(key, world);
        let mut stamp = Stamp::default();
        for &id in &self.keys[key].puts {
            let dots = &self.puts[id].dots;
            // If several replicas have stamped one put and the record knows that by its marks, it shows only one of
            // those versions.
            let is_shown_marked = dots.iter().any(|dot| is_shown(dot) && is_marked(dot));
            let is_replaced =
                |dot: &&Dot| covers(&record.seen, **dot) && !is_shown(dot) && !(is_shown_marked && is_marked(dot));
            let mut dots = dots.iter().filter(is_replaced).peekable();
            if dots.peek().is_none() {
                stamp.others.push(id);
            } else if dots.any(|dot| findable.contains(dot))
                || world.coverage.grants(Excuse::LossSinceReadFirst, was_lost)
            {
                stamp.found.push(id);
            }
        }
        stamp
    }

    /// The versions that a read of some replica or fallback can find: it returns what is durable.
    fn findable(&self, key: KeyId, world: &World) -> BTreeSet<Dot> {
        let key = &self.keys[key];
        // A node that has not heard of a change still reads the leaving replica, so all hosts count.
        let at_replicas = (0..world.hosts.len()).filter_map(|replica| world.vouched_for(replica, &key.name));
        let kept = key.fallbacks.iter().flat_map(|&host| world.kept(host, &key.name));
        let records = at_replicas
            .map(AsRef::as_ref)
            .chain(kept)
            .filter_map(Record::as_siblings);
        records
            .flat_map(|record| &record.siblings)
            .map(|sibling| sibling.0)
            .collect()
    }

    /// After a loss, notes what no surviving record remembers: the request behind a dot, and what a put that read first
    /// had replaced.
    ///
    /// Only that put's own record knows the latter, and those that have merged it. The context that its client goes on
    /// with names the put alone.
    pub(crate) fn update_lost_covers(&mut self, key: KeyId, world: &World) {
        for id in self.keys[key].puts.clone() {
            let put = &self.puts[id];
            let is_gone = put.reads_first && put.fate == WriteFate::Acknowledged && !self.is_cover_held(id, world);
            if is_gone {
                world.coverage.excuse(Excuse::ReplacementForgotten);
                self.puts[id].is_cover_void = true;
            }
            let put = &self.puts[id];
            let has_lost_name = put.request.is_some() && put.dots.iter().any(|dot| !self.is_marked(key, *dot, world));
            self.puts[id].has_lost_name |= has_lost_name;
        }
    }

    /// True if some record still knows the request id of the version with this dot.
    fn is_marked(&self, key: KeyId, dot: Dot, world: &World) -> bool {
        let key = &self.keys[key];
        let marks = |record: &Record| record.marks().as_slice().iter().any(|mark| mark.dot == dot);
        let at_replica = |&replica: &usize| world.believed(replica, &key.name).is_some_and(|record| marks(record));
        let kept = |&host: &usize| world.kept(host, &key.name).any(marks);
        key.replicas.iter().any(at_replica) || key.fallbacks.iter().any(kept)
    }

    /// True if some replica or hint still has a record that shows all that this put saw as replaced.
    fn is_cover_held(&self, id: PutId, world: &World) -> bool {
        let put = &self.puts[id];
        let key = &self.keys[self.puts[id].key];
        let covers_all = |record: &Record| {
            let Some(record) = record.as_siblings() else {
                return false;
            };
            let mut dots = put.saw.iter().flat_map(|&old| &self.puts[old].dots);
            dots.all(|dot| covers(&record.seen, *dot) && record.siblings.iter().all(|shown| shown.0 != *dot))
        };
        let at_replica = |&replica: &usize| {
            world
                .believed(replica, &key.name)
                .is_some_and(|record| covers_all(record))
        };
        let kept = |&host: &usize| world.kept(host, &key.name).any(covers_all);
        key.replicas.iter().any(at_replica) || key.fallbacks.iter().any(kept)
    }

    /// Notes the puts that a put which read first has replaced.
    pub(crate) fn found(&mut self, id: PutId, found: &[PutId]) {
        for &seen in found {
            if seen != id && !self.puts[id].saw.contains(&seen) {
                self.puts[id].saw.push(seen);
                self.puts[seen].seen_by.push(id);
            }
        }
        self.file(id);
    }

    /// When the first delete was sent that read first and whose tombstone is not known.
    #[must_use]
    pub(crate) fn first_unclaimed_us(&self, key: KeyId) -> Option<u64> {
        let mut puts = self.keys[key].puts.iter().map(|&put| &self.puts[put]);
        puts.find(|put| is_unclaimed(put)).map(|put| put.started_us)
    }

    /// True if a delete that read first may have found this put: an unclaimed tombstone has replaced the put, and such
    /// a delete may have written that tombstone.
    #[must_use]
    pub(crate) fn may_be_found(&self, id: PutId) -> bool {
        let key = self.puts[id].key;
        let mut tombstones = self.unclaimed.iter().filter(|((of, _), _)| *of == key);
        tombstones.any(|(_, stamp)| stamp.found.contains(&id)) && self.first_unclaimed_us(key).is_some()
    }
}

/// True for a delete that read first and may have stamped a tombstone that nobody knows to be its own.
fn is_unclaimed(put: &PutHistory) -> bool {
    let is_known = put.fate == WriteFate::Acknowledged && put.attempts == 1;
    put.reads_first && put.is_delete && put.may_exist() && !is_known
}
