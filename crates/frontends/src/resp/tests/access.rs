//! Tests of a secured node: unauthenticated clients, changes of user, and the rights that are sent to a bucket's leader
//! with a script. The process tests have every command with every grant.

use proptest::prelude::*;
use torc_core::access::{Credential, Identity, Need, Rights, allows};
use torc_core::model::command::Command;
use torc_redis::{Caller, Job, RedisJob};

use super::node::{Client, World, command};

/// In these tests a key (a password) is its user's name and grants, such as `shop,read:redis,monitor`.
pub(super) fn identity_of(key: &[u8]) -> Option<Identity> {
    let (user, grants) = std::str::from_utf8(key).ok()?.split_once(',')?;
    let grants: Result<_, _> = grants.split_terminator(',').map(str::parse).collect();
    Some(Identity {
        user: user.into(),
        credential: Credential::None,
        rights: Rights::Granted(grants.ok()?),
    })
}

fn keyless(rights: Rights) -> Client {
    let mut world = World::new();
    world.identity = Identity::keyless(rights);
    Client::of(world)
}

pub(super) fn user(key: &str) -> Client {
    let mut client = keyless(Rights::Unauthenticated);
    assert_eq!(client.ask(&format!("AUTH {key}")), "+OK\r\n");
    client
}

fn last_job(client: &Client) -> Job {
    let Some((_, Command::Call(call))) = client.world.submitted.last() else {
        panic!("no job was submitted")
    };
    call.job.clone()
}

#[test]
fn an_unauthenticated_client_learns_nothing_and_none_of_its_words_come_back() {
    keyless(Rights::Unauthenticated).script(
        "AUHT secret => -NOAUTH Authentication required.
         GET => -NOAUTH Authentication required.
         GEOADD secret => -NOAUTH Authentication required.
         CLIENT SETINFO lib-name x => -NOAUTH Authentication required.
         HELLO 3 AUTH u half secret => -ERR Syntax error in HELLO option; it takes AUTH <user> <key> and SETNAME <name>
         HELLO 3 AUTH u secret => -WRONGPASS invalid username-password pair or user is disabled.
         AUTH a b secret => -ERR syntax error
         AUTH u, => +OK
         CLIENT GETNAME => $-1
         ACL WHOAMI => $1|u
         RESET => +RESET
         PING => -NOAUTH Authentication required.",
    );
}

#[test]
fn an_unauthenticated_client_is_closed_after_sixteen_kibibytes_of_whatever_kind() {
    let long = command(&[b"AUTH", &[b'x'; 17_000]]);
    let inputs: [&[u8]; 6] = [
        &long,
        &long[..16_500],
        &[b'\n'; 17_000],
        &[b'x'; 17_000],
        &b"a\n".repeat(300),
        b"*2\r\n$4\r\nAUTH\r\n$99999999\r\n",
    ];
    for (input, piece) in inputs.into_iter().flat_map(|input| [(input, 100), (input, 20_000)]) {
        let mut client = keyless(Rights::Unauthenticated);
        input.chunks(piece).for_each(|piece| client.give(piece));
        let told = client.taken();
        assert!(
            told.ends_with("16384 bytes before AUTH\r\n") && told.len() < 16 << 10,
            "{told}"
        );
        assert!(client.connection.is_closing());
    }
}

#[test]
fn what_is_under_way_ends_before_the_user_changes() {
    let mut client = user("a,write:strong");
    client.give(b"SELECT 1\r\nSET k v\r\nAUTH b,\r\nSET k w\r\n");
    assert_eq!(&*client.world.identity.user, "a");
    client.settle();
    let told = client.taken();
    assert!(told.starts_with("+OK\r\n+OK\r\n+OK\r\n-NOPERM User b "), "{told}");
}

#[test]
fn subscriptions_outlive_a_change_of_user_only_if_the_new_one_may_have_them() {
    for (key, stays) in [("b,channels:n*", true), ("b,channels:news", false), ("wrong", true)] {
        let mut client = user("a,channels:*");
        client.ask("HELLO 3\r\nSUBSCRIBE news\r\nPSUBSCRIBE news.*");
        client.ask(&format!("AUTH {key}"));
        let connection = &client.connection;
        assert_eq!(
            (connection.is_subscribed(), connection.is_closing()),
            (stays, !stays),
            "{key}"
        );
    }
}

#[test]
fn an_anonymous_client_loses_everything_with_a_wrong_key() {
    keyless(Rights::Anonymous).script(
        "SET k v => +OK
         AUTH wrong => -WRONGPASS invalid username-password pair or user is disabled.
         RESET => -NOAUTH Authentication required.
         GET k => -NOAUTH Authentication required.",
    );
    let mut client = keyless(Rights::Anonymous);
    client.ask("HELLO 3\r\nSUBSCRIBE news\r\nAUTH wrong");
    assert!(!client.connection.is_subscribed() && client.connection.is_closing());
}

#[test]
fn a_job_names_its_caller() {
    let sent = |mut client: Client| {
        client.ask("SELECT 1\r\nEVAL x 0");
        last_job(&client).commands().collect::<Vec<_>>()
    };
    assert_eq!(sent(Client::new())[0][0], "\0EVAL o1");
    assert_eq!(sent(user("a,write:*,channels:b*,channels:c"))[0][0], "\0EVAL w1 b* c");
}

#[test]
fn a_client_cannot_name_a_caller_itself() {
    let mut client = user("a,write:strong");
    client.ask("SELECT 1");
    client.give(&command(&[b"\0EVAL w *", b"x", b"0"]));
    assert!(client.taken().starts_with("-ERR unknown command"));
}

#[test]
fn a_transaction_sends_no_job_to_a_forbidden_bucket() {
    let mut client = user("a,channels:c");
    client.script(
        "SELECT 1 => +OK
         MULTI => +OK
         PUBLISH c m => +QUEUED
         EXEC => *1|:0",
    );
    assert!(client.world.submitted.is_empty());
}

#[test]
fn a_flush_is_audited_when_it_runs_and_only_at_a_secured_node() {
    let commands = "FLUSHALL\r\nSELECT 1\r\nMULTI\r\nFLUSHDB\r\nDISCARD\r\n\
                    SCRIPT EXISTS x\r\nMULTI\r\nSCRIPT FLUSH\r\nEXEC";
    let audited = |mut client: Client| {
        client.ask(commands);
        client.world.audited
    };
    assert_eq!(audited(user("a,write:*")), ["flushall redis", "script flush strong"]);
    assert!(audited(user("a,read:*")).is_empty() && audited(Client::new()).is_empty());
}

proptest! {
    #[test]
    fn a_script_may_publish_exactly_where_its_caller_may(
        grants in proptest::collection::vec("[+ab-]{1,2}\\*?|\\*", 0..3),
        channel in "(__sentinel__:)?[+ab1* -]{0,3}",
    ) {
        let parsed = grants.iter().map(|names| format!("channels:{names}").parse().expect("a grant"));
        let may = allows(&Rights::Granted(parsed.collect()), Need::Publish(channel.as_bytes())).is_ok();
        prop_assert_eq!(Caller::new(true, &grants).may_publish(channel.as_bytes()), may);
    }
}
