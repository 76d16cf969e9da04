//! The limits on connections that have not authenticated.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::{WAIT, small};
use crate::harness::{Cluster, Reply, Settings, eventually, resident_kib, wire};

/// The beginning of a TLS record that claims to be longer.
const HALF_A_HANDSHAKE: &[u8] = &[0x16, 3, 1, 0x3f, 0, 1, 0, 0xf0];

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn idle_slow_and_oversized_unauthenticated_clients_are_closed_and_users_are_served_meanwhile() {
    let tables = "[limits]\nconnections_max = 200";
    let cluster = Cluster::secured(&Settings { tables, ..small(1) });
    let node = &cluster[0];
    let ca = cluster.ca();
    let key = node.key.as_deref().expect("a key");
    let before = resident_kib(node.pid());
    let mut early = node.tls_resp_as(&ca, key);
    let began = Instant::now();
    let long = [
        b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$900000\r\n".as_slice(),
        &[b'x'; 800_000],
    ]
    .concat();
    let put = [
        b"PUT /v1/kv/default/k HTTP/1.1\r\ncontent-length: 900000\r\n\r\n".as_slice(),
        &[b'x'; 800_000],
    ]
    .concat();
    let redis = node.resp_address();
    let http = node.http_address();
    let kinds: [(&str, &[u8]); 7] = [
        (&redis, b""),
        (&redis, b"*2\r\n$4\r\nAUTH\r\n$60\r\nslow"),
        (&redis, &long),
        (&redis, HALF_A_HANDSHAKE),
        (&http, b"GET /v1/status HTTP/1.1\r\nhost: slow"),
        (&http, &put),
        (&http, HALF_A_HANDSHAKE),
    ];
    let mut clients = Vec::new();
    for (at, (address, bytes)) in kinds.iter().cycle().take(700).enumerate() {
        let mut client = TcpStream::connect(address).expect("it listens");
        // The node may hang up before all is sent.
        drop(client.write_all(bytes));
        clients.push(client);
        if at % 100 == 99 {
            assert_eq!(node.tls_resp_as(&ca, key).call("SET k v"), Reply::ok());
            assert!(node.get("/metrics").metric("torc_unauthenticated_connections") <= 100.0);
        }
    }
    // All of these wait to be accepted at once, and a user behind them.
    node.signal(Signal::STOP);
    clients.extend((0..150).map(|_| TcpStream::connect(&redis).expect("it listens")));
    let mut behind = node.unauthenticated();
    node.signal(Signal::CONT);
    assert_eq!(behind.call(&format!("AUTH {key}")), Reply::ok());
    let grown = resident_kib(node.pid()).saturating_sub(before);
    assert!(grown < 40 << 10, "{grown} KiB for 160 MB that were sent");
    for client in &mut clients {
        client.set_read_timeout(Some(WAIT)).expect("set");
        let ended = client.read_to_end(&mut Vec::new()).map_err(|error| error.kind());
        assert_ne!(ended, Err(std::io::ErrorKind::WouldBlock), "it is still open");
    }
    assert_eq!(early.call("GET k"), Reply::bulk("v"));
    let refusals = node.log().matches("refused (").count() as u64;
    assert!(
        (10..=10 * (began.elapsed().as_secs() + 1)).contains(&refusals),
        "{refusals} lines"
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_unauthenticated_client_gets_the_probes_without_details_and_metrics_only_where_they_are_public() {
    let mut cluster = Cluster::secured(&small(2));
    cluster.stop_all();
    cluster[0].start_with(&["--allow", "public_metrics"]);
    eventually("n1 serves", WAIT, || {
        cluster[0].log().matches("the node serves").count() == 2
    });
    let ask = |path| cluster[0].ask_as("", "GET", path, b"");
    let hidden = ask("/readyz").expect(503).text();
    let shown = cluster[0].get("/readyz").expect(503).text();
    assert!(
        hidden.contains("'monitor'") && !shown.contains("'monitor'"),
        "{hidden} {shown}"
    );
    ask("/healthz").expect(200);
    assert_eq!(ask("/metrics").expect(200).metric("torc_secured"), 1.0);
    for path in ["/metrics?node=n2", "/v1/status", "/openapi.json", "/nowhere"] {
        ask(path).expect(401);
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn an_anonymous_client_may_say_nothing_for_longer_than_an_unauthenticated_one() {
    let mut cluster = Cluster::secured(&small(1));
    cluster[0].stop();
    cluster[0].start_with(&["--allow", "anonymous"]);
    cluster[0].await_ready();
    let mut pooled = cluster[0].unauthenticated();
    let mut wrong = wire::tcp(&cluster[0].resp_address()).expect("it listens");
    let began = Instant::now();
    wrong
        .write_all(b"AUTH not-the-right-key\r\n")
        .and_then(|()| wrong.read_to_end(&mut Vec::new()))
        .expect("closed");
    assert!(began.elapsed() > Duration::from_secs(9), "it has ten seconds");
    assert_eq!(pooled.call("SET k v"), Reply::ok());
}
