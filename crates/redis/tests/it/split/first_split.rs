//! A bucket that begins whole: what keeps it so, and the keys that `RENAME` has left with records in another slot.

use torc_txn::Guarantee;

use super::*;
use crate::lines::ask;
use crate::sizes::stored;

fn whole() -> Memory {
    let mut memory = Memory::new(None);
    memory.let_split(1);
    memory
}

#[test]
fn only_what_a_split_would_weaken_is_recorded() {
    for (commands, due) in [
        (
            "SET a 1; RENAME a b; RPUSH {c}1 x; RENAME {c}1 {c}2; TORC.REVISION {c}2; TORC.REVISION none",
            None,
        ),
        ("TORC.LOCK a 100 me", Some(Guarantee::Tokens)),
        ("SET a 1; TORC.REVISION a", Some(Guarantee::Tokens)),
        ("RPUSH a x; RENAME a b", Some(Guarantee::Rename)),
    ] {
        let mut memory = whole();
        ask(&mut memory, commands);
        memory.change_leader();
        ask(&mut memory, "GET other");
        assert_eq!(memory.database().guarantee_in_use(), due, "{commands}");
    }
    let mut memory = whole();
    memory.replies(&pipeline("SET a 1; TORC.REVISION a").without_touch());
    assert_eq!(memory.database().guarantee_in_use(), None);
}

/// The leader changes after so many steps of the sweep, in the middle of the copy or of the cleanups after it.
#[test]
fn a_renamed_list_moves_to_its_slot_and_leaves_nothing_behind() {
    let element = "e".repeat(200);
    for steps in 0..20 {
        let mut memory = whole();
        (0..30).for_each(|_| drop(ask(&mut memory, &format!("RPUSH b {element}"))));
        let size = stored(&memory);
        assert!(memory.call(&pipeline("RENAME b a")).writes.len() < 6);
        let slots = SlotRange::ALL;
        memory.context.split = Some(Split { salt: 1, slots });
        memory.page_records_max = 4;
        let map = Rc::new(Map::new([(0, 0)], false));
        let groups = vec![memory];
        let mut bucket = Bucket { groups, map };
        let ask_for_split = |bucket: &mut Bucket| {
            let task = CoordinatorTask::split(bucket.map.clone(), bucket.groups[0].context, 0, 1, MIDDLE);
            assert!(bucket.drive(task, |_| {}).is_empty(), "the split waits");
        };
        ask_for_split(&mut bucket);
        (0..steps).for_each(|_| drop(bucket.groups[0].sweep_once()));
        if steps < 10 {
            bucket.groups[0].change_leader();
            ask_for_split(&mut bucket);
        }
        bucket.groups[0].sweep();
        assert_eq!(
            bucket.groups[0].database().group_bytes(),
            Some(stored(&bucket.groups[0]))
        );
        assert!(stored(&bucket.groups[0]).abs_diff(size) < 4);
        bucket.split(|_| {});
        assert_eq!(
            ask(&mut bucket.groups[1], "LLEN a; LINDEX a 17"),
            format!("30 {element}")
        );
    }
}

#[test]
fn a_random_key_is_any_of_those_with_one_tag() {
    let mut memory = whole();
    (0..1_000).for_each(|number| drop(ask(&mut memory, &format!("SET {{app}}{number} v"))));
    let drawn = std::collections::BTreeSet::from_iter((0..300).map(|_| ask(&mut memory, "RANDOMKEY")));
    assert!(drawn.len() > 200, "{}", drawn.len());
}
