//! A node's directory of format 8: half of its consistent records are in tables, and the others only within Raft
//! entries, to which apply markers refer. Its collections have tree nodes in the row form.

use std::path::Path;

use super::fixtures::unpack_into;
use crate::harness::{Cluster, Reply, Resp, Settings};

const HALVES: [&str; 2] = ["flushed", "logged"];
const ELEMENTS: usize = 300;
/// The name of an apply marker begins with these bytes.
const MARKER: &[u8] = b"\xff\xff\xff\xffa";

pub(super) fn one_node() -> Cluster {
    Cluster::configure(&Settings {
        nodes: 1,
        top: "partitions = 4",
        ..Settings::default()
    })
}

fn markers_in(dir: &Path) -> usize {
    let segments = std::fs::read_dir(dir.join("store/log")).expect("a log");
    let segments = segments.map(|file| std::fs::read(file.expect("listed").path()).expect("readable"));
    let count = |segment: Vec<u8>| segment.windows(MARKER.len()).filter(|bytes| *bytes == MARKER).count();
    segments.map(count).sum()
}

fn write(redis: &mut Resp, half: &str) {
    let mut call = |line: String| redis.insist(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
    for number in 0..ELEMENTS {
        call(format!("SET {half}:{number} value-{number}"));
        call(format!("HSET {half}:hash field-{number} value-{number}"));
        call(format!("ZADD {half}:sorted {} member-{number}", number * 7 % ELEMENTS));
        call(format!("RPUSH {half}:list element-{number}"));
    }
    call(format!("SET {half}:1 replaced EX 300000000"));
    call(format!("DEL {half}:2"));
}

fn check(redis: &mut Resp, half: &str) {
    let mut expect = |line: String, reply: Reply| assert_eq!(redis.call(&line), reply, "{line}");
    for number in 0..ELEMENTS {
        let value = Reply::bulk(format!("value-{number}"));
        let string = match number {
            1 => Reply::bulk("replaced"),
            2 => Reply::Nil,
            _ => value.clone(),
        };
        expect(format!("GET {half}:{number}"), string);
        expect(format!("HGET {half}:hash field-{number}"), value);
        let rank = Reply::Integer((number * 7 % ELEMENTS) as i64);
        expect(format!("ZRANK {half}:sorted member-{number}"), rank);
        expect(
            format!("LINDEX {half}:list {number}"),
            Reply::bulk(format!("element-{number}")),
        );
    }
    assert!(matches!(redis.call(&format!("TTL {half}:1")), Reply::Integer(1..)));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_directory_of_format_8_opens_whole_and_goes_on() {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), "0.4.0", "node", &[]);
    let dir = cluster[0].dir.clone();
    assert_eq!(torc_store::format_of(&dir), Some(8));
    assert!(markers_in(&dir) > ELEMENTS);
    cluster.start_all();
    HALVES.iter().for_each(|half| check(&mut cluster[0].database(1), half));
    write(&mut cluster[0].database(1), "new");
    cluster.stop_all();
    cluster.start_all();
    ["flushed", "logged", "new"]
        .iter()
        .for_each(|half| check(&mut cluster[0].database(1), half));
}
