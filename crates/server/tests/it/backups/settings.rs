//! The settings that a restore brings back, and those that it fits to a smaller cluster.

use super::*;

fn tables_bucket(cluster: &Cluster) -> Value {
    let bucket = cluster[0].json("/v1/buckets")["pool"].take();
    json!([bucket["n_wanted"], bucket["groups"]])
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_tables_get_their_copies_and_groups_unless_that_would_harm_other_tables() {
    let target = Target::new();
    let old = target.cluster(1, "");
    run(&old, "bucket set ddb. --n 2 --groups 4");
    run(&old, "cluster wait --timeout 60");
    create_orders(&old[0]);
    put_order(&old[0], "a");
    let id = back_up(&old);
    drop(old);

    let unused = target.cluster(1, "");
    run(&unused, &format!("restore {id} --all --replace --yes"));
    assert_eq!(
        (tables_bucket(&unused), orders(&unused[0], "Orders")),
        (json!([2, 4]), vec!["a".into()])
    );
    drop(unused);

    let used = target.cluster(1, "");
    create_orders(&used[0]);
    let own = tables_bucket(&used);
    let told = done(&torc(
        &used,
        &format!("restore {id} --bucket ddb.Orders --as ddb.One --yes"),
    ));
    assert_has(&told, "The tables will have n=3, not n=2");
    assert_eq!(tables_bucket(&used), own);
    run(&used, &format!("restore {id} --bucket ddb. --replace --yes"));
    assert_eq!(
        (tables_bucket(&used), orders(&used[0], "Orders")),
        (json!([2, 4]), vec!["a".into()])
    );
    run(&used, "cluster wait --timeout 60");
    run(&used, &format!("restore {id} --bucket ddb. --replace --n 1 --yes"));
    assert_eq!(tables_bucket(&used), json!([1, 4]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_bucket_keeps_its_settings_and_its_quorums_fit_fewer_copies() {
    let target = Target::new();
    let old = target.cluster(3, "");
    let buckets = [
        (
            "counted",
            r#"{"r":2,"w":3,"siblings_max":5,"durability":"buffered","ttl":900}"#,
        ),
        (
            "sized",
            r#"{"mode":"consistent","n":2,"bytes_max":9000000,"eviction":"allkeys-lru","pipeline_order":"key"}"#,
        ),
    ];
    for (name, settings) in buckets {
        old.make_bucket(name, settings);
        let path = format!("/v1/kv/{name}/k");
        old[0].ask("PUT", &path, &[], &[b'v'; 500]).expect(204);
        run(&old, &format!("bucket set {name} --value-bytes-max 100"));
    }
    let shown = |cluster: &Cluster, name: &str| {
        let mut bucket = cluster[0].json(&format!("/v1/buckets/{name}"));
        // These depend on the nodes.
        bucket
            .as_object_mut()
            .expect("a bucket")
            .retain(|field, _| field != "n");
        bucket
    };
    let [mut counted, sized] = buckets.map(|(name, _)| shown(&old, name));
    // The copies must not be read-only.
    for (name, _) in buckets {
        run(&old, &format!("bucket set {name} --read-only yes"));
    }
    let id = back_up(&old);
    drop(old);

    let new = target.cluster(1, "");
    let swapped = new[0].database(1).call("SWAPDB 1 3");
    assert_eq!(swapped, Reply::ok());
    let told = done(&torc(&new, &format!("restore {id} --all --replace --yes")));
    assert_has(&told, "'counted' gets w=all instead of 3");
    counted["r"] = "quorum".into();
    counted["w"] = "all".into();
    assert_eq!(buckets.map(|(name, _)| shown(&new, name)), [counted, sized]);
    for (name, _) in buckets {
        assert_eq!(new[0].get(&format!("/v1/kv/{name}/k")).expect(200).body.len(), 500);
        new[0].ask("PUT", &format!("/v1/kv/{name}/new"), &[], b"v").expect(204);
    }
    let databases = new[0].json("/v1/cluster")["databases"].take();
    assert_eq!([&databases["1"], &databases["3"]], ["strong", "db.3"]);
}
