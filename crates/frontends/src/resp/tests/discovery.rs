//! Tests of Sentinel and Redis Cluster emulation.

use std::sync::Arc;
use std::task::Waker;

use torc_core::base::id::NodeId;
use torc_core::base::time::Wall;
use torc_core::protocol::client_registry::{Endpoint, Topology};
use torc_txn::slots::SlotRange;

use super::node::Client;
use crate::resp::connection::Connection;
use crate::resp::host::discovery::Discovery;
use crate::resp::host::redirects::Redirects;
use crate::resp::pubsub::channels::Channels;
use crate::resp::session::shared::Shared;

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
    let mut discovery = Discovery::new(vec!["mymaster".into()], true, false).announcing_leaders(true);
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
        .map(|line| match line.strip_prefix(':') {
            Some(rest) if line != "::2" => rest,
            _ => line,
        })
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
        client.connection = Connection::among(Arc::new(Shared::new(Arc::clone(&channels))), id, String::new());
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

/// A client of this library at this address, which is connected to n1.
fn client_at(address: &str, library: &str, shared: &Arc<Shared>) -> Client {
    let mut client = client_of(discovery(Some(1), ADDRESSES));
    client.connection = Connection::among(Arc::clone(shared), 1, address.into());
    assert_eq!(client.ask(&format!("CLIENT SETINFO lib-name {library}")), "+OK\r\n");
    client
}

const GO_REDIS: &str = "go-redis(,go1.26)";

fn shared() -> Arc<Shared> {
    Arc::new(Shared::new(Arc::new(Channels::new(usize::MAX))))
}

#[test]
fn only_go_redis_at_a_host_that_has_asked_for_the_topology_is_redirected() {
    let shared = shared();
    let mut asker = client_at("10.0.0.1:1", GO_REDIS, &shared);
    let mut pooled = client_at("[::ffff:10.0.0.1]:2", GO_REDIS, &shared);
    let mut python = client_at("10.0.0.1:3", "redis-py", &shared);
    let mut remote_python = client_at("10.0.0.2:1", "redis-py", &shared);
    let mut plain = client_at("10.0.0.2:2", GO_REDIS, &shared);
    let now = asker.world.node.now.wall;
    let begin = |primary| shared.redirects.begin(Arc::new(discovery(primary, ADDRESSES)), now);
    remote_python.ask("CLUSTER SHARDS");
    assert!(!begin(Some(2)));
    asker.ask("CLUSTER SHARDS");
    assert!(!begin(None) && !begin(Some(1)));
    pooled.script("SET 123456789 old => +OK");
    assert!(begin(Some(2)));
    pooled.script(
        "SET 123456789 new => -MOVED 12739 ::2:7013
         EVAL return 1 123456789 => -MOVED 12739 ::2:7013
         PING => +PONG",
    );
    assert!(pooled.ask("CLUSTER SLOTS").starts_with("*1"));
    python.script("SET k v => +OK");
    plain.script("SET k v => +OK");
    shared.redirects.end();
    pooled.script("GET 123456789 => $3|old");
}

#[test]
fn a_transaction_is_redirected_as_a_whole_unless_it_watches_keys() {
    let shared = shared();
    let [mut queuing, mut executing, mut watching] = [(); 3].map(|()| client_at("10.0.0.1:1", GO_REDIS, &shared));
    queuing.ask("CLUSTER SLOTS");
    queuing.ask("MULTI\r\nSET a 1");
    executing.ask("MULTI\r\nSET a 1\r\nSET b 1");
    watching.script(
        "TORC.USE strong => +OK
         WATCH n => +OK",
    );
    let now = queuing.world.node.now.wall;
    assert!(shared.redirects.begin(Arc::new(discovery(Some(2), ADDRESSES)), now));
    queuing.script(
        "SET 123456789 1 => -MOVED 12739 ::2:7013
         EXEC => -EXECABORT Transaction discarded because of previous errors.",
    );
    executing.script("EXEC => *2|+OK|+OK");
    watching.script(
        "GET n => $-1
         MULTI => +OK
         INCR n => +QUEUED
         EXEC => *1|:1
         WATCH n => -READONLY this node is about to close its ports; use another
         MULTI => +OK
         EXEC => *-1",
    );
}

#[test]
fn a_slot_is_redirected_to_its_owner_at_an_address_that_the_client_reaches() {
    let [remote, local] = ["10.0.0.1", "::1"].map(|host| host.parse().expect("an address"));
    let redirects = Redirects::default();
    for host in [remote, local] {
        redirects.on_message(Redirects::message(host).as_bytes(), Wall(0));
    }
    let addresses = ["a:7000", "b:7010", "127.0.0.1:7020"];
    assert!(redirects.begin(Arc::new(with_owners(Some(2), addresses, &[1, 3, 2, 3])), Wall(0)));
    let ports = |host| [4_095, 4_096, 8_192, 16_383].map(|slot| redirects.target(host, slot).map(|node| node.port));
    assert_eq!(ports(local), [7013, 7023, 7013, 7023].map(Some));
    assert_eq!(ports(remote), [Some(7013), None, Some(7013), None]);
}

#[test]
fn hosts_are_forgotten_and_bounded() {
    let redirects = Redirects::default();
    for message in [&b"kill 7"[..], b"go-redis nobody", b"go-redis \xff"] {
        redirects.on_message(message, Wall(0));
    }
    assert!(!redirects.has_hosts(Wall(0)));
    let host = |number: u32| std::net::Ipv4Addr::from(number).into();
    (0..=16_384).for_each(|number| redirects.record(host(number), Wall(0)));
    assert!(redirects.begin(Arc::new(discovery(Some(2), ADDRESSES)), Wall(599_999)));
    let is_known = |number| redirects.target(host(number), 0).is_some();
    assert_eq!([0, 16_383, 16_384].map(is_known), [true, true, false]);
    redirects.record(host(0), Wall(1));
    redirects.record(host(16_384), Wall(600_000));
    assert_eq!([0, 16_383, 16_384].map(is_known), [true, false, true]);
}

/// socket.io adds up NUMSUB over all nodes of ioredis's Cluster, and waited for three answers from each subscriber.
#[test]
fn a_replica_leaves_the_count_of_subscribers_to_the_primary_only_for_a_client_that_adds_up_all_nodes() {
    for (primary, commands, count) in [
        (2, &["READONLY"][..], 0),
        (1, &["READONLY"], 1),
        (2, &["CLUSTER SLOTS"], 1),
        (2, &["READONLY", "READWRITE"], 1),
        (2, &["CLIENT SETINFO lib-name redis-py", "READONLY"], 1),
    ] {
        let (_, [mut listener, mut client]) = super::pubsub::two_clients(usize::MAX);
        listener.ask("SUBSCRIBE c");
        client.world.discovery = Arc::new(discovery(Some(primary), ADDRESSES));
        for command in commands {
            client.ask(command);
        }
        assert_eq!(
            words(&mut client, "PUBSUB NUMSUB c"),
            format!("c {count}"),
            "{commands:?}"
        );
    }
}
