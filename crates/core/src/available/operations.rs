//! The table of operations (the state machines of commands in flight) that this node coordinates. An id names a slot
//! and a generation, which starts at a random number at every boot, so that a late reply to an earlier boot's operation
//! matches nothing (delays can outlast a reboot).

use crate::available::coordinator::Operation;
use crate::base::id::OpId;
use crate::base::limits::PARTS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;

/// The low bits of an id are its slot, and the others its generation.
const SLOT_BITS: u32 = PARTS_MAX.trailing_zeros();
const SLOT_MASK: u64 = (1 << SLOT_BITS) - 1;

/// A slab of operations.
#[derive(Debug)]
pub(crate) struct Operations {
    /// Each slot's generation and operation.
    slots: Vec<(u64, Option<Operation>)>,
    free: Vec<u32>,
    generation: u64,
}

impl Operations {
    /// No operations; ids start at a random generation.
    #[must_use]
    pub(crate) fn new(random: &mut Random) -> Self {
        let start = random.next_u64() >> SLOT_BITS;
        let generation = if active(Mutant::OperationIdsRestart) { 0 } else { start };
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            generation,
        }
    }

    /// Reserves an id; `None` if there are `operations_max` operations already, or as many as ids can tell apart.
    pub(crate) fn reserve(&mut self, operations_max: usize) -> Option<OpId> {
        if self.len() >= operations_max.min(PARTS_MAX) {
            return None;
        }
        self.generation = (self.generation + 1) & (u64::MAX >> SLOT_BITS);
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push((0, None));
            (self.slots.len() - 1) as u32
        });
        self.slots[slot as usize].0 = self.generation;
        Some(OpId((self.generation << SLOT_BITS) | u64::from(slot)))
    }

    /// Puts an operation under its reserved id.
    pub(crate) fn insert(&mut self, id: OpId, operation: Operation) {
        self.slots[(id.0 & SLOT_MASK) as usize].1 = Some(operation);
    }

    /// The operation of this id, if it is still there.
    pub(crate) fn find(&mut self, id: OpId) -> Option<&mut Operation> {
        let slot = self.slots.get_mut((id.0 & SLOT_MASK) as usize)?;
        if slot.0 != id.0 >> SLOT_BITS {
            return None;
        }
        slot.1.as_mut()
    }

    /// Forgets an operation and frees its id.
    pub(crate) fn remove(&mut self, id: OpId) {
        let index = (id.0 & SLOT_MASK) as usize;
        if let Some(slot) = self.slots.get_mut(index)
            && slot.0 == id.0 >> SLOT_BITS
        {
            slot.0 = u64::MAX;
            slot.1 = None;
            self.free.push(index as u32);
        }
    }

    /// Ids of all operations, for events that concern every one.
    #[must_use]
    pub(crate) fn ids(&self) -> Vec<OpId> {
        self.ids_of(|_| true)
    }

    #[must_use]
    pub(crate) fn ids_of(&self, is_wanted: impl Fn(&Operation) -> bool) -> Vec<OpId> {
        let slots = self.slots.iter().enumerate();
        let wanted = slots.filter(|(_, slot)| slot.1.as_ref().is_some_and(&is_wanted));
        wanted
            .map(|(index, slot)| OpId((slot.0 << SLOT_BITS) | index as u64))
            .collect()
    }

    #[must_use]
    pub(crate) fn has(&self, id: OpId) -> bool {
        let slot = self.slots.get((id.0 & SLOT_MASK) as usize);
        slot.is_some_and(|slot| slot.0 == id.0 >> SLOT_BITS)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Operation> {
        self.slots.iter().filter_map(|slot| slot.1.as_ref())
    }

    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::available::coordinator::comparison::Comparison;
    use crate::available::coordinator::replica_choice::Confirmers;
    use crate::model::quorum::{QuorumSize, Replicas};

    /// The items of large batches can outnumber the slots that an id can name; none may get another's answers.
    #[test]
    fn an_id_names_one_operation_however_many_there_are() {
        let mut operations = Operations::new(&mut Random::new(1));
        let mut site = crate::site::tests::alone();
        let confirmers = Confirmers::choose(Replicas::default(), QuorumSize::One, &mut site);
        let ids: Vec<OpId> = (0..(1 << 20) + 2)
            .map(|_| {
                let id = operations.reserve(usize::MAX).expect("an id is free");
                operations.insert(id, Operation::Compare(Box::new(Comparison::new(id, &confirmers))));
                id
            })
            .collect();
        for id in ids {
            let found = operations.find(id);
            assert!(matches!(found, Some(Operation::Compare(it)) if it.id == id), "{id:?}");
        }
    }
}
