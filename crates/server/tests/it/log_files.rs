//! The log can be moved away while the node runs, as logrotate does, its disk can be full, and its reader can stall.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

use rustix::fs::OFlags;
use rustix::process::Signal;

use crate::harness::{Cluster, eventually, make_fifo};

/// SIGHUP ended the node, and uncleanly.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_hangup_opens_the_log_anew_and_ends_nothing() {
    for target in ["file", "stderr"] {
        let cluster = Cluster::of(1, &format!("log = \"{target}\""));
        let log = cluster[0].dir.join("log");
        let moved = cluster[0].dir.join("log.1");
        if target == "file" {
            std::fs::rename(&log, &moved).expect("a log");
        }
        cluster[0].signal(Signal::HUP);
        eventually("the log goes on", Duration::from_secs(10), || {
            let text = std::fs::read_to_string(&log).unwrap_or_default() + &cluster[0].log();
            text.contains("the log is opened anew") || text.contains("asked to open the log anew")
        });
        cluster[0].ask("PUT", "/v1/kv/default/k", &[], b"v").expect(204);
    }
}

/// A line that found no space ended the node.
#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_log_without_space_ends_nothing() {
    for target in ["file", "stderr"] {
        let mut cluster = Cluster::of(1, &format!("log = \"{target}\""));
        let node = &mut cluster[0];
        node.stop();
        for log in [node.dir.join("log"), node.config.with_extension("log")] {
            let _ = std::fs::remove_file(&log);
            std::os::unix::fs::symlink("/dev/full", log).expect("linked");
        }
        node.start();
        node.await_ready();
        node.ask("PUT", "/v1/kv/default/k", &[], b"v").expect(204);
        node.stop();
    }
}

/// The node stood still at its next line.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_reader_of_the_log_that_stalls_keeps_the_node_neither_from_serving_nor_from_stopping() {
    let mut cluster = Cluster::of_one();
    let node = &mut cluster[0];
    node.stop();
    let log = node.config.with_extension("log");
    std::fs::remove_file(&log).expect("a log");
    make_fifo(&log);
    let mut options = File::options();
    options
        .read(true)
        .write(true)
        .custom_flags(OFlags::NONBLOCK.bits() as i32);
    let mut pipe = options.open(&log).expect("both ends");
    while pipe.write(b"x").is_ok() {}
    node.start();
    // Whoever reads the log from here on must not wait for the pipe.
    std::fs::remove_file(&log).expect("a pipe");
    node.await_ready();
    node.ask("PUT", "/v1/buckets/logged", &[], b"{}").expect(201);
    node.ask("PUT", "/v1/kv/logged/k", &[], b"v").expect(204);
    node.stop();
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn text_from_outside_stays_within_its_line_of_the_log() {
    let mut cluster = Cluster::of_one();
    let node = &mut cluster[0];
    node.stop();
    let dir = node.dir.with_file_name("a\x1b[31m\nsecond line");
    node.start_with(&["--dir", dir.to_str().expect("text")]);
    node.await_ready();
    node.stop();
    let log = node.log();
    assert!(log.contains("a\\u{1b}[31m\\nsecond line"), "{log}");
    assert!(!log.contains('\x1b') && !log.contains("\nsecond line"), "{log}");
}
