//! The load that the lab (`torc dev --lab`) can run: a steady trickle of reads and writes, spread over the nodes that
//! answer. It is for watching, not for measuring.

use std::sync::Arc;
use std::time::Duration;

use http::{Method, StatusCode};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use torc_core::base::random::Random;
use torc_frontends::http::Problem;

use super::{Machines, succeeded};

const BUCKET: &str = "lab-load";
/// The number of clients. Together they make 200 requests a second.
const CLIENTS: u64 = 8;
const REQUEST_EVERY: Duration = Duration::from_millis(40);
const KEYS: u64 = 10_000;
const VALUE_BYTES: usize = 100;

/// Creates the load's bucket, and starts its clients.
///
/// # Errors
/// The bucket is not there, and can't be created now.
pub(super) async fn start(machines: &Arc<Machines>) -> Result<JoinSet<()>, Problem> {
    let nodes = machines.endpoints();
    let path = format!("/v1/buckets/{BUCKET}");
    if machines.ask(&nodes, Method::GET, &path, String::new()).await.status != StatusCode::OK {
        succeeded(
            &machines
                .ask(&nodes, Method::PUT, &path, r#"{"conflict":"lww"}"#.into())
                .await,
        )?;
    }
    Ok((1..=CLIENTS)
        .map(|seed| client(Arc::clone(machines), Random::new(seed)))
        .collect())
}

async fn client(machines: Arc<Machines>, mut random: Random) {
    let mut ticks = tokio::time::interval(REQUEST_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        let nodes = machines.endpoints();
        let at = random.below(nodes.len().max(1) as u64) as usize;
        // Half of the requests go to a few keys, which makes them hot.
        let keys = if random.below(2) == 0 {
            1 + random.below(8)
        } else {
            KEYS
        };
        let target = format!("/v1/kv/{BUCKET}/user:{}", random.below(keys));
        let (method, body) = match random.below(2) {
            0 => (Method::PUT, "x".repeat(VALUE_BYTES)),
            _ => (Method::GET, String::new()),
        };
        // The answer is ignored, since the nodes count failed requests themselves.
        machines
            .ask(nodes.get(at..=at).unwrap_or_default(), method, &target, body)
            .await;
    }
}
