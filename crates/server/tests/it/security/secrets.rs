//! What logs, metrics and errors show of secrets, and what the audit log says.

use std::process::Command;

use serde_json::{Value, json};

use super::{await_log, small};
use crate::harness::{Cluster, Settings, TOKEN, TORC, err, eventually};

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn no_secret_shows_in_the_fullest_log_in_metrics_in_errors_or_in_arguments() {
    let password = "the-password-of-the-file";
    let wrong = "a-wrong-key-that-is-near-a-right-one";
    let top = "partitions = 16\nlog_level = \"trace\"";
    let mut cluster = Cluster::configure(&Settings { top, ..small(2) });
    for node in &cluster.nodes {
        node.give_token(TOKEN);
        node.give_file("password_file", password);
    }
    cluster.start_all();
    cluster.create_root();
    let key = cluster.create_user("shop", &["write:redis"]);
    let mut shown = String::new();
    for node in &cluster.nodes {
        for line in [
            "AUTH @",
            "AUTH @ @",
            "AUTH a b @",
            "HELLO 3 AUTH @",
            "HELLO 2 AUTH @ x",
            "HELLO @",
            "AUHT @",
            "@",
        ] {
            shown += &node.unauthenticated().call(&line.replace('@', wrong)).text();
        }
        let mut client = node.resp_as(&key);
        for line in [
            &format!("HELLO 2 AUTH shop {key}"),
            "CLIENT LIST",
            "CLIENT INFO",
            "INFO",
            "CONFIG GET *",
        ] {
            shown += &client.call(line).text();
        }
        shown += &node.resp_as(password).call("CONFIG GET *pass*").text();
        shown += &node
            .ask_as(wrong, "GET", &format!("/v1/status?key={wrong}"), b"")
            .expect(401)
            .text();
        for body in [
            json!({ "name": "x", "password": wrong }),
            json!({ "name": "x", "grants": wrong }),
        ] {
            shown += &node.at_socket("POST", "/v1/users", &body).expect(400).text();
        }
        shown += &node
            .ask("DELETE", &format!("/v1/users/shop/keys/{key}"), &[], b"")
            .expect(404)
            .text();
        for path in [
            "/metrics",
            "/v1/status",
            "/v1/cluster",
            "/v1/security",
            "/v1/users",
            "/v1/tls/ca",
        ] {
            shown += &node.get(path).expect(200).text();
        }
        shown += &std::fs::read_to_string(format!("/proc/{}/cmdline", node.pid())).expect("a child of ours");
    }
    cluster.stop_all();
    shown.extend(cluster.nodes.iter().map(|node| node.log()));
    assert!(shown.contains("refused (wrong_key)"));
    for secret in [
        TOKEN,
        password,
        wrong,
        &key,
        cluster[0].key.as_deref().expect("a key"),
        "PRIVATE KEY",
    ] {
        assert!(
            !shown.contains(secret),
            "{:?}",
            shown.lines().find(|line| line.contains(secret))
        );
    }
}

/// The lines of slow requests and the audit log had whole keys, and with them the sessions of an application's users.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_fullest_log_has_no_whole_key_of_a_slow_an_audited_or_a_refused_request() {
    let token = "f3a9c07e51d2b864";
    let top = "partitions = 16\nlog_level = \"trace\"\nslow_ms = 20";
    let mut cluster = Cluster::secured(&Settings { top, ..small(1) });
    let stranger = cluster.create_user("stranger", &["monitor"]);
    let node = &mut cluster[0];
    node.faults(r#"{"fsync":"slow","fsync_ms":50}"#);
    for database in [0, 1] {
        node.database(database).call(&format!("SET session:{token} ana"));
    }
    for bucket in ["default", "strong"] {
        node.ask("PUT", &format!("/v1/kv/{bucket}/session:{token}"), &[], b"ana");
    }
    node.faults("{}");
    for path in ["kv/default", "locks/strong", "records/default", "no-such-route"] {
        for key in ["a wrong key", &stranger] {
            node.ask_as(key, "GET", &format!("/v1/{path}/session:{token}"), b"");
        }
    }
    node.get(&format!("/v1/records/default/session:{token}"));
    node.stop();
    let log = node.log();
    assert_eq!(log.lines().find(|line| line.contains(token)), None);
    for shortened in ["key=\"", "GET /v1/kv/default/", "GET /v1/records/default/"] {
        assert!(log.contains(&format!("{shortened}session:…(24 bytes)")), "{shortened}");
    }
}

#[test]
fn a_secret_in_the_wrong_place_of_a_configuration_is_not_repeated() {
    let dir = tempfile::tempdir().expect("made");
    std::fs::write(dir.path().join("token"), format!("{TOKEN} {TOKEN}")).expect("written");
    std::fs::write(dir.path().join("sound"), TOKEN).expect("written");
    for (text, words) in [
        (
            "token_file = \"sound\"\npassword_file = \"sound\"",
            "has the cluster's token",
        ),
        ("token_file = \"@\"", "looks like the content of a file"),
        ("token = \"@\"", "unknown field"),
        ("secret = @", "can't be read as TOML"),
        ("secret = [\"@\"]", "a text that is not empty"),
        ("token_file = \"token\"", "line 1 is no token"),
        (
            "token_file = \"token\"\ninsecure = true",
            "a secured node has no such mode",
        ),
    ] {
        std::fs::write(dir.path().join("torc.toml"), text.replace('@', TOKEN)).expect("written");
        let mut check = Command::new(TORC);
        let output = check
            .current_dir(&dir)
            .args(["serve", "--check", "--config", "torc.toml"])
            .output();
        let told = err(&output.expect("torc starts"));
        assert!(told.contains(words) && !told.contains(TOKEN), "{told}");
    }
}

#[test]
fn a_usage_error_does_not_repeat_the_password_of_a_url() {
    let url = "rediss://:hunter2@127.0.0.1:1";
    for words in [&["status", "--addr", url][..], &["status", url], &[url]] {
        let told = err(&Command::new(TORC).args(words).output().expect("torc starts"));
        assert!(told.contains("@127.0.0.1:1") && !told.contains("hunter2"), "{told}");
    }
}

#[test]
fn the_audit_log_tells_who_did_what_whatever_the_log_level_is() {
    let top = "partitions = 16\nlog_level = \"error\"\nlog = \"file\"";
    let cluster = Cluster::secured(&Settings { top, ..small(1) });
    let node = &cluster[0];
    let key = cluster.create_user("shop", &["write:redis"]);
    node.ask_as(&key, "PUT", "/v1/kv/redis/k", b"v").expect(204);
    node.ask_as(&key, "GET", "/v1/records/redis", b"").expect(200);
    node.resp_as(&key).call("FLUSHDB");
    node.ask_as(&key, "DELETE", "/v1/buckets/redis", b"").expect(403);
    let lines = || -> Vec<Value> {
        let text = std::fs::read_to_string(node.dir.join("log")).expect("a log");
        let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines
            .filter(|line| line["target"] == "audit")
            .map(|line| line["fields"].clone())
            .collect()
    };
    eventually("the last line is written", super::WAIT, || lines().len() >= 5);
    let told = |line: &Value| {
        ["user", "action", "outcome"]
            .map(|field| line[field].as_str().unwrap_or("?"))
            .join("|")
    };
    let expected = [
        "admin|POST /v1/users root +admin|201",
        "admin|POST /v1/users shop +write:redis|201",
        "shop|GET /v1/records/redis|200",
        "shop|flushdb redis|allowed",
        "shop|DELETE /v1/buckets/redis|refused (forbidden): this needs the grant 'admin:redis'; `torc user \
         grant` gives it",
    ];
    let lines = lines();
    assert_eq!(Vec::from_iter(lines.iter().map(told)), expected);
    assert_eq!(lines[0]["uid"], rustix::process::geteuid().as_raw());
    assert_eq!(lines[2]["key"], node.json("/v1/users")["users"][1]["keys"][0]["id"]);
    assert!(
        lines[2]["address"]
            .as_str()
            .is_some_and(|address| address.starts_with("127.0.0.1:"))
    );
}

#[test]
fn a_token_file_that_everybody_can_read_gets_a_warning_and_store_and_socket_are_closed_to_others() {
    use std::os::unix::fs::PermissionsExt;
    let mut cluster = Cluster::configure(&small(1));
    cluster[0].give_token(TOKEN);
    let path = cluster[0].config.with_extension("token_file");
    std::fs::set_permissions(path, PermissionsExt::from_mode(0o644)).expect("our own file");
    cluster.start_all();
    await_log(&cluster[0], "chmod o-r");
    let paths = [cluster[0].admin_socket(), cluster[0].dir.join("store")];
    assert_eq!(
        paths.map(|path| path.metadata().expect("there").permissions().mode() & 0o777),
        [0o600, 0o700]
    );
}
