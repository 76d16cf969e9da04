//! A client connection, as the thread that serves it (its shard) sees it: its state, the outcomes of its commands, its
//! share of the memory budget, and whether it must be closed. Timeouts are counted in *rounds* of one second.
//!
//! ```text
//!          first byte              whole request            answer               all is read
//!   Idle ─────────────▶ Sending ─────────────────▶ Waiting ────────▶ Reading ─────────────────▶ Idle
//! ```

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use torc_core::access::{Identity, Rights};
use torc_core::base::time::Time;
use torc_core::model::keyspace::KeyView;
use torc_core::model::outcome::Outcome;
use torc_frontends::resp::Ticket;

use crate::shell::clients::Clients;
use crate::shell::clients::activity::Requests;
use crate::shell::clients::authentication::Caller;
use crate::shell::clients::memory_budget::{MemoryShare, OWN_BYTES};

/// A client that has read this much of its replies is making progress.
const PROGRESS_BYTES: usize = 64 << 10;
/// While memory is short, a client makes progress only by reading one part in this many of the memory that it holds.
const PROGRESS_PARTS: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    /// No request is under way.
    Idle,
    /// A request has begun to arrive.
    Sending,
    /// The node owes an answer.
    Waiting,
    /// The client has not read its answers.
    Reading,
    /// The client waits for other clients: it has subscribed or watches, or its command blocks.
    Listening,
}

impl State {
    pub const ALL: [Self; 5] = [Self::Idle, Self::Sending, Self::Waiting, Self::Reading, Self::Listening];

    /// Its label value in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Sending => "sending",
            Self::Waiting => "waiting",
            Self::Reading => "reading",
            Self::Listening => "listening",
        }
    }
}

/// Whether a connection has to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    Never,
    /// It ends once its pending requests are answered.
    Answered,
    /// It ends now because it timed out, with a last error message if one can still be sent.
    Late,
}

/// One connection. It outlives its socket until its last request is answered.
#[derive(Debug)]
pub struct Client {
    pub caller: Caller,
    pub requests: Arc<Requests>,
    /// The connection is to be closed at once, whatever is under way.
    is_cut: Cell<bool>,
    address: SocketAddr,
    outcomes: RefCell<Vec<(Ticket, Outcome)>>,
    waker: RefCell<Option<Waker>>,
    /// The connection's task is suspended, so an outcome or an order to end must wake it.
    sleeps: Cell<bool>,
    state: Cell<State>,
    /// Timeout rounds since the connection entered its state or last made progress.
    rounds: Cell<u32>,
    /// Reply bytes read since then.
    read_bytes: Cell<usize>,
    ending: Cell<Ending>,
    /// The number by which the connection's blocking command, such as `BLPOP`, can be cancelled. The engine (which runs
    /// the core) assigns it or, on another thread, the shard's channel to the engine.
    pub blocked: Cell<Option<u32>>,
    /// The response is a watch's stream of events, so the connection is not idle between them.
    pub is_watching: Cell<bool>,
    /// The connection came in at the Redis or the memcached port.
    pub is_of_redis: Cell<bool>,
    /// The connection ends after the replies to its next command or pipeline.
    pub has_last_command: Cell<bool>,
    /// The connection's user has gained grants, which its subscriptions have yet to follow.
    pub has_new_grants: Cell<bool>,
    wakes_next_round: Cell<bool>,
    share: MemoryShare,
}

impl Client {
    pub fn new(clients: Arc<Clients>, address: SocketAddr, now: Time) -> Self {
        Self {
            requests: Arc::new(Requests::new(now)),
            caller: Caller::new(Identity::keyless(Rights::Open)),
            is_cut: Cell::new(false),
            address,
            outcomes: RefCell::default(),
            waker: RefCell::default(),
            sleeps: Cell::new(false),
            state: Cell::new(State::Idle),
            rounds: Cell::new(0),
            read_bytes: Cell::new(0),
            ending: Cell::new(Ending::Never),
            blocked: Cell::new(None),
            is_watching: Cell::new(false),
            is_of_redis: Cell::new(false),
            has_last_command: Cell::new(false),
            has_new_grants: Cell::new(false),
            wakes_next_round: Cell::new(false),
            share: MemoryShare::new(clients),
        }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Delivers an outcome, which counts against the client's memory from now on, and wakes the connection's task.
    pub fn put(&self, ticket: Ticket, outcome: Outcome) {
        // A blocking command is the only one under way, so any outcome ends the block.
        self.blocked.set(None);
        self.share.holds_more(read_bytes(&outcome));
        self.outcomes.borrow_mut().push((ticket, outcome));
        self.wake();
    }

    /// True if outcomes have come.
    pub fn has_outcomes(&self) -> bool {
        !self.outcomes.borrow().is_empty()
    }

    /// Swaps the outcomes that have arrived with an empty list.
    pub fn swap_outcomes(&self, empty: &mut Vec<(Ticket, Outcome)>) {
        debug_assert!(empty.is_empty(), "outcomes would be lost");
        std::mem::swap(&mut *self.outcomes.borrow_mut(), empty);
    }

    /// The outcome of the request under way, for a connection that has one at a time. Only to be awaited inside
    /// [`Self::turn`].
    pub async fn outcome(&self) -> Outcome {
        std::future::poll_fn(|_| match self.outcomes.borrow_mut().pop() {
            Some((_, outcome)) => Poll::Ready(outcome),
            None => Poll::Pending,
        })
        .await
    }

    /// Runs one turn, which is one poll, of the connection's task. Outcomes and endings wake it for the next.
    pub fn turn<T>(&self, context: &mut Context<'_>, turn: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        self.sleeps.set(false);
        let polled = turn(context);
        if polled.is_pending() {
            match &mut *self.waker.borrow_mut() {
                Some(known) => known.clone_from(context.waker()),
                unknown => *unknown = Some(context.waker().clone()),
            }
            self.sleeps.set(true);
            if self.has_outcomes() {
                // If woken at once, the task would run again before the other sockets are polled.
                let _ = pin!(tokio::task::yield_now()).poll(context);
            }
        }
        polled
    }

    /// Has the connection's task run again after a while.
    pub fn wake_after(self: &Rc<Self>, time: Duration) {
        let client = Rc::clone(self);
        tokio::task::spawn_local(async move {
            tokio::time::sleep(time).await;
            client.wake();
        });
    }

    /// Has the connection's task run again in the next round.
    pub fn wake_next_round(&self) {
        self.wakes_next_round.set(true);
    }

    /// Has the connection's task run again.
    pub fn wake(&self) {
        if self.sleeps.replace(false)
            && let Some(waker) = &*self.waker.borrow()
        {
            waker.wake_by_ref();
        }
    }

    pub fn state(&self) -> State {
        self.state.get()
    }

    /// Enters another state and restarts its timeout.
    pub fn enter(&self, state: State) {
        if self.state.replace(state) != state {
            self.restart_timeout();
        }
    }

    /// Restarts the timeout without changing the state, because the connection has made progress.
    pub fn restart_timeout(&self) {
        self.rounds.set(0);
        self.read_bytes.set(0);
        if self.ending.get() == Ending::Late {
            self.ending.set(Ending::Answered);
        }
    }

    /// Notes that the client has read this many bytes of replies.
    pub fn has_read(&self, bytes: usize) {
        let read = self.read_bytes.get() + bytes;
        self.read_bytes.set(read);
        if read >= PROGRESS_BYTES && read >= self.share.due_while_short() / PROGRESS_PARTS {
            self.restart_timeout();
        }
    }

    /// True if nothing was asked for a whole round.
    pub fn is_silent(&self) -> bool {
        matches!(self.state.get(), State::Idle | State::Listening) && self.rounds.get() > 0
    }

    /// How many bytes the connection may hold. It must check this before it reads.
    pub fn may_hold(&self) -> usize {
        self.share.may_hold()
    }

    /// Sets how many bytes the connection holds.
    pub fn holds(&self, bytes: usize) {
        self.share.holds(bytes);
    }

    pub fn ending(&self) -> Ending {
        self.ending.get()
    }

    /// Ends the connection once what it was asked is answered.
    pub fn end(&self) {
        self.ending.set(Ending::Answered);
        self.wake();
    }

    /// As [`Self::end`], but a busy Redis client may send one more command or pipeline. That command may be on its way
    /// already, and some libraries never resend one. They do check for a closed connection before they send the next.
    pub fn send_away(&self) {
        // One idle round still counts as busy: it may have ended just after the last reply.
        let is_busy = self.state() == State::Waiting || (self.state() == State::Idle && self.rounds.get() <= 1);
        if self.is_of_redis.get() && is_busy {
            self.has_last_command.set(true);
        } else {
            self.end();
        }
    }

    /// Closes the connection at once: it runs no further command, and gets no further reply.
    pub fn cut(&self) {
        self.is_cut.set(true);
        self.wake();
    }

    pub fn is_cut(&self) -> bool {
        self.is_cut.get()
    }

    /// Serves the connection until it ends or is cut.
    pub async fn unless_cut(&self, mut work: Pin<&mut impl Future>) {
        std::future::poll_fn(|context| match self.is_cut.get() {
            true => Poll::Ready(()),
            false => work.as_mut().poll(context).map(drop),
        })
        .await;
    }

    /// Awaits `work` outside a request, such as a TLS handshake; `None` if the connection has to end first.
    pub async fn unless_ended<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        let mut turn = |context: &mut Context<'_>| match work.as_mut().poll(context) {
            Poll::Pending if self.ending() != Ending::Never => Poll::Ready(None),
            polled => polled.map(Some),
        };
        std::future::poll_fn(|context| self.turn(context, &mut turn)).await
    }

    /// How many connections the node takes.
    pub fn connections_max(&self) -> usize {
        self.share.clients.max()
    }

    /// Counts a round. If the connection has exceeded its state's timeout, ends it and returns that state. `is_short`
    /// says that memory is short, which shortens the timeouts of connections that hold much.
    pub fn pass_round(&self, clients: &Clients, is_short: bool) -> Option<State> {
        let rounds = self.rounds.get() + 1;
        self.rounds.set(rounds);
        let state = self.state.get();
        // Wake a connection that has just fallen silent, so that it frees the buffers that it has kept.
        if self.wakes_next_round.take() || (rounds == 1 && self.is_silent() && self.share.is_taken()) {
            self.wake();
        }
        let timeouts = if self.is_of_redis.get() {
            clients.timeouts.of_redis()
        } else {
            clients.timeouts
        };
        let most = timeouts.rounds(state, is_short && self.share.is_taken());
        // A connection that was already told to end, and is in the same state, is not told again.
        let is_told = match self.ending.get() {
            Ending::Never => false,
            Ending::Answered => self.is_silent(),
            Ending::Late => true,
        };
        if rounds <= most || is_told {
            return None;
        }
        self.ending.set(match state {
            State::Idle | State::Listening => Ending::Answered,
            State::Sending | State::Waiting | State::Reading => Ending::Late,
        });
        self.wake();
        clients.time_out(state);
        Some(state)
    }
}

/// The bytes of memory that an outcome's values take. A hash field that a command names many times counts once.
pub fn read_bytes(outcome: &Outcome) -> usize {
    let found = outcome.found_bytes();
    if found > OWN_BYTES
        && let Outcome::View(view, _) = outcome
        && let KeyView::Hash { fields, .. } | KeyView::Set { fields, .. } = &**view
    {
        let distinct: BTreeMap<_, _> = fields
            .iter()
            .filter_map(|(name, value)| Some((name, value.as_ref()?)))
            .collect();
        return distinct.iter().map(|(name, value)| name.len() + value.len()).sum();
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use torc_host::config::LimitsConfig;

    /// How many rounds a connection may stay in its state; `None` if it does not time out.
    fn rounds(client: &Client, clients: &Clients, is_short: bool) -> Option<u32> {
        (0..100).find(|_| client.pass_round(clients, is_short).is_some())
    }

    fn connected(clients: &Arc<Clients>) -> Client {
        Client::new(Arc::clone(clients), ([127, 0, 0, 1], 1).into(), Time(0))
    }

    fn clients() -> Arc<Clients> {
        let limits = LimitsConfig {
            idle_seconds_max: 50,
            transfer_seconds_max: 20,
            ..LimitsConfig::default()
        };
        Arc::new(Clients::new(1, 1, &limits))
    }

    #[test]
    fn each_state_has_its_time_and_the_client_is_not_blamed_for_the_node() {
        let clients = clients();
        for (state, time, ending) in [
            (State::Idle, Some(50), Ending::Answered),
            (State::Sending, Some(20), Ending::Late),
            (State::Waiting, None, Ending::Never),
            (State::Listening, None, Ending::Never),
            (State::Reading, Some(20), Ending::Late),
        ] {
            let client = connected(&clients);
            client.enter(state);
            assert_eq!(rounds(&client, &clients, false), time, "{state:?}");
            assert_eq!(client.ending(), ending, "{state:?}");
            assert_eq!(rounds(&client, &clients, false), None, "told once");
        }
        let counts: Vec<u64> = clients.timed_out().map(|(_, count)| count).collect();
        assert_eq!(counts, [1, 1, 0, 1, 0]);
    }

    /// pymemcache sends `delete` without asking for a reply, so on a closed connection it vanishes.
    #[test]
    fn an_idle_redis_or_memcached_client_stays_unless_the_operator_has_set_a_time() {
        for (is_idle_time_set, time) in [(false, None), (true, Some(50))] {
            let limits = LimitsConfig {
                idle_seconds_max: 50,
                is_idle_time_set,
                ..LimitsConfig::default()
            };
            let clients = Arc::new(Clients::new(1, 1, &limits));
            let client = connected(&clients);
            client.is_of_redis.set(true);
            assert_eq!(rounds(&client, &clients, false), time);
            assert_eq!(rounds(&connected(&clients), &clients, false), Some(50), "of HTTP");
        }
    }

    #[test]
    fn whoever_holds_what_others_lack_has_a_tenth_of_the_time() {
        let clients = clients();
        let client = connected(&clients);
        client.enter(State::Sending);
        client.holds(1 << 20);
        assert_eq!(rounds(&client, &clients, true), Some(2));
        let small = connected(&clients);
        small.enter(State::Sending);
        small.holds(1_000);
        assert_eq!(rounds(&small, &clients, true), Some(20));
    }

    #[test]
    fn a_redis_client_has_a_last_command_unless_it_was_idle_for_a_whole_round() {
        let clients = clients();
        let endings = [0, 1, 2].map(|rounds| {
            let client = connected(&clients);
            client.is_of_redis.set(true);
            (0..rounds).for_each(|_| _ = client.pass_round(&clients, false));
            client.send_away();
            client.ending()
        });
        assert_eq!(endings, [Ending::Never, Ending::Never, Ending::Answered]);
    }

    /// HMGET can name one 1 MiB field 511 times. Counting each would let its client hold twice the whole budget.
    #[test]
    fn a_field_that_is_named_many_times_counts_once() {
        let clients = clients();
        let client = connected(&clients);
        let before = client.may_hold();
        let view = KeyView::Hash {
            fields: vec![("f".into(), Some(vec![0; 1 << 20].into())); 511],
            next: None,
            expires_at: None,
        };
        client.put(Ticket(0), Outcome::View(Box::new(view), Default::default()));
        assert_eq!((clients.memory_budget.taken() >> 20, client.may_hold()), (1, before));
    }

    /// Otherwise eight slow readers could keep the whole budget for most of an hour.
    #[test]
    fn while_memory_is_short_whoever_holds_much_has_to_read_much() {
        let clients = clients();
        let share = clients.memory_budget.left();
        let stays = |held: usize, bytes: usize| {
            let client = Client::new(Arc::clone(&clients), SocketAddr::from(([127, 0, 0, 1], 1)), Time(0));
            client.holds(held);
            client.enter(State::Reading);
            (0..20).all(|_| {
                client.has_read(bytes);
                client.pass_round(&clients, clients.memory_budget.is_short()).is_none()
            })
        };
        assert!(stays(share / 2, PROGRESS_BYTES), "there is enough for all");
        assert!(!stays(share, PROGRESS_BYTES));
        assert!(stays(share, share / 10));
    }

    #[test]
    fn a_client_that_reads_on_is_let_be_and_one_that_takes_a_byte_now_and_then_is_not() {
        let clients = clients();
        let stays = |bytes: usize| {
            let client = connected(&clients);
            client.enter(State::Reading);
            (0..200).all(|_| {
                client.has_read(bytes);
                client.pass_round(&clients, false).is_none()
            })
        };
        assert!(stays(PROGRESS_BYTES / 10));
        assert!(!stays(1));
    }
}
