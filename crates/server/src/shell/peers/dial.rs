//! Dialling: a member calls each peer to which it has no link (a lasting connection), and any node that may know where
//! a missing peer is. A reply may bring a newer ring, which is the cluster's state with the members' addresses.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{bail, ensure};
use tokio::task::JoinSet;
use tokio::time::sleep;
use torc_core::base::Backoff;
use torc_core::base::id::NodeId;
use torc_core::cluster::handshake::{Hello, Lesson, PEER_TOO_OLD, Reply};
use torc_core::cluster::{Snapshot, Unready};
use torc_host::config::peer_address;

use crate::shell::peers::Membership;
use crate::shell::peers::handshake::Call;
use crate::shell::peers::transport::Distrusted;

/// The waits before a peer is called again.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), RETRY_TIME_MAX);
/// The longest wait between two calls.
pub const RETRY_TIME_MAX: Duration = Duration::from_millis(500);
/// How often a node that misses a peer asks elsewhere.
const SEEK_EVERY: Duration = Duration::from_secs(1);

/// Where an address comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Source {
    /// From the ring or the configuration.
    Trusted,
    /// Given by a caller that knows the cluster's id. Snapshots from such an address are taken, as from any peer. Only
    /// news of this node's removal is ignored, since that caller has just addressed this node as a member.
    Claimed,
}

/// Calls a peer whenever there is no link to it, for as long as it is a member.
pub async fn keep_link(membership: Rc<Membership>, peer: NodeId) {
    let mut backoff = BACKOFF;
    let mut reported = String::new();
    for attempt in 0_u64.. {
        while membership.is_linked(peer) {
            membership.unlinked.notified().await;
            backoff = BACKOFF;
        }
        let Some((name, listed)) = listed(&membership, peer) else {
            break;
        };
        // If the peer has announced another address than the ring lists, try both in turn: either may be the old one.
        let claimed = membership.moved.borrow().get(&peer).cloned();
        let (address, source) = match claimed {
            Some(claimed) if claimed != listed && attempt % 2 == 0 => (claimed, Source::Claimed),
            Some(_) | None => (listed, Source::Trusted),
        };
        match call(&membership, &address, source, Some(peer)).await {
            Ok(Some((hello, call))) => {
                membership.link(peer, &hello, call).await;
                backoff = BACKOFF;
                reported = String::new();
            }
            Ok(None) => reported.clear(),
            Err(error) => {
                let error = format!("{error:#}");
                // The first calls often fail because the peer is just starting.
                if backoff.is_at_max() && source == Source::Trusted && error != reported {
                    tracing::warn!(
                        peer = name,
                        address,
                        error,
                        "this node cannot reach a peer, and keeps trying"
                    );
                    reported = error;
                }
            }
        }
        sleep(backoff.next_pause()).await;
    }
    membership.moved.borrow_mut().remove(&peer);
    membership.linked.borrow_mut().remove(&peer);
}

/// A peer's name and address in the ring; `None` once either node is no member.
fn listed(membership: &Membership, peer: NodeId) -> Option<(String, String)> {
    let ring = membership.shell.shared.ring();
    let member = ring.cluster().member(peer)?;
    let is_wanted = !member.is_gone && membership.departure().is_none();
    is_wanted.then(|| (member.name.to_string(), peer_address(member).unwrap_or_default()))
}

/// Calls the addresses of `join` while a peer is missing, and any caller that knows a newer ring. The ring's addresses
/// may not be enough: all members may have moved, or all that this node knows may have left.
pub async fn seek(membership: Rc<Membership>) {
    let shell = &membership.shell;
    loop {
        // Pause before calling back a node with a newer ring: the existing links may deliver that ring meanwhile.
        let ahead = membership.ahead.take();
        sleep(SEEK_EVERY).await;
        let ahead = ahead.filter(|(ring, _)| *ring > shell.shared.ring().cluster().epoch());
        let misses_a_peer = shell.engine.borrow().links.stats().any(|link| !link.is_up);
        let configured = if misses_a_peer {
            shell.shared.config.join.iter()
        } else {
            [].iter()
        };
        let configured = configured.map(|address| (address.clone(), Source::Trusted));
        let mut calls = JoinSet::new();
        for (address, source) in configured.chain(ahead.map(|(_, address)| (address, Source::Claimed))) {
            let membership = Rc::clone(&membership);
            calls.spawn_local(async move {
                if let Err(error) = call(&membership, &address, source, None).await {
                    tracing::debug!(address, error = format!("{error:#}"), "no member answers there");
                }
            });
        }
        calls.join_all().await;
    }
}

/// Calls an address, and applies a newer ring or the news of this node's removal if the reply has one. Returns the
/// connection if it is to become the link to the peer `to`.
async fn call(
    membership: &Membership,
    address: &str,
    source: Source,
    to: Option<NodeId>,
) -> anyhow::Result<Option<(Hello, Call)>> {
    let turned_away = |why: &str| {
        if source == Source::Trusted {
            membership
                .shell
                .record_turned_away(format!("the node at {address} runs, and {why}"));
        }
    };
    let called = Call::make(address, &membership.hello(to), &membership.policy()).await;
    if let Some(why) = called
        .as_ref()
        .err()
        .and_then(anyhow::Error::downcast_ref::<Distrusted>)
    {
        turned_away(&format!("TLS with it fails: {why}"));
    }
    let (reply, call) = called?;
    let (hello, call) = match reply {
        Reply::Linked(hello) => (hello, Some(call)),
        Reply::Noted(hello) => (hello, None),
        Reply::Snapshot(hello, snapshot) => {
            learn(membership, &hello, Some(snapshot), source);
            (hello, None)
        }
        Reply::Removed(hello) => {
            learn(membership, &hello, None, source);
            (hello, None)
        }
        Reply::NoCluster(..) => bail!("it has not joined yet"),
        Reply::Wait(why) | Reply::Refused(why) => {
            turned_away(&format!("turns this one away: {why}"));
            bail!("{why}")
        }
    };
    if hello.is_too_old_for(membership.shell.shared.ring().cluster()) {
        turned_away(PEER_TOO_OLD);
        bail!(PEER_TOO_OLD);
    }
    let peer = membership.meet(&hello);
    ensure!(to.is_none() || peer == to, "node '{}' answers there", hello.member.name);
    let may_share = membership
        .join_gate(&membership.shell.shared.ring())
        .may_share_with(&hello);
    ensure!(may_share, "the cluster is secured, and {}", Unready::TakesPlain);
    Ok(call.map(|call| (hello, call)))
}

/// Acts on a snapshot, or without one on the news that this node was removed.
fn learn(membership: &Membership, teller: &Hello, snapshot: Option<Box<Snapshot>>, source: Source) {
    let shell = &membership.shell;
    let mut engine = shell.engine.borrow_mut();
    if teller.standing.is_some_and(|its| engine.links.is_deaf_to(its.node)) {
        return;
    }
    let ring = shell.shared.ring();
    let gate = membership.join_gate(&ring);
    let lesson = match &snapshot {
        Some(snapshot) => gate.learn(teller, snapshot),
        None if gate.believes(teller) => Lesson::Removed,
        None => Lesson::Nothing,
    };
    match lesson {
        Lesson::News => snapshot.into_iter().for_each(|snapshot| engine.snapshot(snapshot)),
        Lesson::Removed if source == Source::Trusted => membership.depart(),
        Lesson::Removed | Lesson::Nothing => {}
    }
}
