//! A Redis connection's state machine: bytes in, commands out, outcomes in, bytes out. A command starts as soon as the
//! earlier ones on its key are done; replies go out in request order. What waits is bounded: past the bounds the
//! connection takes no more input.
//!
//! Each call of `receive` or `on_outcome` is one *turn* of the connection on its thread. The *host* is the node that
//! serves it. Commands for a consistent bucket are batched into *jobs* for its leader (`batch.rs`). A *barrier* is a
//! command that waits for all earlier ones, and that all later ones wait for (`resp/pipeline.rs`).

mod admission;
mod backlog;
mod batch;
mod client_reply;
mod counting;
mod dispatch;
mod jobs;
mod memcached;
mod memcached_login;
mod memory;
mod overflow;
mod pubsub;
mod reading;
mod reply_size;
mod tracking;
mod transactions;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::BytesMut;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::Command;
use torc_core::model::outcome::Outcome;

use crate::memcached::framing::Framer;
use crate::resp::answer::{Answer, AnswerContext, Joined, Next};
use crate::resp::commands::call::CommandPlan;
use crate::resp::consistent::job::JobRun;
use crate::resp::host::{Host, Ticket};
use crate::resp::mailbox::ClientOrder;
use crate::resp::pipeline::{OrderingKey, PendingCommand, PendingCommands, PendingState, ReplyLength};
use crate::resp::pubsub::channels::Channels;
use crate::resp::session::Session;
use crate::resp::session::shared::Shared;
use crate::resp::wire::parser::Parser;
use crate::resp::wire::writer::{Protocol, Writer};
use backlog::{CommandBacklog, Step};
use batch::JobBatch;
use overflow::Overflow;
use reading::CommandSize;
use reply_size::ReplySize;

/// One client connection's protocol state.
#[derive(Debug)]
pub struct Connection {
    session: Session,
    parser: Parser,
    /// Set only for a memcached client, whose input it splits instead of the parser.
    framer: Option<Box<Framer>>,
    pending: PendingCommands,
    /// The ticket of an update that could start, but waits for the next command of this turn, which may join it.
    held: Option<u64>,
    reply_size: ReplySize,
    /// The commands collected for the next job.
    batch: Option<JobBatch>,
    /// The recent size of the replies to this connection's jobs.
    job_size: ReplySize,
    /// The memory reserved for the replies of the current job.
    reserved_bytes: usize,
    /// True if the server has abandoned the blocking command.
    has_given_up: bool,
    /// True once the client is gone.
    is_lost: bool,
    /// How CLIENT UNBLOCK wants the blocking command to end.
    unblocked: Option<ClientOrder>,
    /// True if the last job got no answer from its bucket.
    has_timed_out: bool,
    /// Set once a pipeline was too long for the memory budget; all further commands are then refused.
    overflow: Option<Overflow>,
    /// This many bytes of unread output don't hold up further commands.
    unread_bytes_allowed: usize,
    has_more_messages: bool,
    backlog: CommandBacklog,
    output: BytesMut,
    /// The offset from which this turn's output is dropped, because of CLIENT REPLY.
    muted_from: Option<usize>,
    /// Buffers a reply that must wait for earlier replies.
    scratch: BytesMut,
    /// The commands that were found in the input for the current turn.
    parsed: Vec<CommandSize>,
    /// The connection's memory limit, which the server sets.
    held_bytes_max: usize,
    /// Replies refused for lack of memory, for the caller to count.
    over_budget: u64,
    is_closing: bool,
    speaks_http: bool,
    /// The catalog from which `bulk_bytes_max` was computed.
    catalog: Option<Arc<Catalog>>,
    /// The longest bulk string that is read at all.
    bulk_bytes_max: usize,
}

impl Connection {
    /// The connection of a new client that shares no state with other clients.
    #[must_use]
    pub fn new(id: u64, address: String) -> Self {
        Self::among(Arc::new(Shared::new(Arc::new(Channels::new(usize::MAX)))), id, address)
    }

    /// The connection of a new client, with the state that all clients of its node share.
    #[must_use]
    pub fn among(shared: Arc<Shared>, id: u64, address: String) -> Self {
        Self {
            session: Session::new(id, address, shared),
            framer: None,
            unblocked: None,
            parser: Parser::default(),
            pending: PendingCommands::default(),
            held: None,
            reply_size: ReplySize::default(),
            batch: None,
            job_size: ReplySize::NOTHING,
            reserved_bytes: 0,
            has_given_up: false,
            is_lost: false,
            has_timed_out: false,
            overflow: None,
            unread_bytes_allowed: 0,
            has_more_messages: false,
            backlog: CommandBacklog::default(),
            output: BytesMut::new(),
            muted_from: None,
            scratch: BytesMut::new(),
            parsed: Vec::new(),
            held_bytes_max: usize::MAX,
            over_budget: 0,
            is_closing: false,
            speaks_http: false,
            catalog: None,
            bulk_bytes_max: 0,
        }
    }

    /// Takes every whole command from the front of `input` and starts what may start. Leaves the rest in `input` once
    /// [`Self::wants_input`] says no: call again with it when it says yes.
    pub fn receive(&mut self, input: &mut BytesMut, host: &mut impl Host) {
        self.session.steps = 0;
        self.begin_muted();
        self.run_backlog(host);
        self.read_commands(input, host);
        self.end_turn(host);
        self.write_refusals();
    }

    /// Handles the outcome of a submitted command.
    pub fn on_outcome(&mut self, ticket: Ticket, outcome: Outcome, host: &mut impl Host) {
        self.begin_muted();
        self.settle(ticket, outcome, host);
        self.run_backlog(host);
        self.end_turn(host);
    }

    /// The encoded replies, in request order. The caller removes what it has sent.
    pub fn output(&mut self) -> &mut BytesMut {
        &mut self.output
    }

    /// True if the connection is to be closed once the output is sent.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        self.is_closing && self.pending.is_empty()
    }

    /// True if the connection is closed because the client sent HTTP: a page in somebody's browser may have tried to
    /// run commands.
    #[must_use]
    pub fn speaks_http(&self) -> bool {
        self.speaks_http
    }

    /// False while too much is under way, or nothing more is to be read.
    #[must_use]
    pub fn wants_input(&self) -> bool {
        !self.is_closing && self.has_room() && !self.waits_for_replies()
    }

    /// True if commands have paused or waited for the output to be sent, and [`Self::receive`] would now continue them.
    #[must_use]
    pub fn can_go_on(&self) -> bool {
        self.has_job_to_start() || self.has_refusals_to_write() || (!self.backlog.is_empty() && self.wants_input())
    }

    /// How many commands the client has sent, and the name of the last.
    #[must_use]
    pub fn commands(&self) -> (u64, &'static str) {
        (self.session.commands, self.session.last_command)
    }

    /// Commands whose reply is not written yet.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.pending.len()
    }

    /// Continues with the backlog while the connection's bounds allow.
    fn run_backlog(&mut self, host: &mut dyn Host) {
        while !self.backlog.is_empty()
            && (self.is_closing || self.has_room())
            && !self.waits_for_replies()
            && !self.must_pause()
        {
            match self.backlog.next() {
                _ if self.is_closing => {}
                Some(Step::Command(owned)) => self.dispatch(owned.args(), owned.weight(), host),
                Some(Step::Queued(transaction)) => self.unpack(transaction, host),
                Some(Step::Reply(reply)) => self.answer(|writer| writer.out.extend_from_slice(&reply)),
                Some(Step::EndOfSkip) => self.end_skip(),
                Some(Step::EndOfTransaction) => self.session.options.is_continued = false,
                Some(Step::Wait) | None => {}
            }
        }
    }

    /// True if the backlog must wait until all pending commands are answered.
    fn waits_for_replies(&self) -> bool {
        self.backlog.waits() && (!self.pending.is_empty() || self.batch.is_some())
    }

    /// Ends a turn. Starts the next job if no command is pending before it; until then more commands may join its
    /// batch.
    fn end_turn(&mut self, host: &mut dyn Host) {
        self.start_held(host);
        if self.pending.is_empty() {
            self.close_batch();
        }
        self.start_job(host);
        self.drop_muted();
        self.track_answered();
        self.session
            .mailbox
            .is_blocked
            .store(self.is_blocked() && self.unblocked.is_none(), Ordering::Relaxed);
        self.session.flush_counts();
    }

    /// Carries out the plan that a handler has returned.
    fn carry_out(&mut self, plan: CommandPlan, bytes: usize, host: &mut dyn Host) {
        match plan {
            CommandPlan::Replied => self.keep_scratch(),
            CommandPlan::RepliedLast => {
                self.keep_scratch();
                self.is_closing = true;
            }
            CommandPlan::Key(command, answer) => self.push_on_key(command, answer, bytes, host),
            CommandPlan::Barrier(command, answer) => {
                let length = length_of(&command);
                let state = PendingState::Waiting(Some(Box::new(command)));
                self.push(OrderingKey::BARRIER, state, answer, bytes, length);
                self.release(false, host);
            }
            CommandPlan::Pause(answer) => {
                if matches!(answer, Answer::HostRequest(_)) {
                    // A host request such as SWAPDB may change what the next commands mean.
                    self.backlog.push_front(Step::Wait);
                }
                let length = ReplyLength::Short;
                self.push(OrderingKey::BARRIER, PendingState::Waiting(None), answer, bytes, length);
                self.release(false, host);
            }
            CommandPlan::Replying(wanted) => self.set_replying(wanted),
            CommandPlan::Transaction(transaction) => self.admit_transaction(transaction, host),
            CommandPlan::Job(run) => self.push_job(JobRun {
                is_no_touch: self.session.is_no_touch,
                came_at: Some(host.now()),
                since_us: host.time_us(),
                ..run
            }),
        }
    }

    /// Answers a command on one key at once, joins it to the one before, starts it, or lets it wait.
    #[inline]
    fn push_on_key(&mut self, command: Command, mut answer: Answer, bytes: usize, host: &mut dyn Host) {
        let order = order_of(&command);
        let length = length_of(&command);
        let may_start = self.pending.may_start(order);
        if may_start && let Some(outcome) = host.answer_now(&command) {
            return self.answered(order, answer, outcome, bytes, host);
        }
        let may_join = Joined::takes(&command, &answer);
        let join = |waiting: &mut _, its_answer: &mut _| Joined::join((waiting, its_answer), (&command, &mut answer));
        if may_join && !may_start && self.pending.join_last(bytes + Joined::COMMAND_BYTES, join) {
            return;
        }
        self.start_held(host);
        let ticket = self.pending.next_ticket();
        let state = if may_start && !may_join {
            host.submit(Ticket(ticket), command);
            PendingState::Running
        } else {
            self.held = may_start.then_some(ticket);
            PendingState::Waiting(Some(Box::new(command)))
        };
        self.push(order, state, answer, bytes, length);
    }

    #[inline]
    fn start_held(&mut self, host: &mut dyn Host) {
        if let Some(index) = self.held.take().and_then(|ticket| self.pending.index_of(ticket)) {
            self.start(index, host);
        }
    }

    /// Handles a command that the host has answered at once, before it became pending.
    fn answered(&mut self, order: OrderingKey, answer: Answer, outcome: Outcome, bytes: usize, host: &mut dyn Host) {
        let protocol = self.session.protocol;
        let room = self.room_for_reply(0);
        let is_front = self.pending.is_empty();
        let out = if is_front { &mut self.output } else { &mut self.scratch };
        let before = out.len();
        let mut cx = AnswerContext {
            reply: Writer { out, protocol },
            session: &mut self.session,
            host: &mut *host,
            room,
            over_budget: &mut self.over_budget,
        };
        match answer.on(outcome, &mut cx) {
            Next::Done => {
                self.reserve_reply(is_front, before, false);
                self.keep_scratch();
            }
            Next::Ask(command, answer) => {
                let length = length_of(&command);
                host.submit(Ticket(self.pending.next_ticket()), command);
                self.push(order, PendingState::Running, answer, bytes, length);
            }
            Next::Send(request, answer) => {
                host.send(Ticket(self.pending.next_ticket()), request);
                self.push(order, PendingState::Running, answer, bytes, ReplyLength::Short);
            }
        }
    }

    fn push(&mut self, order: OrderingKey, state: PendingState, answer: Answer, bytes: usize, length: ReplyLength) {
        let protocol = self.session.protocol;
        let bytes = bytes + answer.held_bytes();
        self.pending.push(
            order,
            PendingCommand {
                state,
                answer,
                protocol,
                bytes,
                length,
                is_in_parts: false,
                begun: None,
            },
        );
    }

    /// Hands an outcome to its pending command, writes or keeps the reply, and starts the commands that waited for it.
    fn settle(&mut self, ticket: Ticket, outcome: Outcome, host: &mut dyn Host) {
        let Some(index) = self.pending.index_of(ticket.0) else {
            return;
        };
        let entry = self.pending.at(index);
        if !matches!(entry.state, PendingState::Running) {
            return;
        }
        let answer = std::mem::replace(&mut entry.answer, Answer::Silent);
        if let Answer::Job(run) = answer {
            return self.settle_job(*run, outcome, host);
        }
        if let Answer::Admitting(transaction) = answer {
            return self.settle_admission(*transaction, &outcome, host);
        }
        if let Answer::Grouped(grouped) = answer {
            return self.settle_groups(grouped, outcome, host);
        }
        let protocol = entry.protocol;
        let reply_length = entry.length;
        let mut held = answer.held_bytes();
        let room = self.room_for_reply(held);
        let out = if index == 0 {
            &mut self.output
        } else {
            &mut self.scratch
        };
        let before = out.len();
        let has_changed = matches!(outcome, Outcome::Updated(..));
        // One error can't stand for several replies.
        let is_one_reply = !matches!(answer, Answer::Joined(_));
        let scope = answer.scope().copied();
        let mut cx = AnswerContext {
            reply: Writer { out, protocol },
            session: &mut self.session,
            host: &mut *host,
            room,
            over_budget: &mut self.over_budget,
        };
        let next = answer.on(outcome, &mut cx);
        if let Next::Ask(_, answer) | Next::Send(_, answer) = &next {
            let before_part = std::mem::replace(&mut held, answer.held_bytes());
            self.pending.hold(index, before_part, held);
            if self.has_room_for(held) {
                return self.start_next_part(index, next, host);
            }
            self.refuse_reply(index == 0, before, false);
        }
        if let Some(scope) = scope
            && self.pending.at(index).is_in_parts
        {
            host.has_run(&scope);
        }
        // What the answer had gathered is now in the reply, or was dropped.
        self.pending.hold(index, held, 0);
        if reply_length == ReplyLength::Any {
            let out = if index == 0 { &self.output } else { &self.scratch };
            self.reply_size.record(out.len() - before);
        }
        if is_one_reply {
            self.reserve_reply(index == 0, before, has_changed);
        }
        let out = if index == 0 { &self.output } else { &self.scratch };
        self.session
            .count_begun(self.pending.at(index).begun.take(), &out[before..], host);
        let order = self.pending.complete(index);
        if index > 0 {
            self.pending.keep(index, self.scratch.split().freeze());
        }
        if let Some(next) = (order != OrderingKey::BARRIER)
            .then(|| self.pending.next_ready(order, index + 1))
            .flatten()
        {
            self.start(next, host);
        }
        if index == 0 {
            self.pending.pop();
            self.release(order == OrderingKey::BARRIER, host);
        }
    }

    /// Submits the next part of a pending command.
    fn start_next_part(&mut self, index: usize, next: Next, host: &mut dyn Host) {
        let ticket = Ticket(self.pending.ticket_of(index));
        let entry = self.pending.at(index);
        entry.is_in_parts = true;
        match next {
            Next::Ask(mut command, answer) => {
                entry.answer = answer;
                command.mark_continued();
                host.submit(ticket, command);
            }
            Next::Send(request, answer) => {
                entry.answer = answer;
                host.send(ticket, request);
            }
            Next::Done => {}
        }
    }

    /// Writes the finished replies at the front, and starts a barrier that has reached the front, or the commands that
    /// waited for one.
    fn release(&mut self, mut barrier_is_done: bool, host: &mut dyn Host) {
        loop {
            while let Some(reply) = self.pending.pop_done() {
                self.output.extend_from_slice(&reply);
            }
            let Some(entry) = self.pending.waiting_barrier() else {
                break;
            };
            if matches!(entry.answer, Answer::Job(_)) {
                return self.start_job(host);
            }
            let PendingState::Waiting(command) = std::mem::replace(&mut entry.state, PendingState::Running) else {
                break;
            };
            if let Some(command) = command {
                host.submit(Ticket(self.pending.ticket_of(0)), *command);
                return;
            }
            let answer = std::mem::replace(&mut entry.answer, Answer::Told);
            if let Answer::HostRequest(request) = answer {
                return host.send(Ticket(self.pending.ticket_of(0)), *request);
            }
            let protocol = entry.protocol;
            let out = &mut self.output;
            answer.without_outcome(&mut Writer { out, protocol }, &self.session);
            self.session.count_begun(entry.begun.take(), b"", host);
            self.pending.complete(0);
            self.pending.pop();
            barrier_is_done = true;
        }
        if barrier_is_done {
            let mut from = 0;
            while let Some(index) = self.pending.next_released(from) {
                self.start(index, host);
                from = index + 1;
            }
        }
    }

    fn start(&mut self, index: usize, host: &mut dyn Host) {
        let ticket = Ticket(self.pending.ticket_of(index));
        let entry = self.pending.at(index);
        if let PendingState::Waiting(Some(command)) = std::mem::replace(&mut entry.state, PendingState::Running) {
            host.submit(ticket, *command);
        }
    }

    /// Writes a reply that needs nothing of the core, in its place behind the pending commands.
    fn answer(&mut self, write: impl FnOnce(&mut Writer<'_>)) {
        self.close_batch();
        let protocol: Protocol = self.session.protocol;
        let out = if self.pending.is_empty() {
            &mut self.output
        } else {
            &mut self.scratch
        };
        let start = out.len();
        write(&mut Writer { out, protocol });
        if let Some(responder) = self.framer.as_mut().and_then(|framer| framer.responder.as_mut()) {
            responder.on_own_answer(out, start);
        }
        self.keep_scratch();
    }

    /// Queues the reply in `scratch` behind the pending commands. If there are none, it was written straight to the
    /// output.
    fn keep_scratch(&mut self) {
        if self.pending.is_empty() {
            return;
        }
        let reply = self.scratch.split().freeze();
        let bytes = reply.len();
        self.push(
            OrderingKey::FREE,
            PendingState::Done(reply),
            Answer::Silent,
            bytes,
            ReplyLength::Short,
        );
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.session.shared.mailboxes.close(self.session.id);
    }
}

fn order_of(command: &Command) -> OrderingKey {
    match command {
        Command::Get(get) => OrderingKey::of_key(get.target.bucket, &get.target.key),
        Command::Put(put) => OrderingKey::of_key(put.target.bucket, &put.target.key),
        Command::Update(update) => OrderingKey::of_key(update.target.bucket, &update.target.key),
        Command::View(view) => OrderingKey::of_key(view.target.bucket, &view.target.key),
        Command::List(list) => OrderingKey::of_key(list.bucket, &list.key),
        Command::Inspect(inspect) => OrderingKey::of_key(inspect.target.bucket, &inspect.target.key),
        Command::Keys(_) | Command::Clear(_) | Command::Batch(_) | Command::Call(_) | Command::Import(_) => {
            OrderingKey::BARRIER
        }
    }
}

/// How long the reply to a command may be. An update may return the previous value.
fn length_of(command: &Command) -> ReplyLength {
    match command {
        Command::Get(_)
        | Command::Update(_)
        | Command::View(_)
        | Command::List(_)
        | Command::Keys(_)
        | Command::Batch(_)
        | Command::Call(_)
        | Command::Inspect(_) => ReplyLength::Any,
        Command::Put(_) | Command::Clear(_) | Command::Import(_) => ReplyLength::Short,
    }
}
