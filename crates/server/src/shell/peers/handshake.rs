//! The IO of the handshake between nodes, on either side: the caller sends a *hello* that describes it, and gets one
//! reply. Every step has a timeout, and pending inbound connections are limited. A TLS *realm* is one source of trust
//! between nodes: the cluster's token, or the operator's own certificate authority.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};
use torc_core::cluster::LinkSecurity;
use torc_core::cluster::handshake::{Hello, Origin, Reply};
use torc_core::protocol::wire::{Frame, FrameDecoder, encode_hello_frame, encode_reply_frame};
use torc_host::tls::peers::Realm;

use crate::shell::clients::open_files::INBOUND_HANDSHAKES_MAX;
use crate::shell::net::stream::Stream;
use crate::shell::peers::connection::set_options;
use crate::shell::peers::transport::{self, Distrusted, PeerCertificates, Transport, TransportPolicy};
use crate::shell::security::Security;
use crate::shell::security::audit::Refusal;

/// A handshake that takes longer is given up.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(5);
/// How long accepting pauses after the system ran out of descriptors.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(500);
const WARN_EVERY: Duration = Duration::from_secs(10);

/// A connection between nodes during its handshake, or just after it.
pub struct Call {
    pub stream: Stream,
    /// The certificates by which the other node was verified; `None` without TLS.
    pub proof: Option<PeerCertificates>,
    /// What was read beyond the handshake.
    pub buffer: BytesMut,
}

/// A caller whose handshake this node has not answered yet.
pub struct InboundHandshake {
    pub address: SocketAddr,
    /// Completes when this caller is evicted for a newer one. It is closed once the caller has said hello, which
    /// protects the caller from eviction.
    replaced: oneshot::Receiver<!>,
    _counted: Rc<()>,
}

/// The callers whose handshakes are not answered yet, at most [`INBOUND_HANDSHAKES_MAX`]. One more replaces the oldest
/// that has not said hello, from the address that has most of those. So neither idle sockets nor one machine's flood
/// keep a member out. If all have said hello, the new one is closed.
#[derive(Default)]
pub struct InboundHandshakes {
    /// Each caller holds a clone, so the reference count tells how many there are.
    counted: Rc<()>,
    /// The callers that have not said hello, the oldest first. Dropping a sender evicts its caller.
    silent: RefCell<VecDeque<(IpAddr, oneshot::Sender<!>)>>,
}

impl Call {
    /// Connects to an address and makes the handshake: with each TLS realm in turn, and then in plain text if the
    /// policy allows that.
    ///
    /// # Errors
    /// Why there is no reply.
    pub async fn make(address: &str, hello: &Hello, policy: &TransportPolicy) -> anyhow::Result<(Reply, Self)> {
        let mut frame = BytesMut::new();
        encode_hello_frame(hello, &mut frame)?;
        let mut failures: Vec<anyhow::Error> = Vec::new();
        for realm in policy
            .trust
            .realms()
            .map(Some)
            .chain(policy.takes_plain.then_some(None))
        {
            if realm.is_none() && failures.iter().any(anyhow::Error::is::<Distrusted>) {
                break;
            }
            let socket = in_time(async { Ok(TcpStream::connect(address).await?) }).await?;
            match (in_time(Self::say_hello(socket, &frame, realm)).await, realm) {
                (Ok(called), _) => return Ok(called),
                (Err(error), Some(realm)) => failures.push(transport::explain(error, realm)),
                (Err(error), None) => return Err(error),
            }
        }
        ensure!(
            !failures.is_empty(),
            "this node has only a password; give it the cluster's `token_file`"
        );
        let told: Vec<String> = failures.iter().map(|error| format!("{error:#}")).collect();
        if failures.iter().any(anyhow::Error::is::<Distrusted>) {
            bail!(Distrusted(told.join("; ")));
        }
        bail!("{}", told.join("; "))
    }

    /// How the connection is protected, given the other end's hello.
    pub fn security(&self, other: &Hello) -> LinkSecurity {
        LinkSecurity {
            is_tls: self.proof.is_some(),
            is_tls_only: other.is_tls_only,
        }
    }

    async fn say_hello(socket: TcpStream, hello: &[u8], realm: Option<&Arc<Realm>>) -> anyhow::Result<(Reply, Self)> {
        set_options(&socket)?;
        let mut call = Self::new(match realm {
            Some(realm) => transport::connect(socket, realm).await?,
            None => Transport::plain(socket),
        });
        // In TLS 1.3 a caller learns that its certificate is refused only when it reads, even if it could not write.
        let written = call.write(hello).await;
        let read = call.read(&FrameDecoder::new()).await;
        match read.context("no reply (is that a peer port, base port + 1, of this release?)")? {
            Frame::Reply(reply) => written.map(|()| (reply.checked(), call)),
            Frame::Hello(_) | Frame::Envelope(_) | Frame::Relay(_) => bail!("it does not reply to the handshake"),
        }
    }

    fn new(Transport { stream, proof }: Transport) -> Self {
        let buffer = BytesMut::new();
        Self { stream, proof, buffer }
    }

    async fn write(&mut self, frame: &[u8]) -> anyhow::Result<()> {
        self.stream.write_all(frame).await?;
        Ok(self.stream.flush().await?)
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

impl InboundHandshakes {
    /// Accepts the next caller for which a slot is free or can be freed.
    pub async fn accept(&self, listener: &TcpListener) -> (InboundHandshake, TcpStream) {
        loop {
            if self.is_full() {
                // In a flood, a caller would otherwise be replaced before its hello is read.
                yield_now().await;
            }
            match listener.accept().await {
                Ok((socket, address)) => {
                    if let Some(inbound) = self.admit(address) {
                        return (inbound, socket);
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    sleep(ACCEPT_AGAIN_AFTER).await;
                }
            }
        }
    }

    /// Gives a caller a slot, if one is free or can be freed.
    pub fn admit(&self, address: SocketAddr) -> Option<InboundHandshake> {
        let mut silent = self.silent.borrow_mut();
        silent.retain(|(_, stay)| !stay.is_closed());
        if self.is_full() {
            let count_of = |at: &usize| silent.iter().filter(|other| other.0 == silent[*at].0).count();
            // `max_by_key` returns the last maximum, which in reverse order is the oldest.
            let oldest = (0..silent.len()).rev().max_by_key(count_of)?;
            silent.remove(oldest);
        }
        let (stay, replaced) = oneshot::channel();
        silent.push_back((address.ip(), stay));
        Some(InboundHandshake {
            address,
            replaced,
            _counted: Rc::clone(&self.counted),
        })
    }

    fn is_full(&self) -> bool {
        Rc::strong_count(&self.counted) > INBOUND_HANDSHAKES_MAX
    }
}

impl InboundHandshake {
    /// Runs a step of the handshake, until it times out or a newer caller takes the place.
    ///
    /// # Errors
    /// The step's, or why it was given up.
    pub async fn run_step<T>(&mut self, step: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        tokio::select! {
            biased;
            ended = in_time(step) => ended,
            _ = &mut self.replaced => bail!("it has said nothing, and a newer caller needs its place"),
        }
    }

    /// Whether the caller is on this machine.
    pub fn origin(&self) -> Origin {
        if self.address.ip().to_canonical().is_loopback() {
            Origin::ThisMachine
        } else {
            Origin::Network
        }
    }

    /// Makes the TLS handshake if there is one, and reads its hello.
    ///
    /// # Errors
    /// If it is not trusted, or sends something else, or nothing.
    pub async fn hello(&mut self, socket: TcpStream, policy: &TransportPolicy) -> anyhow::Result<(Hello, Call)> {
        set_options(&socket)?;
        let greeting = async {
            let mut call = Call::new(transport::accept(socket, policy).await?);
            Ok((call.read(&FrameDecoder::before_hello()).await?, call))
        };
        let (frame, call) = self.run_step(greeting).await?;
        self.replaced.close();
        match frame {
            Frame::Hello(hello) => Ok((*hello, call)),
            Frame::Reply(_) | Frame::Envelope(_) | Frame::Relay(_) => bail!("a message came before the handshake"),
        }
    }

    /// Sends the reply, which ends the handshake.
    ///
    /// # Errors
    /// The caller does not take the reply.
    pub async fn reply(self, mut call: Call, reply: &Reply) -> anyhow::Result<Call> {
        let mut frame = BytesMut::new();
        encode_reply_frame(reply, &mut frame)?;
        in_time(call.write(&frame)).await?;
        Ok(call)
    }
}

/// Logs callers that are turned away. They retry again and again, so at most one is logged in ten seconds.
#[derive(Default)]
pub struct Warnings(Cell<Option<Instant>>);

impl Warnings {
    pub fn turned_away(&self, security: &Security, address: SocketAddr, error: &anyhow::Error) {
        let why = format!("{error:#}");
        if error.is::<Distrusted>() {
            security.audit.count(Refusal::Peer);
        }
        if self.0.get().is_none_or(|last| last.elapsed() >= WARN_EVERY) {
            self.0.set(Some(Instant::now()));
            tracing::warn!(%address, error = why, "a caller of the peer port is turned away");
        }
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

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    /// With TLS a member is silent for a round trip, in which another machine can connect a thousand times.
    #[test]
    fn a_flood_from_one_machine_does_not_replace_a_member_in_its_handshake() {
        let handshakes = InboundHandshakes::default();
        let admit = |host| handshakes.admit(([10, 0, 0, host], 1).into()).expect("a place");
        let mut member = admit(1);
        let mut flood = Vec::from_iter((0..1_000).map(|_| admit(2)));
        assert_eq!(member.replaced.try_recv(), Err(TryRecvError::Empty));
        assert_eq!(flood[0].replaced.try_recv(), Err(TryRecvError::Closed));
    }
}
