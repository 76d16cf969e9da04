//! Loads from a Redis Cluster whose primaries can't all be reached at the addresses that it announces.

use std::io::{BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use socket2::{Domain, Socket, Type};
use torc_redis::wire;

use super::load;
use crate::harness::{Cluster, Reply, done, err};

/// Database 1 with the key `k`.
const SNAPSHOT: &[u8] = b"REDIS0010\xfe\x01\x00\x01k\x01v\xff\0\0\0\0\0\0\0\0";

fn node_announcing(nodes: &str) -> String {
    node_with(nodes, SNAPSHOT.to_vec())
}

/// Starts a mock of a cluster's node, and returns its URL. In its `CLUSTER NODES`, `OWN` stands for its real address.
pub(super) fn node_with(nodes: &str, snapshot: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let nodes = nodes.replace("OWN", &address);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let nodes = nodes.clone();
            let snapshot = snapshot.clone();
            std::thread::spawn(move || serve(&stream, &nodes, &snapshot));
        }
    });
    format!("redis://{address}")
}

fn serve(mut stream: &TcpStream, nodes: &str, snapshot: &[u8]) -> std::io::Result<()> {
    let bulk = |text: &str| format!("${}\r\n{text}\r\n", text.len()).into_bytes();
    let mut reader = BufReader::new(stream);
    while let torc_redis::Reply::Array(words) = wire::read_reply_within(&mut reader, 1 << 10)? {
        let torc_redis::Reply::Bulk(name) = &words[0] else {
            break;
        };
        stream.write_all(&match &name[..] {
            b"INFO" => bulk("cluster_enabled:1\r\ndb1:keys=1,expires=0"),
            b"CLUSTER" => bulk(nodes),
            b"PSYNC" => [
                format!("+FULLRESYNC id 0\r\n${}\r\n", snapshot.len()).as_bytes(),
                snapshot,
            ]
            .concat(),
            b"REPLCONF" if words[1] == torc_redis::Reply::Bulk("ACK".into()) => Vec::new(),
            _ => b"+OK\r\n".to_vec(),
        })?;
    }
    Ok(())
}

/// Release 0.3.0 copied the one server that was named, so scripts run a load through a tunnel to each primary.
#[test]
fn a_server_behind_a_tunnel_is_copied_alone_but_a_primary_that_is_down_is_an_error() {
    // A port that is bound without listening refuses connections, and no other test can take it.
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket
        .bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())
        .expect("a port");
    let closed = socket.local_addr().expect("an address").as_socket().expect("of IP");
    let other = format!("b {closed}@1 master - 0 0 2 connected 7 8192-16383\n");
    let own_slots = "- 0 0 1 connected 0-6 8-8191";
    let cluster = Cluster::of_one();
    for nodes in [
        format!("{other}a OWN@1 myself,master {own_slots}"),
        format!("{other}a {closed}@1 master {own_slots}\nc OWN@1 myself,slave a 0 0 1 connected"),
    ] {
        let refused = load(&cluster, &format!("--from {}", node_announcing(&nodes)), "");
        assert_eq!(refused.status.code(), Some(1));
        assert!(err(&refused).contains(&closed.to_string()), "{}", err(&refused));

        let tunnel = node_announcing(&nodes.replace("OWN", &closed.to_string()));
        let left = "the slots 7, 8192-16383 are left";
        let checked = done(&load(&cluster, &format!("--from {tunnel} --check --json"), ""));
        assert!(checked.contains(left), "{checked}");
        let loaded = load(&cluster, &format!("--from {tunnel}"), "");
        assert_eq!(done(&loaded), "keys loaded: 1\n");
        assert!(err(&loaded).contains(left), "{}", err(&loaded));
        assert_eq!(cluster[0].database(1).call("DEL k"), Reply::Integer(1));
    }
}
