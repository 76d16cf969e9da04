//! Clients that take all they can get: files, memory, time. The node and its other clients keep what they need.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::harness::{Cluster, Node, Reply, Settings, eventually, quick_disk, resident_kib};

const MIB: usize = 1 << 20;
/// What a budget of 16 MiB may come to in resident memory, with the copies that growing buffers make and the allocator
/// keeps.
const GROWTH_KIB_MAX: u64 = 80 << 10;

fn one_node(tables: &str) -> Cluster {
    Cluster::start(&Settings {
        nodes: 1,
        top: "memory_max = \"32MiB\"",
        tables,
        below: quick_disk(),
        ..Settings::default()
    })
}

/// Sends as much as the node takes; a node that hangs up or stops reading ends it.
fn pour(address: &str, head: &[u8], part: &[u8], parts: usize) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("the node takes clients");
    stream
        .set_write_timeout(Some(Duration::from_secs(2)))
        .expect("a timeout");
    let mut is_taken = stream.write_all(head).is_ok();
    for _ in 0..parts {
        is_taken = is_taken && stream.write_all(part).is_ok();
    }
    stream
}

/// True once the node has closed the connection; what it says before is read.
fn is_closed(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("a socket");
    let mut read = vec![0; MIB];
    loop {
        match stream.read(&mut read) {
            Ok(0) => return true,
            Ok(_) => {}
            Err(error) => return error.kind() != ErrorKind::WouldBlock,
        }
    }
}

/// With the last file handle gone, the next flush of the store fails, and the store is out of service until a restart.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn idle_clients_leave_the_store_the_files_that_it_needs() {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        top: "memory_max = \"32MiB\"",
        open_files_max: Some(1_000),
        ..Settings::default()
    });
    let mut http = cluster[0].http();
    let mut put = |at: usize| {
        let answer = http.send("PUT", &format!("/v1/kv/default/k{at}"), &[], &vec![at as u8; 500_000]);
        answer.expect("an answer").expect(204);
    };
    put(0);
    let idle: Vec<TcpStream> = (0..1_100)
        .map(|_| TcpStream::connect(cluster[0].resp_address()).expect("a connection waits to be accepted"))
        .collect();
    // More than a segment of the log holds, so a table is written meanwhile.
    (1..200).for_each(put);
    drop(idle);
    assert!(cluster[0].log().contains("open files"), "{}", cluster[0].log());
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn half_sent_commands_and_bodies_hold_no_more_than_all_clients_may() {
    let cluster = one_node("[limits]\nin_flight_bytes_max = \"16MiB\"");
    let node = &cluster[0];
    let mut resp = node.resp();
    assert_eq!(resp.call("SET k v"), Reply::ok());
    let before = resident_kib(node.pid());
    let bulk = [b"$1048576\r\n", vec![b'x'; MIB].as_slice(), b"\r\n"].concat();
    let commands: Vec<TcpStream> = (0..10)
        .map(|_| pour(&node.resp_address(), b"*1001\r\n$4\r\nMSET\r\n", &bulk, 20))
        .collect();
    let grown = resident_kib(node.pid()).saturating_sub(before);
    assert!(grown < GROWTH_KIB_MAX, "half-sent commands hold {grown} KiB");
    let head = b"PUT /v1/records/default/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 24000000\r\n\r\n";
    let bodies: Vec<TcpStream> = (0..10).map(|_| pour(&node.http_address(), head, &bulk, 20)).collect();
    let grown = resident_kib(node.pid()).saturating_sub(before);
    assert!(grown < GROWTH_KIB_MAX, "half-sent bodies hold {grown} KiB");
    // What is small goes through meanwhile.
    let started = Instant::now();
    for _ in 0..100 {
        assert_eq!(resp.call("SET k v"), Reply::ok());
    }
    node.ask("PUT", "/v1/kv/default/k", &[], b"v").expect(204);
    assert!(started.elapsed() < Duration::from_secs(10), "{:?}", started.elapsed());
    drop((commands, bodies));
}

/// Each held an answer of its own, whatever the others held.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn long_answers_that_nobody_reads_hold_no_more_than_all_clients_may() {
    let cluster = one_node("[limits]\nin_flight_bytes_max = \"16MiB\"");
    let node = &cluster[0];
    let mut resp = node.resp();
    let value = vec![b'x'; 64 << 10];
    for field in 0..128 {
        let name = format!("f{field}");
        let set = resp.try_call(&[b"HSET", b"hash", name.as_bytes(), &value]);
        assert_eq!(set.expect("a reply"), Reply::Integer(1));
    }
    let before = resident_kib(node.pid());
    let mut most = 0;
    let deaf: Vec<TcpStream> = (0..200)
        .map(|_| {
            let stream = pour(&node.resp_address(), b"HGETALL hash\r\n", b"", 0);
            most = most.max(resident_kib(node.pid()).saturating_sub(before));
            stream
        })
        .collect();
    for _ in 0..40 {
        std::thread::sleep(Duration::from_millis(50));
        most = most.max(resident_kib(node.pid()).saturating_sub(before));
    }
    println!("unread answers hold {most} KiB");
    // They asked for 1,600 MiB.
    assert!(most < 160 << 10, "unread answers hold {most} KiB");
    assert_eq!(resp.call("SET k v"), Reply::ok());
    drop(deaf);
}

/// What the replicas sent for an answer was counted by nobody: each client had the next part on its way from all of
/// them, and most were told that replicas were missing, because the queues between the nodes were full.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn long_answers_that_many_ask_for_at_once_hold_no_more_than_all_clients_may() {
    let cluster = with_little_memory();
    let node = &cluster[0];
    let mut resp = node.resp();
    let value = vec![b'x'; 2_000];
    for part in 0..16 {
        let names: Vec<String> = (0..250).map(|at| format!("f{part}-{at}")).collect();
        let mut words: Vec<&[u8]> = vec![b"HSET", b"hash"];
        words.extend(names.iter().flat_map(|name| [name.as_bytes(), &value]));
        resp.insist(&words);
    }
    let is_whole = |reply: &Reply| matches!(reply, Reply::Array(items) if items.len() == 8_000);
    assert!(is_whole(&resp.call("HGETALL hash")), "one alone fits");
    let refused = all_ask_at_once(node, 100, b"HGETALL hash\r\n");
    assert!(refused > 0, "they asked for more than there is");
}

/// The replicas' answers to GET and MGET were counted by nobody until all of them had come.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn large_values_that_many_ask_for_at_once_hold_no_more_than_all_clients_may() {
    let cluster = with_little_memory();
    let node = &cluster[0];
    let mut resp = node.resp();
    let names: Vec<String> = (0..20).map(|at| format!("k{at}")).collect();
    for name in &names {
        let set = resp.try_call(&[b"SET", name.as_bytes(), &vec![b'x'; 400_000]]);
        assert_eq!(set.expect("a reply"), Reply::ok());
    }
    let all = format!("MGET {}", names.join(" "));
    eventually(
        "one alone fits",
        Duration::from_secs(30),
        || matches!(resp.call(&all), Reply::Array(items) if items.len() == 20),
    );
    let refused = all_ask_at_once(node, 100, format!("{all}\r\n").as_bytes());
    assert!(refused > 0, "they asked for more than there is");
    // One cached value goes straight into the sockets, so none of these need be refused.
    all_ask_at_once(node, 400, b"GET k0\r\n");
    eventually(
        "one alone fits again",
        Duration::from_secs(30),
        || matches!(resp.call(&all), Reply::Array(items) if items.len() == 20),
    );
}

fn with_little_memory() -> Cluster {
    Cluster::start(&Settings {
        top: "memory_max = \"32MiB\"",
        tables: "[limits]\nin_flight_bytes_max = \"16MiB\"",
        ..Settings::default()
    })
}

/// Many clients ask for the same long answer: together they want far more than all may hold. On a starved machine most
/// may be told that replicas answer too late; then they ask again. Returns how many were refused.
fn all_ask_at_once(node: &Node, count: usize, command: &[u8]) -> usize {
    let refused = (0..3).find_map(|_| refused_if_in_time(node, count, command));
    refused.expect("most were told that replicas were missing")
}

fn refused_if_in_time(node: &Node, count: usize, command: &[u8]) -> Option<usize> {
    let clients: Vec<TcpStream> = (0..count)
        .map(|_| TcpStream::connect(node.resp_address()).expect("the node takes clients"))
        .collect();
    let before = resident_kib(node.pid());
    for mut client in &clients {
        client.write_all(command).expect("a small command is taken");
    }
    let mut most = 0;
    let mut refused = 0;
    let mut late = 0;
    for mut client in &clients {
        let mut reply = [0; 200];
        let length = client.read(&mut reply).expect("a reply");
        let text = String::from_utf8_lossy(&reply[..length]);
        let is_busy = text.starts_with("-BUSY") && text.contains("limits.in_flight_bytes_max");
        let is_late = text.starts_with("-NOREPLICAS");
        assert!(is_busy || is_late || text.starts_with(['*', '$']), "{text}");
        refused += usize::from(is_busy);
        late += usize::from(is_late);
        most = most.max(resident_kib(node.pid()).saturating_sub(before));
    }
    println!("answers under way hold {most} KiB, {refused} were refused, {late} came too late");
    assert!(most < GROWTH_KIB_MAX + (40 << 10), "answers under way hold {most} KiB");
    (late < count / 2).then_some(refused)
}

/// Replies that had not come were counted as if they were half as long as the longest value.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn short_commands_that_wait_for_a_slow_disk_take_no_memory_from_others() {
    let cluster = one_node("");
    let node = &cluster[0];
    node.faults(r#"{"fsync":"slow","fsync_ms":1000}"#);
    let sets = |client: usize| -> Vec<u8> {
        let set = |key: usize| format!("HSET {client}-{key} field v\r\n").into_bytes();
        (0..32).flat_map(set).collect()
    };
    let waiting: Vec<TcpStream> = (0..16)
        .map(|client| pour(&node.resp_address(), &sets(client), b"", 0))
        .collect();
    node.ask("PUT", "/v1/kv/default/k", &[], &[b'v'; 20_000]).expect(204);
    drop(waiting);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn clients_that_never_read_their_answers_are_let_go() {
    let cluster = one_node("[limits]\nin_flight_bytes_max = \"16MiB\"\ntransfer_seconds_max = 3");
    let node = &cluster[0];
    let mut resp = node.resp();
    let value = vec![b'x'; MIB];
    assert_eq!(resp.try_call(&[b"SET", b"big", &value]).expect("a reply"), Reply::ok());
    node.ask("PUT", "/v1/kv/default/big", &[], &value).expect(204);
    let before = resident_kib(node.pid());
    let gets = b"*2\r\n$3\r\nGET\r\n$3\r\nbig\r\n".repeat(60);
    let asks = b"GET /v1/kv/default/big HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(60);
    let deaf: Vec<TcpStream> = (0..20)
        .flat_map(|_| {
            [
                pour(&node.resp_address(), &gets, b"", 0),
                pour(&node.http_address(), &asks, b"", 0),
            ]
        })
        .collect();
    let mut most = 0;
    for _ in 0..20 {
        std::thread::sleep(Duration::from_millis(50));
        most = most.max(resident_kib(node.pid()).saturating_sub(before));
    }
    // Those that found no memory were answered `busy`, hold nothing, and may stay.
    eventually("who holds answers is let go", Duration::from_secs(30), || {
        let open = node.get("/metrics").metric("torc_client_connections");
        // Besides them this one and `resp`.
        open < deaf.len() as f64 + 2.0 && node.get("/v1/kv/default/big").status == 200
    });
    eventually("the end reaches its client", Duration::from_secs(30), || {
        deaf.iter().any(is_closed)
    });
    assert!(most < GROWTH_KIB_MAX + (40 << 10), "unread answers hold {most} KiB");
    assert_eq!(resp.call("SET k v"), Reply::ok());
}
