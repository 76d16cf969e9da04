//! Findings about the groups of split buckets.

use serde_json::json;
use torc_frontends::findings::table;

use super::{WAIT, come, come_while, small};
use crate::harness::{Cluster, Settings, eventually, torc, torc_with};
use crate::split_buckets::rescue::voters;

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_split_that_no_other_nodes_can_take_is_blocked() {
    let mut cluster = Cluster::start(&small(3));
    cluster.split_strong(1);
    cluster[2].kill();
    eventually("the split is ordered", WAIT, || {
        torc(&cluster, &["bucket", "set", "strong", "--groups", "2"])
            .status
            .success()
    });
    let seen = come(&cluster[0], &[&table::SPLIT_BLOCKED]);
    assert!(
        seen.cause(0)
            .starts_with("bucket 'strong' (slots 8192-16383) can't be split off without ")
    );
    assert!(seen.cause(0).ends_with("n3"), "{}", seen.cause(0));
    cluster[2].start();
    seen.go(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_tag_that_outgrows_its_group_is_named_by_its_slot() {
    let cluster = Cluster::start(&Settings {
        top: "partitions = 16\ngroup_bytes_max = \"1MiB\"",
        ..small(1)
    });
    cluster.split_strong(1);
    let mut redis = cluster[0].database(1);
    for key in 0..15 {
        redis.insist(&[b"SET", format!("{{a}}{key}").as_bytes(), &vec![b'v'; 80_000]]);
    }
    let seen = come(&cluster[0], &[&table::SLOT_TOO_LARGE]);
    assert!(seen.cause(0).contains("most of it in slot 15495,"), "{}", seen.cause(0));
    assert_eq!(
        seen.findings[0]["subject"],
        json!({ "bucket": "strong", "first_slot": "0" })
    );
    redis.insist(&[b"DEL", b"{a}0", b"{a}1", b"{a}2", b"{a}3"]);
    seen.go(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_cache_that_is_too_uneven_to_split_says_so_until_its_size_is_taken_away() {
    let cluster = Cluster::start(&Settings {
        top: "partitions = 16\ngroup_bytes_max = \"1MiB\"",
        ..small(1)
    });
    cluster.split_strong(1);
    let set_size = |size| {
        eventually("the size is set", WAIT, || {
            let output = torc(&cluster, &["bucket", "set", "strong", "--bytes-max", size]);
            output.status.success()
        });
    };
    set_size("1GiB");
    // The tags have the slots 3300 and 7365. Below the latter lie 45% of the slots, and 75% of the bytes.
    let keys = Vec::from_iter((0..16).map(|key| format!("{{{}}}{key}", if key < 12 { 'b' } else { 'c' })));
    let value = vec![b'v'; 80_000];
    let mut words = vec![&b"MSET"[..]];
    words.extend(keys.iter().flat_map(|key| [key.as_bytes(), &value[..]]));
    cluster[0].database(1).insist(&words);
    let seen = come(&cluster[0], &[&table::SPLIT_BLOCKED]);
    assert!(seen.cause(0).contains("its keys lie so unevenly"), "{}", seen.cause(0));
    set_size("0");
    cluster.await_groups(|count| count > 1);
    seen.go(&cluster[0]);
}

/// Seven nodes: the two groups share none, and the cluster group keeps its majority throughout.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_rescued_group_waits_for_one_that_is_down() {
    let mut cluster = Cluster::start(&small(7));
    cluster.split_strong(2);
    let mut lower = Vec::new();
    let mut upper = Vec::new();
    eventually("both groups have their voters", WAIT, || {
        let groups = cluster[0].groups();
        [lower, upper] = [0, 1].map(|at| groups.get(at).map(voters).unwrap_or_default());
        lower.len() == 3 && upper.len() == 3 && lower.iter().all(|at| !upper.contains(at))
    });
    cluster[upper[0]].database(1).insist(&[b"MSET", b"a", b"1", b"b", b"2"]);
    let run = |cluster: &Cluster, words: &[&str]| torc_with(cluster, upper[0], words, b"");
    let lost = [1, 2].map(|at| cluster[upper[at]].name.clone());
    upper[1..].iter().for_each(|at| cluster[*at].kill());
    eventually("the cluster group has five new voters", WAIT, || {
        run(&cluster, &["cluster", "remove", &lost[0], &lost[1], "--yes"]);
        let voters = cluster[upper[0]].json("/v1/status")["group"]["voters"].take();
        (voters.as_array()).is_some_and(|all| all.len() == 5 && lost.iter().all(|name| !all.contains(&json!(name))))
    });

    lower[1..].iter().for_each(|at| cluster[*at].kill());
    let rescue = || drop(run(&cluster, &["cluster", "rescue", "--yes"]));
    let seen = come_while(&cluster[upper[0]], &[&table::GROUP_UNRECONCILED], rescue);
    assert!(seen.cause(0).contains("(slots 8192-16383) serves no client"));
    lower[1..].iter().for_each(|at| cluster[*at].start());
    seen.go(&cluster[upper[0]]);
}
