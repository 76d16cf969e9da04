//! Full disks, pretended and real: one of three costs nothing, all of them refuse writes by name and still delete.

use std::time::Duration;

use crate::harness::{Cluster, Settings, SmallDisk, done, eventually, torc};

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn one_full_disk_of_three_costs_no_write_and_three_refuse_by_name_but_delete() {
    let cluster = Cluster::of_three();
    let first = cluster[0].ask("PUT", "/v1/kv/default/k?w=3", &[], b"v").expect(204);
    let is_full = |node: usize| cluster[node].json("/v1/status")["store"]["full"] == true;
    let fill = |node: usize| {
        cluster[node].faults(r#"{"free_bytes":0}"#);
        eventually("the node knows that its disk is full", Duration::from_secs(15), || {
            is_full(node)
        });
    };
    fill(0);
    // The full node takes the request and gives it to a replica that has disk space.
    cluster[0].ask("PUT", "/v1/kv/default/one?w=2", &[], b"v").expect(204);
    assert_eq!(cluster[1].get("/v1/kv/default/one").expect(200).text(), "v");

    fill(1);
    fill(2);
    // It said `settled`, and no more.
    let told = done(&torc(&cluster, &["cluster", "status"]));
    assert!(told.contains("FULL n1, n2, n3"), "{told}");
    let refused = cluster[1]
        .ask("PUT", "/v1/kv/default/none", &[], b"v")
        .expect(507)
        .json();
    assert_eq!(
        (&refused["error"], &refused["outcome"]),
        (&"disk_full".into(), &"not_applied".into()),
        "{refused}"
    );
    assert_eq!(cluster[2].get("/v1/kv/default/k").expect(200).text(), "v");
    let seen = [("torc-context", first.context())];
    cluster[1].ask("DELETE", "/v1/kv/default/k", &seen, b"").expect(204);
    cluster[2].get("/v1/kv/default/k").expect(404);

    cluster.nodes.iter().for_each(|node| node.faults("{}"));
    eventually("writes are taken again", Duration::from_secs(15), || {
        cluster[1].ask("PUT", "/v1/kv/default/none", &[], b"v").status == 204
    });
}

/// A real file system, filled by real writes: what was acknowledged is there before, during and after. With the
/// settings of a configuration that says nothing, the store once failed on all nodes before any of them refused a
/// write.
#[test]
#[ignore = "needs root, and an optimised build: cargo xtask ci optimised-tests"]
fn a_small_disk_that_is_full_refuses_writes_and_takes_them_again_and_loses_nothing() {
    let Some(disk) = SmallDisk::mount(1_024) else { return };
    println!("on {}", disk.kind);
    let cluster = Cluster::start(&Settings {
        top: "memory_max = \"1GiB\" # the default",
        below: &disk.path,
        ..Settings::default()
    });
    let value = vec![b'v'; 64 << 10];
    let put = |key: &str| {
        cluster[0]
            .ask("PUT", &format!("/v1/kv/default/{key}"), &[], &value)
            .status
    };
    let context = cluster[0].ask("PUT", "/v1/kv/default/gone", &[], &value).expect(204);
    // The third node misses some, which it must be given on a full disk.
    cluster[0].faults(r#"{"cut":["n3"]}"#);
    cluster[1].faults(r#"{"cut":["n3"]}"#);
    let missed: Vec<String> = (0..5).map(|at| format!("missed{at}")).collect();
    for key in &missed {
        assert_eq!(put(key), 204);
    }
    // What a node's log holds that is in no table yet counts, and the third one has less of it.
    let watermarks = || {
        let of_node = |node: usize| cluster[node].json("/v1/status")["store"]["free_bytes_min"].as_u64();
        [0, 1, 2].map(|node| of_node(node).expect("bytes"))
    };
    let filler = disk.fill_but(watermarks().into_iter().max().expect("three") + (24 << 20));
    let mut kept = missed.clone();
    let refused = (0..2_000).map(|at| format!("k{at}")).find_map(|key| match put(&key) {
        204 => {
            kept.push(key);
            None
        }
        status => Some(status),
    });
    println!("{} writes of 64 KiB were taken", kept.len() - missed.len());
    // Full nodes get back what their logs take, which must not be enough.
    disk.fill_but(watermarks().into_iter().min().expect("three") - (128 << 20));
    // Each node looks for itself: the first to know gives its writes to others until they know too.
    eventually(
        "all nodes know that their disk is full",
        Duration::from_secs(10),
        || (0..3).all(|node| cluster[node].json("/v1/status")["store"]["full"] == true),
    );
    assert!(refused.is_some(), "{} MiB free", disk.free_bytes() >> 20);
    // Until the third node is known to be silent, it may be asked whether it takes the write.
    let mut never = String::new();
    let mut attempt = 0;
    eventually("a write is refused", Duration::from_secs(30), || {
        attempt += 1;
        never = format!("/v1/kv/default/none{attempt}");
        let answer = cluster[1].ask("PUT", &never, &[], b"v");
        let is_refused = answer.status == 507;
        let outcome = if is_refused { "not_applied" } else { "unknown" };
        assert_eq!(answer.json()["outcome"], outcome, "{}", answer.text());
        is_refused
    });

    let seen = [("torc-context", context.context())];
    cluster[1].ask("DELETE", "/v1/kv/default/gone", &seen, b"").expect(204);
    cluster.nodes[..2].iter().for_each(|node| node.faults("{}"));
    cluster[0].admin("anti_entropy", r#"{"run_now":true}"#);
    eventually(
        "the third node is given what it missed",
        Duration::from_secs(60),
        || {
            let is_everywhere = |key: &String| {
                let shown = cluster[1].json(&format!("/v1/inspect/default/{key}"));
                let replicas = shown["homes"].as_array().expect("homes");
                replicas.len() == 3 && replicas.iter().all(|replica| replica["state"] == "record")
            };
            missed.iter().all(is_everywhere)
        },
    );
    let is_there = |key: &String| {
        let answer = cluster[2].get(&format!("/v1/kv/default/{key}?r=2")).expect(200);
        assert_eq!(answer.body, value, "{key}");
    };
    kept.iter().for_each(is_there);

    std::fs::remove_file(&filler).expect("the filler");
    eventually(
        "writes are taken again, and no node needs a restart",
        Duration::from_secs(15),
        || put("after") == 204 && cluster.nodes.iter().all(|node| node.get("/readyz").status == 200),
    );
    kept.iter().for_each(is_there);
    cluster[2].get("/v1/kv/default/gone").expect(404);
    let never = cluster[2].get(&never).expect(404);
    assert!(never.header("torc-context").is_none(), "what was refused was written");
}

/// Each start needs a new segment of the log, and none is flushed meanwhile.
#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn a_node_starts_again_and_again_on_a_disk_that_another_program_keeps_full() {
    let Some(disk) = SmallDisk::mount(1_024) else { return };
    let mut cluster = Cluster::start(&Settings {
        nodes: 1,
        below: &disk.path,
        ..Settings::default()
    });
    let keys = ["/v1/kv/default/k", "/v1/kv/strong/k"];
    for key in keys {
        cluster[0].ask("PUT", key, &[], b"v").expect(204);
    }
    let filler = std::fs::File::create(disk.path.join("filler")).expect("writable");
    for _ in 0..8 {
        cluster.kill_all();
        for bytes in [16 << 20, 4 << 10] {
            let end = || filler.metadata().expect("open").len();
            while rustix::fs::fallocate(&filler, rustix::fs::FallocateFlags::empty(), end(), bytes).is_ok() {}
        }
        cluster.start_all();
        for key in keys {
            eventually(key, Duration::from_secs(30), || cluster[0].get(key).body == b"v");
        }
    }
}
