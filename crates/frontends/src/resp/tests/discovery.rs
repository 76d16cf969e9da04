//! Tests of Sentinel and Redis Cluster emulation.

use std::sync::Arc;
use std::task::Waker;

use torc_core::base::id::NodeId;
use torc_core::protocol::client_registry::{Endpoint, Topology};
use torc_txn::slots::SlotRange;

use super::node::Client;
use crate::resp::connection::Connection;
use crate::resp::host::discovery::Discovery;
use crate::resp::pubsub::channels::Channels;

/// As n1 sees three nodes, of which n3 is not ready.
fn discovery(primary: Option<u32>, addresses: [&str; 3]) -> Discovery {
    with_owners(primary, addresses, &[])
}

/// The same with groups of 4,096 slots at these nodes.
fn with_owners(primary: Option<u32>, addresses: [&str; 3], owners: &[u32]) -> Discovery {
    let group = |(node, at): (&u32, u16)| {
        (
            SlotRange {
                first: at * 4_096,
                end: (at + 1) * 4_096,
            },
            NodeId(*node),
        )
    };
    let endpoint = |(address, id): (&str, u32)| Endpoint {
        id: NodeId(id),
        address: address.into(),
        is_ready: id < 3,
    };
    let topology = Topology {
        primary: primary.map(NodeId),
        endpoints: addresses.into_iter().zip(1..).map(endpoint).collect(),
        owners: owners.iter().zip(0..).map(group).collect(),
        waits_for: primary.is_none().then(|| "it is cut off".into()),
    };
    let mut discovery = Discovery::new(vec!["mymaster".into()], true, false);
    discovery.follow(&topology, 0xc, 3);
    discovery
}

const ADDRESSES: [&str; 3] = ["a:7000", "[::2]:7010", "c:7020"];

fn client_of(discovery: Discovery) -> Client {
    let mut client = Client::new();
    client.world.discovery = Arc::new(discovery);
    client
}

/// The strings and numbers of a reply. Node 2 has the id `#2`.
fn words(client: &mut Client, command: &str) -> String {
    let reply = client.ask(command).replace(&format!("{:016x}{:023x}", 0xc, 0), "#");
    let lines = reply
        .split_terminator("\r\n")
        .filter(|line| !line.starts_with(['*', '$']));
    let words: Vec<&str> = lines
        .map(|line| line.strip_prefix(':').filter(|_| line != "::2").unwrap_or(line))
        .collect();
    words.join(" ")
}

#[test]
fn a_sentinel_names_the_primary_its_replicas_and_the_other_sentinels() {
    let mut client = client_of(discovery(Some(2), ADDRESSES));
    client.script(
        "SENTINEL get-master-addr-by-name mymaster => *2|$3|::2|$4|7013
         SENTINEL get-master-addr-by-name other => *-1
         SENTINEL replicas other => -ERR No such master with that name
         ROLE => *3|$6|master|:0|*0
         TORC.READY => +OK",
    );
    let masters = words(&mut client, "SENTINEL MASTERS");
    assert!(
        masters.starts_with("name mymaster ip ::2 port 7013 runid #2 flags master "),
        "{masters}"
    );
    assert!(masters.contains("num-other-sentinels 2"));
    assert_eq!(
        words(&mut client, "SENTINEL SENTINELS mymaster"),
        "name #2 ip ::2 port 7013 runid #2 flags sentinel name #3 ip c port 7023 runid #3 flags sentinel"
    );
    let replicas = words(&mut client, "SENTINEL SLAVES mymaster");
    assert!(replicas.contains("runid #1 flags slave ") && replicas.contains("runid #3 flags s_down,slave "));
}

#[test]
fn the_primary_has_all_slots_and_nodes_behind_one_address_are_one() {
    let mut client = client_of(discovery(Some(2), ADDRESSES));
    assert_eq!(
        words(&mut client, "CLUSTER SLOTS"),
        "0 16383 ::2 7013 #2 a 7003 #1 c 7023 #3"
    );
    assert_eq!(
        words(&mut client, "CLUSTER NODES").lines().collect::<Vec<_>>(),
        [
            "#2 ::2:7013@0 master - 0 0 1 connected 0-16383",
            "#1 a:7003@0 myself,slave #2 0 0 1 connected",
            "#3 c:7023@0 slave #2 0 0 1 connected"
        ]
    );
    assert_eq!(words(&mut client, "CLUSTER SHARDS").matches("role replica").count(), 2);
    assert_eq!(words(&mut client, "CLUSTER MYID"), "#1");
    assert!(client.ask("INFO").contains("cluster_enabled:1"));
    let mut client = client_of(discovery(Some(2), ["lb:6376"; 3]));
    assert_eq!(words(&mut client, "CLUSTER SLOTS"), "0 16383 lb 6379 #2");
}

#[test]
fn leaders_of_groups_are_primaries_and_the_other_nodes_replicas_of_one() {
    let spread = with_owners(Some(2), ADDRESSES, &[1, 2, 2, 1]);
    assert!(spread.sends_clients_here() && !with_owners(Some(2), ADDRESSES, &[2; 4]).sends_clients_here());
    let mut client = client_of(spread);
    assert_eq!(
        words(&mut client, "CLUSTER SLOTS"),
        "0 4095 a 7003 #1 4096 12287 ::2 7013 #2 c 7023 #3 12288 16383 a 7003 #1"
    );
    assert_eq!(
        words(&mut client, "CLUSTER NODES").lines().collect::<Vec<_>>(),
        [
            "#2 ::2:7013@0 master - 0 0 1 connected 4096-12287",
            "#3 c:7023@0 slave #2 0 0 1 connected",
            "#1 a:7003@0 myself,master - 0 0 1 connected 0-4095 12288-16383",
        ]
    );
    let shards = words(&mut client, "CLUSTER SHARDS");
    assert!(shards.starts_with("slots 4096 12287 nodes id #2 "), "{shards}");
    assert!(shards.contains(" slots 0 4095 12288 16383 nodes id #1 "), "{shards}");
    assert!(client.ask("CLUSTER INFO").contains("cluster_size:2"));
    let mut client = client_of(with_owners(Some(2), ["lb:6376"; 3], &[1, 2, 2, 1]));
    assert_eq!(words(&mut client, "CLUSTER SLOTS"), "0 16383 lb 6379 #2");
}

/// 12739 is the check value of CRC-16/XMODEM, 0x31C3.
#[test]
fn slots_are_those_of_redis() {
    let mut client = client_of(discovery(Some(1), ADDRESSES));
    let mut slot = |key: &str| words(&mut client, &format!("CLUSTER KEYSLOT {key}"));
    assert_eq!(["123456789", "a{123456789}{b}"].map(&mut slot), ["12739"; 2]);
    assert_ne!(slot("{}{123456789}"), "12739");
    assert_ne!(slot("{123456789"), "12739");
}

#[test]
fn a_node_that_reaches_no_ready_one_sends_clients_on() {
    let mut client = client_of(discovery(None, ADDRESSES));
    client.script(
        "SENTINEL get-master-addr-by-name mymaster => *-1
         CLUSTER SLOTS => -CLUSTERDOWN The cluster is down
         TORC.READY => -NOTREADY it is cut off",
    );
    assert!(words(&mut client, "SENTINEL MASTERS").contains("s_down"));
}

#[test]
fn without_the_setting_a_node_is_no_cluster() {
    let mut client = Client::new();
    for command in ["CLUSTER SLOTS", "CLUSTER", "ASKING"] {
        let reply = client.ask(command);
        assert!(reply.contains(" is not supported: "), "{command}");
        assert!(reply.contains("redis_cluster"), "{reply}");
    }
    assert!(client.ask("INFO").contains("cluster_enabled:0"));
}

#[test]
fn only_the_node_publishes_a_switch_and_patterns_hear_it_only_beside_sentinel_clients() {
    let channels = Arc::new(Channels::new(usize::MAX));
    let [mut named, mut all, mut other] = [1, 2, 3].map(|id| {
        let mut client = Client::new();
        client.connection = Connection::among(
            Arc::new(crate::resp::session::shared::Shared::new(Arc::clone(&channels))),
            id,
            String::new(),
        );
        client
    });
    named.ask("SUBSCRIBE +switch-master");
    all.ask("PSUBSCRIBE *");
    for database in 0..2 {
        other.ask(&format!("SELECT {database}"));
        for forged in ["PUBLISH +switch-master x", "MULTI\r\nPUBLISH +sdown x\r\nEXEC"] {
            assert!(
                other.ask(forged).contains("-ERR this channel is Sentinel's"),
                "{forged}"
            );
        }
    }
    let [first, second] = [1, 2].map(|primary| discovery(Some(primary), ADDRESSES));
    let mut hear_switch = |to: &Discovery| {
        to.announce(first.primary().expect("n1"), &channels);
        [&mut named, &mut all].map(|client| {
            assert!(client.connection.take_messages(Waker::noop()));
            client.taken().ends_with("mymaster a 7003 ::2 7013\r\n")
        })
    };
    assert_eq!(hear_switch(&first), [false, false]);
    assert_eq!(hear_switch(&second), [true, false]);
    other.ask("SENTINEL MASTERS");
    assert_eq!(hear_switch(&second), [true, true]);
}
