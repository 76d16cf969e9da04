//! Keys and grants on the Redis port of a secured cluster.

mod key_names;
mod table;
mod tools;

use std::cell::Cell;
use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, Settings, command, eventually};

/// A secured cluster whose users are known by their keys.
struct Secured {
    cluster: Cluster,
    users: Cell<u32>,
}

impl Secured {
    fn start(nodes: u16) -> Self {
        let cluster = Cluster::secured(&Settings {
            nodes,
            ..Settings::default()
        });
        Self {
            cluster,
            users: Cell::new(0),
        }
    }

    /// The key of a new user with these grants.
    fn user(&self, grants: &str) -> String {
        let name = format!("user{}", self.users.replace(self.users.get() + 1));
        self.cluster
            .create_user(&name, &Vec::from_iter(grants.split_whitespace()))
    }

    fn unauthenticated(&self, node: usize) -> Resp {
        self.cluster[node].unauthenticated()
    }

    fn client(&self, node: usize, key: &str, database: u8) -> Resp {
        let mut client = self.cluster[node].resp_as(key);
        assert_eq!(client.call(&format!("SELECT {database}")), Reply::ok());
        client
    }

    fn make_bucket(&self, name: &str, settings: &str) {
        self.cluster.make_bucket(name, settings);
    }

    fn drop_bucket(&self, name: &str) {
        let path = format!("/v1/buckets/{name}");
        assert!(self.cluster[0].ask("DELETE", &path, &[], b"").status < 300);
    }

    fn set_database(&self, number: u8, bucket: &str) {
        let body = format!(r#"{{"{number}": "{bucket}"}}"#);
        self.cluster[0]
            .ask("POST", "/v1/cluster/databases", &[], body.as_bytes())
            .expect(204);
    }
}

fn is_forbidden(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(told) if told.starts_with("NOPERM"))
}

/// Each line is a command, ` => `, and how its reply begins.
#[track_caller]
fn tell(client: &mut Resp, story: &str) {
    for line in story.lines().map(str::trim) {
        let (command, expected) = line.split_once(" => ").expect("a command and its reply");
        let told = client.call(command).text();
        assert!(told.starts_with(expected), "{command}: {told}");
    }
}

fn is_closed(client: &mut Resp) -> bool {
    client
        .reply()
        .is_err_and(|error| error.kind() != std::io::ErrorKind::WouldBlock)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_unauthenticated_client_has_three_tries_and_sixteen_kibibytes_but_any_pipeline_behind_its_key() {
    let cluster = Secured::start(1);
    let key = cluster.user("write:redis");
    let mut client = cluster.unauthenticated(0);
    tell(
        &mut client,
        &format!(
            "HELLO 3 => NOAUTH HELLO must be called
             AUTH wrong => WRONGPASS
             HELLO 2 AUTH another {key} => WRONGPASS
             CLIENT SETINFO lib-name x => NOAUTH
             AUTH default wrong => WRONGPASS"
        ),
    );
    client.send_raw(format!("AUTH {key}\r\n").as_bytes()).ok();
    assert!(is_closed(&mut client));

    let mut client = cluster.unauthenticated(0);
    let long = command(&[b"SET", b"k", &[b'x'; 500_000]]);
    client.send_raw(&long[..17_000]).expect("sent");
    assert!(client.reply().expect("an error").text().contains("16384 bytes"));
    assert!(is_closed(&mut client));

    let mut client = cluster.unauthenticated(0);
    let pipeline = [command(&[b"AUTH", key.as_bytes()]), long, b"STRLEN k\r\n".repeat(2_000)];
    client.send_raw(&pipeline.concat()).expect("sent");
    let replies = Vec::from_iter((0..2_002).map(|_| client.reply().expect("a reply")));
    assert_eq!((&replies[1], &replies[2_001]), (&Reply::ok(), &Reply::Integer(500_000)));
    tell(&mut client, "RESET => RESET\nGET k => NOAUTH");
    assert!(!cluster.cluster[0].log().contains(&key));
}

#[test]
fn each_command_of_a_pipeline_has_the_rights_of_its_time() {
    let cluster = Secured::start(1);
    let reader = cluster.user("read:*");
    let writer = cluster.user("write:*");
    for database in [0, 1] {
        let mut client = cluster.client(0, &reader, database);
        let pipeline = format!("SET k 1\r\nAUTH {writer}\r\nSET k 2\r\nAUTH {reader}\r\nSET k 3\r\nGET k\r\n");
        client.send_raw(pipeline.as_bytes()).expect("sent");
        for expected in ["NOPERM", "OK", "OK", "OK", "NOPERM", "2"] {
            assert!(client.reply().expect("a reply").text().starts_with(expected));
        }
        tell(
            &mut client,
            &format!(
                "MULTI => OK
                 AUTH {writer} => ERR Command not allowed inside a transaction
                 HELLO 2 AUTH default {writer} => ERR Command not allowed inside a transaction
                 EXEC => EXECABORT
                 SET k 4 => NOPERM"
            ),
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_transaction_is_checked_against_the_buckets_that_it_reaches() {
    let cluster = Secured::start(1);
    cluster.make_bucket("other", r#"{"conflict": "lww"}"#);
    let key = cluster.user("write:redis read:other read:strong write:gone");
    let mut client = cluster.client(0, &key, 0);
    tell(
        &mut client,
        "MULTI => OK
         SET k v => QUEUED
         TORC.USE other => QUEUED
         SET k v => NOPERM
         EXEC => EXECABORT
         GET k => nil
         TORC.USE other => OK
         MULTI => OK
         SELECT 0 => QUEUED
         SET k v => QUEUED
         EXEC => OK OK
         MULTI => OK
         SELECT 2 => NOPERM
         EXEC => EXECABORT",
    );

    // In a consistent bucket all commands form one job there, also those after the choice of a dropped bucket.
    cluster.make_bucket("gone", r#"{"mode": "consistent"}"#);
    cluster.set_database(3, "gone");
    cluster.drop_bucket("gone");
    tell(
        &mut client,
        "SELECT 1 => OK
         MULTI => OK
         SELECT 3 => QUEUED
         SET k v => QUEUED
         EXEC => EXECABORT Transaction discarded because of: NOPERM
         GET k => nil",
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_database_that_moves_needs_a_grant_on_its_new_bucket() {
    let cluster = Secured::start(1);
    cluster.make_bucket("other", r#"{"conflict": "lww"}"#);
    cluster.make_bucket("others", r#"{"mode": "consistent"}"#);
    let key = cluster.user("write:redis write:strong read:others");
    let reader = cluster.user("read:*");
    for (database, bucket) in [(0, "other"), (1, "others")] {
        let [mut plain, mut queued] = [(); 2].map(|()| cluster.client(0, &key, database));
        tell(&mut plain, "SET old v => OK");
        tell(&mut queued, "MULTI => OK\nSET k v => QUEUED");
        cluster.set_database(database, bucket);
        eventually("the database has moved", Duration::from_secs(20), || {
            plain.call("GET old").text() != "v"
        });
        tell(&mut plain, "SET k v => NOPERM");
        tell(&mut queued, "EXEC => EXECABORT");
        tell(&mut cluster.client(0, &reader, database), "DBSIZE => 0");
    }
}

#[test]
fn a_forbidden_bucket_answers_the_same_whether_it_exists_or_not() {
    let cluster = Secured::start(1);
    let key = cluster.user("write:redis");
    let answers = || {
        let mut client = cluster.client(0, &key, 0);
        let lines = "INCR n,TORC.USE app,SELECT 3,GET k,WATCH k,UNWATCH,MULTI,PING,EXEC,MULTI,SELECT 0,EXEC,SELECT 3,\
                     CONFIG GET proto-* appendfsync,INFO keyspace";
        Vec::from_iter(lines.split(',').map(|line| client.call(line)))
    };
    cluster.make_bucket("app", r#"{"mode": "consistent", "value_bytes_max": 9999}"#);
    cluster.set_database(3, "app");
    tell(&mut cluster.client(0, &cluster.user("write:app"), 3), "SET k v => OK");
    let before = answers();
    assert!(!before[0].text().contains("strong"), "{before:?}");
    cluster.drop_bucket("app");
    assert_eq!(answers(), before);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_script_publishes_only_where_its_caller_may_whichever_node_leads() {
    let cluster = Secured::start(3);
    let key = cluster.user("write:strong channels:shop.*");
    let admin = cluster.user("admin");
    let mut listener = cluster.client(0, &admin, 0);
    tell(&mut listener, "PSUBSCRIBE * => psubscribe");
    let script = "redis.call('set','k',ARGV[1]);redis.call(ARGV[2],ARGV[1],'m')";
    let library = "#!lua name=l\nredis.register_function('f', function(_, words) \
                   return redis.call('publish', words[1], 'm') end)";
    let loaded = cluster
        .client(0, &admin, 1)
        .try_call(&[b"FUNCTION", b"LOAD", library.as_bytes()]);
    assert_eq!(loaded.expect("a reply").text(), "l");
    for node in 0..3 {
        tell(
            &mut cluster.client(node, &admin, 1),
            &format!(
                "PUBLISH +switch-master m => NOPERM
                 EVAL {script} 0 +switch-master publish => NOPERM
                 FCALL f 0 __sentinel__:any => NOPERM
                 MULTI => OK
                 PUBLISH +switch-master m => NOPERM
                 EXEC => EXECABORT"
            ),
        );
        tell(
            &mut cluster.client(node, &key, 1),
            &format!(
                "EVAL {script} 0 news publish => NOPERM No permissions to access a channel
                 EVAL {script} 0 news spublish => NOPERM
                 FCALL f 0 news => NOPERM
                 EVAL return(redis.pcall('publish','news','m').err) 0 => NOPERM
                 EVAL return{{redis.acl_check_cmd('publish','news'),redis.acl_check_cmd('publish','shop.')}} 0 => nil 1
                 EVAL redis.call('select',0) 0 => ERR
                 EVAL redis.call('torc.use','redis') 0 => ERR
                 COPY k l DB 0 => NOPERM
                 MULTI => OK
                 FCALL f 0 news => QUEUED
                 EXEC => NOPERM
                 GET k => nil
                 EVAL {script} 0 shop.{node} publish => nil
                 DEL k => 1"
            ),
        );
        assert_eq!(
            listener.reply().expect("a message").text(),
            format!("pmessage * shop.{node} m")
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_reader_changes_nothing_through_scripts_or_sort() {
    let cluster = Secured::start(1);
    let mut writer = cluster.client(0, &cluster.user("write:strong"), 1);
    tell(&mut writer, "RPUSH l 1 => 1");
    let revision = writer.call("TORC.WATCH l");
    tell(
        &mut cluster.client(0, &cluster.user("read:strong channels:*"), 1),
        "EVAL_RO return(redis.call('llen','l')) 0 => 1
         EVAL_RO redis.call('del','l') 0 => ERR Write commands are not allowed
         EVAL_RO return(redis.acl_check_cmd('del','l')) 0 => nil
         EVAL_RO return(redis.sha1hex('return(7)')) 0 => bc70ae583496ef68242126e5f723b4224435af02
         EVAL_RO return(7) 0 => 7
         EVALSHA_RO bc70ae583496ef68242126e5f723b4224435af02 0 => NOSCRIPT
         SORT_RO l STORE m => ERR
         SORT l STORE m => NOPERM",
    );
    assert_eq!(writer.call("TORC.WATCH l"), revision);
}

#[test]
fn every_user_follows_sentinel_and_hears_nothing_else_that_way() {
    let cluster = Secured::start(1);
    let key = cluster.user("channels:mine");
    let [mut client, mut listener] = [(); 2].map(|()| cluster.client(0, &key, 0));
    tell(
        &mut client,
        "PSUBSCRIBE * => NOPERM
         PSUBSCRIBE mine* => NOPERM
         SUBSCRIBE mine theirs => NOPERM
         SENTINEL get-master-addr-by-name mymaster => 127.0.0.1",
    );
    tell(
        &mut listener,
        "SUBSCRIBE +switch-master => subscribe
         SUBSCRIBE failover-end => subscribe
         PSUBSCRIBE switch-master => psubscribe
         PSUBSCRIBE [-+]sdown => psubscribe
         PSUBSCRIBE * => psubscribe",
    );
    let mut publisher = cluster.client(0, &cluster.user("channels:*"), 0);
    tell(
        &mut publisher,
        "PUBLISH theirs m => 0
         PUBLISH failover-end m => 0
         PUBLISH switch-master m => 0
         PUBLISH mine m => 1",
    );
    assert_eq!(listener.reply().expect("a message").text(), "pmessage * mine m");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn lists_show_only_what_is_granted() {
    let cluster = Secured::start(3);
    let keys = ["write:redis channels:a*", "write:strong channels:b*", "monitor"].map(|grants| cluster.user(grants));
    let subscriber = |node, database: u8, name: &str| {
        let mut client = cluster.client(node, &keys[usize::from(database)], database);
        let story = format!(
            "SET k v => OK
             CLIENT SETNAME {name} => OK
             SUBSCRIBE {name} => subscribe
             PSUBSCRIBE {name}* => psubscribe"
        );
        tell(&mut client, &story);
        client
    };
    let _subscribers = [
        subscriber(0, 0, "a0"),
        subscriber(1, 0, "a1"),
        subscriber(0, 1, "b0"),
        subscriber(1, 1, "b1"),
    ];
    let [mut own, mut other, mut monitor] = [0, 1, 2].map(|user| cluster.client(0, &keys[user], 0));
    eventually(
        "the node knows the other's subscribers",
        Duration::from_secs(20),
        || {
            [&mut own, &mut other]
                .into_iter()
                .all(|client| client.call("PUBSUB NUMPAT") == Reply::Integer(2))
        },
    );
    assert_eq!(own.call("PUBSUB CHANNELS").text(), "a0 a1");
    assert_eq!(own.call("PUBSUB NUMSUB a1 b0 b1").text(), "a1 1 b0 0 b1 0");
    let shown = |client: &mut Resp| {
        let text = client.call("CLIENT LIST").text() + &client.call("INFO keyspace").text();
        ["name=a0", "name=a1", "db0:", "name=b0", "name=b1", "db1:"].map(|part| text.contains(part))
    };
    assert_eq!(shown(&mut own), [true, true, true, false, false, false]);
    assert_eq!(shown(&mut other), [false, false, false, true, true, true]);
    assert_eq!(shown(&mut monitor), [true; 6]);
    let user = own.call("ACL WHOAMI").text();
    assert!(
        own.call("CLIENT LIST")
            .text()
            .lines()
            .all(|line| line.contains(&format!(" user={user}")))
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn config_needs_a_grant_only_where_it_changes_something() {
    let cluster = Secured::start(1);
    tell(
        &mut cluster.client(0, &cluster.user(""), 0),
        "CONFIG SET hash-max-listpack-entries 3 => OK
         CONFIG GET hash-max-listpack-entries => hash-max-listpack-entries 512
         CONFIG SET maxclients 1 => ERR CONFIG SET failed
         CONFIG SET slowlog-max-len 1 => NOPERM
         CONFIG RESETSTAT => NOPERM",
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_cursor_tells_nothing_of_a_hash_in_another_bucket() {
    let cluster = Secured::start(1);
    cluster.make_bucket("other", r#"{"conflict": "lww"}"#);
    let [mut owner, mut client] =
        ["write:other", "write:redis"].map(|grant| cluster.client(0, &cluster.user(grant), 0));
    // Long values, so that a page has only as many fields as are asked for.
    let long = "v".repeat(100);
    tell(
        &mut owner,
        &format!("TORC.USE other => OK\nHSET h l {long} m {long} n {long} => 3"),
    );
    let page = owner.call("HSCAN h 0 COUNT 1").text();
    let cursor = page.split(' ').next().expect("a cursor");
    assert_ne!(cursor, "0");
    // A page that began at the other hash's field would show only z.
    tell(
        &mut client,
        &format!("HSET h a 1 z 2 => 2\nHSCAN h {cursor} => 0 a 1 z 2"),
    );
}
