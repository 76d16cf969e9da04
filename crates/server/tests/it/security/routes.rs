//! Every HTTP route against every kind of grant.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::small;
use crate::harness::{Cluster, Http, Node, Settings, TOKEN};

/// The clients, each by a letter. `-` has no key, and `?` a wrong one.
const USERS: [(char, &[&str]); 8] = [
    ('n', &[]),
    ('o', &["admin:other", "admin:cart", "admin:cartsx*"]),
    ('c', &["channels:*"]),
    ('r', &["read:carts"]),
    ('w', &["write:carts"]),
    ('b', &["admin:cart*"]),
    ('m', &["monitor"]),
    ('a', &["admin"]),
];

/// Who may make each request about the bucket `carts`. An operation of the OpenAPI document without a row fails.
const TABLE: [(&str, &str); 9] = [
    ("-nocrwbma", "healthz readyz"),
    (
        "nocrwbma",
        "batch dynamoDb listBuckets inspectContext openapi showAuthorities",
    ),
    ("rwbma", "showBucket"),
    (
        "rwba",
        "getValue listSortKeys listKeys inspect exportRecords exportRecord dumpEtcd readSnapshot watch redis",
    ),
    ("wba", "putValue deleteValue acquireLock renewLock releaseLock"),
    (
        "ba",
        "importRecord importRecords raiseRevision loadEtcd putBucket dropBucket",
    ),
    (
        "ma",
        "metrics status showSecurity cluster mayStop machineMayStop ring partitions stats slow accounts top \
         showBackup showHintsPace showAntiEntropyPace showScrubPace \
         showReapingPace showTransfersPace",
    ),
    (
        "a",
        "setDatabases planChange beginChange abortChange planRescue rescue holdUpgrade finalizeUpgrade \
         setHintsPace setAntiEntropyPace \
         dropLost setScrubPace \
         setReapingPace setTransfersPace showFaults setFaults beginBackup cancelBackup listBackups \
         verifyBackup planRestore restore checkup follow",
    ),
    (
        "a",
        "listUsers createUser dropUser addKey revokeKey changeGrants rotate planSecure secure",
    ),
];

fn with_buckets(nodes: u16) -> Cluster {
    Cluster::secured(&Settings {
        buckets: &[("carts", r#"{"n":1}"#), ("other", r#"{"n":1}"#)],
        ..small(nodes)
    })
}

fn operations(node: &Node) -> Vec<(String, String, String)> {
    let document = node.json("/openapi.json");
    let mut all = Vec::new();
    for (template, methods) in document["paths"].as_object().expect("paths") {
        let path = template.replace("{bucket}", "carts").replace("{key}", "k");
        let path = path.replace("{user}", "nobody").replace("{id}", "0123456789abcdef");
        let path = path.replace("{operation}", "ListTables");
        for (method, operation) in methods.as_object().expect("methods") {
            let id = operation["operationId"].as_str().expect("an id");
            all.push((id.to_owned(), method.to_uppercase(), path.clone()));
        }
    }
    all
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_route_is_open_to_these_grants_and_to_no_others() {
    let cluster = with_buckets(1);
    let node = &cluster[0];
    let users = USERS.map(|(letter, grants)| (letter, cluster.create_user(&letter.to_string(), grants)));
    let mut keys = BTreeMap::from(users);
    keys.extend([('-', String::new()), ('?', "0".repeat(64))]);
    let mut operations = operations(node);
    // A forbidden request comes first, so each one meets a bucket that is there.
    operations.sort_by_key(|(id, ..)| id == "dropBucket");
    node.ask("PUT", "/v1/kv/carts/k", &[], b"v").expect(204);
    let state = || {
        (
            node.json("/v1/cluster")["ring_epoch"].clone(),
            node.get("/v1/kv/carts/k").body,
        )
    };
    for (id, method, path) in &operations {
        let row = TABLE.iter().find(|(_, ids)| ids.split(' ').any(|listed| listed == id));
        let (may, _) = row.unwrap_or_else(|| panic!("{id} has no row in the table of grants"));
        let before = state();
        for (letter, key) in keys.iter().filter(|(letter, _)| !may.contains(**letter)) {
            let answer = node.ask_as(key, method, path, b"{}");
            let expected = match letter {
                '-' | '?' => (401, json!("unauthenticated"), Some("Bearer realm=\"torc\"")),
                _ => (403, json!("forbidden"), None),
            };
            let found = (
                answer.status,
                answer.json()["error"].clone(),
                answer.header("www-authenticate"),
            );
            assert_eq!(found, expected, "{id} by {letter}");
        }
        assert_eq!(state(), before, "{id}");
        for letter in may.chars() {
            // No route takes this body, but for a put: the request gets as far as it can without changing the cluster.
            let status = node.ask_as(&keys[&letter], method, path, b"?").status;
            assert!(![401, 403].contains(&status), "{id} by {letter}: {status}");
        }
    }
    let listed: usize = TABLE.iter().map(|(_, ids)| ids.split(' ').count()).sum();
    assert_eq!(operations.len(), listed, "a row names an operation that is not there");
}

/// The admin of one bucket could set the revision clock of all buckets forward by 2^52.
#[test]
fn only_an_admin_of_the_cluster_chooses_where_revisions_begin() {
    let cluster = with_buckets(1);
    let tenant = cluster.create_user("tenant", &["admin:*", "monitor"]);
    let operator = cluster.create_user("operator", &["admin"]);
    let create = |key: &str, query: &str| {
        let path = format!("/v1/buckets/copy?{query}");
        cluster[0].ask_as(key, "PUT", &path, br#"{"api":"etcd"}"#)
    };
    create(&tenant, "from=9").expect(403);
    create(&tenant, "&from=9").expect(403);
    create(&tenant, "%66rom=9").expect(400);
    create(&operator, "from=9").expect(201);
}

#[test]
fn a_user_learns_nothing_of_other_buckets_and_a_batch_is_checked_operation_by_operation() {
    let cluster = with_buckets(1);
    let node = &cluster[0];
    let key = cluster.create_user("shop", &["write:carts"]);
    let get = |path: &str| node.ask_as(&key, "GET", path, b"");
    for route in ["/v1/kv/@/k", "/v1/buckets/@", "/v1/keys/@?limit=0"] {
        let [there, absent] =
            ["other", "nope"].map(|name| get(&route.replace('@', name)).expect(403).text().replace(name, "@"));
        assert_eq!(there, absent);
    }
    get("/v1/kv/%6fther/k").expect(403);
    get("/v1/kv/%63arts/k").expect(404);
    assert_eq!(get("/v1/buckets").json()["buckets"].as_array().map(Vec::len), Some(1));

    let put = |bucket| json!({ "op": "put", "bucket": bucket, "key": "k", "value": "dg==" });
    let batch = json!({ "operations": [put("carts"), put("other"), put("strong"), put("nope")] }).to_string();
    let results = node
        .ask_as(&key, "POST", "/v1/batch", batch.as_bytes())
        .expect(200)
        .json();
    let statuses = [0, 1, 2, 3].map(|at| results["results"][at]["status"].clone());
    assert_eq!(statuses, [204, 403, 403, 403]);
    node.get("/v1/kv/other/k").expect(404);
    node.get("/v1/kv/strong/k").expect(404);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_request_is_relayed_to_the_node_that_it_names_with_the_rights_of_its_client() {
    let mut cluster = with_buckets(2);
    let watcher = cluster.create_user("watcher", &["monitor", "read:carts"]);
    let mut http = cluster[1].http();
    for bucket in ["carts", "other"].repeat(300) {
        http.send("GET", &format!("/v1/kv/{bucket}/hot"), &[], b"")
            .expect("an answer");
    }
    let hot = |status: Value| {
        assert_eq!(status["name"], "n2");
        let rows = status["hot_keys"].as_array().expect("a list").iter();
        let mut buckets = Vec::from_iter(rows.map(|row| row["bucket"].as_str().expect("a name").to_owned()));
        buckets.sort();
        buckets
    };
    let at_socket = |path| cluster[0].at_socket("GET", path, &Value::Null);
    assert_eq!(
        hot(at_socket("/v1/status?node=n2").expect(200).json()),
        ["carts", "other"]
    );
    assert_eq!(
        hot(cluster[0].ask_as(&watcher, "GET", "/v1/status?node=n2", b"").json()),
        ["carts"]
    );
    assert_eq!(at_socket("/metrics?node=n2").expect(200).metric("torc_secured"), 1.0);
    assert_eq!(at_socket("/v1/security?node=n1").expect(200).json()["node"], "n1");
    at_socket("/v1/status?node=n9").expect(404);
    cluster[0].ask_as("", "GET", "/readyz?node=n2", b"").expect(401);
    cluster[1].stop();
    cluster[0].get("/v1/status?node=n2").expect(503);
}

#[test]
fn a_key_comes_as_bearer_or_as_basic_and_a_wrong_one_never_counts_as_none() {
    let mut cluster = Cluster::secured(&small(1));
    let body = json!({ "name": "ana", "grants": ["admin"], "key": "a password of my own" });
    let created = cluster[0].at_socket("POST", "/v1/users", &body).expect(201).json();
    assert_eq!(created.get("key"), None, "what the user has brought is not repeated");
    let short = json!({ "name": "bo", "key": "hunter2" });
    let told = cluster[0].at_socket("POST", "/v1/users", &short).expect(400).text();
    assert!(told.contains("fewer than 16") && !told.contains("hunter2"), "{told}");
    let token = json!({ "name": "bo", "key": TOKEN });
    assert!(
        cluster[0]
            .at_socket("POST", "/v1/users", &token)
            .expect(400)
            .text()
            .contains("the cluster's token")
    );
    cluster[0].stop();
    cluster[0].start_with(&["--allow", "anonymous"]);
    cluster[0].await_ready();
    let status = |path, authorization: &str| {
        let headers = Vec::from_iter((!authorization.is_empty()).then_some(("authorization", authorization)));
        let mut http = Http::connect(&cluster[0].http_address()).expect("connected");
        http.send("GET", path, &headers, b"").expect("an answer").status
    };
    let basic = |user| {
        let pair = format!("{user}:a password of my own");
        format!(
            "Basic {}",
            base64::Engine::encode(&base64::engine::general_purpose::STANDARD, pair)
        )
    };
    let of_users = ["ana", "default", "", "root"].map(|user| status("/v1/users", &basic(user)));
    assert_eq!(of_users, [200, 200, 200, 401]);
    assert_eq!((status("/v1/status", ""), status("/v1/users", "")), (200, 401));
    assert_eq!(
        (status("/v1/status", "Bearer wrong"), status("/v1/status", "Token x")),
        (401, 401)
    );
}
