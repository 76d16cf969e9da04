//! No channel or event shows the name of a key to a user who may not read its bucket.

use std::time::Duration;

use serde_json::json;

use super::{Secured, tell};
use crate::harness::{Reply, Resp, eventually};

fn heard(client: &mut Resp) -> String {
    client.reply().expect("a message").text()
}

/// A grant on the channels was enough.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn keyspace_notifications_need_the_right_to_read_their_bucket() {
    let cluster = Secured::start(1);
    let mut admin = cluster.client(0, &cluster.user("admin"), 1);
    let key = cluster.user("channels:* write:db.2");
    let [mut listener, mut asker] = [(); 2].map(|()| cluster.client(0, &key, 2));
    let mut reader = cluster.client(0, &cluster.user("channels:* read:strong"), 1);
    tell(&mut admin, "CONFIG SET notify-keyspace-events KE$ => OK");
    tell(&mut listener, "PSUBSCRIBE * => psubscribe");
    tell(&mut reader, "SUBSCRIBE __keyspace@1__:secret => subscribe");

    admin.insist(&[b"SET", b"secret", b"v"]);
    asker.insist(&[b"SET", b"own", b"v"]);
    assert_eq!(heard(&mut reader), "message __keyspace@1__:secret set");
    assert_eq!(heard(&mut listener), "pmessage * __keyspace@2__:own set");
    assert_eq!(heard(&mut listener), "pmessage * __keyevent@2__:set own");

    tell(&mut admin, "PUBSUB CHANNELS => __keyspace@1__:secret");
    for listing in ["PUBSUB CHANNELS", "EVAL return(redis.call('pubsub','channels')) 0"] {
        assert_eq!(asker.call(listing), Reply::Array(Vec::new()));
    }
    tell(
        &mut asker,
        "PUBSUB NUMSUB __keyspace@1__:secret => __keyspace@1__:secret 0
         SUBSCRIBE __keyevent@1__:set => NOPERM
         PSUBSCRIBE __keyspace@1__:* => NOPERM",
    );

    // The open subscription follows a new grant.
    let grant = json!({ "add": ["read:strong"] });
    let granted = cluster.cluster[0].at_socket("POST", "/v1/users/user1/grants", &grant);
    assert!(granted.status < 300, "{}", granted.text());
    tell(&mut listener, "PING => pong");
    admin.insist(&[b"SET", b"shared", b"v"]);
    assert_eq!(heard(&mut listener), "pmessage * __keyspace@1__:shared set");
}

/// The users were compared only when the redirection began.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_redirection_names_no_key_once_either_end_has_another_user() {
    let cluster = Secured::start(1);
    let [trusted, stranger] = ["write:strong channels:*", "channels:*"].map(|grants| cluster.user(grants));
    for (first, listener_becomes, reader_becomes) in [(&trusted, &stranger, &trusted), (&stranger, &stranger, &trusted)]
    {
        let [mut listener, mut reader] = [(); 2].map(|()| cluster.client(0, first, 1));
        let id = listener.call("CLIENT ID").text();
        tell(
            &mut reader,
            &format!("CLIENT TRACKING ON REDIRECT {id} => OK\nAUTH {reader_becomes} => OK"),
        );
        tell(
            &mut listener,
            &format!("AUTH {listener_becomes} => OK\nSUBSCRIBE __redis__:invalidate => subscribe"),
        );
        reader.insist(&[b"GET", b"secret"]);
        reader.insist(&[b"SET", b"secret", b"v"]);
        assert_eq!(heard(&mut listener), "message __redis__:invalidate nil");
    }
}

/// The wait must not take an element of a bucket that its user may not write.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_blocked_command_needs_a_grant_on_the_new_bucket_of_its_database() {
    let cluster = Secured::start(1);
    let mut admin = cluster.client(0, &cluster.user("admin"), 2);
    admin.insist(&[b"RPUSH", b"jobs", b"secret"]);
    let mut worker = cluster.client(0, &cluster.user("write:strong read:db.2"), 1);
    worker.insist(&[b"DBSIZE"]);
    worker.send_raw(b"BLPOP jobs 0\r\n").expect("sent");
    eventually("it blocks", Duration::from_secs(20), || {
        admin.call("INFO clients").text().contains("blocked_clients:1")
    });
    tell(&mut admin, "SWAPDB 1 2 => OK");
    assert!(heard(&mut worker).starts_with("NOPERM"));
}
