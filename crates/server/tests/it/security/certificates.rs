//! TLS for clients: the cluster's authority and its rotation, the operator's own certificate, and real clients.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::authority::Authority;
use super::{WAIT, await_log, small};
use crate::harness::{Cluster, Http, Node, Reply, TOKEN, command, done, err, eventually, wire, write_secret};

/// `curl` for `/v1/buckets` at a host name that leads to the node.
fn curl(before: &[&str], node: &Node, ca: &Path, host: &str, flags: &[&str]) -> Output {
    let port = node.base_port + 2;
    let words = [before, &["curl", "--silent", "--show-error", "--fail"]].concat();
    let mut curl = Command::new(words[0]);
    curl.args(&words[1..])
        .args(flags)
        .args(["--noproxy", "*", "--connect-to", "::127.0.0.1:", "--cacert"])
        .arg(ca);
    curl.args(["--oauth2-bearer", node.key.as_deref().expect("a key")]);
    curl.arg(format!("https://{host}:{port}/v1/buckets"))
        .output()
        .expect("curl starts")
}

#[test]
#[ignore = "needs curl: cargo xtask ci tests"]
fn curl_connects_by_each_name_of_the_node_and_by_no_other() {
    let mut cluster = Cluster::configure(&small(1));
    cluster[0].give_token(TOKEN);
    cluster[0].set("tls.names", "[\"kv.test\", \"*.shop.test\"]");
    cluster[0].set("client_advertise", "\"outside.test\"");
    cluster[0].set("http_hosts", "[\"eu.shop.test\"]");
    cluster.start_all();
    cluster.create_root();
    let node = &cluster[0];
    let ca = cluster.ca_file();
    for host in ["localhost", "127.0.0.1", "kv.test", "eu.shop.test", "outside.test"] {
        done(&curl(&[], node, &ca, host, &[]));
    }
    done(&curl(&[], node, &ca, "localhost", &["--tls-max", "1.2"]));
    assert!(err(&curl(&[], node, &ca, "other.test", &[])).contains("subject name"));
    let foreign = cluster.dir.path().join("foreign.pem");
    std::fs::write(&foreign, Authority::new(cluster.dir.path(), "foreign").pem).expect("written");
    assert!(!curl(&[], node, &foreign, "localhost", &[]).status.success());
    await_log(node, "torc tls ca");
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn long_values_and_pipelines_that_are_read_late_pass_through_tls() {
    let cluster = Cluster::secured(&small(2));
    let ca = cluster.ca();
    let key = cluster.create_user("shop", &["write:*"]);
    let value = Vec::from_iter((0..900_000_u32).map(|at| at as u8));
    for node in &cluster.nodes {
        let mut http = Http::over(wire::tls(&node.http_address(), &ca).expect("TLS")).with(Some(key.clone()));
        let path = format!("/v1/kv/strong/{}", node.name);
        http.send("PUT", &path, &[], &value).expect("an answer").expect(204);
        assert!(http.send("GET", &path, &[], b"").expect("an answer").body == value);

        let mut redis = node.tls_resp_as(&ca, &key);
        assert_eq!(
            redis.try_call(&[b"SET", b"k", &value[..2_000]]).expect("a reply"),
            Reply::ok()
        );
        let pair = [command(&[b"GET", b"k"]), command(&[b"ECHO", &value[..1_500]])].concat();
        redis.send_raw(&pair.repeat(5_000)).expect("the node reads on");
        for bytes in [2_000, 1_500].repeat(5_000) {
            assert!(redis.reply().expect("a reply") == Reply::bulk(&value[..bytes]));
        }
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_client_that_hangs_up_over_tls_while_it_blocks_takes_no_element() {
    let cluster = Cluster::secured(&small(1));
    let node = &cluster[0];
    let mut blocked = node.tls_resp_as(&cluster.ca(), node.key.as_deref().expect("a key"));
    assert_eq!(blocked.call("SELECT 1"), Reply::ok());
    blocked.send_raw(b"BLPOP jobs 0\r\n").expect("sent");
    let mut other = node.database(1);
    eventually("it blocks", WAIT, || {
        other.call("INFO clients").text().contains("blocked_clients:1")
    });
    drop(blocked);
    eventually("it is gone", WAIT, || {
        other.call("INFO clients").text().contains("blocked_clients:0")
    });
    assert_eq!(
        (other.call("RPUSH jobs a"), other.call("LLEN jobs")),
        (Reply::Integer(1), Reply::Integer(1))
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn clients_with_the_bundle_connect_all_through_a_rotation_of_the_authority() {
    let cluster = Cluster::secured(&small(2));
    let connects = |ca: &str| {
        cluster
            .nodes
            .iter()
            .filter(|node| wire::tls(&node.resp_address(), ca).is_ok())
            .count()
    };
    let rotate = |finish| cluster[1].at_socket("POST", "/v1/tls/rotate", &json!({ "finish": finish }));
    let old = cluster.ca();
    let mut early = cluster[0].tls_resp_as(&old, cluster[0].key.as_deref().expect("a key"));
    rotate(true).expect(409);
    assert_eq!(
        rotate(false).expect(200).json(),
        json!({ "authorities": 2, "unaware": [] })
    );
    let both = cluster.ca();
    assert_eq!((connects(&old), connects(&both)), (2, 2));
    rotate(true).expect(200);
    assert_eq!((connects(&old), connects(&both), connects(&cluster.ca())), (0, 2, 2));
    assert_eq!(early.call("SET k v"), Reply::ok());
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_own_certificate_is_read_again_and_a_bad_pair_leaves_the_old_one_in_use() {
    let mut cluster = Cluster::configure(&small(1));
    let [first, second] = ["first", "second"].map(|name| Authority::new(cluster.dir.path(), name));
    let old = first.issue("localhost");
    let new = second.issue("localhost");
    let node = &mut cluster[0];
    node.give_file("password_file", "a long enough password");
    node.set("join", "");
    node.give_file(
        "tls.cert_file",
        &format!("\u{feff}{}", old.certificate.replace('\n', "\r\n")),
    );
    node.give_file("tls.key_file", &old.key);
    node.start();
    node.await_ready();
    let connects = |ca: &Authority| wire::tls(&node.http_address(), &ca.pem).is_ok();
    assert!(connects(&first));
    node.give_file("tls.cert_file", &new.certificate);
    await_log(node, "is not the key of the first certificate");
    assert!(connects(&first));
    node.give_file("tls.key_file", &new.key);
    eventually("the new one is shown", WAIT, || connects(&second));
    let shown = node.at_socket("GET", "/v1/security", &Value::Null).json();
    assert!(
        shown["own_certificate"] == true && shown["client_certificate_expires"].is_string(),
        "{shown}"
    );
}

#[test]
#[ignore = "needs curl, and an optimised build: cargo xtask ci optimised-tests"]
fn links_and_clients_go_on_when_the_clocks_move_on_by_a_year() {
    let mut cluster = Cluster::configure(&small(2));
    let offset = cluster.dir.path().join("offset");
    write_secret(&offset, "+0d\n");
    let preloaded = Command::new("faketime")
        .args(["-m", "-f", "+0d", "printenv", "LD_PRELOAD"])
        .output();
    let library = done(&preloaded.expect("faketime starts; `cargo xtask clients` installs it"));
    for node in &mut cluster.nodes {
        node.give_token(TOKEN);
        node.variables = vec![
            ("LD_PRELOAD", library.trim().into()),
            ("FAKETIME_TIMESTAMP_FILE", offset.clone().into()),
            ("FAKETIME_CACHE_DURATION", "1".into()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        ];
    }
    cluster.start_all();
    cluster.create_root();
    let ca = cluster.ca_file();
    let connects_later = |node: &Node| {
        curl(&["faketime", "-f", "+365d"], node, &ca, "localhost", &[])
            .status
            .success()
    };
    assert!(!connects_later(&cluster[0]), "today's certificate has expired by then");
    write_secret(&offset, "+365d\n");
    eventually("both issue new certificates", WAIT, || {
        cluster.nodes.iter().all(connects_later)
    });
    cluster[1].stop();
    cluster[1].start();
    cluster.await_ready();
    eventually("a new link is made", WAIT, || {
        cluster[0].get("/healthz?node=n2").status == 200
    });
}

/// Ends a child when the test ends.
struct Child(std::process::Child);

impl Drop for Child {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

#[test]
#[ignore = "needs Prometheus: cargo xtask ci prometheus"]
fn prometheus_scrapes_over_tls_with_a_key_by_name_and_by_address() {
    let cluster = Cluster::secured(&small(1));
    let dir = cluster.dir.path();
    let port = cluster[0].base_port + 2;
    write_secret(
        &dir.join("key"),
        &format!("{}\n", cluster.create_user("prometheus", &["monitor"])),
    );
    let job = json!({
        "job_name": "torc", "scheme": "https", "scrape_interval": "1s",
        "authorization": { "credentials_file": "key" },
        "tls_config": { "ca_file": cluster.ca_file() },
        "static_configs": [{ "targets": [format!("localhost:{port}"), format!("127.0.0.1:{port}")] }],
    });
    let alerts = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operations/alerts.yaml");
    let config = json!({ "scrape_configs": [job], "rule_files": [alerts] });
    std::fs::write(dir.join("prometheus.yml"), config.to_string()).expect("written");
    let address = format!("127.0.0.1:{}", port + 5);
    let mut prometheus = Command::new("prometheus");
    prometheus
        .current_dir(dir)
        .args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
    prometheus
        .arg(format!("--web.listen-address={address}"))
        .stdin(Stdio::null());
    let _prometheus = Child(prometheus.spawn().expect("prometheus starts"));
    eventually("both targets are scraped", Duration::from_secs(90), || {
        let query = "/api/v1/query?query=sum(torc_secured)";
        let answer = Http::connect(&address).and_then(|mut http| http.send("GET", query, &[], b""));
        answer.is_ok_and(|answer| answer.status == 200 && answer.json()["data"]["result"][0]["value"][1] == "2")
    });
}
