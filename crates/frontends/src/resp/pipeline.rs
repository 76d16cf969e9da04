//! Pipeline ordering: a connection's commands that have no reply yet, in arrival order. A command on a key waits for
//! earlier ones on the same key. A *barrier*, such as a command on many keys, waits for all before it, and all after it
//! wait for it. Only the front's reply can be sent; replies finished behind it are kept here. A command's *ticket* is
//! its sequence number in the connection, by which its outcome finds it.

use std::collections::VecDeque;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::command::Command;

use crate::requests::Operation;
use crate::resp::answer::Answer;
use crate::resp::table::CommandSpec;
use crate::resp::wire::writer::Protocol;

/// A command without a reply, or with one that is not yet sent.
#[derive(Debug)]
pub(crate) struct PendingCommand {
    pub state: PendingState,
    /// Turns the command's outcome into its reply.
    pub answer: Answer,
    /// The protocol version at the time of the command.
    pub protocol: Protocol,
    /// The memory that the command holds, as far as that is known.
    pub bytes: usize,
    /// How much the reply may add to `bytes`.
    pub length: ReplyLength,
    /// True if the command has taken more than one request to the core.
    pub is_in_parts: bool,
    /// What the statistics need of the command. `None` if it is counted already, or is counted with its job (its batch
    /// of commands for a consistent bucket).
    pub begun: Option<Begun>,
}

/// What the statistics need of a command that has no reply yet.
#[derive(Debug)]
pub(crate) struct Begun {
    pub spec: &'static CommandSpec,
    pub bucket: Option<BucketId>,
    pub since_us: u64,
    /// The command's first argument, for the slow log.
    pub key: Bytes,
    pub words: usize,
    /// The operation that it counts as in the node's metrics, if any.
    pub operation: Option<Operation>,
    /// How many later commands run together with it.
    pub joined: usize,
}

/// How long a reply may be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReplyLength {
    /// A status, a number or an error.
    Short,
    /// As long as what is stored.
    Any,
}

impl PendingCommand {
    fn is_awaited(&self) -> bool {
        match self.state {
            PendingState::Waiting(_) | PendingState::Running => self.length == ReplyLength::Any,
            PendingState::Done(_) => false,
        }
    }
}

/// The progress of a pending command.
#[derive(Debug)]
pub(crate) enum PendingState {
    /// Waits for earlier commands. `None` if the answer has its own job, or needs nothing of the core.
    Waiting(Option<Box<Command>>),
    /// Waits for its outcome.
    Running,
    /// Has its reply, and waits until the earlier replies are written.
    Done(Bytes),
}

/// Which earlier commands a command must wait for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct OrderingKey(u64);

impl OrderingKey {
    /// Waits for nothing: the command is done.
    pub(crate) const FREE: Self = Self(0);
    /// Waits for all earlier commands, and all later ones wait for it.
    pub(crate) const BARRIER: Self = Self(1);

    /// Waits for earlier commands on the same key. Two keys may hash alike, which only makes one wait needlessly.
    pub(crate) fn of_key(bucket: BucketId, key: &[u8]) -> Self {
        const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
        let mut hash = (u64::from(bucket.0) ^ key.len() as u64).wrapping_mul(MULTIPLIER);
        let (words, rest) = key.as_chunks();
        for &word in words {
            hash = (hash.rotate_left(23) ^ u64::from_le_bytes(word)).wrapping_mul(MULTIPLIER);
        }
        let mut tail = 0;
        for &byte in rest {
            tail = tail << 8 | u64::from(byte);
        }
        hash = (hash.rotate_left(23) ^ tail).wrapping_mul(MULTIPLIER);
        Self((hash ^ hash >> 32).max(2))
    }
}

/// A connection's pending commands, in arrival order.
#[derive(Debug, Default)]
pub(crate) struct PendingCommands {
    entries: VecDeque<PendingCommand>,
    /// The ordering key of each entry. They are kept apart, so that a search of a deep pipeline reads few cache lines.
    orders: VecDeque<OrderingKey>,
    /// The ticket of the front.
    first: u64,
    /// How many barriers are not done.
    barriers: usize,
    /// How many commands have no reply yet, and may get a long one.
    awaited: usize,
    bytes: usize,
}

impl PendingCommands {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// True if every command has its reply.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The memory of all pending commands and their finished replies.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many have no reply yet, and may get a long one.
    pub(crate) fn awaited(&self) -> usize {
        self.awaited
    }

    /// The ticket that the next command will get.
    pub(crate) fn next_ticket(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// True if a new command with this ordering key may start at once.
    pub(crate) fn may_start(&self, order: OrderingKey) -> bool {
        if order == OrderingKey::BARRIER {
            return self.entries.is_empty();
        }
        self.barriers == 0 && !self.is_under_way(order, self.entries.len())
    }

    /// Puts a command behind all others.
    pub(crate) fn push(&mut self, order: OrderingKey, entry: PendingCommand) {
        self.barriers += usize::from(order == OrderingKey::BARRIER);
        self.awaited += usize::from(entry.is_awaited());
        self.bytes += entry.bytes;
        self.entries.push_back(entry);
        self.orders.push_back(order);
    }

    /// Lets `join` merge a command of `bytes` bytes into the last one, if that has not started. Returns true if it did.
    pub(crate) fn join_last(&mut self, bytes: usize, join: impl FnOnce(&mut Command, &mut Answer) -> bool) -> bool {
        if let Some(entry) = self.entries.back_mut()
            && let PendingState::Waiting(Some(command)) = &mut entry.state
            && join(command, &mut entry.answer)
        {
            entry.bytes += bytes;
            self.bytes += bytes;
            return true;
        }
        false
    }

    /// The index of the command with this ticket, counted from the front.
    pub(crate) fn index_of(&self, ticket: u64) -> Option<usize> {
        let index = usize::try_from(ticket.checked_sub(self.first)?).ok()?;
        (index < self.entries.len()).then_some(index)
    }

    /// The ticket of the command at this index.
    pub(crate) fn ticket_of(&self, index: usize) -> u64 {
        self.first + index as u64
    }

    /// The newest command.
    pub(crate) fn last(&mut self) -> Option<&mut PendingCommand> {
        self.entries.back_mut()
    }

    /// The oldest command.
    pub(crate) fn front(&self) -> Option<&PendingCommand> {
        self.entries.front()
    }

    pub(crate) fn at(&mut self, index: usize) -> &mut PendingCommand {
        &mut self.entries[index]
    }

    /// The front, if it is a barrier that has not started.
    pub(crate) fn waiting_barrier(&mut self) -> Option<&mut PendingCommand> {
        let entry = self.entries.front_mut()?;
        (self.orders[0] == OrderingKey::BARRIER && matches!(entry.state, PendingState::Waiting(_))).then_some(entry)
    }

    /// Changes the bytes that a command holds for its reply from `before` to `bytes`.
    pub(crate) fn hold(&mut self, index: usize, before: usize, bytes: usize) {
        let entry = &mut self.entries[index];
        entry.bytes = entry.bytes + bytes - before;
        self.bytes = self.bytes + bytes - before;
    }

    /// Marks a command as done, so that those that waited for it may start. Returns its former ordering key.
    pub(crate) fn complete(&mut self, index: usize) -> OrderingKey {
        let order = std::mem::replace(&mut self.orders[index], OrderingKey::FREE);
        self.barriers -= usize::from(order == OrderingKey::BARRIER);
        order
    }

    /// Keeps a reply until those before it are sent.
    pub(crate) fn keep(&mut self, index: usize, reply: Bytes) {
        let entry = &mut self.entries[index];
        self.bytes = self.bytes - entry.bytes + reply.len();
        self.awaited -= usize::from(entry.is_awaited());
        entry.bytes = reply.len();
        entry.state = PendingState::Done(reply);
    }

    /// Removes the front command, whose reply is written.
    pub(crate) fn pop(&mut self) -> Option<PendingCommand> {
        let entry = self.entries.pop_front()?;
        self.orders.pop_front();
        self.first += 1;
        self.awaited -= usize::from(entry.is_awaited());
        self.bytes -= entry.bytes;
        Some(entry)
    }

    /// Takes the front off if its reply is known.
    pub(crate) fn pop_done(&mut self) -> Option<Bytes> {
        match self.entries.front()?.state {
            PendingState::Done(_) => match self.pop()?.state {
                PendingState::Done(reply) => Some(reply),
                PendingState::Waiting(_) | PendingState::Running => None,
            },
            PendingState::Waiting(_) | PendingState::Running => None,
        }
    }

    /// The next command with this ordering key, from index `from` on, if it is waiting. A barrier ends the search.
    pub(crate) fn next_ready(&self, order: OrderingKey, from: usize) -> Option<usize> {
        for index in from..self.orders.len() {
            if self.orders[index] == OrderingKey::BARRIER {
                return None;
            }
            if self.orders[index] == order {
                return matches!(self.entries[index].state, PendingState::Waiting(_)).then_some(index);
            }
        }
        None
    }

    /// After a barrier: the first command from `from` on that may start now.
    pub(crate) fn next_released(&self, from: usize) -> Option<usize> {
        for index in from..self.orders.len() {
            let order = self.orders[index];
            if order == OrderingKey::BARRIER {
                return None;
            }
            let is_waiting = matches!(self.entries[index].state, PendingState::Waiting(_));
            if is_waiting && !self.is_under_way(order, index) {
                return Some(index);
            }
        }
        None
    }

    /// True if one of the first `count` commands has this ordering key.
    fn is_under_way(&self, order: OrderingKey, count: usize) -> bool {
        let (front, back) = self.orders.as_slices();
        let in_front = count.min(front.len());
        contains(&front[..in_front], order) || contains(&back[..count - in_front], order)
    }
}

/// Searches in blocks without a branch inside, which the compiler turns into vector compares.
fn contains(orders: &[OrderingKey], order: OrderingKey) -> bool {
    let (blocks, rest) = orders.as_chunks::<16>();
    for block in blocks {
        if block.iter().fold(false, |found, other| found | (*other == order)) {
            return true;
        }
    }
    rest.contains(&order)
}
