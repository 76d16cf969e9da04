//! Indexes into the puts of a key. A key may have thousands of puts, and every answer is checked, but only a few puts
//! matter for each.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::base::time::Hlc;
use torc_core::model::causality::Dot;

use crate::history::History;
use crate::history::puts::{PutId, WriteFate};

#[derive(Debug, Default)]
pub(crate) struct Lookup {
    /// In a bucket with siblings: the puts of values that no acknowledged put had seen, and so none has replaced.
    pub standing: BTreeSet<PutId>,
    /// In a last-write-wins bucket: the acknowledged puts, by the timestamp in their answers.
    pub by_clock: BTreeSet<(Option<Hlc>, PutId)>,
    /// Puts that have a dot (version id) in common with another put.
    pub sharing: BTreeSet<PutId>,
    by_dot: BTreeMap<Dot, PutId>,
}

impl History {
    /// Notes that a put was given this dot, the id of a version.
    pub(crate) fn name(&mut self, id: PutId, dot: Dot) {
        let Some(put) = self.puts.get_mut(id) else { return };
        if !put.dots.insert(dot) {
            return;
        }
        let lookup = &mut self.keys[put.key].lookup;
        if let Some(other) = lookup.by_dot.insert(dot, id) {
            lookup.sharing.extend([id, other]);
        }
    }

    /// Enters a put into the indexes, if it is acknowledged. That fate is final.
    pub(crate) fn file(&mut self, id: PutId) {
        let put = &self.puts[id];
        if put.fate != WriteFate::Acknowledged {
            return;
        }
        let lookup = &mut self.keys[put.key].lookup;
        lookup.by_clock.extend(put.clock().map(|clock| (Some(clock), id)));
        for seen in &put.saw {
            lookup.standing.remove(seen);
        }
    }
}
