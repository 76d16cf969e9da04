//! A peer connection after the handshake: reads and writes messages until the connection ends.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::{BufMut, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::sleep;
use torc_core::base::id::NodeId;
use torc_core::cluster::LinkSecurity;
use torc_core::protocol::effect::ARRIVING_MS;
use torc_core::protocol::wire::chunks::LinkDecoder;
use torc_core::protocol::wire::{Frame, WireError};

use crate::shell::links::outgoing::Outgoing;
use crate::shell::net::stream::Stream;
use crate::shell::node_api::relay;
use crate::shell::state::Shell;

const READ_BYTES: usize = 64 << 10;
/// One read takes at most this much, however much room a long frame has made.
const READ_BYTES_MAX: usize = 512 << 10;
/// Bytes of a peer's messages that are handed to the core before other tasks of the node's thread have their turn:
/// hundreds of short ones, or one that is long.
const TURN_BYTES: u64 = 32 << 10;
/// Nodes send something every five seconds; a connection that is silent for this long is dead.
const SILENCE_TIME_MAX: Duration = Duration::from_secs(15);

/// Runs as long as the connection, and returns why it ended.
pub async fn run(
    shell: &Rc<Shell>,
    node: NodeId,
    security: LinkSecurity,
    stream: Stream,
    buffer: BytesMut,
) -> anyhow::Error {
    let (reader, writer) = tokio::io::split(stream);
    let Some(outgoing) = connect(shell, node, security) else {
        return anyhow::anyhow!("this node takes no connection to it: it is stopping, or the other is no member");
    };
    let heard = Cell::new(Instant::now());
    let Err(end) = tokio::select! {
        end = read(shell, node, &outgoing, reader, buffer, &heard) => end,
        end = write(shell, node, &outgoing, writer) => end,
        end = watch(&heard) => end,
        () = outgoing.until_given_up() => Err(anyhow::anyhow!("this node gave it up")),
    };
    let mut engine = shell.engine.borrow_mut();
    if engine.links.disconnect(node, &outgoing) {
        engine.begin_turn();
        engine.peer(node, false);
    }
    end
}

fn connect(shell: &Shell, node: NodeId, security: LinkSecurity) -> Option<Rc<Outgoing>> {
    let mut engine = shell.engine.borrow_mut();
    engine.begin_turn();
    let (outgoing, replaced) = engine.links.connect(node)?;
    engine.links.set_security(node, security);
    if replaced {
        engine.peer(node, false);
    }
    engine.peer(node, true);
    Some(outgoing)
}

async fn read(
    shell: &Rc<Shell>,
    node: NodeId,
    outgoing: &Outgoing,
    mut reader: ReadHalf<Stream>,
    mut buffer: BytesMut,
    heard: &Cell<Instant>,
) -> anyhow::Result<!> {
    let mut decoder = LinkDecoder::default();
    let mut reported = heard.get();
    loop {
        while hand_over(shell, node, &mut decoder, &mut buffer)? {
            yield_now().await;
        }
        if let Some(bytes) = decoder.take_acknowledgement() {
            outgoing.acknowledge(bytes);
        }
        if let Some(bytes) = decoder.take_acknowledged_by_peer() {
            outgoing.on_acknowledged(bytes);
        }
        // A long message may take a while to arrive, so the core is told that the peer is sending.
        if heard.get() >= reported + Duration::from_millis(ARRIVING_MS) {
            reported = heard.get();
            let mut engine = shell.engine.borrow_mut();
            if !engine.links.is_deaf_to(node) {
                engine.arriving(node);
            }
        }
        buffer.reserve(READ_BYTES);
        let bytes = reader.read_buf(&mut (&mut buffer).limit(READ_BYTES_MAX)).await?;
        anyhow::ensure!(bytes > 0, "the peer hung up");
        if bytes == READ_BYTES_MAX {
            yield_now().await;
        }
        heard.set(Instant::now());
    }
}

/// Hands a turn's worth of what has arrived to the core; true if there is more.
fn hand_over(
    shell: &Rc<Shell>,
    node: NodeId,
    decoder: &mut LinkDecoder,
    buffer: &mut BytesMut,
) -> anyhow::Result<bool> {
    let mut engine = shell.engine.borrow_mut();
    engine.begin_turn();
    anyhow::ensure!(engine.links.is_connected(node), "it is no member any more");
    let turn_ends_at = decoder.plain_bytes() + TURN_BYTES;
    while decoder.plain_bytes() < turn_ends_at {
        match decoder.next_frame(buffer) {
            Ok(Some(Frame::Envelope(envelope))) => {
                if !engine.links.is_deaf_to(node) {
                    engine.message(node, envelope);
                }
            }
            Ok(Some(Frame::Relay(relay))) => {
                if !engine.links.is_deaf_to(node) {
                    relay::on_frame(shell, node, *relay);
                }
            }
            Ok(Some(Frame::Hello(_) | Frame::Reply(_))) => anyhow::bail!("a second handshake"),
            Ok(None) => return Ok(false),
            // A message of a newer release is skipped.
            Err(WireError::UnknownMessage) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}

/// Fails once the peer has been silent for too long.
async fn watch(heard: &Cell<Instant>) -> anyhow::Result<!> {
    while heard.get().elapsed() < SILENCE_TIME_MAX {
        sleep(SILENCE_TIME_MAX - heard.get().elapsed()).await;
    }
    anyhow::bail!("nothing was heard for {} s", SILENCE_TIME_MAX.as_secs())
}

async fn write(shell: &Shell, node: NodeId, outgoing: &Outgoing, mut writer: WriteHalf<Stream>) -> anyhow::Result<!> {
    if is_remote(shell, node) {
        outgoing.use_chunks();
    }
    while let Some(buffer) = outgoing.next().await {
        writer.write_all(&buffer).await?;
        writer.flush().await?;
        outgoing.recycle(buffer);
        while !outgoing.postponed().is_empty() {
            shell.engine.borrow_mut().begin_turn();
            if !shell.engine.borrow_mut().resume_reads(node) {
                break;
            }
            yield_now().await;
        }
    }
    // Leave it to the peer to hang up once it has read everything. Closing here could lose bytes that are still on
    // their way.
    writer.shutdown().await?;
    std::future::pending().await
}

/// True if the peer is in another data centre.
fn is_remote(shell: &Shell, node: NodeId) -> bool {
    let ring = shell.shared.ring();
    ring.dc_of(node) != ring.dc_of(shell.shared.id)
}

/// Sets the socket options of a peer connection: messages leave at once, and on Linux a peer that stops acknowledging
/// them is noticed.
pub fn set_options(stream: &TcpStream) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(stream).set_tcp_user_timeout(Some(SILENCE_TIME_MAX))?;
    Ok(())
}
