//! The export of a consistent bucket is the state of one moment, and its import keeps revisions rising.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Output};
use std::thread;
use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, TORC, done, err, eventually, torc, torc_with};

const KEYS: usize = 2_500;
const LIBRARY: &[u8] = b"#!lua name=lib\nredis.register_function('seven', function() return 7 end)";

/// Runs `torc` through a relay, which calls `before` with the number of each request for a part of a snapshot. The
/// relay leads to the first node, and `torc` knows the others too.
pub fn relayed(cluster: &Cluster, words: &[&str], mut before: impl FnMut(usize)) -> Output {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("bound").to_string();
    let mut command = Command::new(TORC);
    let others = cluster.nodes[1..]
        .iter()
        .map(|node| format!(",{}", node.http_address()));
    command
        .args(["--addr", &(address + &String::from_iter(others))])
        .args(words);
    let running = thread::spawn(move || command.output().expect("torc starts"));
    listener.set_nonblocking(true).expect("a socket");
    let mut parts = 0;
    let mut buffer = vec![0; 1 << 16];
    while !running.is_finished() {
        let Ok((mut client, _)) = listener.accept() else {
            thread::sleep(Duration::from_millis(5));
            continue;
        };
        client.set_nonblocking(false).expect("a socket");
        let Ok(mut node) = TcpStream::connect(cluster[0].http_address()) else {
            continue;
        };
        let [mut from, mut to] = [&node, &client].map(|stream| stream.try_clone().expect("a socket"));
        thread::spawn(move || {
            drop(std::io::copy(&mut from, &mut to));
            to.shutdown(Shutdown::Both)
        });
        while let Ok(length @ 1..) = client.read(&mut buffer) {
            if buffer[..length].starts_with(b"POST /v1/snapshot/") {
                parts += 1;
                before(parts);
            }
            drop(node.write_all(&buffer[..length]));
        }
        drop(node.shutdown(Shutdown::Both));
    }
    running.join().expect("torc has run")
}

fn write(redis: &mut Resp, line: &str) {
    redis.insist(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
}

fn write_keys(redis: &mut Resp, prefix: &str) {
    for hundred in 0..KEYS / 100 {
        let pairs = (0..100).map(|number| format!(" {prefix}{hundred}-{number} {number}"));
        write(redis, &format!("MSET{}", String::from_iter(pairs)));
    }
}

/// Collections of several pieces, and all that expires.
fn write_collections(redis: &mut Resp) {
    for thousand in 0..12 {
        let items = (0..1_000).map(|number| format!(" {}", thousand * 1_000 + number));
        write(redis, &format!("RPUSH list{}", String::from_iter(items)));
    }
    let members = (0..3_000).map(|number| format!(" {number} m{number}"));
    write(redis, &format!("ZADD scores{}", String::from_iter(members)));
    for line in [
        "HSET hash f 1 g 2",
        "HEXPIRE hash 5000 FIELDS 1 f",
        "SET lease v EX 9000",
        "XADD log 1-1 a b",
    ] {
        write(redis, line);
    }
    redis.insist(&[b"SET", b"long", &vec![b'x'; 300_000]]);
    redis.insist(&[b"FUNCTION", b"LOAD", b"REPLACE", LIBRARY]);
}

fn contents(redis: &mut Resp) -> Vec<String> {
    let mut all = Vec::from_iter(redis.call("KEYS *").text().split(' ').map(str::to_owned));
    all.sort();
    let reads = [
        "LRANGE list 0 -1",
        "ZRANGE scores 0 -1",
        "HMGET hash f g",
        "XRANGE log - +",
        "GET long",
    ];
    all.extend(reads.map(|line| redis.call(line).text()));
    all
}

/// Lets `change` write after the first pages of an export. The export must then equal the changed bucket.
fn check_export_across(settings: &str, change: impl Fn(&Cluster, &mut Resp)) {
    let cluster = Cluster::of_one();
    cluster.make_bucket("source", settings);
    cluster.make_bucket("copy", r#"{"mode":"consistent"}"#);
    let mut source = cluster[0].resp_in("source");
    write_keys(&mut source, "old");
    write_collections(&mut source);
    let before = contents(&mut source);
    let export = relayed(&cluster, &["export", "source"], |part| {
        if part == 5 {
            change(&cluster, &mut cluster[0].resp_in("source"));
        }
    });
    assert!(!err(&export).contains("warning"), "{}", err(&export));
    done(&torc_with(&cluster, 0, &["import", "copy"], done(&export).as_bytes()));
    let mut copy = cluster[0].resp_in("copy");
    let after = contents(&mut cluster[0].resp_in("source"));
    assert!(after != before, "nothing has changed during the export");
    assert!(contents(&mut copy) == after, "the copy differs");
    assert_eq!(copy.call("FCALL seven 0"), Reply::Integer(7));
    for (line, ttls) in [("TTL lease", 8_000..=9_000), ("HTTL hash FIELDS 1 f", 4_000..=5_000)] {
        let ttl = copy.call(line).text();
        assert!(ttl.parse().is_ok_and(|ttl: u32| ttls.contains(&ttl)), "{line}: {ttl}");
    }
}

fn rename_and_trim(redis: &mut Resp) {
    for number in 0..100 {
        write(redis, &format!("RENAME old7-{number} new7-{number}"));
    }
    for line in [
        "LPOP list 700",
        "RPUSH list last",
        "ZREMRANGEBYRANK scores 100 1600",
        "DEL log",
    ] {
        write(redis, line);
    }
}

/// A key that was renamed behind the page that had been read last was in no page.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_export_has_renamed_keys_once_and_changed_collections_whole() {
    check_export_across(r#"{"mode":"consistent"}"#, |_, redis| rename_and_trim(redis));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_export_is_of_one_moment_across_transactions_of_several_groups_and_a_split() {
    check_export_across(r#"{"mode":"consistent","groups":2}"#, |cluster, redis| {
        rename_and_trim(redis);
        split(cluster, "source", 4);
        write(redis, "MSET a 1 b 2 c 3 d 4");
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_export_has_no_key_from_before_a_flush() {
    for settings in [r#"{"mode":"consistent"}"#, r#"{"mode":"consistent","groups":2}"#] {
        check_export_across(settings, |_, redis| {
            write(redis, "FLUSHDB");
            write_collections(redis);
        });
    }
}

pub(super) fn split(cluster: &Cluster, bucket: &str, groups: usize) {
    eventually("the bucket is split", Duration::from_secs(90), || {
        torc(cluster, &["bucket", "set", bucket, "--groups", &groups.to_string()]);
        let shown = done(&torc(cluster, &["bucket", "show", bucket]));
        shown.matches(" serving: ").count() == groups
    });
}

fn token(cluster: &Cluster, bucket: &str, lock: &str) -> i64 {
    let mut redis = cluster[0].resp_in(bucket);
    let mut token = 0;
    eventually("the lock is taken", Duration::from_secs(60), || {
        token = redis
            .call(&format!("TORC.LOCK {lock} 60000 me"))
            .text()
            .parse()
            .unwrap_or(0);
        token > 0
    });
    write(&mut redis, &format!("TORC.UNLOCK {lock} {token}"));
    token
}

/// Tokens began again at 1, so a resource that remembered them refused every new holder.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn tokens_keep_rising_after_an_import_even_of_no_key_or_of_old_ones() {
    let cluster = Cluster::of_one();
    let cases = [(0, true, 0), (0, false, 0), (2, true, 1_i64 << 47), (2, false, 1 << 38)];
    for (number, (groups, has_key, jump)) in cases.into_iter().enumerate() {
        let [source, copy] = ["source", "copy"].map(|name| format!("{name}{number}"));
        for bucket in [&source, &copy] {
            cluster.make_bucket(bucket, &format!(r#"{{"mode":"consistent","groups":{groups}}}"#));
        }
        if has_key {
            write(&mut cluster[0].resp_in(&source), "SET setting 1");
        }
        let raise = format!("/v1/revision/{source}?from={jump}");
        eventually("the revision jumps", Duration::from_secs(60), || {
            cluster[0].ask("PUT", &raise, &[], b"").status == 204
        });
        (0..5).for_each(|_| _ = token(&cluster, &source, "a"));
        let export = done(&torc(&cluster, &["export", &source]));
        assert_eq!(export.lines().count(), 1 + usize::from(has_key && jump > 0), "{export}");
        let last = token(&cluster, &source, "a");
        assert!(last > jump);
        done(&torc_with(&cluster, 0, &["import", &copy], export.as_bytes()));
        // These two locks are in different groups.
        let tokens = ["a", "b"].map(|lock| token(&cluster, &copy, lock));
        assert!(tokens.iter().all(|token| *token > last), "{tokens:?} after {last}");
        done(&torc_with(&cluster, 0, &["import", &copy], export.as_bytes()));
        assert!((tokens[0] + 1..tokens[0] + 1_000).contains(&token(&cluster, &copy, "a")));
    }
}
