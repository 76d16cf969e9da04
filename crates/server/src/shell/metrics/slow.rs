//! `GET /v1/slow`: the most recent slow requests.

use torc_core::access::{Need, Rights, allows};
use torc_frontends::http::api::SlowView;

use crate::shell::shared::SharedState;

/// The last slow requests, with the keys that a client with these rights may read.
pub fn view(shared: &SharedState, rights: &Rights) -> SlowView {
    let mut requests = Vec::from(shared.slow.kept().clone());
    let may_read = |bucket: &str| allows(rights, Need::Read(bucket)).is_ok();
    for request in &mut requests {
        if !request.bucket.as_deref().is_some_and(may_read) {
            request.key = None;
        }
    }
    SlowView {
        name: shared.config.name.clone(),
        slow_ms: shared.config.slow_ms,
        requests,
    }
}
