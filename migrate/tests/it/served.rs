//! Converted nodes start with their old settings, and answer as the old release did.

use std::collections::BTreeSet;

use torc_core::base::id::BucketId;
use torc_core::cluster::ring::{Ring, placement_hash};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{CachedRecords, ReplicaState};

use crate::fixture::{Fixture, run};
use crate::node::{Process, until};

fn five_converted() -> Fixture {
    let fixture = Fixture::unpack("five");
    for node in 1..=5 {
        fixture.migrate(&format!("--config n{node}.toml")).expect("converted");
    }
    fixture
}

/// A put with the context of the first sibling replaces that one alone.
fn assert_old_context_counts(fixture: &Fixture) {
    let client = fixture.client(1);
    let path = "/v1/kv/default/siblings";
    client.write("PUT", path, &[("torc-context", &fixture.expected.context)], "third");
    let body = client.get(path).body;
    let siblings = body["siblings"].as_array().expect("siblings").iter();
    let values: BTreeSet<&str> = siblings.filter_map(|sibling| sibling["value"].as_str()).collect();
    assert_eq!(
        values,
        ["c2Vjb25k", "dGhpcmQ="].into(),
        "`second` and `third` in base64"
    );
}

#[test]
fn a_killed_node_with_tables_answers_as_before() {
    let fixture = Fixture::unpack("node");
    let engine = fixture.files("n1/engine");
    for folder in ["keyspaces/1/tables", "keyspaces/1/blobs", "keyspaces/2/tables"] {
        assert!(
            engine.keys().any(|file| file.parent() == Some(folder.as_ref())),
            "{folder} is empty"
        );
    }
    let refusal = run(&mut fixture.torc("serve --config n1.toml")).expect_err("format 1");
    assert!(refusal.contains("`torc-migrate --config n1.toml`"), "{refusal}");
    assert_eq!(fixture.follow(&refusal), 1);
    assert_eq!(fixture.files("n1/format-1/engine"), engine);
    let _node = fixture.serve(&[1]);
    fixture.assert_all_answers(1);
    assert_old_context_counts(&fixture);
    assert_eq!(fixture.client(1).redis("locks", &["INCR n".to_owned()]), ["1"]);
}

#[test]
fn a_node_without_a_file_needs_only_its_directory() {
    let fixture = Fixture::unpack("plain");
    let refusal = run(&mut fixture.plain(fixture.torc("serve"))).expect_err("format 1");
    assert!(refusal.contains("`torc-migrate --dir 'my data'`"), "{refusal}");
    assert_eq!(fixture.follow(&refusal), 1);
    let _node = fixture.serve_plain();
    fixture.assert_all_answers(1);
}

#[test]
fn five_nodes_derive_one_cluster_and_keep_hints_request_ids_and_promises() {
    let fixture = five_converted();
    let mut clusters = Vec::new();
    let mut hinted_heads = 0;
    let mut paid = 0;
    let mut promises = 0;
    for node in 1..=5 {
        let (mut store, boot) = fixture.open(node);
        let (own, cluster) = torc_core::metadata::known(&boot).expect("a cluster");
        assert_eq!(cluster.named(&format!("n{node}")), Some(own));
        assert_eq!(boot.marker.is_none(), node == 2, "only n2 was killed");
        assert!(boot.replica_states.iter().all(|held| held.1 == ReplicaState::Complete));

        let ring = Ring::of(cluster.clone().into());
        let away = cluster.named("n5").expect("a member");
        assert_eq!(
            boot.hints.len(),
            fixture.expected.hints.get(&node).copied().unwrap_or(0)
        );
        for hint in &boot.hints {
            let place = ring.partitions().place_of(&hint.key);
            assert!(hint.replica == away && ring.is_replica(away, place), "{hint:?}");
            assert!(ring.part(place).expect("placed").names(own), "{hint:?}");
            hinted_heads += usize::from(hint.key == ring.partitions().head(place));
        }

        let key = RecordKey::new(BucketId(1), placement_hash("default", b"paid"), b"paid", b"");
        let mut marks = None;
        until("the record is at hand", || {
            let found = store.at_hand(&key, torc_core::model::bucket::StorageClass::Disk);
            marks = found.map(|record| record.map(|record| record.marks().as_slice().to_vec()));
            marks.is_some()
        });
        paid += marks
            .flatten()
            .into_iter()
            .flatten()
            .filter(|mark| mark.id.as_str() == "pay-42")
            .count();
        promises += boot.generations.iter().filter(|entry| entry.2.collected > 0).count();
        clusters.push(cluster);
    }
    assert!(clusters.iter().all(|cluster| *cluster == clusters[0]));
    assert!(hinted_heads > 0 && promises > 0, "{hinted_heads} {promises}");
    assert_eq!(paid, 3);
}

#[test]
fn five_nodes_find_every_record_and_what_one_has_missed_stays_gone() {
    let fixture = five_converted();
    let mut nodes = fixture.serve(&[1, 2, 3, 4, 5]);
    // The bucket `flushed` reads one copy, which may be that of n5.
    let is_of_one_copy = |question: &str| question.starts_with("flushed");
    assert_eq!(fixture.differences(5, |question| !is_of_one_copy(question)), [""; 0]);
    for node in 1..=5 {
        fixture
            .client(node)
            .operate("POST", "/v1/admin/anti_entropy", r#"{"run_now":true}"#);
    }
    for node in 1..=5 {
        until("the copies are compared", || {
            let status = fixture.client(node).get("/v1/status").body;
            status["anti_entropy"]["run_going"] == false && status["hints"]["pending"] == 0
        });
    }
    fixture.assert_all_answers(1);
    assert_old_context_counts(&fixture);
    // Of each partition of n5, at most one other copy is left.
    nodes.drain(..2).for_each(drop);
    until("n5 answers from what it holds", || {
        fixture.differences(5, is_of_one_copy).is_empty()
    });
}

#[test]
fn the_cluster_decides_without_its_first_node_which_then_comes_without_its_data() {
    let fixture = five_converted();
    // It was killed, and is not ready before it has compared its buffered bucket with n1.
    let _second = Process::start(&mut fixture.torc("serve --config n2.toml"));
    let _others = fixture.serve(&[3, 4, 5]);
    until("a bucket is created", || {
        let json = [("content-type", "application/json")];
        fixture.client(3).http("PUT", "/v1/buckets/later", &json, "{}").status < 300
    });
    fixture.migrate("--config n1.toml --back").expect("gone back");
    let mut first = Process::start(&mut fixture.torc("serve --config n1.toml --rebuild=always"));
    first.ready(fixture.client(1));
    assert_eq!(
        fixture.differences(1, |question| question.starts_with("/v1/kv/default")),
        [""; 0]
    );
}

#[test]
fn torc_dev_names_the_commands_and_then_runs_the_old_cluster() {
    let fixture = Fixture::unpack("dev");
    let before = fixture.files(".");
    let words = format!("dev --dir dev --base-port {}", fixture.base_port);
    let refusal = run(&mut fixture.torc(&words)).expect_err("format 1");
    assert_eq!(fixture.files("."), before);
    assert_eq!(fixture.follow(&refusal), 3, "{refusal}");
    let mut dev = Process::start(&mut fixture.torc(&words));
    (1..=3).for_each(|node| dev.ready(fixture.client(node)));
    fixture.assert_all_answers(2);
    assert_old_context_counts(&fixture);
    dev.stop();
    let file = std::fs::read_to_string(fixture.at("dev/n1/torc.toml")).expect("there");
    assert!(
        !file.contains("join") && !file.contains("secret"),
        "0.1.0 would refuse it: {file}"
    );
}
