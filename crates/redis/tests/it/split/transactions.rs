//! A transaction over several groups watches and writes as one in a whole bucket does.

use bytes::Bytes;
use torc_redis::{JobBuilder, JobLimits};
use torc_txn::groups::{Needs, Route};

use super::Bucket;
use crate::lines::{ask, job, shown};

#[test]
fn an_absent_key_counts_as_changed_only_if_it_was_deleted_itself() {
    for (changed, expected) in [("{b}neighbour", "[OK]"), ("c", "[OK]"), ("d", "[OK]"), ("b", "nil")] {
        for commands in ["MSET {b}neighbour 1 c 1", "MSET {b}neighbour 1 c 1 d 1"] {
            let mut bucket = Bucket::of_two_groups();
            let revision = bucket.ask("TORC.WATCH b").parse().expect("a revision");
            bucket.ask(&format!("SET {changed} 1"));
            assert_eq!(bucket.ask(&format!("DEL {changed}")), "1");
            let job = job(JobBuilder::transaction(&[(Bytes::from("b"), revision)]), commands);
            let reply = if commands.ends_with("d 1") {
                bucket.run(job, |_| {})
            } else {
                shown(&bucket.groups[0].replies(&job))
            };
            assert_eq!(reply, expected, "{changed} was deleted before {commands}");
        }
    }
}

#[test]
fn a_nested_transaction_is_routed_by_all_its_keys() {
    let mut bucket = Bucket::of_two_groups();
    let languages = torc_redis::Redis::default().into();
    let nesting = |transactions: &[&str]| {
        let mut builder = JobBuilder::pipeline();
        (transactions.iter()).for_each(|it| builder.push_transaction(&crate::lines::transaction(it)));
        builder.finish()
    };
    let mut cut = nesting(&["INCR b; INCR c", "INCR b", "INCR c; INCR a", "INCR b"]);
    assert!(bucket.map.divide(&languages, &cut).is_empty());
    let route = bucket.map.route(&languages, &mut cut, &Needs::default());
    assert!(matches!(route, Route::Group(0)));
    assert_eq!(shown(&bucket.groups[0].replies(&cut)), "[1 1] [2]");
    let mut spread = nesting(&["INCR c; INCR a", "INCR b"]);
    let route = bucket.map.route(&languages, &mut spread, &Needs::default());
    assert!(matches!(route, Route::Transaction));
    assert_eq!(bucket.run(spread, |_| {}), "[2 1]");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn one_group_takes_as_many_writes_of_a_transaction_as_a_job_may_have() {
    let mut bucket = Bucket::of_two_groups();
    bucket.change(|context| context.limits = JobLimits::LARGE);
    let mut write = |mebibytes: usize| {
        let fill = |number| format!("; SETRANGE {{a}}{mebibytes}:{number} 1048575 x");
        let commands = format!("SET b 1{}", String::from_iter((0..mebibytes).map(fill)));
        bucket.run(job(JobBuilder::transaction(&[]), &commands), |_| {})
    };
    assert!(write(79).starts_with("[OK 1048576 "));
    assert!(write(80).starts_with("ERR "));
    assert_eq!(
        ask(&mut bucket.groups[1], "STRLEN {a}79:78; EXISTS {a}80:0"),
        "1048576 0"
    );
}
