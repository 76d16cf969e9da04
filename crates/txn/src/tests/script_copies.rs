//! Copying scripts between groups.

use crate::coordinator::commit::script_copies::{fetch, spread};
use crate::database::memory::Memory;
use crate::fuzzing::group;
use crate::model::names::lasting;
use crate::model::script_records::{SHA_BYTES, Script, Shelf, is_cached};
use crate::model::slots::SlotRange;
use crate::protocol::effects::Effects;
use crate::protocol::requests::{Reply, Request};
use crate::tests::groups::{ask, drive, equal_groups, lock};

fn script(letter: u8, shelf: Shelf) -> Script {
    Script {
        sha: vec![letter; SHA_BYTES].into(),
        shelf,
        text: "return".into(),
        flushed: 0,
    }
}

fn keep(letter: u8, flushed: u64) -> Request {
    Request::KeepScript(Script {
        flushed,
        ..script(letter, Shelf::Loaded)
    })
}

fn have(groups: &mut [Memory], letter: u8) -> Vec<bool> {
    groups.iter_mut().map(|group| get(group, letter).is_some()).collect()
}

#[test]
fn a_loaded_script_goes_to_the_other_groups_and_an_evaluated_one_stays() {
    let scripts = vec![script(b'a', Shelf::Loaded), script(b'b', Shelf::Evaluated)];
    let mut groups = equal_groups(4);
    drive(&mut groups, async move |link| spread(&link, &[1], scripts));
    assert_eq!(have(&mut groups, b'a'), [true, false, true, true]);
    assert_eq!(have(&mut groups, b'b'), [false; 4]);
}

#[test]
fn a_script_that_a_second_group_needs_goes_to_all() {
    let mut groups = equal_groups(4);
    let evaluated = script(b'a', Shelf::Evaluated);
    let shas = [evaluated.sha.clone()];
    ask(&mut groups[2], Request::KeepScript(evaluated));
    drive(&mut groups, async move |link| {
        assert!(fetch(&link, 0, &shas).await.is_some())
    });
    assert_eq!(have(&mut groups, b'a'), [true; 4]);
}

#[test]
fn a_flush_leaves_nothing_although_a_copy_was_on_its_way() {
    let mut group = group(SlotRange::ALL);
    assert_eq!(ask(&mut group, keep(b'a', 0)), Reply::Done);
    let held = lock(&mut group, SlotRange::ALL);
    assert_eq!(ask(&mut group, keep(b'b', 0)), Reply::Busy);
    let effects = Effects {
        revision: 7,
        writes: vec![(lasting(b'r', b""), Some(7_u64.to_be_bytes().to_vec().into()))],
        ..Effects::default()
    };
    let others = Vec::new();
    assert_eq!(ask(&mut group, Request::Decide { held, others, effects }), Reply::Done);
    assert_eq!(ask(&mut group, keep(b'b', 0)), Reply::Lost);
    assert!(!group.records.keys().any(|name| is_cached(name)));
    assert_eq!(ask(&mut group, keep(b'b', 7)), Reply::Done);
    assert!(group.records.keys().any(|name| is_cached(name)));
}

fn get(group: &mut Memory, letter: u8) -> Option<Script> {
    match ask(group, Request::GetScript(vec![letter; SHA_BYTES].into())) {
        Reply::Script(script) => script,
        other => panic!("{other:?} is no script"),
    }
}

#[test]
fn a_rescued_group_gives_no_copy_before_it_is_reconciled() {
    let mut rescued = group(SlotRange::ALL);
    assert_eq!(ask(&mut rescued, keep(b'a', 0)), Reply::Done);
    rescued.context.revision_min = 1 << 44;
    assert!(get(&mut rescued, b'a').is_none());
}

#[test]
fn a_group_that_has_lost_a_flush_in_a_rescue_gives_copies_once_it_is_aligned() {
    let mut rescued = group(SlotRange::ALL);
    let mut other = group(SlotRange::ALL);
    (other.records).insert(lasting(b'r', b""), 7_u64.to_be_bytes().to_vec().into());
    ask(&mut rescued, keep(b'a', 0));
    for (revision_min, expected) in [(0, Reply::Lost), (1 << 44, Reply::Done)] {
        rescued.context.revision_min = revision_min;
        rescued.database.tx.state().group().stored.aligned_min = revision_min;
        let script = get(&mut rescued, b'a').expect("it was kept");
        assert_eq!(ask(&mut other, Request::KeepScript(script)), expected);
    }
}

#[test]
fn a_counter_that_a_restore_has_set_back_evicts_no_script() {
    let mut group = group(SlotRange::ALL);
    ask(&mut group, keep(b'a', 0));
    ask(&mut group, keep(b'b', 0));
    let counter = lasting(b't', &[Shelf::Loaded as u8]);
    group.records.insert(counter, 1_u64.to_be_bytes().to_vec().into());
    group.change_leader();
    ask(&mut group, keep(b'c', 0));
    assert!(b"abc".iter().all(|letter| get(&mut group, *letter).is_some()));
}
