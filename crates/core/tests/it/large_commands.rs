//! Fairness: large commands run in parts, and later requests have a turn between the parts.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::base::limits::{BATCH_ITEMS_MAX, STEP_RECORDS_MAX};
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{LwwRecord, Record, Timestamp};
use torc_core::model::command::{Clear, Command, CommandBatch, KeysStart, KeysWant, Options, UpdateKey, ViewKey};
use torc_core::model::keyspace::{ExpireIf, KeyView, Position, Update, UpdateReply, Want};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::protocol::effect::Input;

use crate::cluster::{Cluster, REDIS, get, keys, put, target};

/// What the parts that run at a time send, and their answers.
const MESSAGES_MAX: usize = 1_000;
/// What the items of a batch that run at a time send, and their answers.
const BATCH_MESSAGES_MAX: usize = 250;
/// What the reads for one page of keys send, and their answers.
const PAGE_MESSAGES_MAX: usize = 200;

fn puts(count: usize) -> Command {
    let commands = (0..count).map(|at| put(REDIS, &format!("k{at}"), "v", None, Options::default()));
    Command::Batch(CommandBatch {
        commands: commands.collect(),
    })
}

fn gets(count: usize) -> Command {
    let commands = (0..count).map(|at| get(REDIS, &format!("k{at}"), Options::default()));
    Command::Batch(CommandBatch {
        commands: commands.collect(),
    })
}

/// Hands over messages one by one until the request is answered; how many it took.
fn messages_until_answered(cluster: &mut Cluster, id: RequestId) -> usize {
    for count in 0.. {
        if cluster.is_answered(id) {
            return count;
        }
        let (from, to, envelope) = cluster.wire.pop_front().expect("it is under way");
        cluster.step(to, Input::Message { from, envelope });
    }
    unreachable!("the wire is empty before")
}

/// If all parts began at once, every other client of every node would wait for all of them.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_small_request_is_answered_between_the_parts_of_a_large_batch() {
    let mut cluster = Cluster::new(3);
    for node in cluster.names.clone() {
        for large in [puts(BATCH_ITEMS_MAX), gets(BATCH_ITEMS_MAX)] {
            let large = cluster.begin(node, large);
            let small = cluster.begin(node, get(REDIS, "small", Options::default()));
            let messages = messages_until_answered(&mut cluster, small);
            assert!(messages < BATCH_MESSAGES_MAX, "{messages} messages came first");
            assert!(!cluster.is_answered(large));
            // Further parts begin at the end of each turn, for which no time need pass.
            for _ in 0..BATCH_ITEMS_MAX {
                cluster.deliver();
                cluster.end_turn(node);
            }
            let Some(Outcome::Batch(outcomes)) = cluster.outcome(large) else {
                panic!("the batch ends")
            };
            assert_eq!(outcomes.len(), BATCH_ITEMS_MAX);
            let is_done = |outcome: &Outcome| matches!(outcome, Outcome::Written(_) | Outcome::Found(_));
            assert!(outcomes.iter().all(is_done));
        }
    }
}

#[test]
fn what_a_batch_has_not_begun_by_its_deadline_was_not_applied() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    cluster.silent = cluster.names[1..].to_vec();
    // Each key twice: the second put of a key waits for the first.
    let Command::Batch(mut batch) = puts(300) else {
        unreachable!()
    };
    batch.commands.extend(batch.commands.clone());
    let id = cluster.begin(node, Command::Batch(batch));
    cluster.run_for_ms(5_100);
    let Some(Outcome::Batch(outcomes)) = cluster.outcome(id) else {
        panic!("the batch ends")
    };
    assert_eq!(outcomes.len(), 600);
    let certainty = |outcome: &Outcome| match outcome {
        Outcome::Failed(failure) => failure.certainty,
        other => panic!("{other:?}"),
    };
    let unknown = outcomes
        .iter()
        .filter(|outcome| certainty(outcome) == Certainty::Unknown);
    let unknown = unknown.count();
    assert!((1..300).contains(&unknown), "{unknown}");
    assert!(
        outcomes[300..]
            .iter()
            .all(|outcome| certainty(outcome) == Certainty::NotApplied)
    );
    assert_eq!(cluster.nodes[&node].in_flight(), 0);
}

/// Puts tombstones on every disk.
fn bury(cluster: &mut Cluster, count: usize) {
    let hlc = Hlc::at(Wall(1_600_000_000_000));
    let timestamp = Timestamp { hlc, ..Timestamp::ZERO };
    let record = Arc::new(Record::Lww(LwwRecord {
        timestamp,
        ..LwwRecord::default()
    }));
    for key in (0..count).map(|at| format!("gone{at}")) {
        let name = cluster.name(REDIS, &key);
        for disk in cluster.disks.values_mut() {
            disk.records.insert(name.clone(), Arc::clone(&record));
        }
    }
}

/// All keys, and the number of pages.
fn walk(cluster: &mut Cluster, want: KeysWant) -> (Vec<String>, usize) {
    let node = cluster.names[0];
    let mut start = KeysStart::Beginning;
    let mut found = Vec::new();
    for pages in 1.. {
        let id = cluster.begin(node, keys(REDIS, start, want));
        let messages = messages_until_answered(cluster, id);
        assert!(messages < PAGE_MESSAGES_MAX, "{messages} messages for a page");
        let Some(Outcome::Keys(page)) = cluster.outcome(id) else {
            panic!("a page")
        };
        let keys = page
            .items
            .iter()
            .map(|item| String::from_utf8_lossy(&item.key).into_owned());
        found.extend(keys);
        start = match (want, page.next, page.next_hash) {
            (_, None, hash) => {
                assert_eq!(hash, Some(0), "both cursors end together");
                found.sort();
                return (found, pages);
            }
            (KeysWant::Keys(_), Some(_), Some(hash)) => KeysStart::AboveHash(hash),
            (_, Some(next), _) => KeysStart::At(next),
        };
    }
    unreachable!("it ends")
}

/// A page must not go on until it has found a key, or until it is given up after five seconds.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_page_over_many_deleted_keys_ends_and_the_next_one_goes_on() {
    for partitions in [1, 16] {
        let mut cluster = Cluster::with_partitions(3, partitions);
        let node = cluster.names[0];
        bury(&mut cluster, 20_000);
        let live = ["a", "b", "c", "d", "e"];
        for key in live {
            cluster.put(node, REDIS, key, "v", None);
        }
        for want in [KeysWant::Keys(10), KeysWant::Records(10)] {
            let (found, pages) = walk(&mut cluster, want);
            assert_eq!(found, live);
            assert!(pages > 1, "{want:?}");
        }
    }
}

/// After a FLUSHDB the walk must not read all that was there.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_was_cleared_is_not_read() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    bury(&mut cluster, 20_000);
    let clear = Clear {
        bucket: REDIS,
        options: Options::default(),
    };
    let outcome = cluster.ask(node, Command::Clear(clear));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    assert_eq!(walk(&mut cluster, KeysWant::Keys(10)), (vec![], 1));
    cluster.put(node, REDIS, "new", "v", None);
    let (found, pages) = walk(&mut cluster, KeysWant::Keys(10));
    assert_eq!((&found[..], pages), (&["new".to_owned()][..], 1));
}

/// The page that reaches it finds nothing to show, and must still advance the cursor.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_walk_gets_past_a_large_hash_that_was_cleared() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let node = cluster.names[0];
    set_fields(&mut cluster, "h", 1);
    copy_fields(&mut cluster, "h", 20_000);
    let clear = Command::Clear(Clear {
        bucket: REDIS,
        options: Options::default(),
    });
    assert!(matches!(cluster.ask(node, clear), Outcome::Written(_)));
    cluster.ask(node, put(REDIS, "new", "v", None, Options::default()));
    for want in [KeysWant::Keys(10), KeysWant::Records(10)] {
        assert_eq!(walk(&mut cluster, want).0, ["new"]);
    }
}

/// If a page ended only where a cursor of SCAN can stand, which is not inside a hash, millions of uncollected fields
/// would make SCAN, KEYS and DBSIZE run into their deadline.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_walk_gets_past_a_hash_of_many_deleted_fields_page_by_page() {
    for partitions in [1, 16] {
        let mut cluster = Cluster::with_partitions(3, partitions);
        let node = cluster.names[0];
        let live = ["a", "b", "c", "d", "e"];
        for key in live {
            cluster.put(node, REDIS, key, "v", None);
        }
        set_fields(&mut cluster, "h", 1);
        let field = Bytes::from_static(b"0");
        assert_eq!(
            update(&mut cluster, "h", Update::HashDel(vec![field])),
            UpdateReply::Integer(1)
        );
        copy_fields(&mut cluster, "h", 40_000);
        for want in [KeysWant::Keys(2), KeysWant::Records(2)] {
            assert_eq!(walk(&mut cluster, want).0, live);
        }
        // One field behind all those that are gone.
        update(
            &mut cluster,
            "h",
            Update::HashSet(vec![(Bytes::from_static(b"z"), Bytes::new())]),
        );
        for want in [KeysWant::Keys(2), KeysWant::Records(2)] {
            assert_eq!(walk(&mut cluster, want).0, ["a", "b", "c", "d", "e", "h"]);
        }
    }
}

/// Finding out that there is a hash must not take reading all its fields.
#[test]
fn a_walk_over_keys_reads_a_hash_no_further_than_to_its_first_fields() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    set_fields(&mut cluster, "h", 20);
    copy_fields(&mut cluster, "h", 20_000);
    cluster.put(node, REDIS, "s", "v", None);
    assert_eq!(
        walk(&mut cluster, KeysWant::Keys(10)),
        (vec!["h".to_owned(), "s".to_owned()], 1)
    );
}

fn set_fields(cluster: &mut Cluster, key: &str, count: usize) {
    let fields = (0..count).map(|at| (Bytes::from(at.to_string()), Bytes::from_static(b"v")));
    update(cluster, key, Update::HashSet(fields.collect()));
}

/// Many more fields that were written when the first was, on every disk.
fn copy_fields(cluster: &mut Cluster, key: &str, count: usize) {
    let head = cluster.name(REDIS, key);
    for disk in cluster.disks.values_mut() {
        let record = Arc::clone(&disk.records[&head.with_sort_key(b"\x010")]);
        let fields = (0..count).map(|at| head.with_sort_key(format!("\x01copy{at}").as_bytes()));
        disk.records.extend(fields.map(|name| (name, Arc::clone(&record))));
    }
}

fn update(cluster: &mut Cluster, key: &str, update: Update) -> UpdateReply {
    let node = cluster.names[0];
    let command = Command::Update(UpdateKey {
        target: target(REDIS, key),
        update,
        options: Options::default(),
    });
    match cluster.ask(node, command) {
        Outcome::Updated(reply, _) => reply,
        other => panic!("{other:?}"),
    }
}

/// Reading its fields eight at a time, to find that none is left, would keep a client waiting for minutes.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_key_whose_large_hash_was_deleted_can_be_used_at_once() {
    let mut cluster = Cluster::new(3);
    set_fields(&mut cluster, "h", 1);
    copy_fields(&mut cluster, "h", 20_000);
    assert_eq!(update(&mut cluster, "h", Update::Del), UpdateReply::Integer(1));
    let node = cluster.names[0];
    let expire = |ms: u64| Update::Expire {
        at: Wall(1_800_000_000_000 + ms),
        condition: ExpireIf::Always,
    };
    for (asked, reply) in [(Update::Del, 0), (expire(0), 0)] {
        let command = Command::Update(UpdateKey {
            target: target(REDIS, "h"),
            update: asked,
            options: Options::default(),
        });
        let id = cluster.begin(node, command);
        let messages = messages_until_answered(&mut cluster, id);
        assert!(messages < MESSAGES_MAX, "{messages} messages");
        let outcome = cluster.outcome(id);
        let is_as_expected = matches!(&outcome, Some(Outcome::Updated(UpdateReply::Integer(got), _)) if *got == reply);
        assert!(is_as_expected, "{outcome:?}");
    }
    // A field behind all those that are gone.
    let field = (Bytes::from_static(b"z"), Bytes::from_static(b"new"));
    assert_eq!(
        update(&mut cluster, "h", Update::HashSet(vec![field.clone()])),
        UpdateReply::Integer(1)
    );
    assert_eq!(update(&mut cluster, "h", expire(1)), UpdateReply::Integer(1));
    assert_eq!(update(&mut cluster, "h", Update::Del), UpdateReply::Integer(1));
    assert_eq!(
        update(&mut cluster, "h", Update::HashSet(vec![field])),
        UpdateReply::Integer(1)
    );
}

#[test]
fn an_update_or_a_read_names_no_more_fields_than_one_step_may_work_on() {
    let mut cluster = Cluster::new(3);
    let most = STEP_RECORDS_MAX as usize;
    set_fields(&mut cluster, "h", most);
    let names = |count: usize| (0..count).map(|at| Bytes::from(at.to_string())).collect::<Vec<_>>();
    let view = |want| {
        Command::View(ViewKey {
            target: target(REDIS, "h"),
            want,
            options: Options::default(),
        })
    };
    let update = |update| {
        Command::Update(UpdateKey {
            target: target(REDIS, "h"),
            update,
            options: Options::default(),
        })
    };
    for node in cluster.names.clone() {
        let outcome = cluster.ask(node, view(Want::Fields(names(most))));
        assert!(matches!(outcome, Outcome::View(..)), "{outcome:?}");
        for command in [
            view(Want::Fields(names(most + 1))),
            update(Update::HashDel(names(most + 1))),
        ] {
            let outcome = cluster.ask(node, command);
            let Outcome::Failed(failure) = outcome else {
                panic!("{outcome:?}")
            };
            assert_eq!(failure.certainty, Certainty::NotApplied);
            assert!(format!("{failure:?}").contains("512 are allowed"), "{failure:?}");
        }
    }
}

#[test]
fn all_fields_of_a_hash_are_read_part_by_part() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    set_fields(&mut cluster, "h", 1);
    copy_fields(&mut cluster, "h", 1_999);
    let mut position = Position::default();
    let mut parts = Vec::new();
    loop {
        let view = Command::View(ViewKey {
            target: target(REDIS, "h"),
            want: Want::AllFields(position),
            options: Options::default(),
        });
        let outcome = cluster.ask(node, view);
        let Outcome::View(view, _) = outcome else {
            panic!("{outcome:?}")
        };
        let KeyView::Hash { fields, next, .. } = *view else {
            panic!("{view:?}")
        };
        parts.push(fields.len());
        match next {
            Some(next) => position = next,
            None => break,
        }
        // Parts that follow are judged by the head that the first has found.
        cluster.put(node, REDIS, "h", "a string now", None);
    }
    assert_eq!(parts.iter().sum::<usize>(), 2_000);
    assert!(
        parts.iter().all(|&part| part <= STEP_RECORDS_MAX as usize + 1),
        "{parts:?}"
    );
}
