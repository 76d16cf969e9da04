//! A scenario about the end of a *snapshot transfer*, in which a member of a Raft group copies the group's records page
//! by page.

use torc_core::model::bucket::Bucket;
use torc_core::protocol::consistent::{ConsistentMessage, GroupMessage};
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;

use crate::scenarios::fixture::Fixture;
use crate::scenarios::split_bucket::STRONG;

/// The last page waits for the disk while the member falls behind the leader's log again. A late copy of the leader's
/// old status then restarts the transfer with nothing left to pull. The member must still wait for that page.
pub(crate) fn a_late_status_meets_the_last_page(seed: u64) {
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"));
    for host in &mut fixture.world.hosts {
        host.disk.page_records_max = u32::MAX;
        host.node.iter_mut().for_each(|node| node.set_log_bytes_max(0));
    }
    fixture.run_line(0, "INCR n");
    fixture.pass_ms(1_000);
    let (leader, _) = fixture.leaders().remove(0);
    let behind = (leader + 1) % 3;
    fixture.kill(behind);
    fixture.run_line(leader, "SET missed v");
    trim_log(&mut fixture, leader);

    fixture.world.hosts[behind].recorded_inputs = Some(Vec::new());
    fixture.world.add(behind);
    fixture.until(|fixture| fixture.world.hosts[behind].node.is_some());
    let give_up_us = fixture.world.now_us + 30_000_000;
    while fixture.node(behind).stats().copied_bytes == 0 {
        assert!(fixture.world.advance(give_up_us).is_some(), "no page comes");
    }
    fixture.world.hosts[behind].disk.is_full = true;
    let mut statuses = fixture.world.hosts[behind].recorded_inputs.take().unwrap_or_default();
    statuses.retain(is_status_of_leader);
    let status = statuses.pop().expect("a status has begun the transfer");

    fixture.world.network.cut(leader, behind);
    trim_log(&mut fixture, leader);
    fixture.world.network.repair(leader, behind);
    let until_us = fixture.world.now_us + 2_000_000;
    while fixture.world.advance(until_us).is_some() {
        fixture.world.step(behind, status.clone());
        assert!(!is_caught_up(&fixture, behind), "the page is not stored");
    }
    assert!(!has_missed_key(&fixture, behind));
    fixture.world.hosts[behind].disk.is_full = false;
    fixture.until(|fixture| is_caught_up(fixture, behind));
    assert!(has_missed_key(&fixture, behind));
}

/// Writes until the leader has dropped entries that an absent member lacks.
fn trim_log(fixture: &mut Fixture, leader: usize) {
    for _ in 0..10 {
        fixture.run_line(leader, "INCR n");
        fixture.pass_ms(100);
    }
}

fn is_status_of_leader(input: &Input) -> bool {
    let Input::Message { envelope, .. } = input else {
        return false;
    };
    let Message::Consistent(ConsistentMessage::Group(_, message)) = &envelope.message else {
        return false;
    };
    matches!(&**message, GroupMessage::Status(status) if status.is_leading)
}

fn is_caught_up(fixture: &Fixture, host: usize) -> bool {
    fixture.node(host).groups()[0]
        .copy
        .is_some_and(|copy| copy.is_caught_up)
}

fn has_missed_key(fixture: &Fixture, host: usize) -> bool {
    let mut names = fixture.world.hosts[host].disk.applied().keys();
    names.any(|name| name.as_bytes().ends_with(b"missed"))
}
