//! The command line for people: what it prints, and its exit codes.

use std::process::{Command, Stdio};

use serde_json::Value;

use crate::harness::{Cluster, PortBlock, Settings, TORC, done, err, torc, torc_with, usual_disk};

pub fn put_get_delete_and_list_do_what_a_person_expects(cluster: &Cluster) {
    cluster.make_bucket("basics", "{}");
    assert_eq!(done(&torc(cluster, &["put", "basics", "k", "one"])), "");
    assert_eq!(
        done(&torc(cluster, &["get", "basics", "k"])),
        "one",
        "no newline into a pipe"
    );
    // It fetches the context first: a person overwrites what is there.
    done(&torc(cluster, &["put", "basics", "k", "two"]));
    assert_eq!(done(&torc(cluster, &["get", "basics", "k"])), "two");
    done(&torc_with(cluster, 1, &["put", "basics", "piped"], b"from\0stdin\n"));
    assert_eq!(done(&torc(cluster, &["get", "basics", "piped"])), "from\0stdin\n");

    let told = done(&torc(cluster, &["put", "basics", "k", "three", "--json"]));
    let told: Value = serde_json::from_str(&told).expect("JSON");
    assert!(told["context"].is_string() && told["answered"].is_string(), "{told}");

    done(&torc(cluster, &["put", "basics", "k", "s1", "--sort-key", "a"]));
    done(&torc(cluster, &["put", "basics", "k", "s2", "--sort-key", "b"]));
    assert_eq!(done(&torc(cluster, &["list", "basics", "k", "--prefix", "b"])), "b\n");
    let all = done(&torc(cluster, &["list", "basics"]));
    assert_eq!(all.lines().count(), 4, "{all}");

    assert_eq!(done(&torc(cluster, &["delete", "basics", "k"])), "");
    let gone = torc(cluster, &["get", "basics", "k"]);
    assert_eq!(gone.status.code(), Some(1));
    assert!(err(&gone).starts_with("torc: not_found"), "{gone:?}");
}

pub fn output_that_a_full_disk_loses_is_a_failure_and_a_closed_pipe_is_none(cluster: &Cluster) {
    done(&torc(cluster, &["put", "default", "output", "value"]));
    let get_into = |stdout: Stdio| {
        let words = ["--addr", &cluster[0].http_address(), "get", "default", "output"];
        Command::new(TORC)
            .args(words)
            .stdout(stdout)
            .output()
            .expect("torc starts")
    };
    let lost = get_into(std::fs::File::create("/dev/full").expect("Linux has it").into());
    assert_eq!(lost.status.code(), Some(1), "{lost:?}");
    assert!(err(&lost).contains("No space left on device"), "{lost:?}");

    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let unwanted = get_into(writer.into());
    assert!(unwanted.status.success() && unwanted.stderr.is_empty(), "{unwanted:?}");
}

/// Names were printed percent-encoded, which `torc get` does not take.
pub fn a_name_that_is_listed_can_be_read(cluster: &Cluster) {
    cluster.make_bucket("names", "{}");
    let name = "50 % of a/b: \u{fc}";
    done(&torc(cluster, &["put", "names", name, "v"]));
    let listed = done(&torc(cluster, &["list", "names"]));
    assert_eq!(listed, format!("{name}\n"));
    assert_eq!(done(&torc(cluster, &["get", "names", listed.trim_end()])), "v");
}

pub fn an_export_of_nothing_says_what_can_be_exported(cluster: &Cluster) {
    for command in ["export", "import"] {
        let refused = torc(cluster, &[command]);
        assert_eq!(refused.status.code(), Some(2));
        assert!(err(&refused).contains("--all <DIR>"), "{refused:?}");
    }
}

/// A put reads the key's context first: that read has a quorum of its own.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_put_and_a_delete_say_how_many_answers_their_read_waits_for() {
    let cluster = Cluster::with_quick_syncs();
    cluster[0].faults(r#"{"cut":["n2","n3"]}"#);
    let alone = ["--w", "1"];
    for words in [&["put", "default", "k", "v"][..], &["delete", "default", "k"][..]] {
        let run = |more: &[&str]| torc(&cluster, &[words, more, &alone].concat());
        let refused = run(&["--timeout-ms", "700"]);
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        assert!(err(&refused).contains("--r asks fewer"), "{refused:?}");
        done(&run(&["--r", "1"]));
        done(&run(&["--consistency", "eventual"]));
        let odd = run(&["--r", "1", "--blind"]);
        assert_eq!(odd.status.code(), Some(2), "nothing is read: {odd:?}");
    }
}

pub fn siblings_are_shown_and_a_put_merges_them(cluster: &Cluster) {
    done(&torc(cluster, &["put", "default", "colour", "red", "--blind"]));
    done(&torc(cluster, &["put", "default", "colour", "blue", "--blind"]));
    let both = torc(cluster, &["get", "default", "colour"]);
    assert_eq!(both.status.code(), Some(1), "{both:?}");
    assert!(err(&both).contains("red") && err(&both).contains("blue"), "{both:?}");
    let told: Value =
        serde_json::from_str(&done(&torc(cluster, &["get", "default", "colour", "--json"]))).expect("JSON");
    assert_eq!(told["siblings"].as_array().map(Vec::len), Some(2));
    done(&torc(cluster, &["put", "default", "colour", "purple"]));
    assert_eq!(done(&torc(cluster, &["get", "default", "colour"])), "purple");

    let inspected: Value =
        serde_json::from_str(&done(&torc(cluster, &["inspect", "default", "colour", "--json"]))).expect("JSON");
    assert_eq!(inspected["homes"].as_array().map(Vec::len), Some(3), "{inspected}");
}

/// `put` fetches the key's context unless told otherwise, so a retry without one was another write: refused as
/// `request_id_reused` although nothing was changed in it.
pub fn a_retry_with_a_request_id_says_what_it_replaces_and_is_applied_once(cluster: &Cluster) {
    let put = |more: &[&str]| {
        let words = [
            &["put", "default", "retried", "v", "--request-id", "order-1", "--json"][..],
            more,
        ];
        torc(cluster, &words.concat())
    };
    assert_eq!(put(&[]).status.code(), Some(2), "it would not be the same write again");
    let first = done(&put(&["--blind"]));
    assert_eq!(done(&put(&["--blind"])), first);
    let told: Value = serde_json::from_str(&first).expect("JSON");
    let context = told["context"].as_str().expect("a context");
    let delete = ["delete", "default", "retried", "--request-id", "order-2", "--json"];
    assert_eq!(torc(cluster, &delete).status.code(), Some(2));
    let delete = [&delete[..], &["--context", context]].concat();
    assert_eq!(done(&torc(cluster, &delete)), done(&torc(cluster, &delete)));
}

pub fn a_listing_takes_a_quorum(cluster: &Cluster) {
    cluster.make_bucket("listed", "{}");
    done(&torc(cluster, &["put", "listed", "k", "v", "--sort-key", "s"]));
    for words in [&["list", "listed"][..], &["list", "listed", "k"]] {
        let list = |more: &[&str]| torc(cluster, &[words, more].concat());
        let all = done(&list(&[]));
        for more in [&["--r", "all"][..], &["--consistency", "strong"]] {
            assert_eq!(done(&list(more)), all);
        }
        assert_eq!(list(&["--r", "9"]).status.code(), Some(1), "more than there are copies");
        assert_eq!(list(&["--r", "1", "--consistency", "quorum"]).status.code(), Some(2));
    }
}

pub fn long_work_answers_in_json(cluster: &Cluster) {
    cluster.make_bucket("exported", "{}");
    done(&torc(cluster, &["put", "exported", "k", "v"]));
    let folder = tempfile::tempdir_in(usual_disk()).expect("a directory");
    let file = folder.path().join("export.jsonl");
    let file = file.to_str().expect("a path of text");
    for words in [
        &["export", "exported", "--json", "--output", file][..],
        &["import", "exported", "--json", file],
    ] {
        let told = torc(cluster, words);
        assert_eq!((done(&told).as_str(), err(&told).as_str()), ("{\"records\":1}\n", ""));
    }
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn exit_codes_tell_refused_from_wrong_usage_from_unknown() {
    let mut cluster = Cluster::start(&Settings::default());
    let code = |words: &[&str]| torc(&cluster, words).status.code();
    assert_eq!(code(&["frobnicate"]), Some(2));
    assert_eq!(code(&["get", "default"]), Some(2));
    assert_eq!(code(&["dev", "--nodes", "0"]), Some(2));
    assert_eq!(code(&["dev", "--nodes", "65"]), Some(2));
    // The node refused these, which looked like a failure that may pass.
    for line in [
        "get default k --r banana",
        "get default k --consistency banana",
        "get default k --timeout-ms 0",
        "put default k v --ttl 0",
        "put default k v --w 0",
        "delete default k --r banana",
        "list default --consistency banana",
        "import default --w banana",
        "bucket set default --w banana",
        "bucket set default --ttl 0",
        "bucket create none --n 0",
    ] {
        assert_eq!(code(&Vec::from_iter(line.split(' '))), Some(2), "{line}");
    }
    assert_eq!(code(&["get", "no-such-bucket", "k"]), Some(1));
    assert_eq!(code(&["put", "default", "k", "v", "--if-absent"]), Some(1));
    assert_eq!(code(&["cluster", "wait"]), Some(0));
    let bench = [
        "bench",
        "-c",
        "2",
        "--requests",
        "10",
        "--warm-up",
        "0",
        "--keys",
        "10",
        "--json",
    ];
    let report: Value = serde_json::from_str(&done(&torc(&cluster, &bench))).expect("a report");
    assert_eq!(
        report["setup"]["protocol"], "http",
        "the node that all commands talk to"
    );
    // It was taken for the value.
    assert_eq!(code(&["put", "default", "dashes", "--no-such-option"]), Some(2));
    assert_eq!(code(&["get", "default", "dashes"]), Some(1), "nothing was written");
    for words in [&["-5"][..], &["--", "--no-such-option"]] {
        assert_eq!(code(&[&["put", "default", "dashes"], words].concat()), Some(0));
        let shown = done(&torc(&cluster, &["get", "default", "dashes"]));
        assert_eq!(Some(&shown.trim_end()), words.last());
    }

    let refused = torc(&cluster, &["get", "no-such-bucket", "k", "--json"]);
    let error: Value = serde_json::from_str(&err(&refused)).expect("an error object on stderr");
    assert_eq!(error["error"], "no_such_bucket", "{error}");

    // Nobody answers this replica, and it has stamped: whether the write appears is unknown.
    cluster[0].faults(r#"{"cut":["n2","n3"]}"#);
    let unknown = torc(
        &cluster,
        &["put", "default", "k", "v", "--blind", "--w", "2", "--timeout-ms", "500"],
    );
    assert_eq!(unknown.status.code(), Some(3), "{unknown:?}");
    cluster[0].faults("{}");

    cluster[0].kill();
    let unreachable = torc(&cluster, &["get", "default", "k"]);
    assert_eq!(unreachable.status.code(), Some(1));
    assert!(err(&unreachable).contains("is the node running"), "{unreachable:?}");
}

pub fn bucket_cluster_and_status_say_what_is_there(cluster: &Cluster) {
    let buckets = done(&torc(cluster, &["bucket", "list"]));
    for name in ["default", "redis", "strong"] {
        assert!(buckets.contains(name), "{buckets}");
    }
    assert_eq!(
        buckets.matches("lww").count(),
        1,
        "`strong` has no last writer: {buckets}"
    );
    assert!(!done(&torc(cluster, &["bucket", "show", "strong"])).contains("lww"));
    let shown: Value =
        serde_json::from_str(&done(&torc(cluster, &["bucket", "show", "default", "--json"]))).expect("JSON");
    assert_eq!(
        (&shown["conflict"], &shown["n"]),
        (&"siblings".into(), &3.into()),
        "{shown}"
    );
    let status = done(&torc(cluster, &["cluster", "status"]));
    for name in ["n1", "n2", "n3"] {
        assert!(status.contains(name), "{status}");
    }
    let status: Value = serde_json::from_str(&done(&torc(cluster, &["status", "--json"]))).expect("JSON");
    for part in [
        "hints",
        "dirty_ranges",
        "anti_entropy",
        "transfers",
        "queues",
        "store",
        "actor",
        "clock",
        "hot_keys",
        "warnings",
    ] {
        assert!(status.get(part).is_some(), "{part} is missing: {status}");
    }
}

#[test]
fn serve_check_reports_every_problem_at_once_and_starts_nothing() {
    let folder = tempfile::tempdir_in(usual_disk()).expect("a directory");
    let file = folder.path().join("torc.toml");
    let check_with = |text: &str, flags: &[&str]| {
        std::fs::write(&file, text).expect("a file");
        let mut command = Command::new(TORC);
        let command = command
            .args(["serve", "--check", "--config"])
            .arg(&file)
            .args(flags)
            .stdin(Stdio::null());
        command
            .env("TORC_DIR", folder.path().join("data"))
            .output()
            .expect("torc starts")
    };
    let check = |text: &str| check_with(text, &[]);
    assert_eq!(check("name = \"n1\"\n").status.code(), Some(0));
    let wrong = check("nmae = \"n1\"\npartitions = 0\nmemory_max = \"lots\"\nhost = \"0.0.0.0\"\n");
    assert_eq!(wrong.status.code(), Some(1));
    for word in ["nmae", "partitions", "memory_max", "host"] {
        assert!(err(&wrong).contains(word), "{word} is not told: {}", err(&wrong));
    }
    let wrong = check_with("nmae = \"n1\"\npartitions = 0\n", &["--json"]);
    let error: Value = serde_json::from_str(&err(&wrong)).expect("an error object on stderr");
    assert_eq!(error["error"], "bad_configuration", "{error}");
    assert_eq!(error["problems"].as_array().map(Vec::len), Some(2), "{error}");
    assert!(!folder.path().join("data").exists(), "it started something");
}

#[test]
fn a_command_without_an_address_names_a_mistyped_variable() {
    let mut command = Command::new(TORC);
    command.arg("status").env_clear().env("TORC_ADR", "localhost:1");
    // Without a port of its own, the command would ask a `torc dev` that runs on this machine.
    let port_block = PortBlock::take();
    command.env("TORC_BASE_PORT", port_block.base_port().to_string());
    let told = err(&command.output().expect("torc starts"));
    assert!(told.contains("TORC_ADR (did you mean TORC_ADDR?)"), "{told}");
}

/// A key coloured the terminal, and began a line of its own in the error.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_key_is_escaped_in_errors_quoted_in_commands_and_exact_in_pipes() {
    let cluster = Cluster::with_quick_syncs();
    let key = "-a\x1b[31m\n\u{9b}\u{202e}b";
    let is_plain = |text: &str| {
        text.trim_end()
            .chars()
            .all(|character| (' '..='~').contains(&character))
    };
    for value in [key, "other"] {
        done(&torc(
            &cluster,
            &["put", "--blind", "--sort-key=s 1", "--", "default", key, value],
        ));
    }
    let told = err(&torc(&cluster, &["get", "--sort-key=s 1", "--", "default", key]));
    assert!(told.lines().count() == 3 && told.lines().all(is_plain), "{told:?}");
    let suggested = told
        .split('`')
        .find(|part| part.starts_with("torc put"))
        .expect("a command");
    let script = format!(
        "torc() {{ \"$0\" --addr {} \"$@\"; }}; {suggested}",
        cluster[0].http_address()
    );
    done(&Command::new("bash").args(["-c", &script, TORC]).output().expect("bash"));
    assert_eq!(
        done(&torc(&cluster, &["get", "--sort-key=s 1", "--", "default", key])),
        "VALUE"
    );
    assert_eq!(done(&torc(&cluster, &["list", "default"])), format!("{key}\ts 1\n"));
    for words in [
        &["get", "--", key, "k"][..],
        &["--json", "import", "--", key],
        &["cluster", "may-stop", "--", key],
    ] {
        let told = err(&torc(&cluster, words));
        assert!(told.contains("31m") && is_plain(&told), "{told:?}");
    }
}
