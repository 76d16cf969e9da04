//! What looks beyond one bucket: MONITOR, ACL, FLUSHALL of all databases, and PUBSUB in a script.

use std::time::Duration;

use super::{Secured, is_closed, tell};
use crate::harness::{Cluster, Reply, Settings, eventually};

fn await_audit(cluster: &Secured, action: &str) {
    let field = format!(r#"action="{action}" outcome="allowed""#);
    eventually(&field, Duration::from_secs(10), || {
        cluster.cluster[0].log().contains(&field)
    });
}

#[test]
fn monitor_needs_the_grants_for_all_that_it_shows_and_shows_no_key() {
    let cluster = Secured::start(1);
    for (grants, lacking) in [
        ("admin:* channels:*", "'monitor'"),
        ("monitor read:redis read:s* channels:*", "'read:*'"),
        ("monitor read:* channels:a*", "'channels:*'"),
    ] {
        let told = cluster.client(0, &cluster.user(grants), 0).call("MONITOR").text();
        assert!(told.starts_with("NOPERM") && told.contains(lacking), "{told}");
    }
    let key = cluster.user("monitor read:* channels:*");
    let other = cluster.user("write:redis");
    let mut monitor = cluster.client(0, &key, 0);
    assert_eq!(monitor.call("MONITOR"), Reply::ok());
    await_audit(&cluster, "monitor");

    tell(
        &mut cluster.unauthenticated(0),
        &format!(
            "AUHT {other} => NOAUTH
             AUTH {other} => OK
             HELLO 2 AUTH default {other} => server
             COMMAND GETKEYS MIGRATE h 1 k 0 1 AUTH {other} => k
             CONFIG SET requirepass {other} => ERR
             ACL SETUSER u >{other} => ERR
             SWAPDB 0 1 => NOPERM
             SET k v => OK"
        ),
    );
    for name in ["AUTH", "HELLO", "COMMAND", "CONFIG", "ACL"] {
        let line = monitor.reply().expect("a line").text();
        assert!(line.ends_with(&format!(r#"] "{name}" "(redacted)""#)), "{line}");
    }
    assert!(monitor.reply().expect("a line").text().ends_with(r#"] "SET" "k" "v""#));

    assert!(monitor.call(&format!("AUTH {other}")).text().starts_with("NOPERM"));
    assert!(is_closed(&mut monitor), "its new user may not monitor");
}

#[test]
fn only_an_administrator_lists_users_and_sees_nothing_of_their_keys() {
    let cluster = Secured::start(1);
    let shop = cluster.user("write:carts channels:news.* monitor");
    let admin = cluster.user("admin");
    tell(
        &mut cluster.client(0, &shop, 0),
        "ACL WHOAMI => user0
         ACL LIST => NOPERM
         ACL USERS => NOPERM",
    );
    let mut admin = cluster.client(0, &admin, 0);
    assert_eq!(admin.call("ACL USERS").text(), "root user0 user1");
    let lines = [
        "user root on admin",
        "user user0 on write:carts channels:news.* monitor",
        "user user1 on admin",
    ];
    assert_eq!(admin.call("ACL LIST"), Reply::Array(lines.map(Reply::bulk).into()));
    await_audit(&cluster, "acl list");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn flushall_of_all_databases_empties_none_unless_it_may_empty_each() {
    let cluster = Secured {
        cluster: Cluster::secured(&Settings {
            nodes: 1,
            top: "partitions = 16\nredis_flushall = \"all\"",
            ..Settings::default()
        }),
        users: 0.into(),
    };
    let some = cluster.user("write:redis write:strong");
    let all = cluster.user("write:redis write:strong write:db.*");
    let mut clients = [0, 1].map(|database| cluster.client(0, &some, database));
    for client in &mut clients {
        client.insist(&[b"SET", b"k", b"kept"]);
        let told = client.call("FLUSHALL").text();
        assert!(told.starts_with("NOPERM") && told.contains("'write:db.2'"), "{told}");
    }
    assert_eq!(
        clients.each_mut().map(|client| client.call("GET k").text()),
        ["kept"; 2]
    );
    assert_eq!(cluster.client(0, &all, 7).call("FLUSHALL"), Reply::ok());
    assert_eq!(clients.each_mut().map(|client| client.call("GET k").text()), ["nil"; 2]);
    await_audit(&cluster, "flushall redis");
    await_audit(&cluster, "flushall strong");
}

#[test]
fn a_script_counts_only_the_channels_of_its_caller() {
    let cluster = Secured::start(1);
    let mut listeners =
        ["SUBSCRIBE a1", "SUBSCRIBE b1", "PSUBSCRIBE a*", "PSUBSCRIBE *"].map(|line| (cluster.cluster[0].resp(), line));
    for (listener, line) in &mut listeners {
        listener.call(line);
    }
    tell(
        &mut cluster.client(0, &cluster.user("write:strong channels:a*"), 1),
        "EVAL return{redis.call('pubsub','channels'),'.'} 0 => a1 .
         EVAL return(redis.call('pubsub','numsub','a1','b1')) 0 => a1 1 b1 0
         EVAL return(redis.call('pubsub','numpat')) 0 => 1
         EVAL return(redis.call('select',1)) 0 => OK",
    );
}
