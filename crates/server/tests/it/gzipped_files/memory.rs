//! A small file may unpack to any size. Each reader names its limit, and stays within a fixed amount of memory.

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use super::gzip;
use crate::harness::{Cluster, Reply, TORC, done, torc};

const PEAK_MIB_MAX: u64 = 200;
const MIB: usize = 1 << 20;

/// In gzip: `start`, `unit` so many times 2^20 times, and `end`.
fn packed(start: impl AsRef<[u8]>, unit: impl AsRef<[u8]>, times: usize, end: impl AsRef<[u8]>) -> Vec<u8> {
    [
        gzip(start),
        gzip(unit.as_ref().repeat(MIB / 16)).repeat(16 * times),
        gzip(end),
    ]
    .concat()
}

/// Runs a command in a folder where `input.gz` has this content. It must end with 1, and say all of `told`.
#[track_caller]
fn fails_in_bounds(cluster: &Cluster, words: &str, content: &[u8], told: &[&str]) {
    let dir = cluster.dir.path();
    fs::write(dir.join("input.gz"), content).expect("written");
    let mut command = Command::new(TORC);
    command
        .args(["--addr", &cluster[0].http_address()])
        .args(words.split(' '));
    let output = File::create(dir.join("said")).expect("made");
    command.stdout(output.try_clone().expect("a file")).stderr(output);
    let mut process = command.current_dir(dir).spawn().expect("torc starts");
    let mut peak_mib = 0;
    while process.try_wait().expect("a child of ours").is_none() {
        peak_mib = peak_kib(process.id()).map_or(peak_mib, |kib| kib >> 10);
        std::thread::sleep(Duration::from_millis(2));
    }
    let code = process.wait().expect("a child of ours").code();
    let said = fs::read_to_string(dir.join("said")).expect("text");
    assert!(peak_mib < PEAK_MIB_MAX, "{words} took {peak_mib} MiB");
    assert!(
        code == Some(1) && told.iter().all(|words| said.contains(words)),
        "{told:?}: {said:.1000}"
    );
}

fn peak_kib(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()
}

/// The start of a value in RDB, up to a length or a count.
fn declaring(start: &[u8], length: usize) -> Vec<u8> {
    [start, &[0x80], &(length as u32).to_be_bytes()].concat()
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_snapshot_loses_only_the_keys_that_are_too_large() {
    let cluster = Cluster::of_one();
    let file = [
        gzip("REDIS0011"),
        packed(declaring(b"\x00\x06string", 256 * MIB), "x", 256, ""),
        packed(declaring(b"\x01\x04list\x03\x01a", 33 * MIB), "x", 33, "\x01b"),
        packed(declaring(b"\x10\x07compact", 33 * MIB), "x", 33, ""),
        packed(declaring(b"\x00", 33 * MIB), "k", 33, "\x01v"),
        packed(declaring(b"\xf5", 33 * MIB), "x", 33, ""),
        // LZF within gzip: one literal byte, and then copies of 264 bytes each.
        gzip(declaring(&declaring(b"\x00\x03lzf\xc3", 2 + 3 * MIB), 1 + 264 * MIB)),
        packed("\0x", b"\xe0\xff\0", 1, ""),
        packed(declaring(b"\xfa\x04note", 33 * MIB), "x", 33, ""),
        gzip(b"\x00\x05small\x01v\xff\0\0\0\0\0\0\0\0"),
    ];
    let told = ["left out: 6: ", "33554432 bytes", "\"list\"", "keys loaded: 1"];
    fails_in_bounds(&cluster, "load strong input.gz", &file.concat(), &told);
    let mut redis = cluster[0].database(1);
    assert_eq!(redis.call("DBSIZE"), Reply::Integer(1));
    assert_eq!(redis.call("STRLEN small"), Reply::Integer(1));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_stream_with_too_many_pending_entries_is_left_out() {
    let group = declaring(b"REDIS0009\x0f\x01s\0\0\0\0\x01\x01g\0\0", 96 * MIB);
    let file = packed(group, [0; 25], 96, b"\0\x00\x05small\x01v\xff\0\0\0\0\0\0\0\0");
    let told = ["100000000 pending entries", "keys loaded: 1"];
    fails_in_bounds(&Cluster::of_one(), "load strong input.gz", &file, &told);
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn a_logged_write_that_is_too_large_stops_the_load_or_is_left_out() {
    let cluster = Cluster::of_one();
    std::os::unix::fs::symlink("input.gz", cluster.dir.path().join("appendonly.aof")).expect("linked");
    let file = [
        gzip("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"),
        packed(
            format!("*3\r\n$3\r\nSET\r\n$4\r\nlong\r\n${}\r\n", 256 * MIB),
            "x",
            256,
            "\r\n",
        ),
        packed(
            format!("*{}\r\n$5\r\nRPUSH\r\n$4\r\nmany\r\n", 2 + MIB),
            "$0\r\n\r\n",
            1,
            "",
        ),
        gzip("*3\r\n$3\r\nSET\r\n$5\r\nsmall\r\n$1\r\nv\r\n"),
    ]
    .concat();
    let told = ["nothing was loaded", "SET long", "67108864 bytes or 1048576 words"];
    fails_in_bounds(&cluster, "load strong appendonly.aof", &file, &told);
    let told = ["left out: 2: ", "RPUSH many"];
    fails_in_bounds(&cluster, "load strong appendonly.aof --keep-going", &file, &told);
    assert_eq!(cluster[0].database(1).call("EXISTS small long many"), Reply::Integer(1));
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn a_row_of_countless_cells_is_refused_and_delimiters_in_quotes_do_not_count() {
    let cluster = Cluster::of_one();
    for (file, told) in [
        (packed("key,value\n", ",", 40, ""), "32768 cells"),
        (packed("{", r#""":0,"#, 1, r#""key":1}"#), "262144 members"),
        (gzip(packed("key,value\n", "x", 40, "")), "gzip -dc"),
    ] {
        fails_in_bounds(&cluster, "load strong input.gz", &file, &[told]);
    }
    let path = cluster.dir.path().join("quoted");
    fs::write(&path, packed("key,value\na,\"", ",", 1, "\"\nb,2\n")).expect("written");
    done(&torc(&cluster, &["load", "strong", path.to_str().expect("text")]));
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn a_row_that_escapes_would_inflate_is_refused_before_it_becomes_json() {
    let file = packed("id,text\n1,", "\x01", 31, "\n");
    let told = ["more than 8388608 bytes as JSON"];
    fails_in_bounds(&Cluster::of_one(), "load strong input.gz --key id", &file, &told);
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn an_import_parses_no_json_that_would_fill_its_memory() {
    let cluster = Cluster::of_one();
    let objects = packed(r#"{"buckets":["#, r#"{"":0},"#, 1, "0]}");
    fs::create_dir(cluster.dir.path().join("all")).expect("made");
    fs::write(cluster.dir.path().join("all/settings.json.gz"), &objects).expect("written");
    for (words, file, told) in [
        (
            "strong",
            packed(r#"{"values":["#, r#""","#, 10, r#"""]}"#),
            "262144 JSON values",
        ),
        (
            "strong",
            packed(r#"{"key":"k","sort":""#, "s", 1, r#""}"#),
            "16384 bytes",
        ),
        ("strong", packed(r#"{"line":""#, "\x7f", 30, r#""}"#), "printable"),
        ("ddb.Orders", objects.clone(), "410000 JSON objects"),
        ("ddb.Orders --table input.gz", objects, "4194304 bytes"),
    ] {
        fails_in_bounds(&cluster, &format!("import {words} input.gz"), &file, &[told]);
    }
    fails_in_bounds(&cluster, "import --all all", b"", &["131072 JSON objects"]);
}
