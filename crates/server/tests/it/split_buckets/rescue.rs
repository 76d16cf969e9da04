//! Rescues of split buckets.

use serde_json::Value;

use super::*;
use crate::harness::torc_with;

const KEYS: i64 = 1_000;

/// The positions of a group's voters in the cluster.
pub fn voters(group: &Value) -> Vec<usize> {
    let names = group["voters"].as_array().into_iter().flatten();
    let number = |name: &Value| name.as_str()?.strip_prefix('n')?.parse::<usize>().ok();
    names.filter_map(|name| Some(number(name)? - 1)).collect()
}

fn write_keys(redis: &mut Resp) {
    for first in (0..KEYS).step_by(100) {
        let pairs = String::from_iter((first..first + 100).map(|key| format!(" k{key} {}", "v".repeat(2_000))));
        redis.insist(&Vec::from_iter(format!("MSET{pairs}").split(' ').map(str::as_bytes)));
    }
}

/// Removes the two lost nodes, and answers what the command has said.
fn rescue_upper_group(cluster: &Cluster, asked: usize, lost: &[usize]) -> String {
    let lost = [0, 1].map(|at| cluster[lost[at]].name.clone());
    let mut said = String::new();
    let mut redis = cluster[asked].database(1);
    eventually("the upper group is rescued", 2 * SOON, || {
        torc_with(cluster, asked, &["cluster", "remove", &lost[0], &lost[1], "--yes"], b"");
        let rescue = torc_with(cluster, asked, &["cluster", "rescue", "--yes"], b"");
        said += &String::from_utf8_lossy(&rescue.stdout);
        said.contains("Slots 8192-16383 of bucket 'strong'") && matches!(redis.call("DBSIZE"), Reply::Integer(_))
    });
    said
}

/// The survivor is cut off as soon as the new group is founded. If it has all keys by then, they must be there too.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn keys_from_before_a_split_outlast_all_replicas_that_have_got_them() {
    let mut cluster = start(5, 1, "");
    write_keys(&mut cluster[0].database(1));
    let mut old = Vec::new();
    eventually("the old group has its voters", SOON, || {
        old = voters(&cluster[0].groups()[0]);
        old.len() == 3
    });
    run(&cluster, "cluster wait --timeout 60");

    // Slow links leave time for the cut.
    cluster
        .nodes
        .iter()
        .for_each(|node| node.faults(r#"{"delay_ms": [60, 60]}"#));
    eventually("the split is ordered", SOON, || {
        torc(&cluster, &["bucket", "set", "strong", "--groups", "2"])
            .status
            .success()
    });
    let mut new = Vec::new();
    eventually("the new group is founded", SOON, || {
        new = cluster[old[0]].groups().get(1).map(voters).unwrap_or_default();
        new.len() == 3
    });
    let survivor = *new.iter().find(|at| !old.contains(at)).expect("a node without slots");
    let others = Vec::from_iter((0..5).filter(|at| *at != survivor));
    let names = Vec::from_iter(others.iter().map(|at| &cluster[*at].name));
    cluster[survivor].faults(&format!(r#"{{"cut": {names:?}}}"#));
    others.iter().for_each(|at| cluster[*at].faults("{}"));
    let asked = *old.iter().find(|at| !new.contains(at)).expect("a node that stays");
    eventually("the split is over", SOON, || {
        cluster[asked].groups()[0]["slots"] == "0-8191"
    });
    // A parent that does not wait for the survivor has deleted its copy by then.
    std::thread::sleep(Duration::from_secs(2));

    new.retain(|at| *at != survivor);
    new.iter().for_each(|at| cluster[*at].kill());
    cluster[survivor].faults("{}");
    let said = rescue_upper_group(&cluster, asked, &new);
    let mut redis = cluster[asked].database(1);
    let mut keys = Reply::ok();
    eventually("all groups serve", SOON, || {
        keys = redis.call("DBSIZE");
        matches!(keys, Reply::Integer(_))
    });
    assert_eq!(keys, Reply::Integer(KEYS), "{said}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_rescued_group_gets_the_changes_of_libraries_that_it_has_lost() {
    let mut cluster = start(5, 2, "");
    run(&cluster, "cluster wait --timeout 60");
    let mut lower = Vec::new();
    let mut upper = Vec::new();
    eventually("both groups have their voters", SOON, || {
        let groups = cluster[0].groups();
        [lower, upper] = [0, 1].map(|at| groups.get(at).map(voters).unwrap_or_default());
        lower.len() == 3 && upper.len() == 3
    });
    // The lower group keeps its majority, and so every change.
    let survivor = upper
        .iter()
        .position(|at| lower.contains(at))
        .expect("five nodes have six replicas");
    let survivor = upper.remove(survivor);
    assert!(upper.iter().all(|at| !lower.contains(at)), "the groups share one node");
    let asked = *lower
        .iter()
        .find(|at| **at != survivor && !upper.contains(at))
        .expect("a node that stays");
    let mut redis = cluster[asked].database(1);
    let load = |redis: &mut Resp, name: &str| {
        let text = format!("#!lua name={name}\nredis.register_function('{name}', function() return 1 end)");
        redis.insist(&[b"FUNCTION", b"LOAD", b"REPLACE", text.as_bytes()]);
    };
    load(&mut redis, "old");

    let others = (0..5).filter(|at| *at != survivor);
    let names = Vec::from_iter(others.map(|at| &cluster[at].name));
    cluster[survivor].faults(&format!(r#"{{"cut": {names:?}}}"#));
    redis.insist(&[b"FUNCTION", b"FLUSH"]);
    load(&mut redis, "new");
    upper.iter().for_each(|at| cluster[*at].kill());
    cluster[survivor].faults("{}");
    rescue_upper_group(&cluster, asked, &upper);

    // Key `b` is in the lower group, and `a` in the upper one.
    for call in ["new 1 b", "new 1 a", "old 1 b", "old 1 a"] {
        let mut is_found = false;
        eventually("the group answers", SOON, || {
            let reply = redis.call(&format!("FCALL {call}"));
            is_found = reply == Reply::Integer(1);
            is_found || format!("{reply:?}").contains("Function not found")
        });
        assert_eq!(is_found, call.starts_with("new"), "{call}");
    }
}
