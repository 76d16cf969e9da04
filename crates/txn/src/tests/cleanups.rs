//! Cleanup tasks that can't be read are reported, hold up no others, and run after their repair.

use std::rc::Rc;

use bytes::Bytes;

use crate::database::languages::Languages;
use crate::database::memory::Memory;
use crate::language::Language;
use crate::model::context::Split;
use crate::model::error::{Error, Result};
use crate::model::head::Kind;
use crate::model::job::{Job, LanguageId};
use crate::model::names::{self, Name};
use crate::model::root::Root;
use crate::model::size_limit::{Eviction, Size};
use crate::model::slots::SlotRange;
use crate::tests::sweep::{failing, sweep_for};
use crate::tx::Tx;

const DELETE: u8 = b'd';
const FLUSH: u8 = b'f';

/// A language whose jobs create a collection of one element, and then delete or flush it.
struct Discarder;

impl Language for Discarder {
    const ID: LanguageId = LanguageId(9);

    fn check(&self, job: Job) -> Option<Job> {
        Some(job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        tx.operation(async {
            let id = tx.new_id(b"key");
            tx.put(tx.name(id, &[b"element"]), "value".into());
            let mut head = tx.new_head(Kind::Set, Bytes::new());
            head.id = Some(id);
            tx.put_head(b"key", &head).await?;
            if job.as_bytes().ends_with(&[FLUSH]) {
                tx.flush()
            } else {
                tx.remove(b"key").await.map(drop)
            }
        })
        .await
    }

    fn refuse(&self, error: Error, _: &mut Vec<u8>) {
        panic!("a job has failed: {error:?}");
    }
}

fn bucket(is_split: bool) -> Memory {
    let mut memory = Memory::new(Languages::default().with(Discarder));
    let slots = SlotRange::ALL;
    memory.context.split = is_split.then_some(Split { salt: 1, slots });
    memory
}

/// Returns the name of the orphaned element.
fn discard(memory: &mut Memory, how: u8) -> Name {
    let job = Job::from_bytes(vec![0x80, 9, 1, 1, how].into()).unwrap();
    let mut writes = memory.call(&job).writes.into_iter();
    writes
        .find(|(name, record)| name[2] == b'E' && record.is_some())
        .unwrap()
        .0
}

/// How many elements and how many cleanup tasks are stored.
fn left(memory: &Memory) -> [usize; 2] {
    b"EN".map(|space| memory.records.keys().filter(|name| name[2] == space).count())
}

fn root(memory: &Memory) -> Root {
    Root::decode(&memory.records[&names::ROOT]).unwrap()
}

#[test]
fn unreadable_collections_hold_up_no_cleanup_and_each_goes_after_its_repair() {
    for is_split in [false, true] {
        let mut memory = bucket(is_split);
        // The first sweep counts the bucket's size, for which it reads every element.
        memory.sweep();
        let elements = [DELETE; 4].map(|how| discard(&mut memory, how));
        memory.unscannable = [elements[1].clone(), elements[3].clone()].into();
        for _ in 0..2 {
            memory.change_leader();
            for _ in 0..150 {
                discard(&mut memory, DELETE);
                sweep_for(&mut memory, 1);
                assert_eq!(left(&memory), [2, 2]);
                assert_eq!(failing(&memory), ["cleanup of deleted keys"]);
            }
            assert!(memory.database().sweep_failures()[0].failing_ms > 140_000);
        }
        for (repaired, unrepaired) in [(3, 1), (1, 0)] {
            memory.unscannable.remove(&elements[repaired]);
            sweep_for(&mut memory, 8);
            assert_eq!(left(&memory), [unrepaired; 2]);
            assert_eq!(failing(&memory).len(), unrepaired);
        }
        assert_eq!(root(&memory).cleanups_swept, root(&memory).cleanups);
    }
}

/// A generation that counts as swept is used again, and any keys that it still had would come back.
#[test]
fn a_flush_behind_an_unreadable_one_is_emptied_but_not_counted_as_swept() {
    let mut memory = bucket(false);
    discard(&mut memory, FLUSH);
    discard(&mut memory, FLUSH);
    memory.corrupt.insert(names::cleanup(0));
    sweep_for(&mut memory, 10);
    assert_eq!(left(&memory), [1, 2]);
    assert_eq!(root(&memory).flushes_swept, 0);
    memory.corrupt.clear();
    sweep_for(&mut memory, 8);
    assert_eq!(left(&memory), [0, 0]);
    assert_eq!(root(&memory).flushes_swept, 2);
}

#[test]
fn eviction_passes_over_an_unreadable_collection() {
    for is_split in [false, true] {
        let mut memory = bucket(is_split);
        memory.context.size = Size {
            bytes_max: 1 << 20,
            eviction: Eviction::AllKeysLru,
        };
        memory.sweep();
        memory.unscannable = [discard(&mut memory, DELETE)].into();
        discard(&mut memory, DELETE);
        memory.context.size.bytes_max = 1;
        sweep_for(&mut memory, 130);
        assert_eq!(failing(&memory), ["cleanup of deleted keys"]);
        assert_eq!(left(&memory), [1, 1]);
    }
}
