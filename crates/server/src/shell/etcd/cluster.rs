//! What etcd's API says of the cluster. Every node serves the bucket, so each is a member.

use torc_core::access::Rights;
use torc_core::cluster::Member as Node;
use torc_etcd::client::Call;
use torc_etcd::protocol::messages::cluster::{Member, MemberListResponse, StatusResponse};
use torc_etcd::protocol::methods::VERSION;
use torc_etcd::{Error, Reply, Result, Summary};
use torc_frontends::http::NodeRequest;
use torc_frontends::http::api::ClusterView;
use torc_host::config::{PEER_PORT, join_host, split_address};

use super::alarms;
use super::bucket::{Bucket, member_id};
use super::connection::Connection;

/// Lists the members from this node's view of the cluster, so it works without a leader. As in etcd, its header has no
/// revision.
pub fn member_list(connection: &Connection) -> Reply {
    let shared = &connection.shard.shared;
    let ring = connection.shard.ring();
    let scheme = if connection.client.caller.is_tls.get() {
        "https"
    } else {
        "http"
    };
    let discovery = shared.discovery();
    // No node knows the settings of another. Each is taken to have this port at the same distance from its base port.
    let client_url = |host: &str, base_port: u16| {
        let port = connection
            .port
            .wrapping_sub(shared.config.base_port)
            .wrapping_add(base_port);
        format!("{scheme}://{}", join_host(host, port))
    };
    let peer_url =
        |(host, base_port): (&str, u16)| format!("torc://{}", join_host(host, base_port.saturating_add(PEER_PORT)));
    let member = |(id, node): (_, &Node)| {
        let base = split_address(discovery.address_of(id).unwrap_or(&node.address));
        Member {
            id: member_id(id),
            name: node.name.to_string(),
            peer_urls: Vec::from_iter(split_address(&node.address).map(peer_url)),
            client_urls: Vec::from_iter(base.map(|(host, base_port)| client_url(host, base_port))),
        }
    };
    let nodes = ring.cluster().members().filter(|(_, node)| !node.is_gone);
    let members = nodes.map(member).collect();
    Reply::new(0, &MemberListResponse { header: None, members })
}

pub async fn status(connection: &Connection, bucket: &Bucket) -> Result<Reply> {
    let call = Call {
        job: Summary::job(),
        is_serializable: true,
    };
    let summary: Summary = bucket.call(call).await?.decode()?;
    // etcdctl divides by the size.
    let size = summary.bytes.max(1) as i64;
    let leader = leader(connection).await;
    let mut errors = Vec::from_iter(leader.is_none().then(|| Error::NO_LEADER.message.into_owned()));
    for alarm in alarms::all(bucket) {
        errors.push(format!("memberID:{} alarm:{}", alarm.member_id, alarm.name()));
    }
    let status = StatusResponse {
        version: VERSION.into(),
        db_size: size,
        db_size_in_use: size,
        leader: leader.unwrap_or(0),
        errors,
        header: None,
    };
    Ok(Reply::new(summary.revision, &status))
}

async fn leader(connection: &Connection) -> Option<u64> {
    let shard = &connection.shard;
    let reply = (shard.document(NodeRequest::Cluster, &http::Method::GET, &Rights::Open)).await;
    let view: ClusterView = serde_json::from_slice(&reply.body).ok()?;
    let group = (view.groups.into_iter()).find(|group| group.bucket == connection.bucket)?;
    let name = group.leader?;
    let ring = shard.ring();
    let mut nodes = ring.cluster().members();
    let (id, _) = nodes.find(|(_, node)| *node.name == *name && !node.is_gone)?;
    Some(member_id(id))
}
