//! The peer handshake's IO, on either side. Every step has a timeout, and pending inbound connections are limited.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};
use torc_core::cluster::handshake::{Hello, Origin, Reply};
use torc_core::protocol::wire::{Frame, FrameDecoder, encode_hello_frame, encode_reply_frame};

use crate::shell::peers::connection::set_options;

/// A handshake that takes longer is given up.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(5);
/// Callers that have no reply yet: each takes a file handle. One more replaces the oldest that has not said hello, so
/// idle sockets keep nobody out. If all have said it, the new one is closed.
pub const STRANGERS_MAX: usize = 64;
/// How long accepting pauses after the system ran out of descriptors.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(500);

pub struct Call {
    pub stream: TcpStream,
    /// What was read beyond the handshake.
    pub buffer: BytesMut,
}

/// A caller that has no reply yet.
pub struct Stranger {
    call: Call,
    pub address: SocketAddr,
    /// Ends when a newer caller takes its place. It is closed once the caller has said hello.
    replaced: oneshot::Receiver<Infallible>,
    _counted: Rc<()>,
}

/// The callers that have no reply yet.
#[derive(Default)]
pub struct Strangers {
    /// Each holds a clone.
    counted: Rc<()>,
    /// Those that have not said hello, the oldest first. One that is dropped here loses its place.
    silent: RefCell<VecDeque<oneshot::Sender<Infallible>>>,
}

impl Call {
    /// Says hello to whoever is at an address.
    ///
    /// # Errors
    /// Why there is no reply.
    pub async fn make(address: &str, hello: &Hello) -> anyhow::Result<(Reply, Self)> {
        let mut frame = BytesMut::new();
        encode_hello_frame(hello, &mut frame)?;
        in_time(async {
            let mut call = Self::new(TcpStream::connect(address).await?);
            set_options(&call.stream)?;
            call.stream.write_all(&frame).await?;
            let read = call.read(&FrameDecoder::new()).await;
            match read.context("no reply (is that a peer port, base port + 1, of this release?)")? {
                Frame::Reply(reply) => Ok((reply.checked(), call)),
                Frame::Hello(_) | Frame::Envelope(_) | Frame::Relay(_) => bail!("it does not reply to the handshake"),
            }
        })
        .await
    }

    fn new(stream: TcpStream) -> Self {
        let buffer = BytesMut::new();
        Self { stream, buffer }
    }

    async fn read(&mut self, decoder: &FrameDecoder) -> anyhow::Result<Frame> {
        loop {
            if let Some(frame) = decoder.next_frame(&mut self.buffer)? {
                return Ok(frame);
            }
            let count = self.stream.read_buf(&mut self.buffer).await?;
            ensure!(count > 0, "it hung up during the handshake");
        }
    }
}

impl Strangers {
    /// Accepts the next caller for which a slot is free or can be freed.
    pub async fn accept(&self, listener: &TcpListener) -> Stranger {
        let is_full = || Rc::strong_count(&self.counted) > STRANGERS_MAX;
        loop {
            if is_full() {
                // In a flood, a caller would otherwise be replaced before its hello is read.
                yield_now().await;
            }
            let (stream, address) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    sleep(ACCEPT_AGAIN_AFTER).await;
                    continue;
                }
            };
            let mut silent = self.silent.borrow_mut();
            silent.retain(|stay| !stay.is_closed());
            if is_full() && silent.pop_front().is_none() {
                continue;
            }
            let (stay, replaced) = oneshot::channel();
            silent.push_back(stay);
            return Stranger {
                call: Call::new(stream),
                address,
                replaced,
                _counted: Rc::clone(&self.counted),
            };
        }
    }
}

impl Stranger {
    /// Lets a step use the connection, until its time is over or a newer caller takes the place.
    ///
    /// # Errors
    /// The step's, or why it was given up.
    pub async fn in_place<T>(&mut self, step: impl AsyncFnOnce(&mut Call) -> anyhow::Result<T>) -> anyhow::Result<T> {
        tokio::select! {
            biased;
            ended = in_time(step(&mut self.call)) => ended,
            _ = &mut self.replaced => bail!("it has said nothing, and a newer caller needs its place"),
        }
    }

    /// Whether it calls from this machine.
    pub fn origin(&self) -> Origin {
        if self.address.ip().to_canonical().is_loopback() {
            Origin::ThisMachine
        } else {
            Origin::Network
        }
    }

    /// Reads its hello.
    ///
    /// # Errors
    /// If it sends something else, or nothing.
    pub async fn hello(&mut self) -> anyhow::Result<Hello> {
        set_options(&self.call.stream)?;
        let decoder = FrameDecoder::before_hello();
        let frame = self.in_place(async |call| call.read(&decoder).await).await?;
        self.replaced.close();
        match frame {
            Frame::Hello(hello) => Ok(*hello),
            Frame::Reply(_) | Frame::Envelope(_) | Frame::Relay(_) => bail!("a message came before the handshake"),
        }
    }

    /// Ends the handshake.
    ///
    /// # Errors
    /// The caller does not take the reply.
    pub async fn reply(mut self, reply: &Reply) -> anyhow::Result<Call> {
        let mut frame = BytesMut::new();
        encode_reply_frame(reply, &mut frame)?;
        in_time(async { Ok(self.call.stream.write_all(&frame).await?) }).await?;
        Ok(self.call)
    }
}

/// Gives up a step that takes longer than a handshake may.
///
/// # Errors
/// The step's, or that it took too long.
async fn in_time<T>(step: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let ended = timeout(HANDSHAKE_TIME_MAX, step).await.ok();
    ended.with_context(|| format!("no answer in {} s", HANDSHAKE_TIME_MAX.as_secs()))?
}
