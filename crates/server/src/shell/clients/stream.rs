//! An HTTP client's socket: wraps hyper's reads and writes to track the connection's `State`, which decides its
//! timeout. The states name what the client does: it is `Sending` a request, `Waiting` for the answer, `Reading` it, or
//! `Listening` to a stream of events.

use std::cell::Cell;
use std::io::{IoSlice, Result};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::shell::clients::{Client, State};
use crate::shell::net::stream::Stream;

pub struct TrackedStream {
    stream: Stream,
    client: Rc<Client>,
    /// Bytes arrived while the node was serving a request: the next one may have begun.
    is_ahead: Cell<bool>,
}

impl TrackedStream {
    pub fn new(stream: Stream, client: Rc<Client>) -> Self {
        Self {
            stream,
            client,
            is_ahead: Cell::new(false),
        }
    }

    fn written(&self, written: Poll<Result<usize>>) -> Poll<Result<usize>> {
        let count = ready!(written)?;
        self.client.has_read(count);
        Poll::Ready(Ok(count))
    }
}

impl AsyncRead for TrackedStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        let before = into.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, into);
        if into.filled().len() > before {
            match self.client.state() {
                State::Idle => self.client.enter(State::Sending),
                State::Sending => {}
                State::Waiting | State::Reading | State::Listening => self.is_ahead.set(true),
            }
        }
        polled
    }
}

impl AsyncWrite for TrackedStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.written(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.written(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper flushes once it has written the whole response, so a flush ends the state `Reading`.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        if self.client.state() == State::Reading {
            self.client.holds(0);
            let next = if self.client.is_watching.get() {
                State::Listening
            } else if self.is_ahead.take() {
                State::Sending
            } else {
                State::Idle
            };
            self.client.enter(next);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
