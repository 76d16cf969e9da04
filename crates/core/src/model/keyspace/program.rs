//! Programs: the commands of a transaction on one key, or a script, run as one update. The core can't read a program's
//! code. A [`ProgramRunner`] runs it at the key's coordinator, under the key's lock, on what a quorum holds.
//!
//! A program takes effect as a whole or not at all. One that needs more of the key than was read is taken back, and
//! answered like a chain of which no step has run. Its client then sends it again, to read all fields.

use std::fmt::Debug;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::limits::{FIELDS_BYTES_MAX, PROGRAM_WORK_US_MAX, STEP_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::model::bucket::{Catalog, Conflict};
use crate::model::causality::{LwwRecord, Timestamp};
use crate::model::command::Target;
use crate::model::keyspace::gathered::read_for_step;
use crate::model::keyspace::head::{Head, Kind};
use crate::model::keyspace::{
    Chain, Gathered, KeyView, NextTimestamp, Position, Resets, Steps, Update, UpdateReply, Want, decides, view, want_of,
};
use crate::model::outcome::Cause;

/// A step handles about so many bytes of the key in a microsecond, with `FIELD_BYTES` for each field.
const BYTES_PER_US: usize = 2 << 10;
const FIELD_BYTES: usize = 32;

/// A program, with what its coordinator must know before it runs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Program {
    pub code: Bytes,
    /// The fields that it names, sorted.
    pub fields: Vec<Bytes>,
    /// All fields of a hash or a set are read.
    pub reads_all: bool,
    /// It may increment, and so is never computed again.
    pub counts: bool,
    /// It resets what it has read. Two of these lose one another unless one replica runs both.
    pub drains: bool,
    /// It may delete the key.
    pub deletes: bool,
    /// It may need space on the disk.
    pub adds: bool,
}

/// Runs the code of programs.
pub trait ProgramRunner: Debug {
    /// Runs a program's code on its key, and returns its reply.
    ///
    /// # Errors
    /// Why the program has failed. Nothing that it has done takes effect.
    fn run(&self, code: &Bytes, call: &ProgramCall, key: &mut dyn ProgramKey) -> Result<Bytes, Cause>;
}

/// Where and when a program runs.
#[derive(Debug)]
pub struct ProgramCall {
    pub catalog: Arc<Catalog>,
    pub target: Target,
    /// The time from which times to live are counted.
    pub now: Wall,
}

/// The key of a running program. Once it is [stopped](Self::is_stopped), its answers mean nothing.
pub trait ProgramKey {
    /// # Errors
    /// The update is refused, and has changed nothing.
    fn update(&mut self, update: &Update) -> Result<UpdateReply, Cause>;
    fn view(&mut self, want: &Want) -> KeyView;
    /// True if the key has several values, of which a view shows only one.
    fn has_siblings(&self) -> bool {
        false
    }
    /// Counts the runner's own work.
    fn charge(&mut self, work_us: usize);
    /// True if the program has worked for too long or needs records that were not read, and so will be taken back.
    fn is_stopped(&self) -> bool;
}

impl Program {
    /// True if two programs may share a read and a commit.
    pub(super) fn may_share(&self, other: &Self) -> bool {
        let kind = |program: &Self| (program.counts, program.drains, program.deletes, program.adds);
        !self.reads_all && !other.reads_all && kind(self) == kind(other)
    }

    /// What else to read, once the head and the named fields are known.
    pub(super) fn further_read(&self, gathered: &Gathered, wall: Wall, conflict: Conflict) -> Option<Want> {
        if conflict == Conflict::Siblings || is_whole(gathered, wall) {
            return None;
        }
        if !self.reads_all {
            let step = if self.deletes { Update::Del } else { Update::Persist };
            return read_for_step(&step, gathered, wall, conflict);
        }
        let bytes = |(name, field): (&Bytes, &Arc<LwwRecord>)| FIELD_BYTES + name.len() + field.payload.bytes();
        let head = Head::of(gathered, wall);
        let shown = gathered
            .fields
            .iter()
            .filter(|(_, field)| head.field(Some(field)).is_some());
        let has_room = shown.map(bytes).sum::<usize>() <= FIELDS_BYTES_MAX;
        has_room.then(|| Want::AllFields(Position::continuing_at(gathered.next.clone(), gathered.head.clone())))
    }
}

/// True if no field that was not read shows.
fn is_whole(gathered: &Gathered, wall: Wall) -> bool {
    gathered.whole || matches!(Head::of(gathered, wall).kind, Kind::String(_) | Kind::Expired)
}

/// The programs of one commit. They share their bound on work, since the node does nothing else meanwhile.
#[derive(Debug)]
pub(crate) struct Programs {
    runner: Rc<dyn ProgramRunner>,
    call: ProgramCall,
    work_us: usize,
}

impl Programs {
    pub(crate) fn new(runner: Rc<dyn ProgramRunner>, call: ProgramCall) -> Self {
        Self {
            runner,
            call,
            work_us: 0,
        }
    }

    /// Runs a program on a key that is not made of last-writer-wins registers.
    ///
    /// # Errors
    /// The program has failed, or has worked for too long. The caller must take back what it has done.
    pub(crate) fn run(&self, program: &Program, key: &mut dyn ProgramKey) -> Result<UpdateReply, Cause> {
        let reply = self.runner.run(&program.code, &self.call, key)?;
        if key.is_stopped() {
            return Err(too_much_work());
        }
        Ok(UpdateReply::Value(Some(reply)))
    }

    /// Runs the next program, and returns its reply.
    ///
    /// # Errors
    /// The program has failed, or is too large even when it runs alone. Nothing of it is written.
    pub(crate) fn apply(
        &mut self,
        program: &Program,
        chain: &mut Chain<'_>,
        conflict: Conflict,
        timestamps: &mut dyn NextTimestamp,
    ) -> Result<UpdateReply, Cause> {
        let before = (chain.gathered.clone(), chain.writes.clone());
        let mut key = RunningKey {
            program,
            chain,
            conflict,
            timestamps,
            work_us: &mut self.work_us,
            is_undecided: false,
        };
        let reply = self.runner.run(&program.code, &self.call, &mut key);
        // A drain writes each field that it has read.
        let drained = if program.drains { before.0.fields.len() } else { 0 };
        let has_many_writes = key.chain.writes.len() > before.1.len() + drained + STEP_RECORDS_MAX as usize + 1;
        let result = match reply {
            _ if key.is_stopped() && !program.reads_all => Ok(UpdateReply::Chain(Steps(Vec::new()))),
            _ if key.is_undecided || has_many_writes => Err(Cause::ResultTooLarge {
                limit: FIELDS_BYTES_MAX as u64,
            }),
            _ if key.is_stopped() => Err(too_much_work()),
            Ok(reply) => return Ok(UpdateReply::Value(Some(reply))),
            Err(cause) => Err(cause),
        };
        if !active(Mutant::FailedProgramWrites) {
            (*chain.gathered, chain.writes) = before;
        }
        result
    }
}

fn too_much_work() -> Cause {
    Cause::BadRequest(format!(
        "in an available bucket a script or a transaction may work for about {} ms on one key, so nothing was written; \
         do less at a time, or use a consistent bucket",
        PROGRAM_WORK_US_MAX / 1_000
    ))
}

struct RunningKey<'a, 'b> {
    program: &'a Program,
    chain: &'a mut Chain<'b>,
    conflict: Conflict,
    timestamps: &'a mut dyn NextTimestamp,
    work_us: &'a mut usize,
    /// A step has needed records that were not read.
    is_undecided: bool,
}

impl RunningKey<'_, '_> {
    /// Counts the work of a step, and checks that the fields which it wants were read.
    fn begin_step(&mut self, want: &Want) {
        let gathered = &*self.chain.gathered;
        *self.work_us += 1 + (gathered.string_bytes() + FIELD_BYTES * gathered.fields.len()) / BYTES_PER_US;
        let is_read = match want {
            Want::Head => true,
            Want::Fields(fields) => fields
                .iter()
                .all(|field| self.program.fields.binary_search(field).is_ok()),
            Want::AllFields(_) => false,
        };
        self.is_undecided |= !is_read && !is_whole(gathered, self.chain.wall) && !active(Mutant::ProgramRunsUndecided);
    }
}

impl ProgramKey for RunningKey<'_, '_> {
    fn update(&mut self, update: &Update) -> Result<UpdateReply, Cause> {
        if update.needs_merging() && self.conflict != Conflict::Merge {
            return Err(Cause::WrongMode("this bucket has no counters or sets".into()));
        }
        self.begin_step(&want_of(update));
        let mut timestamps = StepTimestamps {
            of_update: self.timestamps,
            drains: self.program.drains,
        };
        let reply = self.chain.apply_step(update, self.conflict, false, &mut timestamps);
        self.is_undecided |= reply.is_none();
        reply.unwrap_or(Ok(UpdateReply::Done))
    }

    fn view(&mut self, want: &Want) -> KeyView {
        self.begin_step(want);
        self.is_undecided |= !decides(self.chain.gathered, want, self.chain.wall);
        view(self.chain.gathered, want, self.chain.wall)
    }

    fn charge(&mut self, work_us: usize) {
        *self.work_us += work_us;
    }

    fn is_stopped(&self) -> bool {
        self.is_undecided || *self.work_us > PROGRAM_WORK_US_MAX
    }
}

/// Tells the steps of a program whether it has read what they reset.
struct StepTimestamps<'a> {
    of_update: &'a mut dyn NextTimestamp,
    drains: bool,
}

impl NextTimestamp for StepTimestamps<'_> {
    fn stamp(&mut self) -> Timestamp {
        self.of_update.stamp()
    }

    fn expiry_of_new_key(&self) -> Option<Wall> {
        self.of_update.expiry_of_new_key()
    }

    fn resets(&self) -> Resets {
        match self.of_update.resets() {
            Resets::Observed if self.drains => Resets::Draining,
            other => other,
        }
    }
}
