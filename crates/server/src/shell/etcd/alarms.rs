//! etcd's alarms. They follow from findings, so they end by themselves, and a client can neither raise nor disarm one.

use bytes::Bytes;
use prost::Message;
use torc_core::base::id::{GroupId, NodeId};
use torc_etcd::protocol::messages::cluster::{AlarmMember, AlarmRequest, AlarmResponse};
use torc_etcd::{Reply, Result};
use torc_frontends::findings::table;

use super::bucket::{Bucket, member_id};

/// Answers the method `Alarm`.
pub async fn answer(bucket: &Bucket, request: Bytes) -> Result<Reply> {
    let request = AlarmRequest::decode(request)?;
    let mut alarms = all(bucket);
    alarms.retain(|alarm| request.lists(alarm));
    // What has raised an alarm may have cost the bucket its leader, so alarms don't wait for a revision.
    let revision = if alarms.is_empty() {
        bucket.summary().await?.revision
    } else {
        0
    };
    Ok(Reply::new(revision, &AlarmResponse { header: None, alarms }))
}

/// The alarms of this node, and those of the bucket's replicas that gossip tells of.
pub fn all(bucket: &Bucket) -> Vec<AlarmMember> {
    [own(bucket), of_peers(bucket, &replicas(bucket))].concat()
}

/// The alarms that make this node unhealthy. Those of other replicas count once no majority has room.
pub fn of_health(bucket: &Bucket) -> Vec<AlarmMember> {
    let replicas = replicas(bucket);
    let mut alarms = own(bucket);
    // A bad record may be of any bucket, and all its replicas may report it at once.
    let findings = bucket.shard.shared.findings();
    if !findings.has(&table::STORE_OUT_OF_SERVICE) && !findings.has(&table::STORE_FILES_MISSING) {
        alarms.retain(|raised| raised.alarm != AlarmMember::CORRUPT);
    }
    let of_peers = of_peers(bucket, &replicas);
    if 2 * of_peers.len() >= replicas.len() {
        alarms.extend(of_peers);
    }
    alarms
}

fn own(bucket: &Bucket) -> Vec<AlarmMember> {
    let shared = &bucket.shard.shared;
    let findings = shared.findings();
    let no_space = findings.has(&table::DISK_FULL).then_some(AlarmMember::NO_SPACE);
    let corrupt = findings.is_store_damaged().then_some(AlarmMember::CORRUPT);
    no_space
        .into_iter()
        .chain(corrupt)
        .map(|alarm| raised(shared.id, alarm))
        .collect()
}

fn of_peers(bucket: &Bucket, replicas: &[NodeId]) -> Vec<AlarmMember> {
    let mut full = bucket.shard.shared.full_peers();
    full.retain(|node| replicas.contains(node));
    full.into_iter()
        .map(|node| raised(node, AlarmMember::NO_SPACE))
        .collect()
}

fn replicas(bucket: &Bucket) -> Vec<NodeId> {
    let ring = bucket.shard.ring();
    let place = ring.cluster().place_of_group(GroupId::of(bucket.id));
    let part = place.and_then(|place| ring.cluster().part(place));
    part.map(|part| part.replicas.to_vec()).unwrap_or_default()
}

fn raised(node: NodeId, alarm: i32) -> AlarmMember {
    let member_id = member_id(node);
    AlarmMember { member_id, alarm }
}
