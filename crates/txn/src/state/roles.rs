//! What a bucket's [`Role`] means for its leader, and for the jobs of clients.

use crate::model::error::{Error, Result};
use crate::model::redirect::{Need, Obstacle};
use crate::model::role::Role;
use crate::model::script_records;
use crate::mutants::{Mutant, active};
use crate::state::leader::{COVERED_BY_RESCUE, State};
use crate::state::scope::Scope;

impl State {
    /// Fails unless the bucket serves its clients at least reads.
    #[inline]
    pub(crate) fn admit_client(&mut self) -> Result<()> {
        match self.root.role {
            Role::Open => Ok(()),
            role => self.admit_client_in(role),
        }
    }

    #[cold]
    fn admit_client_in(&mut self, role: Role) -> Result<()> {
        // The transaction that has the lock may have opened the bucket, and told its command so.
        if let Some(group) = self.scope.group().filter(|group| group.is_all_locked()) {
            self.record_obstacle(Some(Obstacle::Locked(group.slots().first)));
            return Err(Error::OutOfReach);
        }
        match role {
            Role::Retired | Role::Converting if active(Mutant::RetiredBucketReads) => Ok(()),
            Role::Open | Role::Standby => {
                // Each read of an expired key would announce its deletion again.
                self.context.events = 0;
                Ok(())
            }
            // The caller's node routes the job again until its deadline, and in the end to the converted bucket.
            Role::Loading | Role::Converting if !self.root.is_split => {
                self.record_obstacle(Some(Obstacle::Needs(Need::Slot(0))));
                Err(Error::OutOfReach)
            }
            role => Err(Error::InRole(role)),
        }
    }

    /// Takes back what a reader of a standby has written, such as the deletion of an expired key. The source may have
    /// renewed that. Only its scripts stay.
    pub(crate) fn forget_changes(&mut self) {
        match self.stored_root {
            Some(root) if !active(Mutant::StandbyExpiresKeys) => self.root = root,
            _ => return,
        }
        let write_set = &mut self.write_set;
        write_set.fallback = None;
        write_set.feed_buffer = Default::default();
        write_set.deleted = Default::default();
        let is_script =
            |name: &[u8]| script_records::space_of(name).is_some_and(|it| script_records::SPACES.contains(&it));
        for (name, record) in write_set.writes.finish() {
            if is_script(&name) {
                write_set.writes.put(name, record);
            }
        }
    }

    /// No `await` may follow the opening of a copy, because an abort would not roll back the leader's memory.
    pub(crate) fn take_role(&mut self, role: Role) {
        let before = std::mem::replace(&mut self.root.role, role);
        self.write_set.signals.wakes_all |= role != before;
        if role == Role::Open && before != Role::Open && self.scope.held_locks().is_none() {
            // A first split may be copying.
            let are_strays_unwanted = self.strays.are_unwanted;
            self.begin_anew(self.root);
            self.strays.are_unwanted = are_strays_unwanted;
            // The keys of a copy have the revisions of its source, so no earlier `WATCH` or watch can be judged.
            if before.is_following() || self.root.revision > self.revision_min() + COVERED_BY_RESCUE {
                self.root.restored.revision_min = self.root.revision - self.context.revision_min;
            }
        }
    }

    pub(crate) fn has_several_groups(&self) -> bool {
        match &self.scope {
            Scope::Transaction(locks) => locks.grants.len() > 1,
            scope => !scope.has_all_slots(),
        }
    }
}
