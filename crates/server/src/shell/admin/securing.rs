//! Securing a cluster, which gives it a certificate authority for clients and lets it have users: by `torc cluster
//! secure`, or automatically at a node that is alone. Also a node's report of how it is protected.

use std::rc::Rc;
use std::time::Duration;

use torc_core::access::{self, Rights};
use torc_core::base::id::NodeId;
use torc_core::base::time::Wall;
use torc_core::cluster::LinkSecurity;
use torc_core::orders::{ChangeOrder, NoSecuring, is_due_to_secure_alone, securing_command};
use torc_frontends::http::api::{NodeSecurity, SecureMember, SecurePlan, SecureRequest};
use torc_frontends::http::{Code, HttpReply, Problem, rfc3339};
use torc_host::security::certificate::{ClientCertificate, now_seconds};
use torc_host::tls;

use crate::shell::admin::decisions::drive_change;
use crate::shell::admin::users::no_randomness;
use crate::shell::engine::notices::name;
use crate::shell::state::Shell;

/// The retry interval of a node that secures itself. It must first have elected itself and recorded its release in the
/// cluster state.
const TRY_EVERY: Duration = Duration::from_millis(20);

/// Whether the link to a member uses TLS, and that member insists on it. For this node itself, the values come from its
/// configuration.
fn link_to(shell: &Shell, node: NodeId) -> Option<LinkSecurity> {
    let config = &shell.shared.config;
    if node == shell.shared.id {
        let is_tls = config.is_secured();
        let is_tls_only = config.is_tls_only();
        return Some(LinkSecurity { is_tls, is_tls_only });
    }
    shell.engine.borrow().links.security(node)
}

/// Lists the members, each with what keeps it from being secured, if anything does.
pub(super) fn plan(shell: &Shell) -> Result<SecurePlan, Problem> {
    let ring = shell.shared.ring();
    let cluster = ring.cluster();
    if cluster.is_secured() {
        return Err(access::Refusal::Secured.into());
    }
    let members = cluster
        .readiness_to_secure(|node| link_to(shell, node))
        .filter_map(|(node, readiness)| {
            let member = cluster.member(node)?;
            Some(SecureMember {
                name: member.name.to_string(),
                address: member.address.to_string(),
                obstacle: readiness.err().map(|why| why.to_string()),
            })
        });
    Ok(SecurePlan {
        epoch: cluster.epoch(),
        members: members.collect(),
    })
}

pub(super) async fn secure(shell: &Shell, request: SecureRequest) -> Result<HttpReply, Problem> {
    let mut order = ChangeOrder::once();
    drive_change(shell, &mut order).await?;
    let plan = plan(shell)?;
    let ring = shell.shared.ring();
    let authority = tls::clients::new_authority(now_seconds()).map_err(no_randomness)?;
    let command = securing_command(ring.cluster(), request.epoch, |node| link_to(shell, node), authority);
    let command = command.map_err(|objection| match objection {
        NoSecuring::Refused(refusal) => Problem::from(refusal),
        NoSecuring::Unready(node, why) => {
            let text = format!("node '{}' is not ready to be secured: {why}", name(&ring, node));
            Problem::new(Code::ChangeRefused, text)
        }
    })?;
    order.on_built(command, shell.shared.clock.time());
    drive_change(shell, &mut order).await?;
    Ok(HttpReply::document(&plan))
}

/// True if this node is to secure its cluster without an operator's order: it is the only member, has a token or
/// password and takes only TLS, and the cluster is not secured yet.
pub fn is_due_alone(shell: &Shell) -> bool {
    is_due_to_secure_alone(&shell.shared.ring(), shell.shared.config.is_tls_only())
}

/// Secures the cluster whenever this node is due to do so alone.
pub(super) async fn secure_alone(shell: Rc<Shell>) {
    let mut rings = shell.shared.rings();
    while shell.shared.config.is_tls_only() && !shell.shared.ring().cluster().is_secured() {
        let epoch = Some(shell.shared.ring().cluster().epoch());
        if !is_due_alone(&shell) || shell.shared.is_draining() {
            // Wait for the next change of the cluster's state (the ring): the other members may leave. The sender lives
            // as long as the node.
            drop(rings.changed().await);
        } else if let Err(problem) = secure(&shell, SecureRequest { epoch }).await {
            tracing::debug!(why = problem.message, "the node is not secured yet");
            tokio::time::sleep(TRY_EVERY).await;
        }
    }
}

pub(super) fn of_node(shell: &Shell, rights: &Rights) -> NodeSecurity {
    let config = &shell.shared.config;
    let security = &shell.shared.security;
    let trust = security.peer_trust();
    let certificate = security.client_certificate();
    let date = |seconds: u64| rfc3339(Wall(seconds * 1_000));
    NodeSecurity {
        node: config.name.clone(),
        secured: config.is_secured(),
        cluster_secured: shell.shared.ring().cluster().is_secured(),
        allow: config.allow.iter().map(|allow| allow.name().to_owned()).collect(),
        tokens: trust.fingerprints.clone(),
        peer_certificate_expires: trust.expiry().map(date),
        client_certificate_expires: certificate.as_ref().and_then(|shown| shown.expires).map(date),
        own_certificate: certificate.as_ref().is_some_and(ClientCertificate::is_own),
        // These are the clients that lack a key or TLS. The list shows where keys can be overheard, so only a client
        // with a key gets it.
        lacking: match rights {
            Rights::Granted(_) => security.insecure_clients.list(),
            Rights::Unauthenticated | Rights::Open | Rights::Anonymous => Vec::new(),
        },
    }
}
