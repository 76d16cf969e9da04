//! Slips at the command line end at once, with a message that names the slip. What people commonly type just works.

use std::fs::File;
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};

use crate::harness::{Cluster, Settings, TOKEN, TORC, done, err, write_secret};

/// The key `k` with the value `v`, without a checksum.
pub const RDB: &[u8] = b"REDIS0009\xfe\x00\x00\x01k\x01v\xff\0\0\0\0\0\0\0\0";

/// It has the table `Orders`, and serves all ports.
fn one_node() -> Cluster {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        tables: "[memcached]\nbucket = \"strong\"",
        ..Settings::default()
    });
    let table = json!({
        "TableName": "Orders",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    });
    let created = cluster[0].ask("POST", "/v1/dynamodb/CreateTable", &[], table.to_string().as_bytes());
    created.expect(200);
    std::fs::write(cluster.dir.path().join("a.csv"), "key,value\nk,v\n").expect("written");
    std::fs::write(cluster.dir.path().join("a.rdb"), RDB).expect("written");
    cluster
}

/// In the cluster's directory. Unless the words have `--addr`, it asks the first node.
fn command(cluster: &Cluster, words: &str) -> Command {
    let mut command = Command::new(TORC);
    command.env_clear().env("TORC_ADDR", cluster[0].http_address());
    command.args(words.split(' ')).current_dir(cluster.dir.path());
    command
}

fn run(cluster: &Cluster, words: &str) -> Output {
    command(cluster, words).output().expect("torc starts")
}

#[track_caller]
fn refused(cluster: &Cluster, words: &str, cause: &str) {
    let output = run(cluster, words);
    assert!(
        !output.status.success() && err(&output).contains(cause),
        "{words}: {output:?}"
    );
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn every_command_names_the_port_that_it_was_given_by_mistake() {
    let cluster = one_node();
    let node = &cluster[0];
    let advice = format!("use --addr {}", cluster[0].http_address());
    let others = [node.peer_address(), node.dynamodb_address(), node.memcached_address()];
    for address in others.iter().chain([&node.resp_address()]) {
        for words in [
            "status",
            "put default k v --blind",
            "cluster wait",
            "cluster may-stop n1 --timeout 1h",
            "lock acquire a --wait 1h",
            "export ddb.Orders",
            "load strong a.rdb",
            "bench --duration 1h",
        ] {
            refused(&cluster, &format!("{words} --addr {address}"), &advice);
        }
    }
    for address in others.iter().chain([&node.http_address()]) {
        for words in [
            "bench --duration 1h --resp ",
            "load strong a.rdb --redis-addr ",
            "load --from redis://",
        ] {
            refused(&cluster, &format!("{words}{address}"), "takes a Redis port");
        }
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_ports_of_a_secured_node_are_named_with_tls_and_without() {
    let cluster = Cluster::secured(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let node = &cluster[0];
    let advice = format!("use --addr {}", cluster[0].http_address());
    write_secret(
        &cluster.dir.path().join("profile"),
        &format!("ca = '''{}'''", cluster.ca()),
    );
    for address in [node.peer_address(), node.resp_address(), node.dynamodb_address()] {
        for words in ["cluster wait", "cluster wait --profile profile"] {
            refused(&cluster, &format!("{words} --addr {address}"), &advice);
        }
    }
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_table_is_told_from_a_bucket() {
    let cluster = one_node();
    done(&run(&cluster, "load default a.csv"));
    done(&run(&cluster, "export default -o bucket.jsonl"));
    for words in [
        "load @ a.csv",
        "load @ a.csv --check",
        "load @ a.rdb",
        "get @ k",
        "bench --duration 1h --bucket @",
    ] {
        refused(
            &cluster,
            &words.replace('@', "ddb.Orders"),
            "no_such_bucket: 'ddb.Orders' is the name of a DynamoDB",
        );
        refused(&cluster, &words.replace('@', "Orders"), "take it as ddb.Orders");
    }
    refused(&cluster, "export Orders", "take it as ddb.Orders");
    refused(&cluster, "export ddb.default", "leave out `ddb.`");
    refused(&cluster, "import ddb.Orders bucket.jsonl", "import it into a bucket");
    refused(&cluster, "get nothing k", "`torc bucket list`");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn files_of_redis_that_cannot_be_loaded_are_named() {
    let cluster = one_node();
    let mut of_database_20 = RDB.to_vec();
    of_database_20[10] = 20;
    let write = |name: &str, bytes: &[u8]| std::fs::write(cluster.dir.path().join(name), bytes).expect("written");
    write("20.rdb", &of_database_20);
    write("a.aof", b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n");
    write("appendonly.aof.manifest", b"");
    for words in ["load a.aof", "load strong a.aof", "load ."] {
        refused(&cluster, words, "append-only");
    }
    refused(&cluster, "load 20.rdb", "database 20");
    done(&run(&cluster, "load strong 20.rdb --database 20"));
}

/// `put` read all of its input into memory, and `load` copied it to the disk before it looked at it.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn endless_input_is_refused() {
    let cluster = one_node();
    for (words, cause) in [
        ("put default k", "no bucket takes a longer value"),
        ("load default -", "nothing was loaded: line 1"),
        ("load default /dev/zero --columns key,value", "the row has more than"),
        ("import default", "is longer than"),
        ("import ddb.Orders", "is longer than"),
        ("bucket drop default", "not_confirmed"),
        ("serve --check --config /dev/zero", "more than 4 MiB"),
    ] {
        let zeros = File::open("/dev/zero").expect("a device");
        let output = command(&cluster, words).stdin(zeros).output().expect("torc starts");
        assert!(
            output.status.code() == Some(1) && err(&output).contains(cause),
            "{words}: {output:?}"
        );
    }
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn times_and_sizes_take_units() {
    let cluster = one_node();
    let json = |words: &str| -> Value { serde_json::from_str(&done(&run(&cluster, words))).expect("JSON") };
    let bucket = json("bucket create carts --ttl 1h30m --value-bytes-max 2Mi --json");
    assert_eq!(
        (&bucket["ttl"], &bucket["value_bytes_max"]),
        (&json!(5_400), &json!(2 << 20))
    );
    done(&run(&cluster, "put redis k v --ttl 1h --timeout-ms 30s"));
    let left = cluster[0].resp().call("TTL k");
    assert!(
        matches!(left, crate::harness::Reply::Integer(3_400..=3_600)),
        "{left:?}"
    );
    assert_eq!(json("admin scrub --rate 5M/s --json")["bytes_per_second"], 5_000_000);
    for rate in ["0", "none"] {
        let told = err(&run(&cluster, &format!("admin scrub --rate {rate}")));
        assert!(told.contains("--rate 1GiB lifts the ceiling"), "{told}");
    }
    done(&run(&cluster, "lock acquire a --ttl 100ms"));
    done(&run(&cluster, "lock acquire a --wait 1m"));
    done(&run(
        &cluster,
        "bench -c 1 --warm-up 0s --duration 500ms --timeout-ms 30s --value-size 1Ki",
    ));
    for wrong in ["0", "500ms", "5M", "11y"] {
        assert_eq!(
            run(&cluster, &format!("put redis k v --ttl {wrong}")).status.code(),
            Some(2)
        );
    }
}

#[test]
fn version_is_a_command_and_a_synonym_gets_a_suggestion() {
    let run = |words: &[&str]| Command::new(TORC).args(words).output().expect("torc starts");
    assert_eq!(done(&run(&["version"])), done(&run(&["--version"])));
    let parts: Value = serde_json::from_str(&done(&run(&["version", "--json"]))).expect("JSON");
    assert_eq!(parts["version"], env!("CARGO_PKG_VERSION"));
    assert!(err(&run(&["set", "k", "v"])).contains("'put'"));
    assert!(err(&run(&["bucket", "delete", "b"])).contains("'drop'"));
}

/// The commands chose the node's TCP port while its socket was not there, and kept to it.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn commands_that_wait_find_the_socket_of_a_node_that_starts_later() {
    let mut cluster = Cluster::configure(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let token = cluster.dir.path().join("token");
    write_secret(&token, TOKEN);
    let waits = [
        "cluster wait --timeout 1m",
        "cluster may-stop n1 --timeout 1m",
        "lock acquire a --wait 1m",
    ];
    let mut waits = waits.map(|words| {
        let mut command = command(&cluster, words);
        command.env_clear().env("TORC_CONFIG", &cluster[0].config);
        let command = command.stdout(Stdio::null()).stderr(Stdio::piped());
        command.spawn().expect("torc starts")
    });
    // Each command says that it waits.
    for wait in &mut waits {
        std::io::Read::read_exact(wait.stderr.as_mut().expect("a pipe"), &mut [0]).expect("it waits");
    }
    cluster[0].start_with(&["--token-file", token.to_str().expect("text")]);
    let [wait, may_stop, lock] = waits.map(|wait| wait.wait_with_output().expect("a child of ours"));
    done(&wait);
    done(&lock);
    assert!(
        err(&may_stop).contains("change_refused"),
        "the only node is asked: {may_stop:?}"
    );
}

#[test]
fn a_self_signed_certificate_is_accepted_by_a_profile_that_names_it() {
    let mut cluster = Cluster::configure(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let self_signed = || {
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let key = rcgen::KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("signed");
        (
            pem("CERTIFICATE", certificate.der()),
            pem("PRIVATE KEY", &key.serialize_der()),
        )
    };
    let (certificate, key) = self_signed();
    cluster[0].give_token(&TOKEN.replace('1', "2"));
    cluster[0].give_file("password_file", TOKEN);
    cluster[0].give_file("tls.cert_file", &certificate);
    cluster[0].give_file("tls.key_file", &key);
    cluster[0].start();
    cluster[0].await_ready();
    for (name, ca) in [("own", certificate), ("other", self_signed().0)] {
        write_secret(
            &cluster.dir.path().join(name),
            &format!("key = '{TOKEN}'\nca = '''{ca}'''"),
        );
    }
    done(&run(&cluster, "--profile own bucket list"));
    refused(&cluster, "--profile other bucket list", "CA:FALSE");
}

fn pem(label: &str, der: &[u8]) -> String {
    let text = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, der);
    format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n")
}
