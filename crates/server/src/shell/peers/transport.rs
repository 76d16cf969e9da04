//! What a connection between nodes runs on: mutual TLS, or plain text where both nodes take that. A TLS *realm* is one
//! source of trust: the cluster's token (a secret that all nodes share), or the operator's own certificate authority.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use bytes::BytesMut;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, TlsStream};
use torc_core::base::id::NodeId;
use torc_core::cluster::handshake::Reply;
use torc_core::protocol::wire::encode_reply_frame;
use torc_host::security::files::PeerTrust;
use torc_host::tls::peers::Realm;
use torc_host::tls::token::PEER_NAME;
use torc_host::tls::{begins_handshake, tls_error, why_link_failed};

use crate::shell::net::stream::Stream;
use crate::shell::peers::Membership;

/// How often a caller's socket is polled until it has the three bytes that tell TLS from plain text.
const PEEK_EVERY: Duration = Duration::from_millis(10);
/// How long a plain caller that is refused may go on sending.
const LINGER_TIME_MAX: Duration = Duration::from_millis(500);
/// After a change of certificates, a node's links reconnect one after another, each in a time slot of this length: far
/// longer than it takes to connect.
const RENEWAL_SLOT_MS: u64 = 400;

/// Which peer connections this node makes and accepts at the moment.
#[derive(Clone)]
pub struct TransportPolicy {
    pub trust: Arc<PeerTrust>,
    pub takes_plain: bool,
}

/// The realm and the certificates by which a TLS link was verified.
pub struct PeerCertificates {
    realm: Arc<Realm>,
    /// The other node's certificate chain.
    chain: Vec<CertificateDer<'static>>,
}

/// A connection between nodes after the TLS handshake, if there was one.
pub struct Transport {
    pub stream: Stream,
    /// `None` without TLS.
    pub proof: Option<PeerCertificates>,
}

impl Transport {
    pub fn plain(socket: TcpStream) -> Self {
        Self {
            stream: Stream::Tcp(socket),
            proof: None,
        }
    }
}

/// One end does not trust the other. Unlike a broken connection, that is no reason to try plain
/// text: the operator must hear of a wrong token while plain links are still allowed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Distrusted(pub String);

/// Turns a TLS refusal into a [`Distrusted`] that explains it. Other errors stay as they are.
pub fn explain(error: anyhow::Error, realm: &Realm) -> anyhow::Error {
    match error.downcast_ref().and_then(tls_error) {
        Some(rustls::Error::InvalidMessage(_)) | None => error,
        Some(verdict) => Distrusted(why_link_failed(verdict, realm)).into(),
    }
}

/// Makes the TLS handshake of a caller.
pub async fn connect(socket: TcpStream, realm: &Arc<Realm>) -> anyhow::Result<Transport> {
    let tls = TlsConnector::from(Arc::clone(&realm.client)).connect(realm.name.clone(), socket);
    let lack = if realm.is_of_tokens() {
        "a `token_file`"
    } else {
        "this `tls.peer_name`"
    };
    let tls = tls
        .await
        .with_context(|| format!("no TLS (is that a peer port, of a node with {lack}?)"))?;
    Ok(proven(tls.into(), realm))
}

/// Tells TLS from plain text, and makes the handshake of the node that was called.
pub async fn accept(mut socket: TcpStream, policy: &TransportPolicy) -> anyhow::Result<Transport> {
    let mut first = [0; 3];
    loop {
        let count = socket.peek(&mut first).await?;
        ensure!(count > 0, "it hung up during the handshake");
        if count == first.len() {
            break;
        }
        sleep(PEEK_EVERY).await;
    }
    if begins_handshake(first) {
        return accept_tls(socket, &policy.trust).await;
    } else if policy.takes_plain {
        return Ok(Transport::plain(socket));
    }
    // The same words for everybody: they say nothing of this node, and no hello is read.
    let words = "it takes only TLS; give this node the cluster's `token_file`";
    let mut frame = BytesMut::new();
    encode_reply_frame(&Reply::Wait(words.into()), &mut frame)?;
    socket.write_all(&frame).await?;
    Stream::Tcp(socket).linger(LINGER_TIME_MAX).await;
    let why = "it speaks plain text, and this node takes only TLS; if it is a node, give it the cluster's `token_file`";
    bail!(Distrusted(why.into()))
}

async fn accept_tls(socket: TcpStream, trust: &PeerTrust) -> anyhow::Result<Transport> {
    let begun = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), socket).await?;
    let name = begun.client_hello().server_name().unwrap_or_default().to_owned();
    let realm = ServerName::try_from(&*name).ok().and_then(|name| trust.named(&name));
    let realm = realm.ok_or_else(|| match &*name {
        PEER_NAME => anyhow!("it has a token, and this node has none; give this node the cluster's `token_file`"),
        _ => anyhow!(
            "it asks by TLS for the name '{name}', which is not this node's `tls.peer_name`; give all nodes the same. \
             A client's port is base port + 2 for HTTP, + 3 for Redis"
        ),
    })?;
    let tls = begun.into_stream(Arc::clone(&realm.server)).await;
    Ok(proven(tls.map_err(|error| explain(error.into(), realm))?.into(), realm))
}

fn proven(tls: TlsStream<TcpStream>, realm: &Arc<Realm>) -> Transport {
    let chain = tls.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
    let realm = Arc::clone(realm);
    Transport {
        stream: Stream::of_tls(tls),
        proof: Some(PeerCertificates { realm, chain }),
    }
}

impl Membership {
    /// Ends a link once this node no longer trusts the peer's certificate, or has a new one of its own to show.
    pub(super) async fn renew_when_due(&self, peer: NodeId, proof: Option<PeerCertificates>) -> ! {
        if let Some(proof) = proof {
            let why = self.until_outdated(peer, &proof).await;
            tracing::info!(peer = peer.0, why, "a link is made anew");
            self.shell.engine.borrow_mut().links.renew(peer);
        }
        std::future::pending().await
    }

    /// Waits until a link must be made anew, and returns why: at once if the peer is no longer trusted, or in the
    /// link's time slot if this node has a new certificate.
    async fn until_outdated(&self, peer: NodeId, proof: &PeerCertificates) -> &'static str {
        let mut trusts = self.shell.shared.security.peer_trusts();
        loop {
            let realm = trusts.borrow_and_update().named(&proof.realm.name).cloned();
            let is_trusted =
                |realm: &Arc<Realm>| Arc::ptr_eq(realm, &proof.realm) || realm.verify(&proof.chain).is_ok();
            let Some(realm) = realm.filter(is_trusted) else {
                return "its token or certificate is no longer trusted";
            };
            let shared = &self.shell.shared;
            let ring = self.shell.shared.ring();
            let ranks = [shared.id, peer].map(|node| ring.members().iter().filter(|member| member.id < node).count());
            let turn = sleep(until_slot(ranks, ring.members().len(), shared.clock.now().wall.0));
            tokio::select! {
                () = turn, if realm.own.cert != proof.realm.own.cert => return "this node has a new certificate",
                // The sender lives as long as the node.
                _ = trusts.changed() => {}
            }
        }
    }
}

/// How long it is until the link between two members may reconnect. `ranks` are their positions among all members,
/// ordered by id. Each link of a node has a slot of its own, so no node loses two at once and quorums go on, even if
/// all get a new token in the same moment. Clocks that differ by more than a slot cost at most some requests that fail.
fn until_slot(ranks: [usize; 2], members: usize, now_ms: u64) -> Duration {
    let cycle_ms = members.max(1) as u64 * RENEWAL_SLOT_MS;
    let begins_ms = (ranks[0] + ranks[1]) as u64 * RENEWAL_SLOT_MS % cycle_ms;
    Duration::from_millis((begins_ms + cycle_ms - now_ms % cycle_ms) % cycle_ms)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_two_links_of_a_node_are_renewed_in_the_same_slot() {
        for (members, own) in (2..8).flat_map(|members| (0..members).map(move |own| (members, own))) {
            let others = (0..members).filter(|other| *other != own);
            let slots = others.map(|other| (until_slot([own, other], members, 1_234).as_millis() + 1_234) as u64);
            let slots = BTreeSet::from_iter(slots);
            assert!(
                slots.len() == members - 1 && slots.iter().all(|at| at % RENEWAL_SLOT_MS == 0),
                "{slots:?}"
            );
        }
    }
}
