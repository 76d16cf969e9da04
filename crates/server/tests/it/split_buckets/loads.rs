//! `torc load` and `torc import` into a split bucket.

use super::{run, start};
use crate::harness::{Cluster, Reply, done, torc_with};

const ROWS: usize = 4_000;

/// The entries that the groups of `strong` have committed.
fn entries(cluster: &Cluster) -> u64 {
    let committed = |group: &serde_json::Value| group["copy"]["committed"].as_u64();
    cluster[0].groups().iter().filter_map(committed).sum()
}

/// Each of the eight batches is a transaction. In the file's order it would have two entries in each of the four
/// groups, and wait for the locks of all others.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn hashes_load_in_the_order_of_their_slots_and_an_export_of_them_comes_back_whole() {
    let cluster = start(1, 4, "");
    let rows = String::from_iter((0..ROWS).map(|number| format!("user:{number},{number}\n")));
    let before = entries(&cluster);
    let load = ["load", "strong", "-", "--key", "id", "--hash"];
    done(&torc_with(&cluster, 0, &load, format!("id,n\n{rows}").as_bytes()));
    let count = entries(&cluster) - before;
    assert!(count < 50, "{count} entries");
    run(
        &cluster,
        "bucket create copy --mode consistent --groups 4 --pipeline-order key",
    );
    assert!(run(&cluster, "bucket show copy").contains("pipeline_order   key"));
    let export = run(&cluster, "export strong");
    done(&torc_with(&cluster, 0, &["import", "copy"], export.as_bytes()));
    let mut redis = cluster[0].resp();
    assert_eq!(redis.call("TORC.USE copy"), Reply::ok());
    assert_eq!(redis.call("DBSIZE"), Reply::Integer(ROWS as i64));
    assert_eq!(redis.call("HGET user:3999 n").text(), "3999");
}
