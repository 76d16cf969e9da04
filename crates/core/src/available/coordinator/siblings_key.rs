//! The key of [programs](crate::model::keyspace::program) in a bucket that keeps siblings. It is a string, which they
//! may read, set and delete. What they leave becomes one put, which replaces exactly what the quorum has shown.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::coordinator::visible_values::found;
use crate::base::limits::PROGRAM_WORK_US_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::Bucket;
use crate::model::causality::{Payload, Record, Value};
use crate::model::keyspace::program::{ProgramKey, Programs};
use crate::model::keyspace::{ExpiryChange, KeyView, Update, UpdateReply, Want};
use crate::model::outcome::{Answered, Cause};
use crate::site::change::{PutKind, PutToStamp};

#[derive(Clone, Debug)]
pub(super) struct SiblingsKey<'a> {
    bucket: &'a Bucket,
    wall: Wall,
    /// What the quorum holds.
    base: Option<Arc<Record>>,
    /// The values that show, each with its expiry.
    values: Vec<(Bytes, Option<Wall>)>,
    is_written: bool,
    /// The work of the running program.
    work_us: usize,
}

impl<'a> SiblingsKey<'a> {
    pub(super) fn new(base: Option<Arc<Record>>, bucket: &'a Bucket, wall: Wall) -> Self {
        let siblings = found(base.as_deref(), Hlc::ZERO, wall, Answered::default()).siblings;
        Self {
            bucket,
            wall,
            base,
            values: Vec::from_iter(siblings.into_iter().map(|it| (it.value.data, it.expires_at))),
            is_written: false,
            work_us: 0,
        }
    }

    pub(super) fn value_bytes(&self) -> usize {
        self.values.iter().map(|(value, _)| value.len()).sum()
    }

    /// Runs the next program, and returns its reply.
    ///
    /// # Errors
    /// The program has failed, and has changed nothing.
    pub(super) fn apply(&mut self, update: &Update, programs: Option<&Programs>) -> Result<UpdateReply, Cause> {
        let (Update::Program(program), Some(programs)) = (update, programs) else {
            return Err(Cause::BadRequest("this node can't run a program".into()));
        };
        let mut key = Self {
            work_us: 0,
            ..self.clone()
        };
        let reply = programs.run(program, &mut key)?;
        *self = key;
        Ok(reply)
    }

    /// `None` if no program has written.
    pub(super) fn into_put(mut self) -> Option<PutToStamp> {
        let (payload, expires_at) = match self.values.pop() {
            Some((value, expires_at)) => (Payload::Value(Value::plain(value)), expires_at),
            None => (Payload::Tombstone, None),
        };
        self.is_written.then_some(PutToStamp {
            base: self.base,
            payload,
            expires_at,
            kind: PutKind::Siblings {
                context: None,
                siblings_max: self.bucket.siblings_max,
            },
            request: None,
        })
    }

    fn set(&mut self, value: &Bytes, expires_at: Option<Wall>) -> Result<UpdateReply, Cause> {
        let limit = u64::from(self.bucket.value_bytes_max);
        let actual = value.len() as u64;
        if actual > limit {
            return Err(Cause::ValueTooLarge { limit, actual });
        }
        self.values.clear();
        if expires_at.is_none_or(|at| at > self.wall) {
            self.values.push((value.clone(), expires_at));
        }
        self.is_written = true;
        Ok(UpdateReply::Done)
    }
}

impl ProgramKey for SiblingsKey<'_> {
    fn update(&mut self, update: &Update) -> Result<UpdateReply, Cause> {
        match update {
            Update::Set {
                value,
                expiry: ExpiryChange::Clear,
                return_old: false,
            } => self.set(value, None),
            Update::Set {
                value,
                expiry: ExpiryChange::At(at),
                return_old: false,
            } => self.set(value, Some(*at)),
            Update::Del => {
                let was_there = !std::mem::take(&mut self.values).is_empty();
                self.is_written |= was_there;
                Ok(UpdateReply::Integer(was_there.into()))
            }
            _ => Err(Cause::WrongMode(
                "a bucket that keeps siblings has no such command".into(),
            )),
        }
    }

    fn view(&mut self, _: &Want) -> KeyView {
        let string = |(value, expires_at)| KeyView::String { value, expires_at };
        self.values.first().cloned().map_or(KeyView::Absent, string)
    }

    fn has_siblings(&self) -> bool {
        self.values.len() > 1 && !active(Mutant::ProgramOverlooksSiblings)
    }

    fn charge(&mut self, work_us: usize) {
        self.work_us += work_us;
    }

    fn is_stopped(&self) -> bool {
        self.work_us > PROGRAM_WORK_US_MAX
    }
}
