//! A node's directory of format 9, with long values in value files and long strings in chunks, and the way there from
//! format 8.

use std::time::Duration;

use super::fixtures::unpack_into;
use super::format_8::one_node;
use crate::harness::{Cluster, Reply, eventually};

const VALUES: usize = 12;

fn long_value(number: usize, version: usize) -> Vec<u8> {
    let words = (0..750 + 60 * number).map(|at| format!("{} ", (at * at + number) * 7_919 % 100_003 * version));
    words.collect::<String>().into_bytes()
}

/// Writes to an available bucket and to a consistent one.
fn write(cluster: &Cluster, numbers: impl Iterator<Item = usize> + Clone, version: usize) {
    for mut redis in [0, 1].map(|database| cluster[0].database(database)) {
        for number in numbers.clone() {
            redis.insist(&[b"SET", number.to_string().as_bytes(), &long_value(number, version)]);
        }
    }
}

/// A start flushes the log.
fn flush(cluster: &mut Cluster) {
    cluster.stop_all();
    cluster.start_all();
    eventually("the log is flushed", Duration::from_secs(30), || {
        metric(cluster, "torc_store_flushes_total") > 0.0
    });
}

/// Leaves live and dead long values in files, and a string that has been changed in part.
fn fill(cluster: &mut Cluster) {
    write(cluster, 0..VALUES, 1);
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"SETRANGE", b"parts", b"30000", b"end"]);
    redis.insist(&[b"SETRANGE", b"parts", b"3998", b"across"]);
    flush(cluster);
    write(cluster, (0..VALUES).step_by(10), 2);
    flush(cluster);
}

fn check(cluster: &Cluster) {
    for mut redis in [0, 1].map(|database| cluster[0].database(database)) {
        for number in 0..VALUES {
            let expected = long_value(number, if number % 10 == 0 { 2 } else { 1 });
            assert!(
                redis.call(&format!("GET {number}")) == Reply::bulk(expected),
                "{number}"
            );
        }
    }
    let parts = [&[0; 3_998][..], b"across", &[0; 25_996], b"end"].concat();
    assert!(cluster[0].database(1).call("GET parts") == Reply::bulk(parts));
}

fn metric(cluster: &Cluster, name: &str) -> f64 {
    cluster[0].get("/metrics").expect(200).metric(name)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_directory_of_format_9_opens_whole_and_goes_on() {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), "0.5.0", "node", &[]);
    assert_eq!(
        torc_store::format_of(&cluster[0].dir),
        Some(torc_store::FORMAT),
        "the store writes a format that has no fixture: see releases/README.md"
    );
    cluster.start_all();
    assert!(metric(&cluster, "torc_store_values_bytes") > 0.0);
    check(&cluster);
    fill(&mut cluster);
    check(&cluster);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_blob_files_of_format_8_are_converted() {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), "0.5.0", "held", &[]);
    assert_eq!(torc_store::format_of(&cluster[0].dir), Some(8));
    cluster.start_all();
    eventually("all is converted", Duration::from_secs(60), || {
        check(&cluster);
        metric(&cluster, "torc_store_unconverted_bytes") == 0.0 && metric(&cluster, "torc_store_values_bytes") > 0.0
    });
    assert_eq!(torc_store::format_of(&cluster[0].dir), Some(9));
    cluster.stop_all();
    cluster.start_all();
    check(&cluster);
}
