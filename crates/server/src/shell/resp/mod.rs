//! Connections of Redis and memcached: one task each moves bytes between the socket and the protocol's state machine.
//!
//! A *turn* is one poll of that task. For fairness, a connection with a long pipeline or many pub/sub messages first
//! waits in a *line* that its thread (its shard) keeps; see `clients/turns.rs`.

mod background_commands;
mod host;
mod read_ahead;
pub mod scripts;
mod tracking;

use std::future::Future;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use torc_frontends::resp::{Connection, SHORT_INBOX_BYTES, Total};

use crate::shell::clients::timeouts::KEEPALIVE_TIME;
use crate::shell::clients::{
    Client, Ending, LEAD_BYTES_MAX, MEMORY_RETRIES_MAX, MEMORY_RETRY_AFTER, OWN_BYTES, PIPELINE_OPERATIONS_MIN, State,
    Wait, operations_of_messages,
};
use crate::shell::net::memcached_refusals;
use crate::shell::net::ports::Protocol;
use crate::shell::net::stream::Stream;
use crate::shell::security::audit::Refusal;
use crate::shell::shards::Shard;
pub use host::RespHost;
use read_ahead::ReadAhead;
pub use tracking::follow_changes;

/// The smallest read size. The size doubles while reads fill it, and halves while they use little of it.
const READ_BYTES_MIN: usize = 4 << 10;
const READ_BYTES_MAX: usize = 256 << 10;
/// The largest buffer that a busy connection keeps when it is empty.
const KEPT_BYTES_MAX: usize = 256 << 10;
/// The rounds of reading and writing that one connection gets before others have their turn. For a long command that is
/// 2 MiB.
const ROUNDS_MAX: u32 = 8;
/// The capacity for outcomes that an idle connection keeps.
const OUTCOMES_KEPT: usize = 16;
/// The most time that a client may go on sending after its last reply.
const LINGER_TIME_MAX: Duration = Duration::from_millis(500);
/// How long a stopping node waits for the rest of a client's last pipeline. Some clients write it command by command,
/// and resend none of it once they have a reply.
const LAST_PIPELINE_TIME: Duration = Duration::from_millis(50);

/// Serves a Redis client until its connection ends.
pub async fn serve(shard: &Rc<Shard>, mut stream: Stream, id: u64, client: &Rc<Client>, protocol: Protocol) {
    let address = client.address();
    let clients = &shard.shared.clients;
    let security = &shard.shared.security;
    if security.lacks_tls(client) {
        let why = "this node takes only TLS from other machines: use rediss:// or --tls on the same port, with the \
            certificate that `torc tls ca` prints. If you have sent a key, replace it";
        (security.audit).refused(Refusal::PlainText, &security.keyless, address, "connect", why);
        if protocol == Protocol::Memcached {
            let line = "SERVER_ERROR this node takes only TLS from other machines";
            return drop(Box::pin(memcached_refusals::refuse(&mut stream, line)).await);
        }
        return Box::pin(refuse(stream, format!("-ERR {why}\r\n"))).await;
    }
    client.is_of_redis.set(true);
    clients.add_redis(id, client, String::new());
    stream.keep_alive(KEEPALIVE_TIME);
    let mut connection = Connection::among(Arc::clone(&clients.resp), id, address.to_string());
    if protocol == Protocol::Memcached {
        connection = connection.speaking_memcached(&shard.shared.config.memcached.bucket);
    }
    std::future::poll_fn(|context| Poll::Ready(context.waker()).map(|waker| connection.wake_with(waker))).await;
    let mut session = RespSession {
        connection,
        id,
        stream,
        input: BytesMut::new(),
        ahead: ReadAhead::default(),
        read_bytes: READ_BYTES_MIN,
        kept_bytes: 0,
        is_stalled: false,
        memory_retries: 0,
        pipelined: 0,
        queued: Wait::default(),
        delivery: Wait::default(),
        granted: 0,
        last_read_at: None,
        client: Rc::clone(client),
        shard: Rc::clone(shard),
    };
    let ended = std::future::poll_fn(|context| client.turn(context, |context| session.turn(context))).await;
    shard.abandon(client);
    if ended.is_err() {
        std::future::poll_fn(|context| client.turn(context, |_| session.poll_last_messages())).await;
    }
    match ended {
        Ok(()) if session.connection.is_closing() || session.connection.is_refusing() || session.has_unread() => {
            session.stream.linger(LINGER_TIME_MAX).await;
        }
        // A command that comes just now would turn the close into a reset. Lettuce repeats it only after an orderly
        // end.
        Ok(()) => drop(tokio::time::timeout(LINGER_TIME_MAX, session.stream.shutdown()).await),
        Err(error) => tracing::debug!(client = id, %address, %error, "a client's connection ended"),
    }
    if session.connection.speaks_http() {
        tracing::warn!(%address, "a client of the Redis port spoke HTTP, as a web page does that attacks it; nothing \
            was run");
    }
}

/// Refuses a client over the connection limit. Clients compare the whole text with Redis's.
pub async fn turn_away(mut stream: Stream, protocol: Protocol) {
    match protocol {
        Protocol::Memcached => memcached_refusals::turn_away(stream).await,
        _ => drop(stream.write_all(b"-ERR max number of clients reached\r\n").await),
    }
}

async fn refuse(mut stream: Stream, error: String) {
    if stream.write_all(error.as_bytes()).await.is_ok() {
        stream.linger(LINGER_TIME_MAX).await;
    }
}

/// The IO state of one connection: its socket, its buffers, and its waits for a turn.
struct RespSession {
    connection: Connection,
    id: u64,
    stream: Stream,
    input: BytesMut,
    /// Bytes that follow `input`, and were read while the client took no replies.
    ahead: ReadAhead,
    /// How many bytes the next read asks for.
    read_bytes: usize,
    /// The largest size that the input or output buffer has reached, if that is more than an idle connection may keep;
    /// otherwise 0.
    kept_bytes: usize,
    /// The state machine has stopped parsing `input`, because too many of its commands or replies were pending.
    is_stalled: bool,
    /// How often in a row the connection has retried for memory in vain.
    memory_retries: u32,
    /// How many operations the last read of the socket began. The next read may bring as many, so this decides whether
    /// it must wait in line.
    pipelined: usize,
    /// The connection's wait in the shard's line of pipelines.
    queued: Wait,
    /// The connection's wait in a line of subscribers.
    delivery: Wait,
    /// How many operations `delivery` is waiting for, or was granted just before this turn.
    granted: usize,
    /// When to read the connection's last pipeline; set once that has begun to arrive.
    last_read_at: Option<Instant>,
    client: Rc<Client>,
    shard: Rc<Shard>,
}

impl RespSession {
    /// Runs one turn, and updates the connection's state.
    fn turn(&mut self, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        self.shard.follow_keys();
        if self.client.is_cut() {
            return Poll::Ready(Err(std::io::Error::other("its key or one of its grants is revoked")));
        }
        if self.client.has_new_grants.take() {
            self.connection.follow_grants(&self.client.caller.identity().rights);
        }
        if !self.connection.may_live() {
            return Poll::Ready(Err(std::io::Error::other("CLIENT KILL")));
        }
        if self.client.ending() == Ending::Late {
            if self.client.state() == State::Reading {
                let words = "answers were not read for too long (limits.transfer_seconds_max)";
                return Poll::Ready(Err(std::io::Error::other(words)));
            }
            self.connection
                .close("ERR the command took too long to arrive (limits.transfer_seconds_max)");
        }
        self.connection.may_hold(self.client.may_hold());
        let polled = self.advance(context);
        if !self.delivery.is_in_line() {
            self.granted = 0;
        }
        // A walk over all keys (`KEYS`, `DBSIZE`) has no deadline, so end it if the client is gone, which a reset or a
        // failed keepalive shows. A client that has only closed its sending side still waits for the reply.
        if self.connection.is_walking() && self.stream.is_broken() {
            return Poll::Ready(Err(std::io::ErrorKind::ConnectionReset.into()));
        }
        if self.connection.is_blocked() && (self.client.ending() != Ending::Never || self.has_hung_up(context)) {
            self.connection.give_up_wait();
            self.shard.abandon(&self.client);
        } else if self.connection.is_unblocked() || self.waits_in_old_bucket() {
            self.shard.abandon(&self.client);
        }
        self.give_back_buffers();
        for _ in 0..self.connection.take_over_budget() {
            self.shard.shared.clients.memory_budget.refuse();
        }
        let filled = self.input.len() + self.connection.output().len();
        self.client.holds(self.held() + self.kept_bytes.saturating_sub(filled));
        self.client.enter(
            if !self.connection.output().is_empty() || self.stream.unsent_bytes() > 0 {
                State::Reading
            } else if self.connection.is_blocked() {
                State::Listening
            } else if self.connection.in_flight() > 0 || self.queued.is_in_line() || self.delivery.is_in_line() {
                State::Waiting
            } else if !self.input.is_empty() || self.connection.queued_bytes() > OWN_BYTES {
                State::Sending
            } else if self.connection.is_subscribed() {
                State::Listening
            } else {
                State::Idle
            },
        );
        polled
    }

    /// Answers, writes and reads for as long as there is something to do.
    fn advance(&mut self, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        for round in 0..ROUNDS_MAX {
            if round > 0 && self.connection.must_pause() {
                break;
            }
            self.take_outcomes();
            // A subscriber that does not read its output need not wait in line: no more messages are copied for it.
            let is_stuck = self.write(context)?.is_pending();
            let keeps_up = if is_stuck {
                self.connection.listen(context.waker())
            } else {
                ready!(self.poll_delivery(context));
                self.connection.take_messages(context.waker())
            };
            let is_unsent = is_stuck || self.write(context)?.is_pending();
            // Publishers don't wait for a client to read, so a subscriber that exceeds the memory budget can only be
            // closed.
            if !keeps_up || (is_unsent && self.connection.is_subscribed() && self.held() > self.client.may_hold()) {
                tracing::warn!(address = %self.client.address(), "a subscriber is closed: it reads its messages too \
                    slowly, or may have missed one");
                return Poll::Ready(Err(std::io::ErrorKind::OutOfMemory.into()));
            }
            if is_unsent {
                let limit = self.shard.shared.config.limits.output_bytes_max;
                if limit.0 > 0 && self.connection.output().len() as u64 > limit.0 {
                    tracing::warn!(address = %self.client.address(), %limit,
                        "a client is closed: too much of its answers is unsent (limits.output_bytes_max)");
                    return Poll::Ready(Err(std::io::ErrorKind::OutOfMemory.into()));
                }
                ready!(self.poll_read_ahead(context))?;
                continue;
            }
            self.connection.may_leave_unread(0);
            if self.connection.has_more_messages() {
                continue;
            }
            if self.connection.can_go_on() {
                self.receive();
                continue;
            }
            // A connection that has to end first answers the commands that it has read.
            let must_end = self.client.ending() != Ending::Never;
            let is_over = must_end && self.connection.in_flight() == 0 && !self.is_stalled;
            if is_over || self.connection.is_closing() {
                return Poll::Ready(Ok(()));
            }
            if !self.connection.wants_input() {
                return Poll::Pending;
            }
            // The replies that had piled up are written, so the rest of `input` is parsed before more is read.
            if self.is_stalled {
                self.receive();
                continue;
            }
            if must_end {
                return Poll::Pending;
            }
            if self.receive_ahead() {
                continue;
            }
            let memory_budget = self.client.may_hold().saturating_sub(self.held());
            if memory_budget == 0 {
                if self.connection.in_flight() > 0 {
                    return Poll::Pending;
                }
                if self.memory_retries < MEMORY_RETRIES_MAX {
                    self.memory_retries += 1;
                    self.client.wake_after(MEMORY_RETRY_AFTER);
                    return Poll::Pending;
                }
                self.memory_retries = 0;
                // Refuse the partial command, which is all that the connection holds: others may be waiting for that
                // memory in turn.
                self.shard.shared.clients.memory_budget.refuse();
                self.connection.refuse_begun(&self.input);
                self.receive();
                continue;
            }
            self.memory_retries = 0;
            if self.client.has_last_command.get() {
                ready!(self.poll_last_pipeline(context));
            }
            match self.read(context, memory_budget)? {
                // The client may have closed only its own direction, and still read.
                Poll::Ready(0) => self.client.end(),
                // The last pipeline is over, unless the rest of a command is still to come.
                Poll::Ready(_) if self.client.has_last_command.get() && (self.input.is_empty() || self.is_stalled) => {
                    self.client.end()
                }
                Poll::Ready(_) => {}
                Poll::Pending if self.has_refused_all() => self.client.end(),
                Poll::Pending => return Poll::Pending,
            }
        }
        // If woken at once, this task would run again and again before the other sockets are polled.
        pin!(tokio::task::yield_now()).poll(context).map(Ok)
    }

    /// Waits until a connection whose client is gone has published what belongs between its last writes.
    fn poll_last_messages(&mut self) -> Poll<()> {
        if self.connection.on_lost() {
            self.take_outcomes();
        }
        if self.connection.on_lost() {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    }

    fn waits_in_old_bucket(&mut self) -> bool {
        self.connection.is_blocked() && self.connection.waits_in_old_bucket(self.shard.ring().catalog())
    }

    /// What the connection holds in memory.
    fn held(&self) -> usize {
        self.input.len() + self.ahead.bytes() + self.connection.held_bytes() + self.stream.unsent_bytes()
    }

    /// A busy connection keeps its buffers for the next turn, unless they are very large or memory is short.
    fn give_back_buffers(&mut self) {
        if self.kept_bytes == 0 || self.input.len() > OWN_BYTES || !self.connection.output().is_empty() {
            return;
        }
        let is_short = || self.shard.shared.clients.memory_budget.is_short();
        if self.kept_bytes > KEPT_BYTES_MAX || self.client.is_silent() || is_short() {
            self.input = BytesMut::from(&self.input[..]);
            *self.connection.output() = BytesMut::new();
            self.kept_bytes = 0;
        }
    }

    fn has_grown_to(&mut self, bytes: usize) {
        if bytes > OWN_BYTES {
            self.kept_bytes = self.kept_bytes.max(bytes);
        }
    }

    /// True if the client has gone, even if the connection reads nothing at present.
    fn has_hung_up(&mut self, context: &mut Context<'_>) -> bool {
        match self.stream.poll_has_more(context) {
            Poll::Pending => false,
            Poll::Ready(Ok(false) | Err(_)) => true,
            Poll::Ready(Ok(true)) => {
                // An EOF behind unread bytes wakes no task.
                self.client.wake_next_round();
                self.stream.is_read_closed(context)
            }
        }
    }

    /// True if the client has sent more than was read of it.
    fn has_unread(&mut self) -> bool {
        let has_more = self.stream.poll_has_more(&mut Context::from_waker(Waker::noop()));
        matches!(has_more, Poll::Ready(Ok(true)))
    }

    /// Hands the outcomes that have arrived to the connection. A command that they start may have its outcome at once,
    /// which waits for the next round.
    fn take_outcomes(&mut self) {
        if !self.client.has_outcomes() {
            return;
        }
        let mut outcomes = Vec::new();
        self.client.swap_outcomes(&mut outcomes);
        let mut host = RespHost::new(&self.shard, &self.client, self.id);
        for (ticket, outcome) in outcomes.drain(..) {
            self.connection.on_outcome(ticket, outcome, &mut host);
        }
        if outcomes.capacity() <= OUTCOMES_KEPT && !self.client.has_outcomes() {
            self.client.swap_outcomes(&mut outcomes);
        }
        if self.is_stalled && self.connection.wants_input() {
            self.receive();
        }
    }

    fn write(&mut self, context: &mut Context<'_>) -> std::io::Result<Poll<()>> {
        let length = self.connection.output().len();
        self.has_grown_to(length);
        if length > 0 && self.client.ending() != Ending::Never && self.connection.in_flight() == 0 {
            self.stream.cork();
        }
        let Self { connection, stream, .. } = self;
        let output = connection.output();
        while !output.is_empty() {
            let written = pin!(stream.write(output)).poll(context);
            match written? {
                Poll::Ready(0) => return Err(std::io::ErrorKind::WriteZero.into()),
                Poll::Ready(count) => {
                    output.advance(count);
                    self.shard
                        .shared
                        .clients
                        .resp
                        .statistics
                        .add(Total::OutputBytes, count as u64);
                    self.client.has_read(count);
                    self.ahead.on_written();
                }
                Poll::Pending => return Ok(Poll::Pending),
            }
        }
        if self.stream.unsent_bytes() > 0 {
            return Ok(pin!(self.stream.flush()).poll(context)?);
        }
        Ok(Poll::Ready(()))
    }

    /// Waits until all of the client's last pipeline should have arrived.
    fn poll_last_pipeline(&mut self, context: &mut Context<'_>) -> Poll<()> {
        // At the end of the stream or on an error, go on to the read, which reports it.
        if !matches!(ready!(self.stream.poll_has_more(context)), Ok(true)) {
            return Poll::Ready(());
        }
        let read_at = self.last_read_at.get_or_insert_with(|| {
            self.client.wake_after(LAST_PIPELINE_TIME);
            Instant::now() + LAST_PIPELINE_TIME
        });
        if Instant::now() < *read_at {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    }

    /// After a pipeline, waits for more input and then for its turn.
    fn poll_queue(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.pipelined >= PIPELINE_OPERATIONS_MIN && !self.client.is_silent() {
            // An error of the socket is ignored here: the read that follows reports it.
            let _ = ready!(self.stream.poll_read_ready(context));
            let shard = Rc::clone(&self.shard);
            let operations = self.pipelined;
            self.queued.begin(async move { shard.pipelines.turn(operations).await });
        }
        self.queued.poll(context)
    }

    /// Waits in a line of subscribers, if many messages have come for this connection, or if it has published many for
    /// subscribers that are behind.
    fn poll_delivery(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.delivery.poll(context));
            let bytes = self.connection.message_bytes();
            let operations = operations_of_messages(bytes);
            // Get in line unless the granted turn roughly covers the messages. Many more may have come during the wait.
            if operations > 2 * self.granted {
                self.granted = operations;
                let shard = Rc::clone(&self.shard);
                self.delivery.begin(async move {
                    let line = if bytes > SHORT_INBOX_BYTES {
                        &shard.shared.clients.behind[shard.number]
                    } else {
                        &shard.deliveries
                    };
                    line.turn(operations).await;
                });
            } else if *self.connection.lead_bytes() >= LEAD_BYTES_MAX {
                *self.connection.lead_bytes() = 0;
                let clients = Arc::clone(&self.shard.shared.clients);
                self.delivery.begin(async move { clients.let_subscribers_pass().await });
            } else {
                return Poll::Ready(());
            }
        }
    }

    /// Reads at most `memory_budget` bytes.
    fn read(&mut self, context: &mut Context<'_>, memory_budget: usize) -> std::io::Result<Poll<usize>> {
        if self.poll_queue(context).is_pending() {
            return Ok(Poll::Pending);
        }
        let most = self.read_bytes.min(memory_budget);
        self.input.reserve(most);
        self.has_grown_to(self.input.len() + most);
        let mut into = (&mut self.input).limit(most);
        let Poll::Ready(count) = pin!(self.stream.read_buf(&mut into)).poll(context)? else {
            return Ok(Poll::Pending);
        };
        if count >= self.read_bytes {
            self.read_bytes = (self.read_bytes * 2).min(READ_BYTES_MAX);
        } else if count < self.read_bytes / 4 {
            self.read_bytes = (self.read_bytes / 2).max(READ_BYTES_MIN);
        }
        if count > 0 {
            self.shard
                .shared
                .clients
                .resp
                .statistics
                .add(Total::InputBytes, count as u64);
            self.shard.begin_turn();
            let before = self.connection.in_flight();
            self.receive();
            self.pipelined = self.connection.in_flight().saturating_sub(before);
        }
        Ok(Poll::Ready(count))
    }

    fn receive(&mut self) {
        let before = self.input.len();
        let mut host = RespHost::new(&self.shard, &self.client, self.id);
        self.connection.receive(&mut self.input, &mut host);
        if self.input.len() < before {
            host.record_served();
            self.client
                .requests
                .set(self.connection.commands(), self.shard.now().time);
        }
        self.is_stalled = !self.connection.wants_input();
        // A long transaction counts as one command: its timeout does not restart with each queued part.
        if self.input.len() < before && self.connection.queued_bytes() <= OWN_BYTES {
            self.client.restart_timeout();
        }
    }
}
