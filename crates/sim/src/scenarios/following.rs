//! Scenarios of a bucket that follows another, and then takes its place.

use torc_core::base::random::Random;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::protocol::effect::Input;
use torc_redis::Reply;
use torc_txn::feed;
use torc_txn::follow::{Call, Denial, Outcome, Step, Stop};

use crate::scenarios::fixture::{Fixture, id};
use crate::scenarios::follower_link::Fate;
use crate::scenarios::source_bucket::{COPY, NAMES, SOURCE, call_in, is_refusal, number_of, undisturbed};
use crate::scenarios::split_bucket::{NODES, STRONG};

/// A write of any type, on few keys. Collections grow beyond their heads.
fn drawn_line(random: &mut Random) -> String {
    let [kind, a, b, value] = [12_u64, 6, 6, 1_000_000].map(|count| random.next_u64() % count);
    let elements = || Vec::from_iter((0..150).map(|at| format!("{} {:040}", value + at, at))).join(" ");
    match kind {
        0 | 1 => format!("INCR count{a}"),
        2 => format!("MSET text{a} {value} text{b} {value}"),
        3 => format!("SET text{a} {value} EX 900"),
        4 => format!("HSET hash{a} {}", elements()),
        5 => format!("HPEXPIRE hash{a} 900000 FIELDS 1 {value}"),
        6 => format!("RPUSH list{a} {}", elements()),
        7 => format!("LTRIM list{a} 200 -1"),
        8 => format!("RENAME list{a} list{b}"),
        9 => format!("ZADD scores{a} {}", elements()),
        10 => format!("DEL hash{a} scores{b} text{a}"),
        _ => format!("APPEND text{a} {}", "x".repeat(9_000)),
    }
}

/// Clients write between all steps. The source is flushed or split during the copy, and a leader dies.
pub(crate) fn a_standby_follows_and_takes_over(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let mut random = Random::new(seed);
    for _ in 0..30 {
        fixture.line_in(SOURCE, &drawn_line(&mut random));
    }
    let [flushed_at, split_at, killed_at] = [(); 3].map(|()| 6 + random.next_u64() as usize % 24);
    let mut write = |fixture: &mut Fixture| drop(fixture.line_in(SOURCE, &drawn_line(&mut random)));
    let disturb = |fixture: &mut Fixture, number: usize, _: &str, _: &Step| {
        write(fixture);
        if number == flushed_at {
            fixture.line_in(SOURCE, "FLUSHDB");
        } else if number == split_at && seed % 6 == 1 {
            fixture.split(SOURCE, 2);
        } else if number == killed_at {
            let leaders = fixture.leaders();
            let (leader, _) = leaders[number % leaders.len()];
            fixture.kill(leader);
            fixture.start(leader);
        }
        Fate::Answered
    };
    assert_eq!(fixture.command(NAMES, disturb, |it| it.follow()), Stop::Cancelled);
    if seed.is_multiple_of(3) {
        fixture.split(COPY, 5);
    }
    for number in 0..20 {
        assert!(is_refusal(&fixture.line_in(COPY, &format!("SET new{number} x"))));
    }
    let mut last = None;
    let until_retired = |fixture: &mut Fixture, _: usize, _: &str, step: &Step| {
        if last.is_none() {
            write(fixture);
        }
        if matches!(call_in(step), Some(Call::Retire(_))) {
            fixture.line_in(SOURCE, "INCR last");
            last = Some(fixture.contents(SOURCE));
        }
        Fate::Answered
    };
    fixture
        .command(NAMES, until_retired, |it| it.switch())
        .expect("nothing fails");
    assert!(Some(fixture.contents(COPY)) == last, "the copy differs");
    // The sweep runs the source's cleanup tasks now, and a split moves the strays.
    fixture.split(COPY, 6);
    assert!(Some(fixture.contents(COPY)) == last, "the copy has changed");
    for _ in 0..20 {
        let reply = fixture.line_in(COPY, &drawn_line(&mut random));
        assert!(
            !matches!(&reply, Reply::Error(text) if !text.starts_with(b"ERR no such key")),
            "{reply:?}"
        );
    }
}

/// Each flush comes while the groups still delete the keys of the one before.
pub(crate) fn a_split_source_is_flushed_while_it_sweeps(seed: u64) {
    let mut fixture = Fixture::with_source(3 * seed);
    fixture.follow(NAMES);
    let pairs = Vec::from_iter((0..12_000).map(|number| format!("{number} x"))).join(" ");
    fixture.line_in(SOURCE, &format!("MSET {pairs}"));
    for number in 0..3 {
        fixture.line_in(SOURCE, "FLUSHDB");
        // This key is of the first group, which decides the flush.
        fixture.line_in(SOURCE, &format!("SET {{b}}{number} x"));
        fixture.follow(NAMES);
        assert_eq!(fixture.contents(COPY), fixture.contents(SOURCE));
        fixture.line_in(SOURCE, &format!("MSET {pairs}"));
        fixture.line_in(SOURCE, "FLUSHDB");
    }
}

/// The two buckets' times differ by a minute.
pub(crate) fn a_lock_and_a_request_id_outlast_a_switch(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let before = fixture.put_once(SOURCE, "before");
    fixture.pass_ms(60_000);
    fixture.follow(NAMES);
    let during = fixture.put_once(SOURCE, "during");
    let locked_ms = fixture.world.now_us as i64 / 1_000;
    let token = number_of(fixture.line_in(SOURCE, "TORC.LOCK lock 20000 owner"));
    fixture.line_in(SOURCE, "HSET hash short 1 long 2");
    fixture.line_in(SOURCE, "HPEXPIRE hash 15000 FIELDS 1 short");
    fixture.pass_ms(5_000);
    fixture.switch(NAMES);
    let left_ms = number_of(fixture.line_in(COPY, "PTTL lock"));
    let late_ms = fixture.world.now_us as i64 / 1_000 + left_ms - (locked_ms + 20_000);
    assert!((0..200).contains(&late_ms), "the lock ends {late_ms} ms late");
    assert_eq!(
        [before, during],
        ["before", "during"].map(|id| fixture.put_once(COPY, id))
    );
    assert!(number_of(fixture.line_in(COPY, "TORC.LOCK other 1000 owner")) > token);
    fixture.pass_ms(2_000);
    assert_eq!(fixture.line_in(COPY, "HLEN hash"), Reply::Integer(2));
    fixture.pass_ms(10_000);
    assert_eq!(fixture.line_in(COPY, "HLEN hash"), Reply::Integer(1));
}

/// The source renews a large key while its follower is away.
pub(crate) fn only_the_source_expires_keys(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let elements = Vec::from_iter((0..2_000).map(|number| format!("{number:020}"))).join(" ");
    fixture.line_in(SOURCE, &format!("RPUSH list {elements}"));
    fixture.line_in(SOURCE, "PEXPIRE list 8000");
    fixture.follow(NAMES);
    assert_eq!(fixture.line_in(SOURCE, "PERSIST list"), Reply::Integer(1));
    fixture.pass_ms(9_000);
    assert_eq!(fixture.line_in(COPY, "LLEN list"), Reply::Integer(0));
    fixture.pass_ms(3_000);
    fixture.follow(NAMES);
    assert!(fixture.contents(COPY) == fixture.contents(SOURCE), "the copy differs");
}

/// The clients of two buckets, of which at most one may take writes.
#[derive(Default)]
struct Writers {
    count: i64,
}

impl Writers {
    /// Increments a counter in both buckets, and returns the name of the one that has taken that.
    fn write(&mut self, fixture: &mut Fixture) -> Option<&'static str> {
        let mut open = None;
        for name in NAMES {
            let reply = fixture.line_in(name, "INCR count");
            if !is_refusal(&reply) {
                self.count += 1;
                assert_eq!((open.replace(name), reply), (None, Reply::Integer(self.count)));
            }
        }
        open
    }
}

/// The command dies, or its link fails once, at each step of a switch. Then the switch is ended or taken back, and all
/// calls so far land again. After a switch the old source follows the new one.
pub(crate) fn a_switch_dies_at_every_step(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let mut writers = Writers::default();
    let mut names = NAMES;
    let mut sent = Vec::<(String, Step)>::new();
    fixture.follow(names);
    let fates = [Fate::Held, Fate::AnswerLost];
    let ways = |at: usize| fates.map(|fate| [true, false].map(|aborts| (at, fate, aborts)));
    for (fails_at, fate, aborts) in (1..).flat_map(ways).flatten() {
        let dies = (seed + fails_at as u64 + u64::from(aborts)).is_multiple_of(2) || fate == Fate::Held;
        let mut record = |name: &str, step: &Step| {
            if call_in(step).is_some_and(|call| call != Call::Status) {
                sent.push((name.to_owned(), step.clone()));
            }
        };
        // The steps before the switch begins are those of any follower.
        let mut number = 0;
        let fail = |fixture: &mut Fixture, _: usize, name: &str, step: &Step| {
            number = match call_in(step) {
                Some(Call::Begin { .. }) => 1,
                // A late call may have begun the switch.
                Some(Call::Retire(_)) => 2,
                _ => number + usize::from(number > 0),
            };
            writers.write(fixture);
            if number > fails_at && dies {
                return Fate::Held;
            }
            record(name, step);
            if number == fails_at { fate } else { Fate::Answered }
        };
        _ = fixture.command(names, fail, |it| it.switch());
        let recover = |_: &mut Fixture, _: usize, name: &str, step: &Step| {
            record(name, step);
            Fate::Answered
        };
        let ended = fixture.command(names, recover, |it| if aborts { it.abort() } else { it.switch() });
        assert!(matches!(ended, Ok(_) | Err(Stop::Denied(Denial::Decided))), "{ended:?}");
        let [source, copy] = names;
        let open = if ended == Ok(Outcome::Aborted) { source } else { copy };
        assert_eq!(writers.write(&mut fixture), Some(open));
        for (name, step) in sent.iter().rev().take(25) {
            _ = fixture.take(name, step);
        }
        assert_eq!(writers.write(&mut fixture), Some(open));
        if open == copy {
            assert!(is_refusal(&fixture.line_in(source, "GET count")));
            names.reverse();
            fixture.follow(names);
        }
        if number < fails_at {
            assert_eq!(open, copy, "an undisturbed switch ends");
            return;
        }
    }
}

/// Each batch of two commands lands again after later ones.
pub(crate) fn late_batches_change_nothing(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let mut batches = Vec::<Step>::new();
    let write = |fixture: &mut Fixture, _: usize, _: &str, step: &Step| {
        fixture.line_in(SOURCE, "INCR count");
        batches.extend(matches!(call_in(step), Some(Call::Apply(_))).then(|| step.clone()));
        Fate::Answered
    };
    assert_eq!(fixture.command(NAMES, write, |it| it.follow()), Stop::Cancelled);
    for is_fenced in [false, true] {
        if is_fenced {
            fixture.follow(NAMES);
        }
        let contents = fixture.contents(COPY);
        for batch in &batches[..batches.len() - usize::from(!is_fenced)] {
            fixture.take(COPY, batch).expect("it is answered");
        }
        assert_eq!(fixture.contents(COPY), contents);
    }
}

/// The source is lost after each part of a transaction that no job of the copy could hold.
pub(crate) fn a_forced_switch_has_whole_transactions(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let keys = ["a", "b", "c", "d", "e"];
    for lost_after in 1..5 {
        let name = format!("standby{lost_after}");
        fixture.line_in(SOURCE, "MSET a 0 b 0 c 0 d 0 e 0");
        fixture.follow([SOURCE, &name]);
        let token = number_of(fixture.line_in(SOURCE, &format!("TORC.LOCK lock{lost_after} 1 owner")));
        let pairs = keys.map(|key| format!("{key} {}", "x".repeat(800_000)));
        fixture.line_in(SOURCE, &format!("MSET {}", pairs.join(" ")));
        let mut batches = 0;
        let lose = |_: &mut Fixture, _: usize, _: &str, step: &Step| {
            batches += usize::from(matches!(call_in(step), Some(Call::Apply(_))));
            if batches > lost_after + 1 {
                Fate::Held
            } else {
                Fate::Answered
            }
        };
        fixture.command([SOURCE, &name], lose, |it| it.follow());
        let forced = fixture.command([SOURCE, &name], undisturbed, |it| it.force());
        assert!(matches!(forced, Ok(Outcome::Opened { .. })), "{forced:?}");
        let lengths = keys.map(|key| number_of(fixture.line_in(&name, &format!("STRLEN {key}"))));
        assert_eq!(lengths, [if lost_after < 3 { 1 } else { 800_000 }; 5]);
        assert!(number_of(fixture.line_in(&name, "TORC.LOCK other 1 owner")) > token);
    }
}

/// The source is lost after the empty target has given way to the complete copy, which is still hidden.
pub(crate) fn a_forced_switch_opens_the_complete_copy(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let command = (fixture.cluster()).to_create(Bucket::consistent(STRONG, COPY), Wanted::Copies(3));
    fixture.decide(|_| command);
    fixture.line_in(SOURCE, "SET count 1");
    let hold = |_: &mut Fixture, _: usize, _: &str, step: &Step| match step {
        Step::Publish(_) => Fate::Held,
        _ => Fate::Answered,
    };
    fixture.command(NAMES, hold, |it| it.follow());
    let forced = fixture.command(NAMES, undisturbed, |it| it.force());
    assert!(matches!(forced, Ok(Outcome::Opened { .. })), "{forced:?}");
    assert_eq!(fixture.line_in(COPY, "INCR count"), Reply::Integer(2));
}

/// The only survivor of a group has missed the switch, and the group is rescued from it.
pub(crate) fn a_rescued_group_stays_retired(seed: u64) {
    let mut fixture = Fixture::with_source(3 * seed);
    fixture.follow(NAMES);
    let groups = fixture.leaders().into_iter().map(|(_, group)| group);
    let groups = Vec::from_iter(groups.filter(|group| group.bucket == STRONG));
    let hosts = Vec::from_iter((0..NODES).filter(|host| groups[1].voters.contains(&id(*host))));
    let survivor = hosts[0];
    fixture.kill(survivor);
    fixture.switch(NAMES);
    hosts[1..].iter().for_each(|host| fixture.kill(*host));
    hosts[1..]
        .iter()
        .for_each(|host| fixture.world.hosts[*host].disk.wipe());
    hosts.iter().for_each(|host| fixture.start(*host));
    fixture.pass_ms(20_000);
    for group in groups {
        fixture.world.step(survivor, Input::PollGroups);
        fixture.pass_ms(500);
        if let Ok(rescue) = fixture.node(survivor).bucket_rescue(group.id) {
            fixture.decide(|_| rescue.command);
        }
    }
    fixture.pass_ms(20_000);
    for number in 0..20 {
        assert!(is_refusal(&fixture.line_in(SOURCE, &format!("SET key{number} x"))));
    }
}

/// The feed no longer has what the standby needs. The old standby serves until the new one is complete.
pub(crate) fn a_standby_that_is_too_far_behind_is_made_again(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    fixture.line_in(SOURCE, "SET key old");
    fixture.follow(NAMES);
    let old = fixture.id_of(COPY);
    fixture.line_in(SOURCE, "SET key new");
    // So large a jump ends all readers of the feed.
    let raising = fixture.send_to(STRONG, feed::Call::Raise(1 << 43).job(), 0);
    fixture.await_outcome(raising);
    let read = |fixture: &mut Fixture, _: usize, _: &str, step: &Step| {
        if matches!(call_in(step), Some(Call::Apply(_))) && fixture.id_of(COPY) == old {
            assert_eq!(fixture.line_in(COPY, "GET key"), Reply::bulk("old"));
        }
        Fate::Answered
    };
    assert_eq!(fixture.command(NAMES, read, |it| it.follow()), Stop::Cancelled);
    assert_eq!(fixture.line_in(COPY, "GET key"), Reply::bulk("new"));
}

/// A client writes to the empty target while the copy is made.
pub(crate) fn a_copy_replaces_no_keys(seed: u64) {
    let mut fixture = Fixture::with_source(seed);
    let command = (fixture.cluster()).to_create(Bucket::consistent(STRONG, COPY), Wanted::Copies(3));
    fixture.decide(|_| command);
    let write = |fixture: &mut Fixture, _: usize, _: &str, step: &Step| {
        if matches!(step, Step::Create(_)) {
            fixture.line_in(COPY, "SET own 1");
        }
        Fate::Answered
    };
    assert_eq!(
        fixture.command(NAMES, write, |it| it.follow()),
        Stop::Denied(Denial::InUse)
    );
    assert_eq!(fixture.line_in(COPY, "INCR own"), Reply::Integer(2));
    // A follower that is started again after the switch leaves the opened bucket alone, although that is empty.
    fixture.line_in(COPY, "DEL own");
    fixture.switch(NAMES);
    let opened = fixture.id_of(COPY);
    assert_eq!(
        fixture.command(NAMES, undisturbed, |it| it.follow()),
        Stop::Denied(Denial::Fenced)
    );
    assert_eq!(
        fixture.command(NAMES, undisturbed, |it| it.copy()),
        Err(Stop::Denied(Denial::InUse))
    );
    assert_eq!(fixture.id_of(COPY), opened);
}
