//! The command line at secured nodes: the admin socket, profiles, users, and what it says when it is kept out.

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::harness::{Cluster, Settings, TORC, done, err};

fn one_node() -> Cluster {
    Cluster::secured(&Settings {
        nodes: 1,
        ..Settings::default()
    })
}

/// Runs `torc` in the cluster's directory. TORC_ADDR names the first node's socket, as it does in the image.
fn torc(cluster: &Cluster, words: &str) -> Output {
    let mut command = Command::new(TORC);
    command
        .args(words.split(' '))
        .current_dir(cluster.dir.path())
        .env_clear();
    command.env("TORC_ADDR", format!("unix:{}", cluster[0].admin_socket().display()));
    command.stdin(Stdio::null()).output().expect("torc starts")
}

#[track_caller]
fn run(cluster: &Cluster, words: &str) -> String {
    done(&torc(cluster, words))
}

#[track_caller]
fn json(cluster: &Cluster, words: &str) -> Value {
    serde_json::from_str(&run(cluster, &format!("{words} --json"))).expect("JSON")
}

#[track_caller]
fn refused(cluster: &Cluster, words: &str, told: &[&str]) {
    let output = torc(cluster, words);
    assert_eq!(output.status.code(), Some(1), "{words}: {output:?}");
    assert!(
        told.iter().all(|told| err(&output).contains(told)),
        "{words}: {}",
        err(&output)
    );
}

fn write(cluster: &Cluster, name: &str, text: &str) {
    let path = cluster.dir.path().join(name);
    std::fs::write(&path, text).expect("written");
    std::fs::set_permissions(path, PermissionsExt::from_mode(0o600)).expect("our own file");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_saved_profile_reaches_every_member_and_a_revocation_names_those_that_are_away() {
    let mut cluster = Cluster::secured(&Settings::default());
    run(&cluster, "cluster wait");
    let status = run(&cluster, "cluster status");
    assert!(
        status.contains("Tokens of n1, n2, n3: ") && !status.contains("unreachable"),
        "{status}"
    );
    run(&cluster, "user create ana --grant admin --save-profile ana.toml");
    let profile = cluster.dir.path().join("ana.toml");
    assert_eq!(
        std::fs::metadata(profile).expect("saved").permissions().mode() & 0o777,
        0o600
    );
    run(&cluster, "--profile ana.toml put default cart bread");
    run(&cluster, "--profile ana.toml cluster may-stop n1 --timeout 30");
    let key = run(&cluster, "--profile ana.toml user create shop --grant read:default");
    assert_eq!(
        cluster[2]
            .ask_as(key.trim(), "GET", "/v1/kv/default/cart", b"")
            .expect(200)
            .text(),
        "bread"
    );

    cluster[0].kill();
    assert_eq!(run(&cluster, "--profile ana.toml get default cart"), "bread");
    let dropped = torc(&cluster, "--profile ana.toml user drop shop");
    assert_eq!(dropped.status.code(), Some(3), "{dropped:?}");
    assert!(err(&dropped).contains("not confirmed by n1:"), "{dropped:?}");
    assert_eq!(
        cluster[2].ask_as(key.trim(), "GET", "/v1/kv/default/cart", b"").status,
        401
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_that_leaves_by_its_own_socket_says_that_it_has_left() {
    let cluster = Cluster::secured(&Settings {
        nodes: 4,
        top: "partitions = 8",
        ..Settings::default()
    });
    run(&cluster, "cluster wait");
    assert!(run(&cluster, "cluster leave n1 --yes").ends_with("n1 left the cluster.\n"));
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn the_grant_of_a_bucket_is_enough_for_every_command_about_its_records() {
    let cluster = one_node();
    write(&cluster, "rows.csv", "id,name\n1,Ana\n2,Bo\n");
    run(
        &cluster,
        "user create shop --grant admin:default --grant admin:redis --grant admin:strong --save-profile p",
    );
    for words in [
        "put strong cart bread",
        "load default rows.csv --key id",
        "load redis rows.csv --key id --hash",
        "bucket show strong",
        "export strong -o strong.jsonl",
        "export --all backup",
        "import --all backup",
        "bench --keys 10 --requests 200 --warm-up 0 --value-size 70000 --bucket redis --mix set",
    ] {
        run(&cluster, &format!("--profile p {words}"));
    }
    assert_eq!(run(&cluster, "--profile p get strong cart"), "bread");
    assert_eq!(run(&cluster, "--profile p list default").lines().count(), 2);
    assert_eq!(cluster[0].resp().call("HLEN 2"), crate::harness::Reply::Integer(1));
    let bench = format!(
        "--profile p bench --resp {} --keys 10 -n 500 --warm-up 0 -P 8",
        cluster[0].resp_address()
    );
    assert_eq!(json(&cluster, &bench)["run"]["operations"], 500);
    refused(&cluster, "--profile p status", &["forbidden", "torc user grant"]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn keys_and_grants_are_added_and_revoked_and_no_profile_is_left_without_a_user() {
    let cluster = one_node();
    write(&cluster, "password", "\u{feff}the old password of the shop\r\n");
    let first = json(
        &cluster,
        "user create shop --grant read:default --key-file password --save-profile first",
    );
    assert!(first["key"].is_null());
    cluster[0].resp_as("the old password of the shop");
    refused(&cluster, "user create shop --save-profile again", &["name exists"]);
    refused(&cluster, "user create other --save-profile first", &["it exists"]);
    assert!(!cluster.dir.path().join("again").exists() && !run(&cluster, "user list").contains("other"));

    refused(&cluster, "--profile first put default k v", &["forbidden"]);
    run(&cluster, "user grant shop write:default");
    run(&cluster, "--profile first put default k v");
    run(&cluster, "user revoke shop write:default");
    refused(&cluster, "--profile first delete default k", &["forbidden"]);

    run(&cluster, "user key add shop --save-profile second");
    let id = first["key_id"].as_str().expect("an id");
    assert!(run(&cluster, "user list").contains(id));
    run(&cluster, &format!("user key revoke shop {id}"));
    refused(
        &cluster,
        "--profile first get default k",
        &["unauthenticated", "revoked"],
    );
    assert_eq!(run(&cluster, "--profile second get default k"), "v");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_profile_acts_as_admin_only_if_the_flag_names_the_socket() {
    let cluster = one_node();
    let key = cluster.create_user("ana", &["read:default"]);
    run(&cluster, "user key add ana --save-profile full");
    write(&cluster, "bare", &format!("key = '{key}'"));
    let socket = format!("unix:{}", cluster[0].admin_socket().display());
    let address = cluster[0].http_address();
    let put = |profile: &str, address: &str, flags: &[&str]| {
        let mut command = Command::new(TORC);
        command.args(["put", "default", "k", "v"]).args(flags).env_clear();
        command
            .env("TORC_PROFILE", cluster.dir.path().join(profile))
            .env("TORC_ADDR", address);
        command
            .env("TORC_CONFIG", &cluster[0].config)
            .output()
            .expect("torc starts")
    };
    for (profile, address) in [("full", &socket), ("bare", &socket), ("bare", &address)] {
        let output = put(profile, address, &[]);
        assert!(err(&output).contains("forbidden"), "{profile} at {address}: {output:?}");
    }
    done(&put("full", &address, &["--addr", &socket]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_configuration_finds_its_node_before_and_after_the_restart_that_gives_it_a_token() {
    let mut cluster = Cluster::of_one();
    let status = |cluster: &Cluster| {
        let mut command = Command::new(TORC);
        command.arg("status").env_clear().env("TORC_CONFIG", &cluster[0].config);
        done(&command.output().expect("torc starts"))
    };
    cluster[0].give_token(&"5a".repeat(32));
    status(&cluster);
    cluster[0].stop();
    cluster[0].start();
    cluster[0].await_ready();
    status(&cluster);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn whatever_keeps_a_command_out_is_named_with_its_cure() {
    let cluster = one_node();
    let address = cluster[0].http_address();
    let key = cluster.create_user("ana", &["admin"]);
    run(&cluster, "user key add ana --save-profile old");
    refused(
        &cluster,
        &format!("--addr {address} status"),
        &["unauthenticated", "--profile"],
    );
    refused(
        &cluster,
        &format!("--addr https://{address} status"),
        &["tls_failed", "torc tls ca"],
    );
    // The same address under another name, which no certificate has.
    let unnamed = address.replace("127.0.0.1", "[::ffff:127.0.0.1]");
    if std::net::TcpStream::connect(&unnamed).is_ok() {
        refused(
            &cluster,
            &format!("--profile old --addr {unnamed} status"),
            &["tls_failed", "`tls.names`"],
        );
    }
    let words = format!("--profile old --addr {} status", cluster[0].resp_address());
    refused(&cluster, &words, &["is a Redis port", &address]);
    refused(&cluster, "--profile missing status", &["bad_profile", "missing"]);

    run(&cluster, "tls rotate");
    write(&cluster, "ca.pem", &run(&cluster, "tls ca"));
    write(
        &cluster,
        "new",
        &format!("addr = ['{address}']\nca_file = 'ca.pem'\nkey = '{key}'"),
    );
    run(&cluster, "--profile old status");
    run(&cluster, "--profile new tls rotate --finish");
    crate::harness::eventually("the new CA issues", std::time::Duration::from_secs(20), || {
        !torc(&cluster, "--profile old status").status.success()
    });
    refused(&cluster, "--profile old status", &["tls_failed", "the profile's CA"]);
    run(&cluster, "--profile new status");

    let unsecured = Cluster::of_one();
    let words = format!("--profile new --addr {} status", unsecured[0].http_address());
    refused(&cluster, &words, &["tls_failed", "not secured"]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_running_cluster_is_secured_at_the_socket_and_then_tells_who_lacks_a_key() {
    let mut cluster = Cluster::start(&Settings {
        nodes: 2,
        ..Settings::default()
    });
    let restart = |cluster: &mut Cluster, at: usize, allow: &str| {
        cluster[at].stop();
        cluster[at].give_token(&"5a".repeat(32));
        cluster[at].set("allow", allow);
        cluster[at].start();
        cluster[at].await_ready();
    };
    (0..2).for_each(|at| restart(&mut cluster, at, "['plain_peers', 'anonymous']"));
    restart(&mut cluster, 0, "['anonymous']");
    run(&cluster, "cluster wait");
    refused(&cluster, "cluster secure --yes", &["n2: ", "plain_peers"]);
    restart(&mut cluster, 1, "['anonymous']");
    run(&cluster, "cluster wait");
    refused(&cluster, "cluster secure", &["not_confirmed"]);
    assert!(run(&cluster, "cluster secure --yes").contains("The cluster is secured"));

    let mut anonymous = cluster[1].unauthenticated();
    anonymous.call("GET cart");
    let listed = run(&cluster, "user list");
    assert!(listed.contains("n2 serves 127.0.0.1 without a key"), "{listed}");
    assert!(run(&cluster, "cluster status").contains("Exceptions of n1, n2: anonymous"));
}
