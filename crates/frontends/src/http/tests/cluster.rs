//! Tests of administrative requests about buckets and members, from the HTTP request to the decision of the cluster
//! group, the Raft group that keeps the cluster's state.

use serde_json::{Value, json};
use torc_core::base::features::{ALL, PREVIOUS};
use torc_core::base::id::{BucketId, GroupId, NodeId};
use torc_core::base::limits::BUCKETS_MAX;
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{ChangeRequest, Cluster, Command, LivenessView, Member, UPGRADE_MARKER};
use torc_core::gossip::member::Usage;
use torc_core::model::bucket::Bucket;
use torc_core::raft::MemberId;

use crate::http::admin::cluster::Order;
use crate::http::api::{BucketView, PlanView, RescueView};
use crate::http::reply::HttpReply;
use crate::http::reply::problem::Problem;
use crate::http::route::{NodeRequest, Route};
use crate::http::tests::documents::held;
use crate::http::tests::hold::hold;
use crate::http::tests::server::{Server, error, message};

fn four_nodes() -> Cluster {
    let members = ["n1", "n2", "n3", "n4"].map(Member::named);
    Cluster::found(7, 16, members.into(), Bucket::initial())
}

/// One node with these features.
fn having(features: u64) -> Cluster {
    let member = Member {
        features,
        ..Member::named("n1")
    };
    Cluster::found(7, 16, vec![member], Bucket::initial())
}

fn order(method: &str, target: &str, body: &Value) -> Result<Order, HttpReply> {
    let method = method.parse().expect("a method");
    match Server::new().route(&method, target, &[], body.to_string().as_bytes()) {
        Route::Node(NodeRequest::Order(order)) => Ok(*order),
        Route::Answer(reply) => Err(reply),
        route => panic!("{route:?}"),
    }
}

fn put(cluster: &mut Cluster, name: &str, body: &Value) -> Result<Value, HttpReply> {
    let Order::PutBucket(change) = order("PUT", &format!("/v1/buckets/{name}"), body)? else {
        panic!("another order")
    };
    let command = change.command(cluster)?;
    cluster.apply(cluster.epoch() + 1, command).map_err(Problem::from)?;
    let ring = Ring::of(cluster.clone().into());
    Ok(held(
        &BucketView::of(ring.catalog().named(name).expect("it is there"), &ring),
        "Bucket",
    ))
}

/// This is the request by which `torc import --all` of the previous release creates each bucket.
#[test]
fn no_import_creates_the_bucket_of_a_hold_before_the_upgrade_is_final() {
    let target = format!("/v1/buckets/{UPGRADE_MARKER}");
    let route = Server::new().route(&http::Method::PUT, &target, &[("if-none-match", "*")], b"{}");
    let Route::Node(NodeRequest::Order(order)) = route else {
        panic!("{route:?}")
    };
    let Order::PutBucket(change) = *order else {
        panic!("another order")
    };
    assert!(change.command(&having(PREVIOUS)).is_err());
    assert!(change.command(&having(ALL)).is_ok());
}

#[test]
fn a_put_changes_what_it_names_and_takes_back_what_a_get_shows() {
    let mut cluster = four_nodes();
    let wide = put(&mut cluster, "wide", &json!({ "n": 5 })).expect("it may wait for a fifth node");
    assert_eq!(put(&mut cluster, "wide", &wide).expect("nothing changes"), wide);
    let settings = json!({ "storage": "memory", "ttl": 60, "w": 1, "placement": { "dc1": 2 } });
    let mut bucket = put(&mut cluster, "cache", &settings).expect("it is valid");
    assert_eq!(
        json!([bucket["n"], bucket["w"], bucket["durability"], bucket["ttl"]]),
        json!([2, "1", "buffered", 60])
    );
    assert_eq!(put(&mut cluster, "cache", &bucket).expect("nothing changes"), bucket);
    for (field, value) in [
        ("r", json!("all")),
        ("ttl", Value::Null),
        ("placement", json!("spread")),
    ] {
        bucket[field] = value.clone();
        assert_eq!(
            put(&mut cluster, "cache", &json!({ field: value })).expect(field),
            bucket
        );
    }
}

#[test]
fn a_consistent_bucket_takes_a_pipeline_order() {
    let refusal = |cluster: &mut Cluster, name, order| {
        let reply = put(cluster, name, &json!({ "pipeline_order": order })).expect_err(order);
        assert_eq!(reply.status, 400);
        String::from_utf8_lossy(&reply.body).into_owned()
    };
    let mut new = having(ALL);
    assert!(refusal(&mut new, "default", "key").contains("only a consistent bucket"));
    assert!(refusal(&mut new, "strong", "slot").contains("can be connection or key"));
    let by_key = put(&mut new, "strong", &json!({ "pipeline_order": "key" })).expect("it is consistent");
    assert_eq!(by_key["pipeline_order"], "key");
    assert_eq!(put(&mut new, "strong", &json!({})).expect("nothing changes"), by_key);
    let usual = put(&mut new, "strong", &json!({ "pipeline_order": "connection" })).expect("the default");
    assert_eq!(usual.get("pipeline_order"), None);
}

#[test]
fn a_ttl_can_be_for_all_keys() {
    let for_all = json!({ "ttl_for": "all" });
    let mut new = having(ALL);
    let changed = put(&mut new, "redis", &for_all).expect("it is valid");
    assert_eq!(changed["ttl_for"], "all");
    assert_eq!(put(&mut new, "redis", &json!({})).expect("nothing changes"), changed);
    let usual = put(&mut new, "redis", &json!({ "ttl_for": "values" })).expect("the default");
    assert_eq!(usual.get("ttl_for"), None);
}

#[test]
fn the_ttl_of_a_new_bucket_is_for_all_keys_and_a_copy_keeps_its_rule() {
    let mut cluster = having(ALL);
    for conflict in ["lww", "merge"] {
        put(&mut cluster, conflict, &json!({ "conflict": conflict })).expect("it is valid");
        let later = put(&mut cluster, conflict, &json!({ "ttl": 60 })).expect("it is valid");
        assert_eq!(later["ttl_for"], "all");
    }
    let mut existing = put(&mut cluster, "redis", &json!({ "ttl": 60 })).expect("it is valid");
    assert_eq!(existing.get("ttl_for"), None);
    existing["name"] = "imported".into();
    assert_eq!(put(&mut cluster, "imported", &existing).expect("it is valid"), existing);
}

#[test]
fn an_available_bucket_can_be_strict_once_the_upgrade_is_final() {
    let strict = json!({ "strict": true });
    let mut old = having(PREVIOUS);
    let mut new = having(ALL);
    let refusal = put(&mut old, "default", &strict).expect_err("0.5.0 could not read it");
    assert!(String::from_utf8_lossy(&refusal.body).contains("torc cluster upgrade finalize"));
    assert_eq!(put(&mut new, "default", &strict).expect("it is final")["strict"], true);
    let mut shown = put(&mut new, "default", &json!({})).expect("nothing changes");
    shown["name"] = "imported".into();
    assert_eq!(put(&mut new, "imported", &shown).expect("it is valid")["strict"], true);
    // Restores reach the cluster group without this route.
    let bucket = new.bucket_named("default").expect("it is there").clone();
    let command = old.to_adjust(bucket, torc_core::cluster::ring::Wanted::Copies(3));
    let refusal = old
        .apply(old.epoch() + 1, command)
        .expect_err("0.5.0 could not read it");
    assert!(refusal.to_string().contains("'strict'"));
    let refusal = put(&mut new, "strong", &strict).expect_err("it has no fallbacks");
    assert!(String::from_utf8_lossy(&refusal.body).contains("leave 'strict' out"));
    let sloppy = put(&mut new, "default", &json!({ "strict": false })).expect("the default");
    assert_eq!(sloppy.get("strict"), None);
}

#[test]
fn a_bucket_can_merge() {
    let mut new = having(ALL);
    let refusal = |cluster: &mut Cluster, name, conflict| {
        message(&put(cluster, name, &json!({ "conflict": conflict })).expect_err(conflict))
    };
    assert!(refusal(&mut new, "votes", "crdt").contains("can be siblings, lww or merge"));
    assert!(refusal(&mut new, "redis", "merge").contains("conflict"));
    let votes = put(&mut new, "votes", &json!({ "conflict": "merge" })).expect("it is valid");
    assert_eq!(votes["conflict"], "merge");
}

/// An old cluster's state lacks features until all its members have started on this release.
#[test]
fn a_change_that_needs_a_missing_feature_says_what_it_waits_for() {
    let reply = put(&mut having(0), "votes", &json!({ "conflict": "merge" })).expect_err("no feature is on");
    assert_eq!(reply.status, 409);
    assert!(message(&reply).contains("all members"));
    assert_eq!(
        Problem::from(torc_core::cluster::Refusal::TooOld).message,
        message(&reply)
    );
}

#[test]
fn a_bucket_that_cannot_be_is_refused_with_the_reason() {
    for (name, body, status, words) in [
        ("Upper", json!({}), 400, "a-z"),
        ("b", json!({ "name": "c" }), 400, "renamed"),
        ("b", json!({ "colour": 1 }), 400, "colour"),
        ("b", json!({ "n": 0 }), 400, "'n' can be 1 to 9"),
        ("b", json!({ "n": 10 }), 400, "'n' can be 1 to 9"),
        ("b", json!({ "w": 4 }), 400, "'w' asks for more"),
        ("b", json!({ "r": "most" }), 400, "'r' can be"),
        ("b", json!({ "ttl": 0 }), 400, "'ttl'"),
        ("b", json!({ "value_bytes_max": 9 << 20 }), 400, "8388608"),
        ("b", json!({ "siblings_max": 0 }), 400, "'siblings_max'"),
        (
            "b",
            json!({ "storage": "memory", "durability": "synced" }),
            400,
            "synced",
        ),
        ("b", json!({ "placement": {} }), 400, "'placement' has"),
        ("b", json!({ "placement": { "dc1": 2 }, "n": 3 }), 400, "different"),
        ("b", json!({ "placement": { "dc9": 1 } }), 409, "data centres"),
        (
            "b",
            json!({ "mode": "consistent", "storage": "memory" }),
            400,
            "leave 'storage' out",
        ),
        (
            "b",
            json!({ "mode": "consistent", "durability": "buffered" }),
            400,
            "leave 'durability' out",
        ),
        (
            "b",
            json!({ "mode": "consistent", "conflict": "siblings" }),
            400,
            "leave 'conflict' out",
        ),
        ("strong", json!({ "w": 1 }), 400, "leave 'w' out"),
        ("default", json!({ "mode": "consistent" }), 409, "'mode'"),
        ("default", json!({ "storage": "memory" }), 409, "'storage'"),
        ("default", json!({ "durability": "buffered" }), 409, "'durability'"),
        ("default", json!({ "n": 5 }), 409, "add nodes"),
        ("default", json!({ "n": 4, "w": 4 }), 400, "copies (3)"),
    ] {
        let reply = put(&mut four_nodes(), name, &body).expect_err(words);
        hold(&http::Method::PUT, "/v1/buckets/b", &reply);
        assert!(
            reply.status == status && message(&reply).contains(words),
            "{body}: {reply:?}"
        );
    }
}

#[test]
fn a_redis_database_can_be_any_bucket() {
    let ask = |body| order("POST", "/v1/cluster/databases", &body);
    let Ok(Order::SetDatabases(databases)) = ask(json!({ "0": "strong", "15": "default" })) else {
        panic!("another order")
    };
    let mut cluster = four_nodes();
    cluster
        .apply(2, Command::SetDatabases { expected: 1, databases })
        .expect("it is valid");
    let catalog = Cluster::from_bytes(&cluster.to_bytes()).expect("a cluster").catalog();
    let names = [0, 1, 2, 15, 256].map(|number| catalog.database(number).map_or("", |name| name));
    assert_eq!(names, ["strong", "strong", "", "default", ""]);
    assert_eq!(ask(json!({ "16": "strong" })).expect_err("too high").status, 400);
    assert_eq!(ask(json!({ "2": "nosuch" })).expect_err("no bucket").status, 404);
}

#[test]
fn there_are_only_so_many_buckets() {
    let mut buckets = vec![Bucket::initial().remove(0); BUCKETS_MAX - 1];
    for (bucket, id) in buckets.iter_mut().zip(1..) {
        bucket.id.0 = id;
        bucket.name = format!("b{id}").into();
    }
    let mut cluster = Cluster::found(7, 1, vec![Member::named("n1")], buckets);
    put(&mut cluster, "last", &json!({})).expect("there is room for one");
    let reply = put(&mut cluster, "more", &json!({})).expect_err("one too many");
    assert_eq!(error(&reply), (409, "change_refused".into()));
}

#[test]
fn a_plan_warns_if_a_consistent_bucket_loses_its_majority() {
    let mut cluster = four_nodes();
    let bucket = BucketId(3);
    let part = cluster
        .place_of_group(GroupId::of(bucket))
        .and_then(|place| cluster.part(place));
    let replicas = part.expect("its place").replicas.clone();
    let voters = replicas.iter().map(|&node| MemberId { node, number: 1 }).collect();
    cluster
        .apply(
            2,
            Command::Found {
                group: GroupId::of(bucket),
                after: 0,
                voters,
            },
        )
        .expect("it is valid");
    for lost in [&replicas[..1], &replicas[..2]] {
        let mut liveness = LivenessView::default();
        liveness.away.extend(lost);
        liveness.dead.extend(lost);
        let change_request = ChangeRequest {
            remove: lost.iter().map(|node| format!("n{}", node.0)).collect(),
            ..ChangeRequest::default()
        };
        let preview = change_request.preview(&cluster, &liveness).expect("they are members");
        let plan = held(&PlanView::of(&preview, &cluster, &liveness, 1), "Plan").to_string();
        assert_eq!(plan.contains("'strong' loses its majority"), lost.len() == 2, "{plan}");
    }
}

/// n3 has lost its disk, and waits for n4 to rebuild it. Removing n4 then loses more than the writes with w = 1.
#[test]
fn a_removal_warns_of_replicas_that_may_be_rebuilding_and_of_quorums_that_cannot_be_met() {
    let mut cluster = four_nodes();
    put(&mut cluster, "pair", &json!({ "n": 2 })).expect("it is valid");
    put(&mut cluster, "all", &json!({ "n": 4, "w": 4 })).expect("it is valid");
    for is_n3_ready in [true, false] {
        let usage = |id| Usage {
            is_ready: id != 3 || is_n3_ready,
            free_bytes: u64::MAX,
            ..Usage::default()
        };
        let liveness = LivenessView {
            away: [NodeId(4)].into(),
            dead: [NodeId(4)].into(),
            usage: (1..=3).map(|id| (NodeId(id), usage(id))).collect(),
            ..LivenessView::default()
        };
        let change_request = ChangeRequest {
            remove: vec!["n4".into()],
            ..ChangeRequest::default()
        };
        let preview = change_request.preview(&cluster, &liveness).expect("it is a member");
        let told = held(&PlanView::of(&preview, &cluster, &liveness, 1), "Plan").to_string();
        assert_eq!(told.contains("DATA LOSS is possible: n3"), !is_n3_ready, "{told}");
        assert_eq!(told.contains("'pair'"), !is_n3_ready, "{told}");
        assert!(told.contains("its w = 4"), "{told}");
    }
}

#[test]
fn a_plan_says_what_moves_how_long_that_takes_and_what_is_lost() {
    let mut cluster = four_nodes();
    put(&mut cluster, "single", &json!({ "n": 1 })).expect("it is valid");
    let usage = Usage {
        data_bytes: 16_000,
        is_ready: true,
        free_bytes: u64::MAX,
        ..Usage::default()
    };
    let liveness = LivenessView {
        away: [NodeId(4)].into(),
        dead: [NodeId(4)].into(),
        usage: (1..=3).map(|id| (NodeId(id), usage)).collect(),
        ..LivenessView::default()
    };
    let Ok(Order::Plan(change_request)) = order("POST", "/v1/cluster/plan", &json!({ "replace": { "n4": null } }))
    else {
        panic!("another order")
    };
    let preview = change_request.preview(&cluster, &liveness).expect("it is a member");
    let plan = held(&PlanView::of(&preview, &cluster, &liveness, 100), "Plan");
    assert_eq!([&plan["copies"], &plan["bytes"], &plan["seconds"]], [16, 16_000, 160]);
    for told in [plan, held(&RescueView::of(&cluster, &[NodeId(4)]), "RescuePlan")] {
        let warnings = told["warnings"].to_string();
        assert!(
            warnings.contains("bucket 'single' has no other copy of 4 partitions") && !warnings.contains("'default'"),
            "{told}"
        );
    }
}

#[test]
fn a_rescue_of_a_split_bucket_says_once_what_may_be_torn() {
    assert_eq!(mentions_in_a_rescue("may be torn"), [1, 0]);
}

/// How often the warnings of a rescue have these words: for a bucket that is split into groups, and for one that is
/// not.
fn mentions_in_a_rescue(words: &str) -> [usize; 2] {
    let members = ["n1", "n2", "n3"].map(|name| Member {
        features: ALL,
        ..Member::named(name)
    });
    let mut cluster = Cluster::found(7, 16, members.into(), Bucket::initial());
    put(&mut cluster, "wide", &json!({ "mode": "consistent", "groups": 1 })).expect("it is valid");
    put(&mut cluster, "whole", &json!({ "mode": "consistent" })).expect("it is valid");
    let ring = Ring::of(cluster.clone().into());
    let [split, whole] = ["wide", "whole"].map(|name| GroupId::of(ring.catalog().named(name).expect("it is there").id));
    let mentions = |bucket: &str, group: GroupId| {
        let mut view = RescueView::of(&cluster, &[]);
        view.add(bucket, group, None, &cluster);
        view.add(bucket, group, None, &cluster);
        view.warnings.concat().matches(words).count()
    };
    [mentions("wide", split), mentions("whole", whole)]
}
