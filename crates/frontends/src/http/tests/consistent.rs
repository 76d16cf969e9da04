//! Tests of consistent buckets: conditions, request ids, locks, lists and batches.

use std::collections::BTreeSet;

use proptest::proptest;
use serde_json::json;
use torc_core::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
use torc_redis::{RedisReplies, Replies, Reply};

use crate::http::data::consistent::{Awaited, Conditions};
use crate::http::reply::HttpReply;
use crate::http::tests::server::{Server, error, header, json, message};

const KEY: &str = "/v1/kv/strong/k";

fn etag(reply: &HttpReply) -> String {
    header(reply, "etag").expect("a revision").to_owned()
}

#[test]
fn a_write_happens_only_if_its_conditions_hold() {
    let mut server = Server::new();
    let absent = server.ask("PUT", KEY, &[("if-match", "*")], b"0");
    assert_eq!((absent.status.as_u16(), header(&absent, "etag")), (412, None));
    let old = etag(&server.ask("PUT", KEY, &[("if-none-match", "*")], b"1"));
    let new = etag(&server.ask("PUT", KEY, &[("if-match", &format!("\"x\", {old}"))], b"2"));
    let weak = format!("W/{new}");
    for (method, name, tag, status) in [
        ("PUT", "if-match", &old[..], 412),
        ("PUT", "if-match", &weak, 412),
        ("PUT", "if-match", "\"*\"", 412),
        ("PUT", "if-none-match", "*", 412),
        ("DELETE", "if-match", &old, 412),
        ("GET", "if-match", &old, 412),
        ("GET", "if-none-match", &weak, 304),
        ("GET", "if-none-match", &old, 200),
    ] {
        let reply = server.ask(method, KEY, &[(name, tag)], b"3");
        assert_eq!(
            (reply.status.as_u16(), &etag(&reply)),
            (status, &new),
            "{method} {name} {tag}"
        );
        assert_eq!(header(&reply, "torc-answered"), Some("1/1"));
    }
    assert_eq!(server.get(KEY).body, "2");
    assert_eq!(server.ask("DELETE", KEY, &[("if-match", &new)], b"").status, 204);
    assert_eq!(server.get(KEY).status, 404);
    assert!(
        ![old, new].contains(&etag(&server.put(KEY, b"2"))),
        "no revision comes twice"
    );
}

#[test]
fn a_value_keeps_its_content_type_until_it_expires() {
    let mut server = Server::new();
    let written = server.ask("PUT", &format!("{KEY}?ttl=1"), &[("content-type", "text/x")], b"hi");
    let raw = server.get(KEY);
    let whole = json(&server.ask("GET", KEY, &[("accept", "application/json")], b""));
    assert_eq!(header(&raw, "content-type"), Some("text/x"));
    assert_eq!(whole["revision"].to_string(), etag(&written));
    assert_eq!(whole["siblings"][0]["value"], "aGk=");
    assert_eq!(
        whole["siblings"][0]["expires_at"],
        header(&raw, "torc-expires").expect("a date")
    );
    server.sleep_ms(1_100);
    assert_eq!(server.get(KEY).status, 404);
}

#[test]
fn a_repeat_gets_the_first_answer_whether_its_condition_held_or_not() {
    let mut server = Server::new();
    let create = |server: &mut Server, id, value| {
        server.ask("PUT", KEY, &[("torc-request-id", id), ("if-none-match", "*")], value)
    };
    let first = ["a", "b"].map(|id| create(&mut server, id, b"v"));
    assert_eq!([first[0].status, first[1].status], [204, 412]);
    server.ask("DELETE", KEY, &[], b"");
    assert_eq!(["a", "b"].map(|id| create(&mut server, id, b"v")), first);
    assert_eq!(error(&create(&mut server, "a", b"w")).1, "request_id_reused");
    assert_eq!(server.get(KEY).status, 404);
}

#[test]
fn a_lock_has_one_holder_and_its_tokens_rise() {
    let mut server = Server::new();
    let ask =
        |server: &mut Server, method, query: &str| server.ask(method, &format!("/v1/locks/strong/k?{query}"), &[], b"");
    let token = |reply| json(&reply)["token"].as_u64().expect("a token");
    let first = token(ask(&mut server, "POST", "owner=a&ttl_ms=500"));
    assert_eq!(
        ask(&mut server, "PUT", &format!("token={first}&ttl_ms=2000")).status,
        204
    );
    server.sleep_ms(1_000);
    assert_eq!(
        error(&ask(&mut server, "POST", "owner=b&ttl_ms=500")),
        (409, "lock_held".into())
    );
    server.sleep_ms(1_100);
    let second = token(ask(&mut server, "POST", "owner=b&ttl_ms=5000"));
    assert!(second > first);
    for (token, status) in [(first, 412), (second, 204), (second, 412)] {
        assert_eq!(ask(&mut server, "DELETE", &format!("token={token}")).status, status);
    }
}

#[test]
fn a_batch_keeps_its_order_on_a_key_and_pages_name_each_key_once() {
    let mut server = Server::new();
    let create = |key| json!({ "op": "put", "bucket": "strong", "key": key, "value": "aGk=", "if_none_match": "*" });
    let mut operations = Vec::from(["a", "a", "b", "c", "d", "e", "%00"].map(create));
    operations.extend(["get", "delete", "get"].map(|op| json!({ "op": op, "bucket": "strong", "key": "a" })));
    let answer = json(&server.ask(
        "POST",
        "/v1/batch",
        &[],
        json!({ "operations": operations }).to_string().as_bytes(),
    ));
    let field = |name| [0, 1, 7, 8, 9].map(|at| &answer["results"][at][name]);
    assert_eq!(field("status"), [204, 412, 200, 204, 404]);
    assert_eq!(field("revision")[..3], ["1"; 3]);
    let mut start = Some(String::new());
    let mut keys = BTreeSet::new();
    for count in [2, 2, 1] {
        let page = json(&server.get(&format!("/v1/keys/strong?limit=2&start={}", start.expect("more"))));
        let items = page["items"].as_array().expect("items");
        assert_eq!(items.len(), count);
        keys.extend(items.iter().map(|item| item["key"].to_string()));
        start = page["next"].as_str().map(str::to_owned);
    }
    assert_eq!((start, keys.len()), (None, 5));
}

#[test]
fn what_a_consistent_bucket_cannot_honour_is_refused() {
    let mut server = Server::new();
    for (method, target, sent, code) in [
        ("PUT", "/v1/kv/strong/k?sort=a", None, "wrong_mode"),
        ("PUT", "/v1/kv/strong/k?w=all", None, "wrong_mode"),
        ("GET", "/v1/kv/strong?key=k", None, "wrong_mode"),
        ("GET", "/v1/inspect/strong/k", None, "wrong_mode"),
        ("POST", "/v1/locks/default/k?owner=a&ttl_ms=1", None, "wrong_mode"),
        ("PUT", KEY, Some(("torc-context", "x")), "bad_context"),
        ("PUT", KEY, Some(("if-match", "")), "bad_request"),
        ("PUT", "/v1/records/strong/k", None, "bad_request"),
        ("PUT", "/v1/records/strong/k?sort=x", None, "wrong_mode"),
        ("GET", &format!("{KEY}{}", "k".repeat(2_048)), None, "key_too_large"),
    ] {
        assert_eq!(
            error(&server.ask(method, target, sent.as_slice(), b"")).1,
            code,
            "{target}"
        );
    }
    assert_eq!(error(&server.put(KEY, &vec![0; (1 << 20) + 1])).1, "value_too_large");
}

#[test]
fn a_write_that_fails_says_whether_it_may_still_appear() {
    let replied = |reply| Outcome::Replies(Replies::of(&[reply]), Answered::default());
    let cause = Cause::Deadline {
        needed: 2,
        answered: 0,
        n: 3,
    };
    let certainty = Certainty::Unknown;
    for (outcome, status, told) in [
        (replied(Reply::error("DISKFULL no room")), 507, "not_applied"),
        (
            replied(Reply::error("ERR the command was stopped after 4000 ms")),
            503,
            "not_applied",
        ),
        (replied(Reply::Array(Vec::new())), 503, "unknown"),
        (Outcome::Failed(Failure { cause, certainty }), 504, "unknown"),
    ] {
        let reply = Awaited::Write.reply(outcome);
        assert!(
            reply.status == status && json(&reply)["outcome"] == told,
            "{}",
            message(&reply)
        );
    }
}

proptest! {
    #[test]
    fn a_condition_that_is_given_is_never_read_as_none(text in "(W/|[\"*, 1x]){0,6}") {
        if let Ok(read) = Conditions::of_fields(Some(&text), Some(&text)) {
            assert!(!read.if_match.is_empty() && !read.if_none_match.is_empty());
        }
    }
}
