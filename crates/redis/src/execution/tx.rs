//! What a command handler works with: the job's records ([`torc_txn::Tx`]), the other commands, and the interpreter.
//!
//! A *job* is the pipeline or transaction that a bucket's leader is running. A command's *words* are its name and
//! arguments. A *head* is a key's main record.

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::limits::PAUSE_WORK;
use torc_txn::{Head, Kind};

use crate::execution::command_index::CommandIndex;
use crate::execution::spec::Spec;
use crate::interpreter::Interpreter;
use crate::protocol::caller::Caller;
use crate::protocol::channels::SubscriptionKind;
use crate::protocol::error::{Error, Result};
use crate::protocol::glob::Matching;

/// So many steps of matching a pattern are one unit of work.
const STEPS_PER_UNIT: usize = 256;

pub(crate) struct Tx {
    records: Rc<torc_txn::Tx>,
    /// All commands, since a job or a script calls them by name.
    pub commands: &'static CommandIndex<Spec>,
    interpreter: Option<Rc<dyn Interpreter>>,
    /// The job is a pipeline of one command.
    pub is_single_command: Cell<bool>,
    /// The running script may add data to a full bucket: it has `allow-oom`, or has written already.
    pub may_exceed_size: Cell<bool>,
    caller: RefCell<Option<Caller>>,
    /// The count for the job's last message. A loop that publishes to one channel matches the patterns only once.
    last_receivers: RefCell<Option<Receivers>>,
}

/// How many subscriptions get a message on a channel.
struct Receivers {
    kind: SubscriptionKind,
    channel: Bytes,
    count: usize,
}

impl Deref for Tx {
    type Target = torc_txn::Tx;

    fn deref(&self) -> &torc_txn::Tx {
        &self.records
    }
}

impl Tx {
    pub(crate) fn new(
        records: Rc<torc_txn::Tx>,
        commands: &'static CommandIndex<Spec>,
        interpreter: Option<Rc<dyn Interpreter>>,
    ) -> Self {
        Self {
            records,
            commands,
            interpreter,
            is_single_command: Cell::new(false),
            may_exceed_size: Cell::new(false),
            caller: RefCell::new(None),
            last_receivers: RefCell::new(None),
        }
    }

    /// How many subscriptions at all nodes get a message on this channel.
    pub(crate) async fn receivers(&self, kind: SubscriptionKind, channel: &Bytes) -> usize {
        if let Some(last) = &*self.last_receivers.borrow()
            && (last.kind, &last.channel) == (kind, channel)
        {
            return last.count;
        }
        let mut steps = 0;
        let node = self.interpreter().and_then(Interpreter::node);
        let count = node.map_or(0, |node| node.receivers(kind, channel, &mut steps));
        let channel = Bytes::copy_from_slice(channel);
        self.last_receivers.replace(Some(Receivers { kind, channel, count }));
        self.work(steps / STEPS_PER_UNIT).await;
        count
    }

    pub(crate) fn interpreter(&self) -> Option<&dyn Interpreter> {
        self.interpreter.as_deref()
    }

    /// The rights of the client that sent the current command, if the job carries them. If it does not, the client's
    /// node has already made every check.
    pub(crate) fn caller(&self) -> Option<Caller> {
        self.caller.borrow().clone().filter(|caller| !caller.is_open())
    }

    /// The database in which the client has sent the current command, if that is a script and the job says so.
    pub(crate) fn database(&self) -> Option<i64> {
        self.caller.borrow().as_ref()?.database()
    }

    /// Begins the job's next command: takes the caller's rights out of its words, and remembers them.
    pub(crate) fn begin(&self, words: &mut [Bytes]) {
        self.caller.replace(Caller::take_from(words));
    }

    /// The head for a string that replaces whatever a key holds. Fails if the value is too long for the bucket.
    pub(crate) fn new_string(&self, value: Bytes) -> Result<Head> {
        self.check_value(value.len())?;
        Ok(self.new_head(Kind::String, value))
    }

    /// Refuses to add data to a full disk, or to a bucket that is full or read-only.
    pub(crate) fn check_room(&self) -> Result<()> {
        self.check_open()?;
        if self.context().is_full {
            Err(Error::FULL)
        } else if self.is_out_of_room() && !self.may_exceed_size.get() {
            Err(Error::OUT_OF_ROOM)
        } else {
            Ok(())
        }
    }

    /// True if the command may block. As in Redis, it may not within a transaction or script, nor in a longer pipeline.
    pub(crate) fn can_wait(&self) -> bool {
        self.is_single_command.get() && !self.is_nested()
    }

    /// Matches a glob pattern, and lets the job pause while a long match is under way.
    pub(crate) async fn matches(&self, pattern: &[u8], text: &[u8]) -> bool {
        let mut matching = Matching::default();
        loop {
            let mut steps = PAUSE_WORK * STEPS_PER_UNIT;
            let result = matching.advance(pattern, text, &mut steps);
            self.work(PAUSE_WORK - steps / STEPS_PER_UNIT).await;
            if let Some(is_match) = result {
                return is_match;
            }
        }
    }
}
