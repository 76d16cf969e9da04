//! Watches on real processes: every change once and in order, or an error.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::harness::{Answer, Cluster, Http, Node, Reply, Settings, TORC, done, err, eventually, resident_kib, torc};

const SOON: Duration = Duration::from_secs(40);

fn small(nodes: u16, top: &str) -> Settings<'_> {
    Settings {
        nodes,
        top,
        ..Settings::default()
    }
}

pub(crate) struct Events {
    http: Http,
    text: String,
    pub last_id: String,
}

impl Events {
    fn over(mut http: Http, query: &str, headers: &[(&str, &str)]) -> Self {
        let answer = http.send("GET", &format!("/v1/watch/strong{query}"), headers, b"");
        Self::begun(http, answer.expect("an answer"))
    }

    /// `None` if the watch is refused.
    pub fn try_at(node: &Node, query: &str, headers: &[(&str, &str)]) -> Option<Self> {
        let mut http = node.http();
        let answer = http.send("GET", &format!("/v1/watch/strong{query}"), headers, b"");
        let answer = answer.ok().filter(|answer| answer.status == 200)?;
        Some(Self::begun(http, answer))
    }

    fn begun(http: Http, answer: Answer) -> Self {
        assert_eq!(answer.expect(200).header("content-type"), Some("text/event-stream"));
        let mut events = Self {
            http,
            text: String::new(),
            last_id: String::new(),
        };
        assert_eq!(events.next().expect("an event").0, "start");
        events
    }

    fn at(node: &Node, query: &str) -> Self {
        Self::over(node.http(), query, &[])
    }

    /// Its name and data; `None` at the end.
    fn next(&mut self) -> Option<(String, Value)> {
        let mut searched = 0;
        let length = loop {
            match self.text[searched..].find("\n\n") {
                Some(length) => break searched + length,
                None => searched = self.text.len().saturating_sub(1),
            }
            let chunk = self.http.chunk().ok().filter(|chunk| !chunk.is_empty())?;
            self.text += &String::from_utf8(chunk).expect("ASCII");
        };
        let event = String::from_iter(self.text.drain(..length + 2));
        let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
        let data: Value = serde_json::from_str(field("data: ").expect("data")).expect("JSON");
        assert_eq!(
            field("id: ").and_then(|id| id.split('@').next()),
            data["revision"].as_str()
        );
        self.last_id = field("id: ").map_or(self.last_id.clone(), str::to_owned);
        Some((field("event: ").unwrap_or("message").into(), data))
    }

    pub fn commit(&mut self) -> Value {
        loop {
            match self.next().expect("an event") {
                (name, data) if name == "message" => return data,
                (name, data) => assert_eq!(name, "progress", "{data}"),
            }
        }
    }

    /// The changes of the next commit, sorted, as `OP KEY TYPE`.
    fn changes(&mut self) -> String {
        let commit = self.commit();
        let words = |change: &Value| {
            Vec::from_iter(["op", "key", "type"].iter().filter_map(|name| change[name].as_str())).join(" ")
        };
        let mut all = Vec::from_iter(commit["changes"].as_array().expect("changes").iter().map(words));
        all.sort();
        all.join(", ")
    }
}

pub(crate) fn value_in(commit: &Value) -> Vec<u8> {
    STANDARD
        .decode(commit["changes"][0]["value"].as_str().expect("a value"))
        .expect("base64")
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_watch_of_a_split_bucket_shows_transactions_whole_and_goes_on_across_splits() {
    let cluster = Cluster::start(&small(3, "partitions = 16"));
    cluster.split_strong(2);
    let mut redis = cluster[0].database(1);
    (0..20).for_each(|_| redis.insist(&[b"INCR", b"b"]));
    let mut events = None;
    // An election during the listing may cost the first attempt.
    eventually("the watch begins", SOON, || {
        let revision = cluster[1].json("/v1/keys/strong")["revision"].take();
        let query = format!("?from={}", revision.as_str().expect("a revision"));
        events = Events::try_at(&cluster[2], &query, &[]);
        events.is_some()
    });
    let mut events = events.expect("it has begun");
    redis.call("SET a 1");
    assert_eq!(events.changes(), "put a string");
    done(&torc(&cluster, &["bucket", "set", "strong", "--groups", "8"]));
    let mut rounds = 0;
    while rounds < 5
        || cluster[0]
            .groups()
            .iter()
            .filter(|group| group["state"] == "serving")
            .count()
            < 8
    {
        assert_eq!(redis.call("MSET a 2 b 2 c 2"), Reply::ok());
        assert_eq!(redis.call("RENAME c d"), Reply::ok());
        rounds += 1;
    }
    redis.call("FLUSHDB");
    for _ in 0..rounds {
        assert_eq!(events.changes(), "put a string, put b string, put c string");
        assert_eq!(events.changes(), "delete c, put d string");
    }
    assert_eq!(events.changes(), "flush");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_watch_shows_each_command_as_one_commit_at_every_node() {
    let cluster = Cluster::start(&small(3, "partitions = 16"));
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"SET", b"before", b"1"]);
    let [mut all, mut prefixed, mut single] =
        [(0, ""), (1, "?prefix=a"), (2, "?key=a")].map(|(at, query)| Events::at(&cluster[at], query));
    let written = cluster[1]
        .ask("PUT", "/v1/kv/strong/a", &[("content-type", "text/plain")], b"tea")
        .expect(204);
    let revision = written.header("etag").expect("a revision").trim_matches('"');
    let put = json!([{
        "op": "put", "key": "a", "type": "string", "revision": revision, "value": "dGVh", "content_type": "text/plain",
    }]);
    for events in [&mut all, &mut prefixed, &mut single] {
        assert_eq!(events.commit()["changes"], put);
    }
    let first = all.last_id.clone();
    for line in [
        "MULTI",
        "HSET ab f 1",
        "SET b\n 2",
        "DEL a",
        "EXEC",
        "HSET ab g 2",
        "GET ab",
        "SET a 1 PX 50",
    ] {
        redis.call(line);
    }
    for expected in [
        "delete a, put ab hash, put b%0A string",
        "put ab hash",
        "put a string",
        "delete a",
    ] {
        assert_eq!(all.changes(), expected);
    }
    assert_eq!(redis.call("FLUSHDB"), Reply::ok());
    assert_eq!(all.changes(), "flush");
    for expected in [
        "delete a, put ab hash",
        "put ab hash",
        "put a string",
        "delete a",
        "flush",
    ] {
        assert_eq!(prefixed.changes(), expected);
    }
    for expected in ["delete a", "put a string", "delete a", "flush"] {
        assert_eq!(single.changes(), expected);
    }
    let mut resumed = Events::over(cluster[2].http(), "?from=0&key=ab", &[("last-event-id", &first)]);
    assert_eq!([resumed.changes(), resumed.changes()], ["put ab hash", "put ab hash"]);

    assert_eq!(
        cluster[0].get("/v1/watch/default").expect(409).json()["error"],
        "wrong_mode"
    );
    cluster[0].get("/v1/watch/strong?key=a&prefix=b").expect(400);
    done(&torc(&cluster, &["bucket", "drop", "strong", "--yes"]));
    let failure = std::iter::from_fn(|| all.next()).last().expect("a last event");
    assert_eq!((&*failure.0, &failure.1["error"]), ("failure", &json!("revision_gone")));
    cluster.make_bucket("strong", r#"{"mode":"consistent"}"#);
    let _on = Events::at(&cluster[0], "");
    let mut redis = cluster[0].database(1);
    (0..20).for_each(|_| redis.insist(&[b"INCR", b"a"]));
    cluster[0]
        .ask("GET", "/v1/watch/strong", &[("last-event-id", &first)], b"")
        .expect(410);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_read_tells_where_to_watch_from_and_a_cursor_before_the_feed_is_refused() {
    let cluster = Cluster::start(&small(1, "partitions = 16\nfeed_seconds = 2"));
    let node = &cluster[0];
    let mut redis = cluster[0].database(1);
    let listed = || {
        node.json("/v1/keys/strong")["revision"]
            .as_str()
            .expect("a revision")
            .to_owned()
    };
    let gone = |revision: &str| {
        let answer = node.get(&format!("/v1/watch/strong?from={revision}"));
        answer.status == 410 && answer.json()["error"] == "revision_gone"
    };
    redis.insist(&[b"SET", b"a", b"1"]);
    let early = listed();
    redis.call("SET missed 1");
    assert!(gone(&early), "the feed was off");
    assert!(gone("999999"), "the bucket has no such revision");

    let mut kept_on = Events::at(node, "?key=none");
    let revision = listed();
    let absent = node.get("/v1/kv/strong/b").expect(404);
    assert_eq!(absent.header("torc-revision"), Some(&*revision));
    assert_eq!(node.json("/v1/kv/strong/a")["bucket_revision"], revision);
    redis.call("SET b 2");
    assert_eq!(Events::at(node, &format!("?from={revision}")).changes(), "put b string");
    eventually("old records go", SOON, || gone(&revision));
    let refused = torc(&cluster, &["watch", "strong", "--from", &revision]);
    assert!(
        refused.status.code() == Some(1) && err(&refused).contains("list the keys again"),
        "{refused:?}"
    );
    // It has outlasted `feed_seconds`.
    assert_eq!(kept_on.next().expect("an event").0, "progress");
    redis.call("SET none 1");
    assert_eq!(kept_on.changes(), "put none string");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn torc_watch_misses_nothing_while_its_node_and_the_leader_die() {
    let mut cluster = Cluster::start(&small(3, "partitions = 16"));
    cluster[0].database(1).insist(&[b"SET", b"count", b"0"]);
    let [leader, second, third] = cluster.roles("strong");
    let _on = Events::at(&cluster[third], "");
    let from = cluster[third].json("/v1/keys/strong")["revision"].take();
    let addresses = [leader, second, third].map(|at| cluster[at].http_address()).join(",");
    let mut watch = Command::new(TORC);
    watch.args([
        "--addr",
        &addresses,
        "watch",
        "strong",
        "count",
        "--limit",
        "300",
        "--from",
        from.as_str().expect("text"),
    ]);
    let mut watch = watch.stdout(Stdio::piped()).spawn().expect("torc starts");
    let mut lines = BufReader::new(watch.stdout.take().expect("a pipe")).lines();
    let mut writer = cluster[third].http();
    for count in 1..=300 {
        let id = format!("put-{count}");
        let value = count.to_string();
        eventually("it is written", SOON, || {
            let answer = writer.send(
                "PUT",
                "/v1/kv/strong/count",
                &[("torc-request-id", &id)],
                value.as_bytes(),
            );
            answer.expect("an answer").status == 204
        });
        if count % 100 == 0 {
            let values = lines
                .by_ref()
                .take(100)
                .map(|line| line.expect("a line").rsplit('\t').next()?.parse().ok());
            assert_eq!(Vec::from_iter(values), Vec::from_iter((count - 99..=count).map(Some)));
        }
        match count {
            120 => cluster[leader].kill(),
            200 => cluster[leader].start(),
            220 => cluster[second].stop(),
            _ => {}
        }
    }
    assert!(watch.wait().expect("a child of ours").success());
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_watcher_that_does_not_read_holds_up_nobody_and_then_gets_everything() {
    const WRITES: u8 = 200;
    let cluster = Cluster::start(&small(1, "partitions = 16"));
    let node = &cluster[0];
    let mut redis = cluster[0].database(1);
    let mut quick = Events::at(node, "");
    let mut slow = Vec::from_iter((0..20).map(|_| Events::at(node, "")));
    let before_kib = resident_kib(node.pid());
    for number in 0..WRITES {
        redis.insist(&[b"SET", b"k", &[number; 200_000]]);
        assert_eq!(value_in(&quick.commit())[0], number);
    }
    // Each of them is 53 MB behind.
    assert!(resident_kib(node.pid()) < before_kib + (200 << 10));
    assert_eq!(node.get("/metrics").metric("torc_watchers"), 21.0);
    slow.truncate(2);
    for events in &mut slow {
        (0..WRITES).for_each(|number| assert_eq!(value_in(&events.commit()), [number; 200_000]));
    }
    redis.call("SET k last");
    assert_eq!(value_in(&slow[0].commit()), b"last");
    eventually("those that hung up are gone", SOON, || {
        node.get("/metrics").metric("torc_watchers") == 3.0
    });
}

#[test]
fn a_watch_needs_the_grant_to_read_and_ends_with_its_key() {
    let cluster = Cluster::secured(&small(1, "partitions = 16"));
    let [reader, other] =
        [("reader", "read:strong"), ("other", "read:default")].map(|(name, grant)| cluster.create_user(name, &[grant]));
    cluster[0].ask_as(&other, "GET", "/v1/watch/strong", b"").expect(403);
    let mut events = Events::over(cluster[0].http().with(Some(reader)), "", &[]);
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"SET", b"a", b"1"]);
    assert_eq!(events.changes(), "put a string");
    cluster[0].ask("DELETE", "/v1/users/reader", &[], b"").expect(200);
    redis.call("SET secret 1");
    assert_eq!(
        std::iter::from_fn(|| events.next()).find(|(name, _)| name == "message"),
        None
    );
}
