//! How the archives are written: by the old release's program, which `OLD_TORC` names. See `releases/0.1.0/README.md`.

use std::fs;
use std::process::Command;

use torc_core::model::causality::token::peek;

use crate::fixture::{Fixture, WRITTEN_BASE_PORT, archive, run};
use crate::node::{Client, Process, until};

/// With the least memory the engine writes a table after 2 MiB.
const SETTINGS: &str = "memory_max = \"32MiB\"\npartitions = 64\nallow_faults = true\n";
const BUCKETS: &str = r#"
[[buckets]]
name = "flushed"
conflict = "lww"
r = "one"

[[buckets]]
name = "single"
n = 1
id = 4000000000

[[buckets]]
name = "buffered"
conflict = "lww"
durability = "buffered"
ttl_seconds = 300000000

[[buckets]]
name = "locks"
mode = "consistent"

[[buckets]]
name = "redis"
value_bytes_max = 2000000
"#;
const PAYMENT: [(&str, &str); 1] = [("torc-request-id", "pay-42")];

#[test]
#[ignore = "needs the program of Torc 0.1.0, and replaces the archives"]
fn write_the_archives() {
    write_plain();
    write_dev();
    write_node();
    let paid = write_five();

    // Request ids count for ten minutes and hints for three hours, so only fresh archives can show them at work.
    let fixture = Fixture::unpack("five");
    (1..=5).for_each(|node| drop(fixture.migrate(&format!("--config n{node}.toml")).expect("converted")));
    let _nodes = fixture.serve(&[1, 2, 3, 4, 5]);
    let repeated = fixture.client(2).write("PUT", "/v1/kv/default/paid", &PAYMENT, "once");
    assert_eq!(peek(repeated).expect("a context"), peek(paid).expect("a context"));
    for (&node, &hints) in &fixture.expected.hints {
        let delivered = || fixture.client(node).get("/v1/status").body["hints"]["delivered"].as_u64();
        until("all hints are delivered", || delivered() >= Some(hints as u64));
    }
    fixture.assert_all_answers(5);
}

fn old(fixture: &Fixture, words: &str) -> Command {
    fixture.command(std::env::var("OLD_TORC").expect("OLD_TORC is set"), words)
}

fn write_plain() {
    let mut fixture = Fixture::empty(WRITTEN_BASE_PORT);
    let mut node = Process::start(&mut fixture.plain(old(&fixture, "serve")));
    node.ready(fixture.client(1));
    write_siblings(&mut fixture);
    node.stop();
    pack(&fixture, "plain");
}

fn write_dev() {
    let mut fixture = Fixture::empty(WRITTEN_BASE_PORT);
    let mut dev = Process::start(&mut old(
        &fixture,
        &format!("dev --dir dev --base-port {WRITTEN_BASE_PORT}"),
    ));
    (1..=3).for_each(|node| dev.ready(fixture.client(node)));
    write_siblings(&mut fixture);
    dev.stop();
    // The files name the place where they were written. Tests find them in another one, as after a move.
    let place = fixture.at("dev").canonicalize().expect("there").display().to_string();
    for file in ["cluster.json", "n1/torc.toml", "n2/torc.toml", "n3/torc.toml"] {
        let path = fixture.at("dev").join(file);
        fs::write(
            &path,
            fs::read_to_string(&path).expect("there").replace(&place, "/moved/dev"),
        )
        .expect("writable");
    }
    pack(&fixture, "dev");
}

/// One node, killed.
fn write_node() {
    let mut fixture = Fixture::empty(WRITTEN_BASE_PORT);
    let nodes = start(&fixture, 1);
    write_data(&mut fixture);
    delete_data(&mut fixture);
    drop(nodes);
    pack(&fixture, "node");
}

/// Five nodes, of which n5 has missed the deletions and n2 is killed. Gives the answer to a put with a request id.
fn write_five() -> String {
    let mut fixture = Fixture::empty(WRITTEN_BASE_PORT);
    let mut nodes = start(&fixture, 5);
    let paid = write_data(&mut fixture);
    nodes.pop().expect("n5").stop();
    delete_data(&mut fixture);
    std::thread::sleep(std::time::Duration::from_secs(3));
    for node in 1..=4 {
        let pending = fixture.client(node).get("/v1/status").body["hints"]["pending"].as_u64();
        fixture.expected.hints.insert(node, pending.expect("a number") as usize);
    }
    drop(nodes.remove(1));
    nodes.into_iter().for_each(Process::stop);
    pack(&fixture, "five");
    paid
}

fn start(fixture: &Fixture, count: u16) -> Vec<Process> {
    let member = |node: u16| {
        let port = fixture.client(node).0;
        let rack = node % 4;
        let capacity = 1 + node % 2;
        format!("\n[[members]]\nname = \"n{node}\"\nbase_port = {port}\nrack = \"r{rack}\"\ncapacity = {capacity}\n")
    };
    let start = |node: u16| {
        // Each file lists the members in another order.
        let members: String = if count > 1 {
            (node..=count).chain(1..node).map(member).collect()
        } else {
            String::new()
        };
        let own = format!(
            "name = \"n{node}\"\ndir = \"n{node}\"\nbase_port = {}\n",
            fixture.client(node).0
        );
        fs::write(
            fixture.at(&format!("n{node}.toml")),
            own + SETTINGS + &members + BUCKETS,
        )
        .expect("writable");
        Process::start(&mut old(fixture, &format!("serve --config n{node}.toml")))
    };
    let mut nodes: Vec<Process> = (1..=count).map(start).collect();
    (1..)
        .zip(&mut nodes)
        .for_each(|(number, node)| node.ready(fixture.client(number)));
    nodes
}

fn write_siblings(fixture: &mut Fixture) {
    let client = fixture.client(1);
    let path = "/v1/kv/default/siblings";
    fixture.expected.context = client.write("PUT", path, &[("content-type", "text/plain")], "first");
    client.write("PUT", path, &[], "second");
    record(fixture, [path.to_owned()]);
}

/// What ends up in tables. Gives the answer to a put with a request id.
fn write_data(fixture: &mut Fixture) -> String {
    write_siblings(fixture);
    let client = fixture.client(1);
    let paid = client.write("PUT", "/v1/kv/default/paid", &PAYMENT, "once");
    for n in 0..20 {
        client.write("PUT", &format!("/v1/kv/default/k{n}?ttl=300000000&w=all"), &[], "old");
        client.write("PUT", &format!("/v1/kv/default/a%00b?sort=s{n}"), &[], "sorted");
        client.write("PUT", &format!("/v1/kv/single/k{n}"), &[], "one copy");
        client.write("PUT", &format!("/v1/kv/default/reaped{n}"), &[], "gone");
        delete(client, &format!("/v1/kv/default/reaped{n}"));
    }
    client.write("PUT", "/v1/kv/default/long", &[], &"in a blob file ".repeat(400));
    commands(client, "redis", "HSET h# a 1 b 2 c 3;EXPIRE h# 300000000;SET s# old");
    commands(client, "flushed", "SET s# old;HSET h# a 1");
    commands(client, "buffered", "SET s# old");
    gc(fixture);
    fill_tables(client);
    record(
        fixture,
        each("/v1/kv/single/k#;/v1/ring?bucket=single&key=k#;/v1/ring?bucket=default&key=k#"),
    );
    paid
}

fn delete(client: Client, path: &str) {
    client.write("DELETE", path, &[("torc-context", &client.get(path).context)], "");
    assert_eq!(client.get(path).status, 404);
}

fn gc(fixture: &Fixture) {
    let nodes = || {
        (1..=5)
            .filter(|node| fixture.at(&format!("n{node}")).exists())
            .map(|node| fixture.client(node))
    };
    nodes().for_each(|client| client.operate("POST", "/v1/faults", r#"{"reap_age_ms":2000}"#));
    nodes().for_each(|client| client.operate("POST", "/v1/admin/reaping", r#"{"run_now":true}"#));
    let collected = |client: Client| {
        client.get("/v1/status").body["reaping"]["reaped"]
            .as_u64()
            .expect("a number")
    };
    until("tombstones are collected", || nodes().map(collected).sum::<u64>() >= 20);
    nodes().for_each(|client| client.operate("POST", "/v1/faults", "{}"));
}

/// Half of it ends up in tables, and half in journals alone.
fn delete_data(fixture: &mut Fixture) {
    let client = fixture.client(1);
    client.redis("flushed", &["FLUSHDB".to_owned(), "SET s0 new".to_owned()]);
    commands(client, "redis", "HDEL h# a");
    fill_tables(client);
    commands(client, "redis", "HDEL h# b;DEL s#");
    client.redis("redis", &["DEL h0".to_owned(), "HSET h0 d 4".to_owned()]);
    for n in 0..10 {
        delete(client, &format!("/v1/kv/default/k{n}"));
    }
    record(
        fixture,
        each("/v1/kv/default/k#;/v1/kv/default/a%00b?sort=s#;/v1/kv/default/reaped#"),
    );
    record(
        fixture,
        each("redis HGETALL h#;redis PEXPIRETIME h#;redis GET s#;redis STRLEN filler#"),
    );
    record(
        fixture,
        each("flushed GET s#;flushed HGETALL h#;buffered GET s#;buffered PEXPIRETIME s#"),
    );
    record(
        fixture,
        ["/v1/kv/default/long", "/v1/kv/default/paid"].map(str::to_owned),
    );
}

/// Long values, and then short ones in their place, so that hints stay small.
fn fill_tables(client: Client) {
    commands(client, "redis", &format!("SET filler# {}", "x".repeat(300_000)));
    std::thread::sleep(std::time::Duration::from_secs(1));
    commands(client, "redis", &format!("SET filler# {}", "y".repeat(5_000)));
}

/// Each of the patterns for twenty keys.
fn each(patterns: &str) -> Vec<String> {
    let numbered = |n: u32| {
        patterns
            .split(';')
            .map(move |pattern| pattern.replace('#', &n.to_string()))
    };
    (0..20).flat_map(numbered).collect()
}

fn commands(client: Client, bucket: &str, patterns: &str) {
    for answer in client.redis(bucket, &each(patterns)) {
        assert!(answer.is_string(), "{answer}");
    }
}

fn record(fixture: &mut Fixture, questions: impl IntoIterator<Item = String>) {
    for question in questions {
        let answer = fixture.client(1).ask(&question);
        assert!(
            !answer.is_object() && answer[0].as_u64() < Some(405),
            "{question}: {answer}"
        );
        fixture.expected.answers.insert(question, answer);
    }
}

fn pack(fixture: &Fixture, name: &str) {
    fs::write(
        fixture.at("expected.json"),
        serde_json::to_string(&fixture.expected).expect("JSON"),
    )
    .expect("writable");
    let words = "--sparse --owner=0 --group=0 --numeric-owner --exclude=log --exclude=stderr -czf";
    run(fixture.command("tar", words).arg(archive(name)).arg(".")).expect("packed");
}
