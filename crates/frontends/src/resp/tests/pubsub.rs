//! Tests of pub/sub among the connections of one node.

use std::sync::Arc;
use std::task::Waker;

use super::node::Client;
use torc_core::access::Rights;

use crate::resp::connection::Connection;
use crate::resp::pubsub::channels::{Channels, SHORT_INBOX_BYTES, SubscriptionKind};
use crate::resp::pubsub::subscriber::Subscriber;

pub(super) fn two_clients(in_flight_bytes_max: usize) -> (Arc<Channels>, [Client; 2]) {
    let channels = Arc::new(Channels::new(in_flight_bytes_max));
    let clients = [1, 2].map(|id| {
        let mut client = Client::new();
        client.connection = Connection::among(
            Arc::new(crate::resp::session::shared::Shared::new(Arc::clone(&channels))),
            id,
            String::new(),
        );
        client
    });
    (channels, clients)
}

fn heard(client: &mut Client) -> String {
    assert!(client.connection.take_messages(Waker::noop()));
    client.taken().replace("\r\n", "|")
}

#[test]
fn each_kind_of_subscription_hears_its_own_messages() {
    let (_, [mut listener, mut speaker]) = two_clients(usize::MAX);
    listener.script(
        "SUBSCRIBE c => *3|$9|subscribe|$1|c|:1
         PSUBSCRIBE * => *3|$10|psubscribe|$1|*|:2
         SSUBSCRIBE c => *3|$10|ssubscribe|$1|c|:1
         PING => *2|$4|pong|$0|",
    );
    assert!(listener.ask("GET k").starts_with("-ERR Can't execute 'get'"));
    speaker.script("PUBLISH c a => :2\nSPUBLISH c b => :1\nPUBSUB NUMSUB c => *2|$1|c|:1");
    assert_eq!(
        heard(&mut listener),
        "*3|$7|message|$1|c|$1|a|*4|$8|pmessage|$1|*|$1|c|$1|a|*3|$8|smessage|$1|c|$1|b|"
    );
    listener.script("RESET => +RESET\nGET k => $-1");
    speaker.script("PUBLISH c a => :0\nPUBSUB CHANNELS => *0");
}

/// The server makes a publisher wait once its lead is too large. A pool that sends RESET after each use must not
/// escape that.
#[test]
fn a_publisher_keeps_its_lead_over_slow_subscribers_through_reset() {
    let (_, [mut listener, mut speaker]) = two_clients(usize::MAX);
    listener.ask("SUBSCRIBE c");
    let text = "m".repeat(SHORT_INBOX_BYTES);
    speaker.script(&format!("PUBLISH c {text} => :1\nPUBLISH c {text} => :1"));
    let lead_bytes = *speaker.connection.lead_bytes();
    assert!(lead_bytes >= text.len());
    speaker.script("RESET => +RESET");
    assert_eq!(*speaker.connection.lead_bytes(), lead_bytes);
}

#[test]
fn a_message_goes_out_after_the_writes_before_it() {
    for database in [0, 1] {
        let (_, [mut listener, mut speaker]) = two_clients(usize::MAX);
        listener.ask("SUBSCRIBE c");
        speaker.give(format!("SELECT {database}\r\nSET k v\r\nPUBLISH c m\r\n").as_bytes());
        assert_eq!(heard(&mut listener), "");
        speaker.settle();
        listener.script("UNSUBSCRIBE => *3|$7|message|$1|c|$1|m|*3|$11|unsubscribe|$1|c|:0");
    }
}

#[test]
fn no_message_lands_inside_the_reply_to_exec() {
    let (channels, [mut listener, _]) = two_clients(usize::MAX);
    listener.ask("HELLO 3\r\nSUBSCRIBE c\r\nMULTI\r\nSET k v");
    listener.give(b"EXEC\r\n");
    channels.deliver(b"c", b"m", None);
    assert_eq!(heard(&mut listener), "*1|");
    listener.settle();
    assert_eq!(heard(&mut listener), "+OK|>3|$7|message|$1|c|$1|m|");
}

#[test]
fn subscriptions_are_bounded_and_end_with_their_connection() {
    let (_, [mut first, mut second]) = two_clients(4_000);
    first.ask("SUBSCRIBE a");
    assert!(second.ask("SUBSCRIBE b c").starts_with("-BUSY "));
    second.script("PUBSUB CHANNELS => *1|$1|a");
    drop(first);
    assert!(second.ask("SUBSCRIBE b c").ends_with(":2\r\n"));

    let (_, [mut costly, mut speaker]) = two_clients(usize::MAX);
    let refused = (0..20).find(|number| costly.ask(&format!("PSUBSCRIBE *{number:01000}")).starts_with("-BUSY "));
    assert_eq!(refused, Some(2));
    assert!(costly.ask(&format!("PSUBSCRIBE *[{:0100}]*", 0)).starts_with("-BUSY "));
    assert!(costly.ask("PSUBSCRIBE news:* *:done *mail*").ends_with(":5\r\n"));

    // Each of these messages may take long, so other clients have their turn in between.
    speaker.give(format!("PUBLISH {:0100} m\r\n", 0).repeat(2).as_bytes());
    for continues in [true, false] {
        assert_eq!(speaker.taken(), ":0\r\n");
        assert_eq!(speaker.connection.can_go_on(), continues);
        speaker.give(b"");
    }
}

#[test]
fn subscriptions_are_confirmed_while_memory_is_short() {
    let mut client = Client::new();
    client.connection.may_hold(1_000);
    assert_eq!(
        client
            .ask(&format!("SUBSCRIBE{}", " c".repeat(900)))
            .matches(":1")
            .count(),
        900
    );
}

#[test]
fn a_subscriber_that_does_not_read_is_closed() {
    let (channels, [mut listener, _]) = two_clients(usize::MAX);
    listener.ask("SUBSCRIBE c");
    let message = vec![0; 1 << 20];
    let closed_at = (0..40).find(|_| {
        channels.deliver(b"c", &message, None);
        !listener.connection.take_messages(Waker::noop())
    });
    assert_eq!(closed_at, Some(31), "the 32nd message is too much");
}

/// Otherwise one KEYS with a long character class could hold the thread for minutes.
#[test]
fn no_command_matches_a_pattern_for_longer_than_its_steps() {
    let (_, [mut listener, mut client]) = two_clients(usize::MAX);
    let name = "a".repeat(1_000);
    listener.ask(&format!("SUBSCRIBE {name}"));
    client.ask(&format!("HSET {name} {name} v"));
    let hscan = format!("HSCAN {name} 0 MATCH");
    for command in ["KEYS", "SCAN 0 MATCH", &hscan, "PUBSUB CHANNELS", "CONFIG GET"] {
        let answer = client.ask(&format!("{command} *[{:060000}]*", 0));
        assert!(answer.starts_with("-TOOLARGE matching"), "{command:.20}: {answer}");
        client.give(b"");
        assert!(client.ask(&format!("{command} *a*")).contains("\r\na"), "{command:.20}");
    }
}

/// A 1 MiB message must not be copied for each of 32 patterns of 200 subscribers before the memory budget is checked.
#[test]
fn messages_are_copied_as_the_subscriber_reads_them_and_count_while_it_does_not() {
    let (channels, [mut listener, _]) = two_clients(usize::MAX);
    listener.ask("PSUBSCRIBE c c* c** c***");
    channels.deliver(b"c", &vec![b'x'; 1 << 20], None);
    for left in (1..=4).rev() {
        for _ in 0..2 {
            assert!(listener.connection.take_messages(Waker::noop()));
        }
        assert_eq!(listener.connection.output().len() >> 20, 1);
        assert_eq!(listener.connection.held_bytes() >> 20, left);
        listener.connection.output().clear();
    }
    assert_eq!(heard(&mut listener), "");
}

/// Messages that wait for their subscriber's turn, or for the end of its EXEC, count for no client. When there are too
/// many, those who hold them must be closed, not every subscriber that falls 16 KiB behind.
#[test]
fn when_all_messages_together_are_too_many_the_subscriber_of_the_oldest_is_closed() {
    let (channels, [mut stuck, mut prompt]) = two_clients(1 << 20);
    stuck.ask("HELLO 3\r\nSUBSCRIBE a\r\nMULTI\r\nSET k v");
    stuck.give(b"EXEC\r\n");
    prompt.ask("SUBSCRIBE b");
    for (channel, count) in [(b"a", 10), (b"b", 30)] {
        for _ in 0..count {
            channels.deliver(channel, &vec![0; 1 << 20], None);
        }
    }
    assert!(prompt.connection.take_messages(Waker::noop()), "it has more, but newer");
    assert!(!stuck.connection.take_messages(Waker::noop()));
}

/// A short message takes an entry in each of thousands of inboxes, so it can't count only once.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_places_of_a_message_in_all_inboxes_count() {
    let channels = Arc::new(Channels::new(2 << 20));
    let stuck = (0..1_000).map(|id| {
        let mut subscriber = Subscriber::new(id, Arc::clone(&channels), Rights::Open);
        assert!(subscriber.add(SubscriptionKind::Channel, b"c").is_ok());
        subscriber
    });
    let stuck: Vec<_> = stuck.collect();
    for _ in 0..5_200 {
        channels.deliver(b"c", b"", None);
    }
    assert!(stuck.iter().all(|subscriber| !subscriber.listen(Waker::noop(), 0)));
}

/// Otherwise it would keep 32 MiB that nobody will read, until its turn came.
#[test]
fn a_subscriber_that_has_lost_a_message_holds_no_others() {
    let (channels, [mut listener, _]) = two_clients(usize::MAX);
    listener.ask("SUBSCRIBE c");
    for _ in 0..33 {
        channels.deliver(b"c", &vec![0; 1 << 20], None);
    }
    assert_eq!(listener.connection.message_bytes(), 0);
    assert!(!listener.connection.take_messages(Waker::noop()));
}

/// Behind an endless BLPOP, it would collect messages that are never written.
#[test]
fn a_connection_that_only_waits_for_its_last_replies_has_no_subscriptions() {
    for end in ["QUIT", "*x"] {
        let (_, [mut listener, mut speaker]) = two_clients(usize::MAX);
        listener.ask("HELLO 3\r\nSUBSCRIBE c");
        listener.give(format!("SET k v\r\n{end}\r\n").as_bytes());
        assert_eq!(heard(&mut listener), "");
        speaker.script("PUBLISH c m => :0");
    }
}

/// What a node may have missed can be of any channel but those on which only the node itself publishes.
#[test]
fn a_loss_closes_those_who_may_have_wanted_the_message() {
    let subscriptions = [
        "SUBSCRIBE c",
        "SUBSCRIBE other",
        "SSUBSCRIBE c",
        "PSUBSCRIBE c*",
        "SUBSCRIBE +switch-master __redis__:invalidate",
        "MONITOR",
    ];
    let closed_by = |lose: fn(&Channels)| {
        let is_closed = |subscription: &&str| {
            let (channels, [mut listener, _]) = two_clients(usize::MAX);
            // An earlier loss does not count for a new subscriber, nor hide the next loss from it.
            lose(&channels);
            listener.ask(subscription);
            assert!(listener.connection.listen(Waker::noop()));
            lose(&channels);
            !listener.connection.listen(Waker::noop())
        };
        Vec::from_iter(subscriptions.into_iter().filter(is_closed))
    };
    assert_eq!(closed_by(|channels| _ = channels.miss_any()), subscriptions[..4]);
    assert_eq!(
        closed_by(|channels| channels.miss(b"c")),
        ["SUBSCRIBE c", "PSUBSCRIBE c*"]
    );
    assert_eq!(closed_by(|channels| channels.miss(b"\xffshard\xffc")), ["SSUBSCRIBE c"]);
    assert_eq!(closed_by(|channels| channels.miss_patterns(b"c")), ["PSUBSCRIBE c*"]);
}
