//! The channel between a shard (a thread that serves clients) and the node's thread, which runs the core. Commands go
//! one way and outcomes the other, in one batch per turn, that is, for all tasks that were ready together. A *slot* is
//! the number under which the shard remembers who waits for a command.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use http::Method;
use tokio::sync::oneshot;
use torc_core::access::Rights;
use torc_core::base::time::{Now, Time};
use torc_core::model::command::Command;
use torc_frontends::http::{HttpReply, NodeRequest};

use crate::shell::engine::bursts::TURN_INPUTS_MAX;
use crate::shell::engine::returns::{Returns, SlotOutcome};
use crate::shell::engine::waiters::{Slab, Waiter, may_block};
use crate::shell::node_api;
use crate::shell::shared::SharedState;
use crate::shell::state::Shell;
use crate::shell::system::queues::{BatchQueue, TurnBatch};

/// Most bytes of published messages on their way from all shards to the node's thread. Publishers don't wait for that
/// thread, so further messages are refused.
const PUBLISHED_BYTES_MAX: usize = 16 << 20;

/// What a shard asks of the node's thread.
#[derive(Debug)]
enum ShardRequest {
    /// A client's command that arrived at `since`. Its outcome goes back to the waiter in `slot`.
    Command {
        slot: u32,
        command: Command,
        since: Time,
        client: SocketAddr,
    },
    /// Nobody waits for the blocking command of this slot any more.
    Abandon(u32),
    /// A pub/sub channel's name and a message, for subscribers at the other nodes.
    Publish(Bytes, Bytes),
    /// A request about the node or its cluster, such as its status.
    Document(NodeRequest, Method, Rights, oneshot::Sender<HttpReply>),
}

/// What both ends share.
#[derive(Debug, Default)]
pub struct Channel {
    requests: BatchQueue<ShardRequest>,
    outcomes: BatchQueue<SlotOutcome>,
    /// Commands asked and not yet answered.
    in_flight: AtomicUsize,
}

impl Channel {
    /// Commands asked and not yet answered.
    pub fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::Acquire)
    }
}

/// The shard's end of the channel.
#[derive(Debug)]
pub struct ShardEnd {
    channel: Arc<Channel>,
    shared: Arc<SharedState>,
    now: Cell<Now>,
    waiters: RefCell<Slab<Waiter>>,
    asks: TurnBatch<ShardRequest>,
}

impl ShardEnd {
    pub fn new(channel: Arc<Channel>, shared: Arc<SharedState>) -> Self {
        Self {
            channel,
            now: Cell::new(shared.clock.now()),
            shared,
            waiters: RefCell::default(),
            asks: TurnBatch::default(),
        }
    }

    /// Reads the clocks: at the start of every turn.
    pub fn begin_turn(&self) {
        self.now.set(self.shared.clock.now());
    }

    /// The clocks of this turn.
    pub fn now(&self) -> Now {
        self.now.get()
    }

    /// Asks for a command to be run.
    pub fn request(&self, command: Command, waiter: Waiter) {
        self.channel.in_flight.fetch_add(1, Ordering::AcqRel);
        let client = waiter.client();
        if may_block(&command) {
            waiter.blocks_as(self.waiters.borrow().next_number());
        }
        let slot = self.waiters.borrow_mut().insert(waiter);
        let since = self.now().time;
        self.asks.push(ShardRequest::Command {
            slot,
            command,
            since,
            client,
        });
    }

    /// Ends the wait of the blocking command in this slot.
    pub fn abandon(&self, slot: u32) {
        self.asks.push(ShardRequest::Abandon(slot));
    }

    /// Passes a message on to the other nodes. False if too many wait.
    pub fn publish(&self, channel: Bytes, message: Bytes) -> bool {
        let waiting = &self.shared.published_bytes;
        let has_room = waiting.load(Ordering::Relaxed) < PUBLISHED_BYTES_MAX;
        if has_room {
            waiting.fetch_add(weight(&channel, &message), Ordering::Relaxed);
            self.asks.push(ShardRequest::Publish(channel, message));
        }
        has_room
    }

    /// Has the node's thread answer a request about the node or its cluster; `None` if the node is gone.
    pub async fn document(&self, request: NodeRequest, method: Method, rights: Rights) -> Option<HttpReply> {
        let (sender, receiver) = oneshot::channel();
        self.asks.push(ShardRequest::Document(request, method, rights, sender));
        receiver.await.ok()
    }

    /// Sends each turn's requests to the node's thread, until the node stops.
    pub async fn hand_over(self: Rc<Self>) {
        self.asks.hand_over(&self.channel.requests).await;
    }

    /// Gives each outcome to whoever waits for it, for ever.
    pub async fn deliver(self: Rc<Self>) {
        let mut outcomes = Vec::new();
        loop {
            self.channel.outcomes.take(&mut outcomes).await;
            self.begin_turn();
            let count = outcomes.len();
            for SlotOutcome { slot, outcome, share } in outcomes.drain(..) {
                let waiter = self.waiters.borrow_mut().take(slot);
                match waiter {
                    Some(waiter) => waiter.answer(outcome),
                    None => tracing::error!(slot, "a request was answered for which nobody waits"),
                }
                // The client accounts for the outcome's memory now.
                drop(share);
            }
            self.channel.in_flight.fetch_sub(count, Ordering::AcqRel);
        }
    }
}

/// Passes the outcomes of each turn of the node's thread to the shard, for ever.
pub async fn return_outcomes(returns: Rc<Returns>, channel: Arc<Channel>) {
    returns.hand_over(&channel.outcomes).await;
}

/// The node's end of the channel: runs a shard's requests, until the node stops.
pub async fn serve(shell: Rc<Shell>, channel: Arc<Channel>, returns: Rc<Returns>) {
    let mut asks = Vec::new();
    loop {
        channel.requests.take(&mut asks).await;
        shell.engine.borrow_mut().begin_turn();
        for (count, ask) in asks.drain(..).enumerate() {
            if count % TURN_INPUTS_MAX == TURN_INPUTS_MAX - 1 {
                tokio::task::yield_now().await;
                shell.engine.borrow_mut().begin_turn();
            }
            match ask {
                ShardRequest::Command {
                    slot,
                    command,
                    since,
                    client,
                } => {
                    let returns = Rc::clone(&returns);
                    let waiter = Waiter::Shard { returns, slot, client };
                    shell.engine.borrow_mut().answer_or_request(command, waiter, since);
                }
                ShardRequest::Abandon(slot) => {
                    if let Some(number) = returns.take_blocked(slot) {
                        shell.engine.borrow_mut().abandon(number);
                    }
                }
                ShardRequest::Publish(name, message) => {
                    shell
                        .shared
                        .published_bytes
                        .fetch_sub(weight(&name, &message), Ordering::Relaxed);
                    shell.engine.borrow_mut().publish(name, message);
                }
                ShardRequest::Document(request, method, rights, sender) => {
                    tokio::task::spawn_local(answer(Rc::clone(&shell), request, method, rights, sender));
                }
            }
        }
        shell.publish();
    }
}

fn weight(channel: &[u8], message: &[u8]) -> usize {
    size_of::<ShardRequest>() + channel.len() + message.len()
}

/// Answers a request about the node or its cluster, unless the client hangs up first.
async fn answer(
    shell: Rc<Shell>,
    request: NodeRequest,
    method: Method,
    rights: Rights,
    mut sender: oneshot::Sender<HttpReply>,
) {
    tokio::select! {
        biased;
        reply = node_api::answer(&shell, request, &method, &rights) => drop(sender.send(reply)),
        () = sender.closed() => {}
    }
}
