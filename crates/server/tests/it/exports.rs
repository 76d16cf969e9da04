//! Out of one cluster and into another: dots, contexts and expiry stay as they were.

mod emptied;
pub mod moments;
mod tables;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::harness::{Cluster, Node, Reply, Settings, TORC, done, err, eventually, percent, torc, torc_with};

const ODD_KEY: &[u8] = b"odd/key \xff\0";

fn seen(node: &Node, key: &str) -> (Value, Vec<Value>) {
    let found = node.json(&format!("/v1/kv/default/{key}"));
    let siblings = found["siblings"].as_array().expect("siblings");
    let value = |sibling: &Value| serde_json::json!([sibling["value"], sibling["content_type"], sibling["written_at"]]);
    (found["context"].clone(), siblings.iter().map(value).collect())
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn an_export_imported_elsewhere_keeps_siblings_contexts_and_expiry() {
    let cluster = Cluster::of_three();
    let node = &cluster[0];
    let put = |target: &str, headers: &[(&str, &str)], value: &str| {
        node.ask("PUT", target, headers, value.as_bytes()).expect(204)
    };
    let odd = percent(ODD_KEY);
    put(
        &format!("/v1/kv/default/{odd}?sort=s%2F1&w=3"),
        &[("content-type", "text/plain")],
        "odd",
    );
    let first = put("/v1/kv/default/cart?w=3", &[], "empty");
    let old = first.context().to_owned();
    put("/v1/kv/default/cart?w=3", &[("torc-context", &old)], "book");
    put("/v1/kv/default/cart?w=3", &[("torc-context", &old)], "shoes");
    put("/v1/kv/default/short?ttl=1000&w=3", &[], "lived");
    for at in 0..1_500 {
        put(&format!("/v1/kv/default/many{at}"), &[], "x");
    }
    let mut resp = node.resp();
    resp.call("SET string v EX 1000");
    resp.call("HSET hash f 1 g 2");
    resp.call("EXPIRE hash 1000");
    resp.call("SET gone v");
    resp.call("DEL gone");

    let before = seen(node, "cart");
    assert_eq!(before.1.len(), 2);
    let expires = node
        .get("/v1/kv/default/short")
        .header("torc-expires")
        .expect("Torc-Expires")
        .to_owned();
    let default = done(&torc(&cluster, &["export", "default"]));
    let redis = done(&torc(&cluster, &["export", "redis"]));
    assert_eq!(default.lines().count(), 1_503);
    for line in default.lines() {
        let line: Value = serde_json::from_str(line).expect("JSON");
        assert!(line["key"].is_string() && line["values"].is_array(), "{line}");
    }
    drop(cluster);

    let cluster = Cluster::of_one();
    let node = &cluster[0];
    for _ in 0..2 {
        done(&torc_with(&cluster, 0, &["import", "default"], default.as_bytes()));
        done(&torc_with(&cluster, 0, &["import", "redis"], redis.as_bytes()));
        assert_eq!(seen(node, "cart"), before, "a second import changes nothing");
    }
    let answer = node.get(&format!("/v1/kv/default/{odd}?sort=s%2F1")).expect(200);
    assert_eq!(
        (answer.text().as_str(), answer.header("content-type")),
        ("odd", Some("text/plain"))
    );
    let answer = node.get("/v1/kv/default/short").expect(200);
    assert_eq!(answer.header("torc-expires"), Some(expires.as_str()));
    node.get("/v1/kv/default/many1499").expect(200);
    let mut resp = node.resp();
    assert_eq!(resp.call("GET string"), Reply::bulk("v"));
    assert!(matches!(resp.call("TTL string"), Reply::Integer(900..=1_000)));
    assert_eq!(resp.call("HGET hash g"), Reply::bulk("2"));
    assert_eq!(resp.call("HLEN hash"), Reply::Integer(2));
    assert!(
        matches!(resp.call("TTL hash"), Reply::Integer(900..=1_000)),
        "a hash expires as a whole"
    );
    assert_eq!(resp.call("EXISTS gone"), Reply::Integer(0));

    // The context of the first cluster counts in the second: it replaces what it has seen, and only that.
    let stale = node.ask("PUT", "/v1/kv/default/cart", &[("torc-context", &old)], b"hat");
    stale.expect(204);
    assert_eq!(seen(node, "cart").1.len(), 3, "an old context replaces neither sibling");
    let context = before.0.as_str().expect("a context");
    node.ask(
        "PUT",
        "/v1/kv/default/cart",
        &[("torc-context", context)],
        b"book, shoes",
    )
    .expect(204);
    assert_eq!(seen(node, "cart").1.len(), 2, "the hat was not seen");
    // What has been replaced since the export does not come back with it.
    done(&torc_with(&cluster, 0, &["import", "default"], default.as_bytes()));
    assert_eq!(seen(node, "cart").1.len(), 2);
}

#[test]
fn an_import_refuses_what_is_no_export_and_names_the_line() {
    let cluster = Cluster::of_one();
    cluster[0].ask("PUT", "/v1/kv/default/k", &[], b"v").expect(204);
    let export = done(&torc(&cluster, &["export", "default"]));
    let told = |bucket: &str, lines: &str| {
        let output = torc_with(&cluster, 0, &["import", bucket], lines.as_bytes());
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        err(&output)
    };
    let text = told("default", &format!("{export}{{\"key\":\"k\"}}\n"));
    assert!(text.contains("line 2"), "{text}");
    let text = told("redis", &export);
    assert!(text.contains("siblings"), "another kind of bucket: {text}");
    let mut line: Value = serde_json::from_str(&export).expect("JSON");
    let record = line["record"].as_str().expect("a record").to_owned();
    let flipped = if record.starts_with('A') { "B" } else { "A" }.to_owned() + &record[1..];
    line["record"] = flipped.into();
    let text = told("default", &line.to_string());
    assert!(text.contains("bad_request"), "a damaged record: {text}");
    assert_eq!(cluster[0].get("/v1/kv/default/k").expect(200).text(), "v");
}

fn folder() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory")
}

fn files(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).expect("a directory");
    let mut names: Vec<String> = entries
        .map(|entry| entry.expect("a file").file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

/// An export does so once it has opened its file.
fn catches_sigterm(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("a child of ours");
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let mask = u64::from_str_radix(mask.expect("SigCgt").trim(), 16).expect("a mask");
    mask & (1 << (Signal::TERM.as_raw() - 1)) != 0
}

/// The older backup was emptied before the node was even asked.
#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn an_export_that_fails_leaves_the_older_file_and_nothing_else() {
    let mut cluster = Cluster::of_three();
    cluster[0].ask("PUT", "/v1/kv/default/k", &[], b"v").expect(204);
    let folder = folder();
    let file = folder.path().join("backup");
    let link = folder.path().join("link");
    fs::write(&file, "older").expect("a file");
    std::os::unix::fs::symlink(&file, &link).expect("a link");
    let is_untouched = || fs::read(&file).expect("a file") == b"older" && files(folder.path()) == ["backup", "link"];
    let path = link.to_str().expect("text");

    let told = torc(&cluster, &["export", "no-such-bucket", "--output", path]);
    assert!(told.status.code() == Some(1) && is_untouched(), "{told:?}");

    // A page waits for another node: this export takes more than two seconds, and is ended before.
    cluster[0].faults(r#"{"delay_ms":[2000,2000]}"#);
    let mut slow = Command::new(TORC)
        .args([
            "--addr",
            &cluster[0].http_address(),
            "export",
            "default",
            "--output",
            path,
        ])
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("torc starts");
    eventually("the export has begun", Duration::from_secs(20), || {
        catches_sigterm(slow.id())
    });
    assert!(
        slow.try_wait().expect("a child of ours").is_none(),
        "it was to be ended in the midst of it"
    );
    assert_eq!(files(folder.path()).len(), 3, "it writes beside the older file");
    kill_process(Pid::from_raw(slow.id() as i32).expect("a pid"), Signal::TERM).expect("a child of ours");
    assert_eq!(slow.wait().expect("a child of ours").code(), Some(1));
    assert!(is_untouched());
    cluster[0].faults("{}");

    done(&torc(&cluster, &["export", "default", "--output", path]));
    assert!(fs::read_to_string(&file).expect("a file").contains("\"key\":\"k\""));
    assert!(link.is_symlink() && files(folder.path()) == ["backup", "link"]);
    done(&torc(&cluster, &["export", "default", "--output", "/dev/null"]));
    assert!(!fs::metadata("/dev/null").expect("it is there").is_file());

    let newer = fs::read(&file).expect("a file");
    cluster[0].kill();
    let told = torc(&cluster, &["export", "default", "--output", path]);
    assert!(
        told.status.code() == Some(1) && fs::read(&file).expect("a file") == newer,
        "{told:?}"
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn all_buckets_go_out_and_come_back_with_one_command_each() {
    let cluster = Cluster::of_three();
    for at in 0..300 {
        let target = format!("/v1/kv/default/key{at}");
        cluster[0].ask("PUT", &target, &[], b"v").expect(204);
    }
    let mut resp = cluster[0].resp();
    // More fields than a listing reads for one page.
    for from in (0..6_000).step_by(1_000) {
        let fields: Vec<String> = (from..from + 1_000).map(|field| format!("f{field} v")).collect();
        let line = format!("HSET hash {}", fields.join(" "));
        resp.insist(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
    }
    let folder = folder();
    let dir = folder.path().join("backup");
    let dir = dir.to_str().expect("text");
    let told = done(&torc(&cluster, &["export", "--all", dir, "--json"]));
    assert_eq!(told, "{\"records\":6301}\n");
    assert_eq!(
        files(Path::new(dir)),
        ["default.jsonl", "redis.jsonl", "settings.json", "strong.jsonl"]
    );
    drop(cluster);

    let cluster = Cluster::of_one();
    let told = done(&torc(&cluster, &["import", "--all", dir, "--json"]));
    assert_eq!(told, "{\"records\":6301}\n");
    assert_eq!(cluster[0].resp().call("HLEN hash"), Reply::Integer(6_000));
    cluster[0].get("/v1/kv/default/key299").expect(200);

    std::fs::write(Path::new(dir).join("jobs.jsonl"), "").expect("writable");
    let refused = torc(&cluster, &["import", "--all", dir]);
    assert!(!refused.status.success() && err(&refused).contains("no bucket 'jobs'"));
}

/// Every record was taken and none was to be seen: what had cleared the bucket stood above them all.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn what_was_deleted_by_mistake_is_back_after_an_import() {
    let cluster = Cluster::of_three();
    let mut resp = cluster[0].resp();
    for line in ["SET k v", "SET short v EX 1000", "HSET h f 1 g 2"] {
        resp.call(line);
    }
    let backup = done(&torc(&cluster, &["export", "redis"]));
    for mistake in ["FLUSHDB", "DEL k short h"] {
        resp.call(mistake);
        resp.call("SET later stays");
        done(&torc_with(&cluster, 1, &["import", "redis"], backup.as_bytes()));
        for (ask, answer) in [
            ("GET k", Reply::bulk("v")),
            ("GET short", Reply::bulk("v")),
            ("GET later", Reply::bulk("stays")),
            ("HGET h f", Reply::bulk("1")),
            ("HLEN h", Reply::Integer(2)),
            ("TTL k", Reply::Integer(-1)),
        ] {
            assert_eq!(resp.call(ask), answer, "{ask} after {mistake}");
        }
        assert!(matches!(resp.call("TTL short"), Reply::Integer(900..=1_000)));
    }
}

/// The head of a hash says what its fields can't: that an expiry was removed, and that a string was there before.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_second_copy_brings_what_was_changed_since_the_first() {
    let from = Cluster::of_three();
    let to = Cluster::of_three();
    let mut resp = from[0].resp();
    let copy = || {
        let lines = done(&torc(&from, &["export", "redis"]));
        done(&torc_with(&to, 0, &["import", "redis"], lines.as_bytes()));
    };
    for line in ["HSET lasting f 1", "EXPIRE lasting 1000", "SET other old"] {
        resp.call(line);
    }
    copy();
    for line in ["PERSIST lasting", "DEL other", "HSET other f new"] {
        resp.call(line);
    }
    copy();
    let mut resp = to[0].resp();
    assert_eq!(resp.call("TTL lasting"), Reply::Integer(-1));
    assert_eq!(resp.call("HGET other f"), Reply::bulk("new"));
}

/// One bucket that could not be read left the directory empty, and the error did not say which it was.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_bucket_that_cannot_be_read_is_named_and_the_others_are_exported() {
    let mut cluster = Cluster::start(&Settings {
        buckets: &[("cache", r#"{"n":1}"#), ("later", "{}"), ("pair", r#"{"n":2}"#)],
        ..Settings::default()
    });
    cluster[0].ask("PUT", "/v1/kv/later/k?w=3", &[], b"v").expect(204);
    let folder = folder();
    let dir = folder.path().to_str().expect("text");
    // These two can never give three answers, so the export does not wait for them.
    let told = torc(&cluster, &["export", "--all", dir, "--r", "3"]);
    let is_named = |bucket: &str| err(&told).lines().last().is_some_and(|line| line.contains(bucket));
    assert!(
        told.status.code() == Some(1) && is_named("'cache'") && is_named("'pair'"),
        "{told:?}"
    );
    assert_eq!(
        files(folder.path()),
        [
            "INCOMPLETE",
            "default.jsonl",
            "later.jsonl",
            "redis.jsonl",
            "settings.json",
            "strong.jsonl"
        ]
    );
    // Whoever restores may not have seen the export fail.
    let restored = torc(&cluster, &["import", "--all", dir]);
    assert!(
        restored.status.code() == Some(1) && err(&restored).contains("cache, pair"),
        "{restored:?}"
    );
    let whole = fs::read_to_string(folder.path().join("later.jsonl")).expect("a file");
    assert_eq!(whole.lines().count(), 1);

    cluster[1].kill();
    cluster[2].kill();
    let of_survivor = done(&torc(&cluster, &["export", "later", "--r", "1"]));
    assert_eq!(of_survivor, whole);
}

/// It said "line 1" of no file in particular, and named one missing bucket in each run.
#[test]
fn an_import_of_all_names_the_file_that_is_bad_and_every_bucket_that_is_missing() {
    let cluster = Cluster::of_one();
    let folder = folder();
    let import_with = |names: &[&str]| {
        for name in names {
            fs::write(folder.path().join(name), "nonsense\n").expect("writable");
        }
        let dir = folder.path().to_str().expect("text");
        err(&torc(&cluster, &["import", "--all", dir]))
    };
    let told = import_with(&["redis.jsonl"]);
    assert!(
        told.contains("redis.jsonl") && told.contains("bucket 'redis'"),
        "{told}"
    );
    let told = import_with(&["carts.jsonl", "jobs.jsonl"]);
    assert!(told.contains("'carts'") && told.contains("'jobs'"), "{told}");
}

/// The operator had to make each bucket by hand. With one flag wrong, half the backup was imported, and the rest was
/// called damaged.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_import_of_all_creates_the_buckets_and_refuses_one_of_another_kind_before_it_begins() {
    let cluster = Cluster::of_one();
    cluster.make_bucket("bank", r#"{"mode":"consistent","n":5}"#);
    cluster.make_bucket("visits", r#"{"conflict":"lww","ttl":3600}"#);
    done(&torc(&cluster, &["cluster", "set-database", "2", "bank"]));
    for bucket in ["bank", "default", "visits"] {
        cluster[0]
            .ask("PUT", &format!("/v1/kv/{bucket}/k"), &[], b"v")
            .expect(204);
    }
    let settings = |cluster: &Cluster| ["bank", "visits"].map(|name| cluster[0].json(&format!("/v1/buckets/{name}")));
    let before = settings(&cluster);
    let folder = folder();
    let dir = folder.path().to_str().expect("text");
    done(&torc(&cluster, &["export", "--all", dir]));
    drop(cluster);

    let cluster = Cluster::of_one();
    cluster.make_bucket("bank", "{}");
    let told = err(&torc(&cluster, &["import", "--all", dir]));
    assert!(
        told.contains("'bank' is siblings here and consistent in the export"),
        "{told}"
    );
    cluster[0].get("/v1/kv/default/k").expect(404);
    cluster[0].get("/v1/buckets/visits").expect(404);
    let told = err(&torc(&cluster, &["import", "bank", &format!("{dir}/bank.jsonl")]));
    assert!(told.contains("is of a consistent bucket"), "{told}");

    done(&torc(&cluster, &["bucket", "drop", "bank", "--yes"]));
    let imported = torc(&cluster, &["import", "--all", dir]);
    done(&imported);
    assert_eq!(settings(&cluster), before);
    for bucket in ["bank", "default", "visits"] {
        assert_eq!(cluster[0].get(&format!("/v1/kv/{bucket}/k")).text(), "v");
    }
    assert!(
        err(&imported).contains("torc cluster set-database 2 bank"),
        "{imported:?}"
    );
}

/// It took the directory for a bucket, read nothing from its standard input, and ended with 0.
#[test]
fn an_import_into_a_bucket_that_is_not_there_fails_before_it_reads() {
    let cluster = Cluster::of_one();
    let folder = folder();
    for (bucket, words) in [
        ("jobs", "no_such_bucket"),
        (folder.path().to_str().expect("text"), "--all"),
    ] {
        let told = torc(&cluster, &["import", bucket]);
        assert!(told.status.code() == Some(1) && err(&told).contains(words), "{told:?}");
    }
}

fn refusal(output: &std::process::Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    err(output)
}

/// A backup that had lost half of its lines was restored with exit code 0.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_that_is_not_whole_imports_nothing_unless_a_part_is_asked_for() {
    let cluster = Cluster::of_one();
    let folder = folder();
    cluster.make_bucket("gone", "{}");
    let dir = folder.path().to_str().expect("text");
    let file = |name: &str| folder.path().join(name);
    let mut resp = cluster[0].resp();
    resp.call("MSET a 1 b 2 c 3 d 4");
    done(&torc(&cluster, &["export", "--all", dir]));
    let older = fs::read_to_string(file("redis.jsonl")).expect("a file");
    resp.call("SET d 5");
    done(&torc(&cluster, &["bucket", "drop", "gone", "--yes"]));
    done(&torc(&cluster, &["export", "--all", dir]));
    let whole = fs::read_to_string(file("redis.jsonl")).expect("a file");
    let lines = Vec::from_iter(whole.split_inclusive('\n'));
    resp.call("FLUSHDB");

    let import = |more: &[&str]| torc(&cluster, &[&["import", "--all", dir], more].concat());
    for (text, cause) in [
        (lines[..2].concat(), "cut short"),
        (whole[..whole.len() - 9].to_owned(), "cut short"),
        (String::new(), "0 records, and the export wrote 4"),
        (whole.replace(lines[1], ""), "record 2 is due"),
        (older, "another export"),
    ] {
        fs::write(file("redis.jsonl"), text).expect("writable");
        assert!(refusal(&import(&[])).contains(cause), "{cause}");
    }
    fs::write(file("redis.jsonl"), &whole).expect("writable");
    for name in ["redis.jsonl", "strong.jsonl", "settings.json"] {
        fs::rename(file("gone.jsonl"), file("gone")).expect("a file");
        fs::rename(file(name), file("away")).expect("a file");
        assert!(refusal(&import(&[])).contains(&format!("{name} is missing")), "{name}");
        fs::rename(file("away"), file(name)).expect("a file");
        fs::rename(file("gone"), file("gone.jsonl")).expect("a file");
    }
    assert_eq!(resp.call("DBSIZE"), Reply::Integer(0));

    fs::write(file("redis.jsonl"), lines[..2].concat()).expect("writable");
    assert_eq!(done(&import(&["--partial", "--json"])), "{\"records\":2}\n");

    // As an editor of Windows saves them.
    fs::write(file("redis.jsonl"), &whole).expect("writable");
    for name in ["redis.jsonl", "settings.json"] {
        let text = format!("\u{feff}{}", fs::read_to_string(file(name)).expect("a file")).replace('\n', "\r\n");
        fs::write(
            file(name),
            Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)),
        )
        .expect("writable");
    }
    assert_eq!(done(&import(&["--json"])), "{\"records\":4}\n");
    assert_eq!(resp.call("GET d"), Reply::bulk("5"));
    cluster[0].get("/v1/buckets/gone").expect(404);
    done(&torc(&cluster, &["import", "strong", &format!("{dir}/strong.jsonl")]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_export_through_a_pipe_proves_itself_in_every_kind_of_bucket() {
    let cluster = Cluster::of_one();
    for bucket in ["default", "redis", "strong"] {
        let import = |text: &str| torc_with(&cluster, 0, &["import", bucket], text.as_bytes());
        done(&import(&done(&torc(&cluster, &["export", bucket]))));
        assert!(refusal(&import("")).contains("it is empty"));
        for key in ["a", "b"] {
            done(&torc(&cluster, &["put", bucket, key, "12.5"]));
        }
        let whole = done(&torc(&cluster, &["export", bucket]));
        assert!(!err(&import(&whole)).contains("note:"));
        let first = whole.lines().next().expect("a line");
        assert!(refusal(&import(first)).contains("cut short after record 1"));
        let edited = whole.replace("[\"MTIuNQ==\"]", "[\"OTkuOQ==\"]");
        assert!(refusal(&import(&edited)).contains("`values`"));

        let older = import(&format!("{}}}\n", first.split(",\"line\"").next().expect("a record")));
        assert!(
            older.status.success() && err(&older).contains("older release"),
            "{older:?}"
        );
    }
}
