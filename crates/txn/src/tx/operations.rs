//! How a language divides its job into operations, and what the job tells others: replies, signals and messages.

use bytes::Bytes;

use crate::model::error::{Error, Result};
use crate::model::head::Kind;
use crate::model::limits::{PIPELINE_BYTES, PIPELINE_WORK};
use crate::model::role::Role;
use crate::state::leader::State;
use crate::tx::Tx;

/// The signal whose meaning is up to the bucket's language.
const OWN_SIGNAL: Bytes = Bytes::from_static(&[0xfc]);

impl Tx {
    /// False if the job must not make a client's write: its answer is not stored, so it may run twice.
    #[inline]
    pub fn may_write(&self) -> bool {
        self.state().write_set.may_write
    }

    /// Fails if the bucket takes no writes. A language calls this before a client may change data.
    #[inline]
    pub fn check_open(&self) -> Result<()> {
        let state = self.state();
        if state.root.role != Role::Open {
            Err(Error::InRole(state.root.role))
        } else if state.fence().is_closed() {
            Err(Error::ReadOnly)
        } else {
            Ok(())
        }
    }

    /// Runs one operation, also from within another one. What it writes gets a new revision. If it fails, it has
    /// written nothing.
    pub async fn operation<T, E>(
        &self,
        run: impl Future<Output = std::result::Result<T, E>>,
    ) -> std::result::Result<T, E> {
        let (savepoint, held_bytes) = {
            let mut state = self.state();
            state.write_set.depth += 1;
            state.write_set.revision = None;
            state.write_set.room.used = [0; 2];
            (state.savepoint(), state.write_set.held_bytes)
        };
        let result = run.await;
        let mut state = self.state();
        state.write_set.depth -= 1;
        state.write_set.held_bytes = held_bytes;
        state.close(savepoint, result.is_ok());
        result
    }

    /// Runs a part of an operation. If it fails, only that part is rolled back.
    pub async fn attempt<T, E>(
        &self,
        run: impl Future<Output = std::result::Result<T, E>>,
    ) -> std::result::Result<T, E> {
        let savepoint = self.state().savepoint();
        let result = run.await;
        self.state().close(savepoint, result.is_ok());
        result
    }

    /// True in an operation that another one runs.
    #[inline]
    pub fn is_nested(&self) -> bool {
        self.state().write_set.depth > 1
    }

    /// Makes all that the job has done so far safe from a later error or abort. Call it between operations.
    pub fn settle(&self) {
        self.state().settle();
    }

    /// True if the job has done so much that it should end, if it can, and let others run.
    #[inline]
    pub fn should_yield(&self) -> bool {
        let write_set = &self.state().write_set;
        let is_long = write_set.replies.len() + write_set.written_bytes() >= PIPELINE_BYTES
            || write_set.work.done >= PIPELINE_WORK;
        is_long || write_set.is_last_operation
    }

    /// What writes of this size count towards the job's limits: twice as much while the feed is on.
    pub fn weight_of(&self, bytes: usize) -> usize {
        self.state().write_set.weight_of(bytes)
    }

    /// Lets `encode` append to the job's replies. It is told how many bytes they may have, so that it can stop early,
    /// and returns false if it has. An error must end the job.
    pub fn reply(&self, encode: impl FnOnce(&mut Vec<u8>, usize) -> bool) -> Result<()> {
        self.check_writes()?;
        let mut state = self.state();
        let limits = state.context.limits;
        let write_set = &mut state.write_set;
        let of_leader = limits.replies_bytes.min(limits.done_bytes - write_set.written_bytes());
        let of_caller = write_set.replies_bytes_max;
        let is_complete = encode(&mut write_set.replies, of_leader.min(of_caller));
        if write_set.replies.len() > of_caller && of_caller < of_leader {
            Err(Error::OverReplyLimit)
        } else if !is_complete || write_set.replies.len() > of_leader {
            Err(limits.replies_too_large())
        } else {
            Ok(())
        }
    }

    /// Wakes the jobs that wait for elements at this key.
    pub fn signal(&self, kind: Kind, key: &[u8]) {
        self.state().write_set.signals.signal_key(kind.signal(key));
    }

    /// Lets the job wait for elements at this key, and then run again from its start. So it may write only what does no
    /// harm twice. Its replies are used only if its time to wait is over.
    pub fn wait_for(&self, kind: Kind, key: &[u8]) {
        self.state().write_set.signals.waits.push(kind.signal(key));
    }

    /// Wakes all jobs that [wait for the language's own signal](Self::wait_for_own).
    pub fn signal_own(&self) {
        let signals = &mut self.state().write_set.signals.plain;
        if !signals.contains(&OWN_SIGNAL) {
            signals.push(OWN_SIGNAL);
        }
    }

    /// Like [`Self::wait_for`], for a signal that belongs to no key.
    pub fn wait_for_own(&self) {
        self.state().write_set.signals.waits.push(OWN_SIGNAL);
    }

    /// Sends a message to a channel's subscribers, once the job's writes are committed.
    pub fn publish(&self, channel: Bytes, message: Bytes) {
        self.state().write_set.signals.publish(channel, message);
    }

    /// Lets the job run for as much longer as its bucket allows a script.
    pub fn claim_extra_time(&self) {
        let State { write_set, context, .. } = &mut *self.state();
        write_set.extra_ms = context.extra_job_ms;
    }

    /// How much [work](Tx::work) the job has done.
    pub fn work_done(&self) -> usize {
        self.state().write_set.work.done
    }

    /// About the memory that the job's writes take so far.
    pub fn written_bytes(&self) -> usize {
        self.state().write_set.writes.bytes()
    }
}
