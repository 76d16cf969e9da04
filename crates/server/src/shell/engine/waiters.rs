//! In-flight requests: maps each to the client that waits for its outcome.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use bytes::Bytes;
use tokio::sync::oneshot;
use torc_core::base::id::{BucketId, ClientRequestId};
use torc_core::base::time::Time;
use torc_core::model::command::Command;
use torc_core::model::outcome::Outcome;
use torc_frontends::requests::Operation;
use torc_frontends::resp::Ticket;
use torc_txn::Job;

use crate::shell::clients::Client;
use crate::shell::engine::charges::Charge;
use crate::shell::engine::returns::Returns;

/// Where an outcome goes.
#[derive(Debug)]
pub enum Waiter {
    /// To a client's connection on this thread, which may have ended. The ticket tells it which command is answered.
    Client(Rc<Client>, Ticket),
    /// To one of the many requests that a client's connection on this thread has under way, as HTTP/2 allows.
    Request(oneshot::Sender<Outcome>, SocketAddr),
    /// To another thread that serves clients (a shard), which remembers the waiter under the number `slot`.
    Shard {
        returns: Rc<Returns>,
        slot: u32,
        client: SocketAddr,
    },
    /// To a task of a backup, on its own thread.
    Task(oneshot::Sender<Outcome>),
}

impl Waiter {
    /// Hands the outcome over.
    pub fn answer(self, outcome: Outcome) {
        match self {
            Self::Client(client, ticket) => client.put(ticket, outcome),
            Self::Shard { returns, slot, .. } => returns.put(slot, outcome),
            Self::Request(sender, _) | Self::Task(sender) => drop(sender.send(outcome)),
        }
    }

    /// Notes that the waiter's command blocks, and can be abandoned under this number until it is answered.
    pub fn blocks_as(&self, number: u32) {
        match self {
            Self::Client(client, _) => client.blocked.set(Some(number)),
            Self::Shard { returns, slot, .. } => returns.blocks_as(*slot, number),
            Self::Request(..) | Self::Task(_) => {}
        }
    }

    /// False for the node's own calls, which have no address.
    pub fn is_for_client(&self) -> bool {
        !self.client().ip().is_unspecified()
    }

    pub fn client(&self) -> SocketAddr {
        match self {
            Self::Client(client, _) => client.address(),
            Self::Request(_, client) | Self::Shard { client, .. } => *client,
            Self::Task(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        }
    }
}

/// True if a command may block until another client writes, as `BLPOP` does.
pub fn may_block(command: &Command) -> bool {
    matches!(command, Command::Call(call) if call.wait_ms > 0)
}

/// A request in flight.
#[derive(Debug)]
pub struct Waiting {
    pub waiter: Waiter,
    /// The kind of request, for the metrics.
    pub operation: Operation,
    /// When the request arrived.
    pub started: Time,
    /// The command may wait for other clients, so its duration says nothing about the node.
    pub may_block: bool,
    /// What the log says of the request if it is slow.
    pub subject: Subject,
    pub charge: Charge,
}

/// What a request is about; for several commands at once, the first.
#[derive(Debug, Default)]
pub struct Subject {
    pub bucket: Option<BucketId>,
    content: Content,
    /// The client's id for the request.
    pub client_id: Option<ClientRequestId>,
    /// How many commands the request has.
    pub commands: u32,
}

/// What is kept of a request. A job is decoded only if it turns out slow.
#[derive(Debug, Default)]
enum Content {
    /// The request is about a whole bucket.
    #[default]
    Nothing,
    Key(Bytes),
    Job(Job),
}

impl Subject {
    pub fn of(command: &Command) -> Self {
        if let Command::Batch(batch) = command {
            let first = batch.commands.first().map(Self::of).unwrap_or_default();
            let commands = batch.commands.len() as u32;
            return Self { commands, ..first };
        }
        let client_id = if let Command::Put(put) = command {
            put.request.clone()
        } else {
            None
        };
        Self {
            bucket: command.bucket(),
            content: match command {
                Command::Call(call) => Content::Job(call.job.clone()),
                other => other.first_key().map_or(Content::Nothing, Content::Key),
            },
            client_id,
            commands: 1,
        }
    }

    pub fn key(&self) -> Option<Bytes> {
        match &self.content {
            Content::Nothing => None,
            Content::Key(key) => Some(key.clone()),
            Content::Job(job) => job.first_key(),
        }
    }

    /// The job of a call to a consistent bucket.
    pub fn job(&self) -> Option<&Job> {
        match &self.content {
            Content::Job(job) => Some(job),
            Content::Nothing | Content::Key(_) => None,
        }
    }
}

/// Waiters, each under a small number. Numbers are reused in the order in which they were freed, which lets the
/// processor prefetch the next entry.
#[derive(Debug)]
pub struct Slab<T> {
    slots: Vec<Option<T>>,
    free: VecDeque<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self {
            slots: Vec::new(),
            free: VecDeque::new(),
        }
    }
}

impl<T> Slab<T> {
    pub fn next_number(&self) -> u32 {
        self.free.front().copied().unwrap_or(self.slots.len() as u32)
    }

    /// Adds a waiter, and returns its number.
    pub fn insert(&mut self, waiting: T) -> u32 {
        match self.free.pop_front() {
            Some(slot) => {
                self.slots[slot as usize] = Some(waiting);
                slot
            }
            None => {
                self.slots.push(Some(waiting));
                self.slots.len() as u32 - 1
            }
        }
    }

    /// Removes a waiter to answer it, so each is answered once.
    pub fn take(&mut self, slot: u32) -> Option<T> {
        let waiting = self.slots.get_mut(slot as usize)?.take()?;
        self.free.push_back(slot);
        if self.len() == 0 {
            self.slots.clear();
            self.free.clear();
        }
        Some(waiting)
    }

    pub fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }
}
