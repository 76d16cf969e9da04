//! Tests of the documents about the node and the cluster, of fault injection, and of inspection.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use torc_core::base::id::NodeId;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{self, LwwRecord, Payload, Record, Share, Shares, Timestamp, token};
use torc_core::model::outcome::{Inspected, InspectedCopy, InspectedState, Outcome};
use torc_core::protocol::work::{PaceChange, Work};
use torc_core::site::background::{Background, WorkBacklog};

use crate::http::api::{
    AntiEntropyView, BlockReason, BlockView, BucketView, BucketsView, CircuitState, ClusterView, FaultSet, FsyncFault,
    HintsView, HotKey, NodeState, PaceView, PeerQueue, RingView, StatusView, TombstoneGcView, TransferKind,
    TransferView, WaitReason, WaitView,
};
use crate::http::data::inspect::inspect_context;
use crate::http::reply::HttpReply;
use crate::http::route::{NodeRequest, Route};
use crate::http::tests::schema;
use crate::http::tests::server::{Server, catalog, context, error, json as body_of, message, ring};

/// Returns a document's JSON, after checking that it fits the schema `name` and reads back as it was.
pub(super) fn held<T: Serialize + DeserializeOwned + PartialEq + Debug>(document: &T, name: &str) -> Value {
    let body = body_of(&HttpReply::document(document));
    let schema = json!({ "$ref": format!("#/components/schemas/{name}") });
    schema::check(&body, &schema).expect("as documented");
    assert_eq!(T::deserialize(&body).expect("it can be read"), *document);
    body
}

#[test]
fn buckets_are_shown_with_the_copies_there_are() {
    let server = Server::new();
    assert!(matches!(
        server.route(&http::Method::GET, "/v1/buckets", &[], b""),
        Route::Buckets
    ));
    let body = held(&BucketsView::of(&server.catalog, &server.ring), "Buckets");
    let names: Vec<&str> = body["buckets"]
        .as_array()
        .expect("a list")
        .iter()
        .filter_map(|b| b["name"].as_str())
        .collect();
    assert_eq!(names, ["default", "redis", "strong", "small", "session", "k8s"]);
    let NodeRequest::Bucket(bucket) = server.node_request("GET", "/v1/buckets/default", b"") else {
        panic!("a bucket")
    };
    let body = held(&BucketView::of(&bucket, &server.ring), "Bucket");
    let expected = json!({
        "name": "default", "mode": "available", "n": 1, "n_wanted": 3, "r": "quorum", "w": "quorum",
        "conflict": "siblings", "durability": "synced", "storage": "disk", "ttl": null,
        "value_bytes_max": 1_048_576, "siblings_max": 100, "placement": "spread",
    });
    assert_eq!(body, expected);
}

#[test]
fn a_pace_says_whether_a_run_is_going() {
    let mut background = Background::default();
    let paused = PaceChange {
        paused: Some(true),
        ..PaceChange::default()
    };
    background.change(Work::Scrub, paused);
    let backlog = WorkBacklog {
        records: 7,
        ..WorkBacklog::default()
    };
    for run_going in [true, false] {
        let body = held(&PaceView::of(background.pace(Work::Scrub), run_going, backlog), "Pace");
        let expected = json!({
            "paused": true, "bytes_per_second": 1_073_741_824, "run_going": run_going,
            "backlog": 7, "trend_per_second": 0, "eta_seconds": null, "lag_seconds": 0,
        });
        assert_eq!(body, expected);
    }
}

#[test]
fn the_ring_names_replicas_then_fallbacks() {
    let server = Server::new();
    let request = server.node_request("GET", "/v1/ring?key=a%2Fb&bucket=default", b"");
    let NodeRequest::Ring { bucket, key } = request else {
        panic!("{request:?}")
    };
    assert_eq!(&key[..], b"a/b");
    let body = held(&RingView::of(&bucket, &key, &server.ring), "Ring");
    assert_eq!(
        (&body["homes"], &body["fallbacks"], &body["ring_epoch"]),
        (&json!(["n1"]), &json!([]), &1.into())
    );
    let catalog = catalog();
    let five = ring(5, &catalog);
    let body = held(&RingView::of(&bucket, &key, &five), "Ring");
    assert_eq!(body["homes"].as_array().map(Vec::len), Some(3));
    assert_eq!(body["fallbacks"].as_array().map(Vec::len), Some(2));
}

#[test]
fn the_shells_documents_are_as_documented() {
    let cluster = ClusterView::of("torc", &Server::new().node.core);
    let body = held(&cluster, "Cluster");
    assert_eq!(
        (&body["nodes"][0]["id"], &body["nodes"][0]["liveness"]),
        (&"00000001".into(), &"alive".into())
    );
    let body = held(&StatusView::default(), "Status");
    // An operator can't start a run of transfers, so the status has no `run_going` for them.
    for work in Work::ALL.into_iter().filter(|work| *work != Work::Transfers) {
        assert_eq!(body[work.name()]["run_going"], false, "{work:?}");
    }
    let mut status = StatusView {
        hints: HintsView::default(),
        anti_entropy: AntiEntropyView::default(),
        dirty_ranges: 0,
        data_centres: Vec::new(),
        standbys: Vec::new(),
        transfers: vec![TransferView {
            kind: TransferKind::Rebuild,
            bucket: "default".into(),
            share_done: 0.5,
            eta_seconds: Some(9),
            waits_for: vec![WaitView {
                node: "n3".into(),
                reason: WaitReason::Away,
            }],
        }],
        hot_keys: vec![HotKey {
            bucket: "default".into(),
            key: "a%20b".into(),
            requests: 9,
        }],
        tombstone_gc: TombstoneGcView {
            blocked_by: vec![BlockView {
                node: "n2".into(),
                reason: BlockReason::Away,
                since: "2026-01-01T00:00:00.000Z".into(),
            }],
            ..TombstoneGcView::default()
        },
        ..StatusView::default()
    };
    status.queues.peers.push(PeerQueue {
        node: "n2".into(),
        up: true,
        bytes: 0,
        circuit: CircuitState::Closed,
        reads_max: 256,
        read_p95_us: 900,
        says_slow: false,
        reachable: true,
        says_ready: true,
    });
    let shown = held(&status, "Status");
    assert_eq!(
        serde_json::from_value::<StatusView>(shown).expect("it can be read"),
        status
    );
    assert_eq!(HttpReply::healthy().status.as_u16(), 200);
    assert_eq!(HttpReply::readiness(Ok(())).status.as_u16(), 200);
    let waiting = HttpReply::readiness(Err("a copy is being rebuilt".into()));
    assert_eq!(
        (error(&waiting), message(&waiting)),
        ((503, "unavailable".into()), "a copy is being rebuilt".into())
    );
}

#[test]
fn fields_and_words_of_a_later_release_are_read_though_this_one_documents_neither() {
    let mut cluster = ClusterView::of("torc", &Server::new().node.core);
    let now = held(&cluster, "Cluster");
    let fits = |body: &Value| schema::check(body, &json!({ "$ref": "#/components/schemas/Cluster" })).is_ok();
    let mut later = now.clone();
    later["nodes"][0]["state"] = "resting".into();
    assert!(!fits(&later));
    for (part, field) in [("", "weather"), ("/nodes/0", "age")] {
        let mut wider = now.clone();
        for body in [&mut wider, &mut later] {
            body.pointer_mut(part).expect(part)[field] = 7.into();
        }
        assert!(!fits(&wider), "{field}");
    }
    cluster.nodes[0].state = NodeState::Other("resting".into());
    assert_eq!(
        serde_json::from_value::<ClusterView>(later).expect("it can be read"),
        cluster
    );
}

#[test]
fn faults_are_read_checked_and_shown() {
    let parse = |body: &str| FaultSet::parse(body.as_bytes());
    assert!(parse("{}").expect("heals").is_healed());
    let set = parse(r#"{"cut":["n2"],"one_way":true,"drop":0.1,"delay_ms":[0,200],"fsync":"fail","free_bytes":7}"#);
    let set = set.expect("legal");
    assert_eq!(
        (set.fsync, set.delay_ms, set.free_bytes),
        (FsyncFault::Fail, [0, 200], Some(7))
    );
    let shown = held(&set, "Faults");
    assert_eq!(parse(&shown.to_string()).expect("what is shown can be sent"), set);
    let slow = parse(r#"{"fsync":"slow"}"#).expect("legal");
    assert_eq!(slow.fsync_ms, Some(1_000));
    assert_eq!(
        parse(&held(&slow, "Faults").to_string()).expect("what is shown can be sent"),
        slow
    );
    assert!(set.check_names(|name| name == "n2").is_ok());
    assert!(
        set.check_names(|name| name == "n3")
            .expect_err("unknown")
            .message
            .contains("'n2'")
    );
    for (body, word) in [
        ("", "body"),
        ("[1]", "body"),
        (r#"[[],false,0.0,[0,0],"fail",null,null,null,null]"#, "object"),
        (r#"{"cuts":[]}"#, "cuts"),
        (r#"{"cut":"n2"}"#, "string"),
        (r#"{"one_way":true}"#, "one_way"),
        (r#"{"drop":1.5}"#, "drop"),
        (r#"{"drop":-0.1}"#, "drop"),
        (r#"{"delay_ms":[5,1]}"#, "delay_ms"),
        (r#"{"delay_ms":[0,60001]}"#, "delay_ms"),
        (r#"{"delay_ms":5}"#, "5"),
        (r#"{"fsync":"never"}"#, "never"),
        (r#"{"fsync":"ok","fsync_ms":5}"#, "fsync_ms"),
        (r#"{"fsync":"slow","fsync_ms":60001}"#, "fsync_ms"),
        (r#"{"free_bytes":-1}"#, "-1"),
    ] {
        let problem = parse(body).expect_err(body);
        assert_eq!(problem.code.status().as_u16(), 400);
        assert!(problem.message.contains(word), "{body}: {}", problem.message);
    }
    let server = Server::new();
    assert_eq!(server.node_request("GET", "/v1/faults", b""), NodeRequest::ShowFaults);
    assert!(matches!(
        server.node_request("POST", "/v1/faults", b"{}"),
        NodeRequest::SetFaults(Ok(_))
    ));
    assert!(matches!(
        server.node_request("POST", "/v1/faults", b"{"),
        NodeRequest::SetFaults(Err(_))
    ));
}

/// `[true]` must not pause the work, though serde also accepts a struct's fields as an array.
#[test]
fn a_pace_is_an_object_and_nothing_else() {
    let server = Server::new();
    let ask = |body: &[u8]| server.node_request("POST", "/v1/admin/scrub", body);
    assert!(matches!(ask(br#"{"paused":true}"#), NodeRequest::SetPace(..)));
    for body in ["[true,null,false]", "[]", "null", "7"] {
        let reply = Server::new().ask("POST", "/v1/admin/scrub", &[], body.as_bytes());
        assert_eq!(error(&reply), (400, "bad_request".into()), "{body}");
        assert!(message(&reply).contains("object"), "{}", message(&reply));
    }
}

#[test]
fn an_inspection_shows_each_replicas_record_and_what_they_make_together() {
    let mut server = Server::new();
    server.ask("PUT", "/v1/kv/default/k?ttl=60", &[("torc-request-id", "id-1")], b"one");
    server.put("/v1/kv/default/k", &[7; 5_000]);
    let body = body_of(&server.get("/v1/inspect/default/k"));
    assert_eq!(
        (&body["bucket"], &body["key"], &body["sort"]),
        (&"default".into(), &"k".into(), &"".into())
    );
    let replica = &body["homes"][0];
    assert_eq!((&replica["node"], &replica["state"]), (&"n1".into(), &"record".into()));
    let record = &replica["record"];
    assert_eq!(*record, body["merged"]);
    assert_eq!(record["siblings"][0]["value"], "b25l");
    assert!(record["siblings"][0]["expires_at"].is_string());
    assert!(record["siblings"][1]["value"].is_null(), "long values are not repeated");
    assert_eq!(record["siblings"][1]["value_bytes"], 5_000);
    assert_eq!(record["requests"][0]["id"], "id-1");
    assert_eq!(record["checksum"].as_str().map(str::len), Some(8));
    assert_eq!(record["context"]["vector"][0]["counter"], 2);
    let lww = server.put("/v1/kv/redis/k?sort=%01f", b"v");
    let body = body_of(&server.get("/v1/inspect/redis/k?sort=%01f&timeout_ms=5"));
    let record = &body["homes"][0]["record"];
    assert_eq!((&record["kind"], &record["holds"]), (&"lww".into(), &"value".into()));
    assert_eq!(record["context"]["token"], context(&lww));
    let absent = body_of(&server.get("/v1/inspect/default/none"));
    assert_eq!(
        (&absent["homes"][0]["state"], &absent["merged"]),
        (&"absent".into(), &Value::Null)
    );
}

#[test]
fn replicas_that_are_silent_or_damaged_are_shown_so() {
    let server = Server::new();
    let Route::Command(planned) = server.route(&http::Method::GET, "/v1/inspect/default/k", &[], b"") else {
        panic!("a command")
    };
    let replicas =
        [("n1", InspectedState::Damaged), ("n9", InspectedState::Silent)].map(|(name, state)| InspectedCopy {
            node: server.ring.cluster().named(name).unwrap_or(NodeId(9)),
            state,
        });
    let outcome = Outcome::Inspected(Inspected {
        replicas: replicas.into(),
        merged: None,
    });
    let body = body_of(&planned.rendering.reply(outcome, &*server.ring));
    assert_eq!(
        (&body["homes"][0]["node"], &body["homes"][0]["state"]),
        (&"n1".into(), &"damaged".into())
    );
    let unknown = NodeId(9).to_string();
    assert_eq!(
        (&body["homes"][1]["node"], &body["homes"][1]["state"]),
        (&unknown.into(), &"silent".into())
    );
}

/// How an inspection shows this record, after a check against the schema.
fn inspected(record: LwwRecord) -> Value {
    let server = Server::new();
    let Route::Command(planned) = server.route(&http::Method::GET, "/v1/inspect/redis/k", &[], b"") else {
        panic!("a command")
    };
    let outcome = Outcome::Inspected(Inspected {
        replicas: Vec::new(),
        merged: Some(Record::Lww(record).into()),
    });
    let shown = body_of(&planned.rendering.reply(outcome, &*server.ring))["merged"].take();
    schema::check(&shown, &json!({ "$ref": "#/components/schemas/Record" })).expect("as documented");
    shown
}

#[test]
fn a_counter_is_shown_with_its_shares_and_every_digit() {
    let mut by_n1 = Timestamp::end_of(Hlc::at(Wall(3_000)));
    by_n1.dot.actor.node = NodeId(1);
    let shares = [(Timestamp::end_of(Hlc::at(Wall(1_000))), 9, 1 << 70), (by_n1, 2, -4)];
    let shares = shares.map(|(began, steps, sum)| Share { began, steps, sum });
    let counter = |start: &'static str| LwwRecord {
        payload: Payload::Value(causality::Value::plain(start.into())),
        shares: Shares::from_sorted(shares.into()).expect("sorted"),
        ..LwwRecord::default()
    };
    let began = |second: u8| json!({ "at": format!("1970-01-01T00:00:0{second}.000Z"), "count": 0 });
    let shown = inspected(counter("5"));
    assert_eq!(
        (&shown["holds"], &shown["value_bytes"]),
        (&"counter".into(), &22.into())
    );
    let fold = json!({
        "node": null, "began": began(1), "steps": 9, "sum": "1180591620717411303424", "fold": true, "expired": false,
    });
    let own = json!({ "node": "n1", "began": began(3), "steps": 2, "sum": "-4", "fold": false, "expired": false });
    let expected = json!({ "total": "1180591620717411303425", "start": "5", "shares": [fold, own] });
    assert_eq!(shown["counter"], expected);

    let text = inspected(counter("tea"));
    assert_eq!(
        (&text["value"], &text["counter"]["total"]),
        (&"dGVh".into(), &Value::Null)
    );

    let mut outlived = counter("5");
    outlived.expiry.timestamp.hlc = Hlc::at(Wall(1_500));
    outlived.expiry.at = Some(Wall(2_000));
    let mut expected = json!({ "total": "-4", "start": "0", "shares": [fold, own] });
    expected["shares"][0]["expired"] = true.into();
    assert_eq!(inspected(outlived)["counter"], expected);
}

#[test]
fn the_head_and_the_members_of_a_set_are_shown_so() {
    for (payload, holds) in [(Payload::SetHead, "set"), (Payload::Member, "member")] {
        let shown = inspected(LwwRecord {
            payload,
            ..LwwRecord::default()
        });
        assert_eq!((&shown["holds"], shown.get("counter")), (&holds.into(), None));
    }
}

#[test]
fn a_token_is_taken_apart() {
    let mut server = Server::new();
    let first = context(&server.put("/v1/kv/default/k", b"v"));
    server.put("/v1/kv/default/k", b"w");
    let third = context(&server.ask("PUT", "/v1/kv/default/k", &[("torc-context", &first)], b"x"));
    let request = server.node_request("GET", &format!("/v1/inspect?context={third}"), b"");
    let NodeRequest::InspectContext(parts) = request else {
        panic!("{request:?}")
    };
    assert_eq!(Ok(parts.clone()), token::peek(&third));
    let body = body_of(&inspect_context(&parts, &*server.ring));
    schema::check(&body, &json!({ "$ref": "#/components/schemas/ContextParts" })).expect("as documented");
    assert_eq!(
        (&body["kind"], &body["vector"][0]["counter"]),
        (&"dots".into(), &1.into())
    );
    assert!(
        body["dots"][0]
            .as_str()
            .is_some_and(|dot| dot.starts_with("n1-") && dot.ends_with(":3")),
        "{body}"
    );
    let clock = token::peek(context(&server.put("/v1/kv/redis/k", b"v"))).expect("a token");
    let body = body_of(&inspect_context(&clock, &*server.ring));
    schema::check(&body, &json!({ "$ref": "#/components/schemas/ContextParts" })).expect("as documented");
    assert!(
        body["clock"]["at"]
            .as_str()
            .is_some_and(|at| at.starts_with("2023-11-14T")),
        "{body}"
    );
    assert_eq!(error(&server.get("/v1/inspect?context=!")), (400, "bad_context".into()));
}
