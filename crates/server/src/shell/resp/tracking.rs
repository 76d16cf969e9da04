//! `CLIENT TRACKING`: Redis clients cache keys, and must be told when those change. The tracker decides what to ask
//! each Raft group of a consistent bucket about its changed keys; this module runs those calls.

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use torc_frontends::resp::{Ticket, TrackedGroup};

use crate::shell::clients::Client;
use crate::shell::engine::waiters::Waiter;
use crate::shell::shards::Shard;

/// The pause before a failed call is repeated.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Starts a task for each group whose bucket gets tracking clients, for ever. The task asks the group for its changed
/// keys as long as there are such clients.
pub async fn follow_changes(shard: Rc<Shard>) {
    loop {
        let source = std::future::poll_fn(|context| shard.shared.clients.resp.tracker.poll_begun(context)).await;
        tokio::task::spawn_local(follow(Rc::clone(&shard), source));
    }
}

async fn follow(shard: Rc<Shard>, source: TrackedGroup) {
    let clients = &shard.shared.clients;
    let address = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0);
    let tracker = &clients.resp.tracker;
    let client = Rc::new(Client::new(Arc::clone(clients), address, shard.now().time));
    while let Some(call) = tracker.next_call(source) {
        shard.begin_turn();
        shard.request(call, Waiter::Client(Rc::clone(&client), Ticket(0)));
        let Some(outcome) = client.unless_ended(client.outcome()).await else {
            return;
        };
        client.holds(0);
        if !tracker.on_outcome(source, &outcome, shard.ring().catalog()) {
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }
}
