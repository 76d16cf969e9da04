//! The commands' part in the redirection of go-redis's cluster client, which `host/redirects.rs` explains: noting who
//! asks for the topology, and answering `MOVED`.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use torc_redis::CLIENTS_CHANNEL;
use torc_txn::slots::slot_of;

use crate::resp::commands::call::Call;
use crate::resp::host::redirects::Redirects;
use crate::resp::session::Session;
use crate::resp::table::CommandSpec;
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::Refused;

/// The client's IP address, if it has named go-redis as its library.
fn go_redis_host(session: &Session) -> Option<IpAddr> {
    if !session.library.starts_with("go-redis") {
        return None;
    }
    let address: SocketAddr = session.address.parse().ok()?;
    Some(address.ip().to_canonical())
}

/// Tells all nodes of the client that asks for the topology. A lost message is made up for when it next asks.
pub(super) fn record_cluster_client(call: &mut Call<'_>) {
    let Some(host) = go_redis_host(call.session) else {
        return;
    };
    call.session.shared.redirects.record(host, call.host.now());
    let channel = Bytes::from_static(CLIENTS_CHANNEL);
    call.host.publish(&channel, Redirects::message(host).as_bytes());
}

/// The error that sends the client elsewhere with this command, if it is not to run here.
#[cold]
pub(crate) fn redirection(spec: &CommandSpec, args: Args<'_>, session: &mut Session) -> Option<Refused> {
    // Between WATCH and EXEC, go-redis hands a redirection to the application as an error.
    let is_watching = session.watches.are_outside(None);
    let host = go_redis_host(session)?;
    if session.database() != 0 || is_watching {
        return None;
    }
    let keys = torc_redis::key_positions(spec.name, spec.keys, &Vec::from_iter(args.words()))?;
    let slot = slot_of(args.at(*keys.first()?));
    let target = session.shared.redirects.target(host, slot)?;
    if spec.name == "watch" {
        session.watches.fail();
        // After WATCH, go-redis follows a MOVED but keeps its topology. It reads that again only on READONLY.
        return Some(Refused::of(
            "READONLY this node is about to close its ports; use another",
        ));
    }
    Some(Refused::of(format!("MOVED {slot} {}:{}", target.host, target.port)))
}
