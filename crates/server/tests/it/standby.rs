//! `torc load --from torc://… --follow` and `torc bucket switch`, between two clusters.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use torc_frontends::findings::table;

use crate::harness::{Cluster, Reply, Resp, Settings, TORC, done, err, eventually, run, torc};
use crate::health::come;

const WAIT: Duration = Duration::from_secs(90);

/// A running `torc load --follow`.
struct Following(Child);

impl Following {
    fn start(before: &[&str], line: &str) -> Self {
        let mut command = Command::new(TORC);
        command.args(before).arg("load").args(line.split(' ')).arg("--follow");
        Self(command.stdout(Stdio::null()).spawn().expect("torc starts"))
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// A secured cluster with a token of its own, and the profile of its admin.
struct Site {
    cluster: Cluster,
    profile: PathBuf,
}

impl Site {
    fn new(nodes: u16) -> Self {
        let mut cluster = Cluster::configure(&Settings {
            nodes,
            top: "partitions = 8",
            ..Settings::default()
        });
        let token = format!("{nodes}{}", &crate::harness::TOKEN[1..]);
        cluster.nodes.iter().for_each(|node| node.give_token(&token));
        cluster.start_all();
        cluster.create_root();
        cluster.await_voters();
        done(&cluster.torc_as(cluster[0].key.as_deref().expect("root has one"), &["bucket", "list"]));
        let profile = cluster.dir.path().join("user.toml");
        Self { cluster, profile }
    }

    fn run(&self, line: &str) -> String {
        let mut command = Command::new(TORC);
        command.arg("--profile").arg(&self.profile).args(line.split(' '));
        done(&command.output().expect("torc starts"))
    }

    fn as_source(&self, bucket: &str) -> String {
        format!(
            "{bucket} --from torc:///{bucket} --from-profile {}",
            self.profile.display()
        )
    }

    fn follow(&self, source: &Self, bucket: &str) -> Following {
        let profile = self.profile.to_str().expect("it is text");
        Following::start(&["--profile", profile], &source.as_source(bucket))
    }
}

fn await_text(cluster: &Cluster, bucket: &str, key: &str, text: &str) {
    let path = format!("/v1/kv/{bucket}/{key}");
    eventually("the standby has the write", WAIT, || {
        cluster[0].get(&path).text() == text
    });
}

fn is_refused(reply: &Reply, why: &str) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with("READONLY") && text.contains(why))
}

/// Writes pairs of keys until the bucket is retired. Returns how many writes were acknowledged.
fn write_until_retired(mut redis: Resp) -> u64 {
    let is_done = |number: &u64| {
        let reply = redis.call(&format!("MSET a {number} b {number} key{number} x"));
        assert!(reply == Reply::ok() || is_refused(&reply, "retired"), "{reply:?}");
        reply == Reply::ok()
    };
    (1..).take_while(is_done).last().unwrap_or(0)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci optimised-tests"]
fn a_secured_cluster_of_another_size_takes_over_under_load_and_is_followed_in_turn() {
    let [first, second] = [3, 2].map(Site::new);
    first.run("bucket create split --mode consistent --groups 4");
    for bucket in ["strong", "split"] {
        first.cluster[0].resp_in(bucket).insist(&[b"SET", b"old", b"1"]);
        let sha = first.cluster[0].resp_in(bucket).call("SCRIPT LOAD return(7)").text();
        let writer = first.cluster[1].resp_in(bucket);
        let writer = std::thread::spawn(|| write_until_retired(writer));
        drop(second.follow(&first, bucket));
        let mut following = second.follow(&first, bucket);
        await_text(&second.cluster, bucket, "key20", "x");
        let mut standby = second.cluster[0].resp_in(bucket);
        assert!(is_refused(&standby.call("SET own 1"), "standby"));
        for _ in 0..50 {
            assert!(matches!(standby.call("MGET a b"), Reply::Array(pair) if pair[0] == pair[1]));
        }
        eventually("the status has the lag", WAIT, || {
            let mut all = second.cluster.nodes.iter().map(|node| node.json("/v1/status"));
            all.any(|status| status["standbys"][0]["bucket"] == bucket && status["standbys"][0]["behind_ms"].is_u64())
        });

        second.run(&format!("bucket switch {} --yes", first.as_source(bucket)));
        assert!(following.0.wait().expect("it is our child").success());
        let written = writer.join().expect("it has written");
        assert_eq!(standby.call("GET a").text(), written.to_string());
        assert_eq!(standby.call("DBSIZE"), Reply::Integer(written as i64 + 3));
        assert!(is_refused(&first.cluster[2].resp_in(bucket).call("GET a"), "retired"));
        first.run(&format!("bucket set {bucket} --read-only no"));
        assert!(is_refused(&first.cluster[0].resp_in(bucket).call("SET a 0"), "retired"));

        assert_eq!(standby.call(&format!("EVALSHA {sha} 1 a")), Reply::Integer(7));
        assert_eq!(standby.call("SET new 2"), Reply::ok());
        let _back = first.follow(&second, bucket);
        await_text(&first.cluster, bucket, "new", "2");
    }
}

#[test]
#[ignore = "waits for a minute: cargo xtask ci optimised-tests"]
fn a_standby_whose_source_is_destroyed_has_a_finding_and_is_opened_by_force() {
    let [mut source, standby] = [(); 2].map(|()| Cluster::of_one());
    let mut redis = source[0].database(1);
    redis.insist(&[b"SET", b"key", b"1"]);
    let from = format!("strong --from torc://{}", source[0].http_address());
    let following = Following::start(&["--addr", &standby[0].http_address()], &from);
    await_text(&standby, "strong", "key", "1");
    let token = redis.call("TORC.LOCK lock 600000 me");
    let long = vec![b'x'; 1 << 20];
    let keys: [&[u8]; 5] = [b"a", b"b", b"c", b"d", b"e"];
    let pairs = keys.into_iter().flat_map(|key| [key, &long]);
    redis.insist(&Vec::from_iter([&b"MSET"[..]].into_iter().chain(pairs)));
    redis.call("SET key 2");
    await_text(&standby, "strong", "key", "2");
    let reversed = format!("bucket switch strong --from torc://{}", standby[0].http_address());
    for flag in ["--yes", "--abort"] {
        let refused = torc(&source, &Vec::from_iter(reversed.split(' ').chain([flag])));
        assert!(err(&refused).contains("'strong' is a standby"), "{refused:?}");
    }
    source.kill_all();
    eventually("a minute has passed", WAIT, || {
        standby[0].json("/v1/status")["standbys"][0]["behind_ms"].as_u64() > Some(60_000)
    });
    let seen = come(&standby[0], &[&table::STANDBY_BEHIND]);
    let told = run(&standby, "bucket switch strong --force --yes");
    assert!(
        told.contains("has all that its source had acknowledged by 20"),
        "{told}"
    );
    seen.go(&standby[0]);
    drop(following);
    let mut redis = standby[0].database(1);
    assert_eq!(redis.call("STRLEN e"), Reply::Integer(1 << 20));
    assert_eq!(redis.call("TORC.LOCK lock 1000 other"), Reply::Nil);
    let tokens = (token, redis.call("TORC.LOCK free 1000 other"));
    assert!(
        matches!(tokens, (Reply::Integer(old), Reply::Integer(new)) if new > old),
        "{tokens:?}"
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_load_from_torc_makes_an_open_copy_and_replaces_no_keys() {
    let cluster = Cluster::of_one();
    cluster[0].database(1).insist(&[b"RPUSH", b"list", b"a", b"b"]);
    run(&cluster, "load other --from torc:///strong");
    assert_eq!(cluster[0].resp_in("other").call("RPUSH list c"), Reply::Integer(3));
    for (line, why) in [
        ("load other --from torc:///strong", "has keys of its own"),
        ("load strong --from torc:///strong --follow", "can't follow itself"),
        ("load new --from torc:///redis", "consistent bucket"),
        ("load new --from torc:///missing", "has no bucket 'missing'"),
        (
            "load new --from torc://user:secret@localhost:1/strong",
            "--from-profile",
        ),
        ("load new --from torc:///strong --replace", "copied as it is"),
    ] {
        let refused = torc(&cluster, &Vec::from_iter(line.split(' ')));
        assert!(
            !refused.status.success() && err(&refused).contains(why),
            "{line}: {refused:?}"
        );
    }
    assert_eq!(cluster[0].get("/v1/buckets/new.copy").status, 404);
}
