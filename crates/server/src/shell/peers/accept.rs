//! The peer port's accept loop: a member answers the handshakes of other members and of joining nodes. The core's join
//! gate judges each caller's hello (its description of itself), and gives a [`JoinDecision`].

use std::rc::Rc;

use tokio::net::{TcpListener, TcpStream};
use torc_core::cluster::LinkSecurity;
use torc_core::cluster::handshake::{Hello, JoinDecision, Reply};
use torc_core::orders::JoinOrder;
use torc_host::config::peer_address;

use crate::shell::admin::decisions::drive_by_ring;
use crate::shell::engine::notices::name;
use crate::shell::peers::Membership;
use crate::shell::peers::handshake::{InboundHandshake, InboundHandshakes, Warnings};

/// Answers callers, for ever.
pub async fn accept(membership: Rc<Membership>, listener: TcpListener) {
    let handshakes = InboundHandshakes::default();
    let warnings = Rc::<Warnings>::default();
    loop {
        let (inbound, socket) = handshakes.accept(&listener).await;
        let membership = Rc::clone(&membership);
        let warnings = Rc::clone(&warnings);
        tokio::task::spawn_local(async move {
            let address = inbound.address;
            if let Err(error) = welcome(&membership, inbound, socket).await {
                warnings.turned_away(&membership.shell.shared.security, address, &error);
            }
        });
    }
}

/// Makes one caller's handshake. If the connection becomes the link to a member, runs it until it ends.
async fn welcome(membership: &Membership, mut inbound: InboundHandshake, socket: TcpStream) -> anyhow::Result<()> {
    let (caller, call) = inbound.hello(socket, &membership.policy()).await?;
    let shell = &membership.shell;
    let origin = inbound.origin();
    let judge = || membership.join_gate(&shell.shared.ring()).judge(&caller, origin);
    if let Ok(JoinDecision::Propose(command)) = judge() {
        drive_by_ring(shell, JoinOrder::new(caller.member.clone(), *command)).await;
    }
    let verdict = match judge() {
        Ok(verdict) => verdict,
        Err(rejection) => {
            inbound.reply(call, &Reply::Refused(rejection.to_string())).await?;
            anyhow::bail!("node '{}': {rejection}", caller.member.name);
        }
    };
    // Turn away a second process under a connected member's name. But a removed node must still learn of its removal,
    // even if a new member has its name.
    if let Some(why) = membership.second_process(&caller)
        && !matches!(verdict, JoinDecision::Tell | JoinDecision::Dismiss)
    {
        inbound.reply(call, &Reply::Wait(why.clone())).await?;
        anyhow::bail!("the caller at {}: {why}", caller.member.address);
    }
    membership.meet(&caller);
    // The caller knows a newer state of the cluster, so `dial::seek` is to call it back and fetch that state.
    if verdict == JoinDecision::Ahead {
        let ring = caller.standing.map(|standing| standing.ring);
        membership.ahead.set(ring.zip(peer_address(&caller.member)));
    }
    let reply = reply(membership, &verdict, &caller, call.security(&caller));
    let call = inbound.reply(call, &reply).await?;
    if let JoinDecision::Link(peer) = verdict {
        membership.link(peer, &caller, call).await;
    }
    Ok(())
}

/// The reply for a verdict. A member that an injected network fault cuts off is sent neither a snapshot of the
/// cluster's state nor the news of its removal.
fn reply(membership: &Membership, verdict: &JoinDecision, caller: &Hello, link: LinkSecurity) -> Reply {
    let engine = membership.shell.engine.borrow();
    let node = engine.node();
    let own = membership.hello(None);
    let is_cut = caller.standing.is_some_and(|its| engine.links.is_cut(its.node));
    // Check again that the caller may see the snapshot. The join gate has judged by the state that this node acts on
    // (the ring). The snapshot may be newer, and of a cluster that has been secured and has secrets.
    let may_tell = (node.group().cluster()).may_be_told(caller.standing.map(|its| its.node), link);
    match verdict {
        JoinDecision::Link(_) => Reply::Linked(own),
        JoinDecision::Note | JoinDecision::Ahead => Reply::Noted(own),
        JoinDecision::Tell | JoinDecision::Dismiss if is_cut => Reply::Noted(own),
        JoinDecision::Dismiss => Reply::Removed(own),
        JoinDecision::Tell | JoinDecision::Admit if may_tell => Reply::Snapshot(own, Box::new(node.snapshot())),
        JoinDecision::Tell | JoinDecision::Admit => Reply::Wait("the cluster has just been secured".into()),
        JoinDecision::Propose(_) => {
            let mut why =
                "the cluster has not decided on this node yet, which takes a majority of its voters".to_owned();
            for voter in node.group().voters() {
                if voter != node.id() && !engine.links.is_connected(voter) {
                    why.push_str(&format!(", and '{}' is away", name(node.ring(), voter)));
                }
            }
            Reply::Wait(why)
        }
    }
}
