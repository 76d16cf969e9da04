//! Read-ahead for pipelines. Some clients send a whole pipeline before they read the first reply. If the node stopped
//! reading until its replies were taken, the two would deadlock. So once a client stops reading, the node reads on, as
//! far as its memory budget allows.
//!
//! To hold the least memory, the node runs the commands that it has read ahead only while they take more bytes than the
//! unsent replies do.

use std::collections::VecDeque;
use std::pin::pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{BufMut, Bytes, BytesMut};
use tokio::io::AsyncReadExt;

use crate::shell::clients::Ending;
use crate::shell::resp::{READ_BYTES_MAX, RespSession};

/// Read-ahead begins once the client has read no reply for this long. A client that reads while it sends never pauses
/// so long, and its own pace bounds what the node holds.
const READ_AHEAD_AFTER: Duration = Duration::from_millis(50);
/// If the budget is exhausted and the client still reads nothing for this long, the rest of its pipeline is refused.
const REFUSE_AFTER: Duration = Duration::from_secs(1);
/// A quarter of a connection's memory budget is reserved for other clients and for its own replies.
const SPARED_PART: usize = 4;

/// Bytes that were read and not parsed, in pieces: one buffer would be copied whenever a command is taken from its
/// front.
#[derive(Debug, Default)]
pub struct ReadAhead {
    pieces: VecDeque<Bytes>,
    bytes: usize,
    /// Since when the client has taken nothing.
    stuck_since: Option<Instant>,
    /// Since when the budget has been exhausted too.
    full_since: Option<Instant>,
    /// When the timer that `poll_time` has last set fires.
    wakes_at: Option<Instant>,
}

impl ReadAhead {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The client has taken some of its replies.
    pub fn on_written(&mut self) {
        self.stuck_since = None;
        self.full_since = None;
    }
}

impl RespSession {
    /// Reads ahead while the socket takes no more replies. Ready if the connection made progress.
    pub(super) fn poll_read_ahead(&mut self, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        if self.connection.is_subscribed() || self.client.ending() != Ending::Never {
            return Poll::Pending;
        }
        let since = *self.ahead.stuck_since.get_or_insert_with(Instant::now);
        ready!(self.poll_time(since + READ_AHEAD_AFTER));
        if self.run_ahead() {
            return Poll::Ready(Ok(()));
        }
        if !ready!(self.stream.poll_has_more(context))? {
            // The client has closed its direction. The EOF is seen again once the buffered bytes are consumed.
            return Poll::Pending;
        }
        let bytes_max = self.client.may_hold() - self.client.may_hold() / SPARED_PART;
        let memory_budget = match bytes_max.saturating_sub(self.held()) {
            // The rest of a refused pipeline is dropped as it comes, so it needs no budget.
            _ if self.connection.is_refusing() => READ_BYTES_MAX,
            0 => return self.poll_overflow(bytes_max).map(Ok),
            memory_budget => memory_budget.min(READ_BYTES_MAX),
        };
        let mut piece = BytesMut::with_capacity(memory_budget);
        let count = ready!(pin!(self.stream.read_buf(&mut (&mut piece).limit(memory_budget))).poll(context))?;
        // A short piece must not keep the whole buffer.
        self.ahead.pieces.push_back(Bytes::copy_from_slice(&piece));
        self.ahead.bytes += count;
        self.ahead.full_since = None;
        self.client.has_read(count);
        self.shard
            .shared
            .clients
            .resp
            .statistics
            .add(torc_frontends::resp::Total::InputBytes, count as u64);
        Poll::Ready(Ok(()))
    }

    /// Runs waiting commands although replies are unread, if the commands take more memory. True if it did.
    fn run_ahead(&mut self) -> bool {
        if self.connection.is_refusing() {
            return self.receive_ahead();
        }
        let unread = self.connection.output().len();
        if self.ahead.bytes <= unread {
            return false;
        }
        self.connection.may_leave_unread(unread);
        if self.connection.can_go_on() || (self.is_stalled && self.connection.wants_input()) {
            self.receive();
            return true;
        }
        self.connection.wants_input() && self.receive_ahead()
    }

    /// Hands the oldest piece to the connection. False if there is none.
    pub(super) fn receive_ahead(&mut self) -> bool {
        let Some(piece) = self.ahead.pieces.pop_front() else {
            return false;
        };
        self.ahead.bytes -= piece.len();
        self.input.extend_from_slice(&piece);
        self.has_grown_to(self.input.len());
        self.shard.begin_turn();
        self.receive();
        true
    }

    /// True after a read that found nothing, if the refused pipeline has come to its end.
    pub(super) fn has_refused_all(&self) -> bool {
        self.connection.has_refused_all() && self.input.is_empty() && !self.queued.is_in_line()
    }

    fn poll_overflow(&mut self, bytes_max: usize) -> Poll<()> {
        let since = *self.ahead.full_since.get_or_insert_with(Instant::now);
        ready!(self.poll_time(since + REFUSE_AFTER));
        tracing::warn!(
            address = %self.client.address(),
            bytes_max,
            "the rest of a pipeline is refused: the client reads no replies, and there is no memory for more"
        );
        self.shard.shared.clients.memory_budget.refuse();
        self.connection.refuse_rest(bytes_max);
        self.receive();
        Poll::Ready(())
    }

    /// Ready once `at` has passed. The connection keeps only one timer at a time for this.
    fn poll_time(&mut self, at: Instant) -> Poll<()> {
        let now = Instant::now();
        if now >= at {
            return Poll::Ready(());
        }
        if self.ahead.wakes_at.is_none_or(|known| known <= now || known > at) {
            self.ahead.wakes_at = Some(at);
            self.client.wake_after(at - now);
        }
        Poll::Pending
    }
}
