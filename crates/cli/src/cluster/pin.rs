//! `torc cluster pin`: gives each bucket without a placement one in a single data centre, so that it uses no other.

use std::collections::BTreeMap;

use http::Method;
use serde_json::json;
use torc_frontends::http::api::{BucketsView, ClusterView, NodeState, PlacementView};
use torc_host::escaping::one_line;

use crate::client::paths::bucket_path;
use crate::failure::{Failure, Intent};
use crate::flags::consent::Consent;
use crate::session::Session;

pub(super) fn run(dc: Option<&str>, consent: &Consent, session: &mut Session) -> Result<(), Failure> {
    let (dc, nodes) = data_centre(dc, &session.cluster()?)?;
    let BucketsView { buckets, pool, .. } = session.read("/v1/buckets")?;
    let all = buckets.into_iter().chain(pool);
    let spread = Vec::from_iter(all.filter(|bucket| matches!(bucket.placement, PlacementView::Named(_))));
    let fewer = spread.iter().filter(|bucket| bucket.n_wanted > nodes);
    let fewer = Vec::from_iter(fewer.map(|bucket| bucket.name.as_str())).join(", ");
    if !fewer.is_empty() {
        let question = format!("{dc} has room for only {nodes} of the copies of {fewer}. Keep so many?");
        consent.ask(&one_line(question), session.json)?;
    }
    let mut pinned = BTreeMap::new();
    for bucket in spread {
        let copies = bucket.n_wanted.min(nodes);
        let body = json!({ "placement": { &dc: copies } });
        let headers = [("if-match", "*")];
        let advice = format!(
            "'{}' and the buckets after it are not pinned; run the command again",
            bucket.name
        );
        (session.send(Intent::Change, Method::PUT, &bucket_path(&bucket.name), &headers, &body))
            .map_err(|why| why.with_advice(&advice))?;
        pinned.insert(bucket.name, copies);
    }
    let text = match Vec::from_iter(pinned.keys().map(String::as_str)).join(", ") {
        names if names.is_empty() => "Every bucket has a placement already.".to_owned(),
        names => format!("Pinned to {dc}: {names}. Give new buckets a --placement too."),
    };
    session.tell(&json!({ "dc": dc, "pinned": pinned }), &one_line(text));
    Ok(())
}

/// The data centre that is named, or the only one, and the number of its nodes that stay.
fn data_centre(named: Option<&str>, cluster: &ClusterView) -> Result<(String, u8), Failure> {
    let mut sizes = BTreeMap::<&str, u8>::new();
    let stays = |state: &NodeState| matches!(state, NodeState::Serving | NodeState::Joining);
    for node in cluster.nodes.iter().filter(|node| stays(&node.state)) {
        let size = sizes.entry(&node.dc).or_default();
        *size = size.saturating_add(1);
    }
    let found = match named {
        Some(dc) => sizes.get_key_value(dc),
        None if sizes.len() == 1 => sizes.first_key_value(),
        None => None,
    };
    found.map(|(dc, size)| ((*dc).to_owned(), *size)).ok_or_else(|| {
        let all = Vec::from_iter(sizes.keys().copied()).join(", ");
        Failure::local("not_found", format!("name one of the cluster's data centres: {all}"))
    })
}
