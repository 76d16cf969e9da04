//! Scenarios of published messages. A subscriber gets each message once and in order, or is disconnected.

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_core::model::command::Options;
use torc_core::protocol::effect::Input;
use torc_redis::Reply;

use crate::scenarios::fixture::{EVER_US, Fixture};
use crate::scenarios::redis_port::{NODES, STRONG, serving, until_all_name_the_leader};
use crate::world::disk::SyncMode;
use crate::world::lifecycle::Death;

/// Long enough for a node to notice whatever it has missed.
const NOTICE_MS: u64 = 12_000;

/// A link drops a message for a moment: one that others follow, and then a last one. Only the host behind that link may
/// disconnect its subscribers, and it must deliver nothing beyond the gap.
pub(crate) fn messages_are_lost_between_nodes(seed: u64) {
    let mut fixture = serving(seed);
    publish(&mut fixture, 0, "first");
    for (deaf, message) in [(1, "second"), (2, "third")] {
        fixture.world.network.cut(0, deaf);
        publish(&mut fixture, 0, message);
        fixture.world.network.repair(0, deaf);
    }
    fixture.pass_ms(NOTICE_MS);
    assert_eq!(disconnected(&fixture), [1, 2]);
    let heard = |host: usize| &fixture.world.hosts[host].client_facts.heard;
    assert_eq!(*heard(1), ["first"]);
    assert_eq!(*heard(2), ["first", "second"]);
    assert_eq!(*heard(3), ["first", "second", "third"]);
}

/// A host that crashes may have acknowledged a message that never left it, whether it stays down or is back at once. A
/// host that stops cleanly costs nobody a subscriber.
pub(crate) fn a_publisher_goes(seed: u64) {
    let mut fixture = serving(seed);
    let others = Vec::from_iter(1..NODES);
    let restart = |fixture: &mut Fixture| {
        fixture.world.add(0);
        fixture.world.serve_clients(0);
        fixture.pass_ms(NOTICE_MS);
    };
    publish(&mut fixture, 0, "last");
    fixture.world.stop_publishing(0);
    fixture.pass_ms(100);
    fixture.kill(0);
    fixture.pass_ms(NOTICE_MS);
    restart(&mut fixture);
    assert_eq!(disconnected(&fixture), [0; 0], "a clean stop loses no message");

    fixture.world.kill(0, Death::Process, EVER_US);
    fixture.pass_ms(100);
    restart(&mut fixture);
    assert_eq!(disconnected(&fixture), others, "after a quick restart");

    subscribe_anew(&mut fixture);
    fixture.kill(0);
    fixture.pass_ms(NOTICE_MS);
    assert_eq!(disconnected(&fixture), others, "while the host is down");
    subscribe_anew(&mut fixture);
    fixture.pass_ms(NOTICE_MS);
    assert_eq!(disconnected(&fixture), [0; 0], "one absence is reported once");
    restart(&mut fixture);
    assert_eq!(
        disconnected(&fixture),
        others,
        "it may have published behind a cut before it crashed"
    );
}

/// A leader replicates a job that publishes, but hears no more of its group, while its node stays in reach. The next
/// leader commits the job without its message.
pub(crate) fn a_leader_is_deposed_before_it_publishes(seed: u64) {
    let mut fixture = serving(seed);
    let publish: &[&[u8]] = &[b"PUBLISH", b"news", b"text"];
    assert_eq!(
        fixture.call(0, STRONG, publish, Options::default()),
        Some(Reply::Integer(0))
    );
    let leader = until_all_name_the_leader(&mut fixture);
    fixture.pass_ms(NOTICE_MS);
    assert_eq!(disconnected(&fixture), [0; 0]);

    // The followers have the entry before the cut, and acknowledge it after.
    for host in &mut fixture.world.hosts {
        host.disk.mode = SyncMode::Slow(100_000);
    }
    fixture.begin_call(leader, STRONG, publish, Options::default());
    fixture.pass_ms(20);
    fixture
        .world
        .network
        .group_cuts
        .insert((leader, GroupId::of(STRONG)), u64::MAX);
    fixture.pass_ms(NOTICE_MS);
    fixture.world.network.group_cuts.clear();
    fixture.pass_ms(NOTICE_MS);
    for (at, host) in fixture.world.hosts.iter().enumerate().take(NODES) {
        let facts = &host.client_facts;
        assert!(
            facts.has_missed || facts.heard == ["text"; 2],
            "host {at} has heard {:?}",
            facts.heard
        );
    }
}

fn publish(fixture: &mut Fixture, host: usize, text: &'static str) {
    let channel = "news".into();
    let message = Bytes::from(text);
    fixture.world.step(host, Input::Publish { channel, message });
    fixture.pass_ms(50);
}

/// The hosts that have disconnected their subscribers.
fn disconnected(fixture: &Fixture) -> Vec<usize> {
    Vec::from_iter((0..NODES).filter(|host| fixture.world.hosts[*host].client_facts.has_missed))
}

fn subscribe_anew(fixture: &mut Fixture) {
    for host in &mut fixture.world.hosts {
        host.client_facts.has_missed = false;
    }
}
