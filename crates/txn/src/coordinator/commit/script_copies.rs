//! Copies scripts between the [caches](crate::scripts) of the groups, while the coordinator holds no lock. SCRIPT LOAD
//! sends its text to all groups, and nobody waits for them. A group that lacks a text gets it when a job asks for it.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::coordinator::routing::map::GroupNumber;
use crate::coordinator::task::Link;
use crate::protocol::requests::{Reply, Request, SHAS_MAX};
use crate::scripts::{Script, Shelf};

/// How long a search waits for the groups, in milliseconds: at first, and then for an election among those that were
/// silent. Clients must hear of a miss well before their timeout, so that they can send the text.
const SEARCH_MS: [u64; 2] = [250, 2_500];

/// Sends the scripts that a committed transaction has loaded to the groups that had no part in it. Those of EVAL stay:
/// some programs make a new text for each call, which would then cost an entry in every group's log.
pub(crate) fn spread(link: &Link, holders: &[GroupNumber], scripts: Vec<Script>) {
    for script in scripts.into_iter().filter(|script| script.shelf == Shelf::Loaded) {
        tell_others(link, holders, &Request::KeepScript(script));
    }
}

fn tell_others(link: &Link, holders: &[GroupNumber], request: &Request) {
    let map = link.map();
    let groups = map.ranges().map(|(group, _)| group);
    link.tell_all(groups.filter(|group| !holders.contains(group)), request);
}

/// Gives `home` those of the scripts that a group has which answers. `None` if it is to be tried again.
pub(crate) async fn fetch(link: &Link, home: GroupNumber, shas: &[Bytes]) -> Option<()> {
    for shas in shas.chunks(SHAS_MAX) {
        fetch_some(link, home, shas).await?;
    }
    Some(())
}

async fn fetch_some(link: &Link, home: GroupNumber, shas: &[Bytes]) -> Option<()> {
    let (mut unheard, mut missing) = (Vec::from_iter(link.map().ranges()), BTreeSet::from_iter(shas));
    let request = Request::HasScripts(shas.to_vec());
    for timeout_ms in SEARCH_MS {
        if missing.is_empty() || link.is_cancelled() {
            break;
        }
        let asked = std::mem::take(&mut unheard);
        let calls = asked
            .iter()
            .map(|(group, _)| link.send_optional(*group, &request, 0, timeout_ms));
        let replies = link.answers(calls.collect()).await;
        for ((group, mapped), reply) in asked.into_iter().zip(replies) {
            match reply {
                // A group that the map does not show yet may have the only copy.
                Some(Reply::HasScripts(_, end)) if end < mapped.end => {
                    link.on_moved(group, end).await;
                    return None;
                }
                Some(Reply::HasScripts(flags, _)) => {
                    for (sha, _) in shas.iter().zip(flags).filter(|(_, is_there)| *is_there) {
                        if !missing.contains(sha) {
                            continue;
                        }
                        match copy(link, group, home, sha).await? {
                            Reply::Done => _ = missing.remove(sha),
                            Reply::Busy => return None,
                            // The home's disk is full, so it would refuse every other copy too.
                            Reply::Refused(_) => return Some(()),
                            _ => {}
                        }
                    }
                }
                _ => unheard.push((group, mapped)),
            }
        }
    }
    (!link.is_cancelled()).then_some(())
}

/// The reply of `target`, or `Lost` if `source` no longer has the script.
async fn copy(link: &Link, source: GroupNumber, target: GroupNumber, sha: &Bytes) -> Option<Reply> {
    let Reply::Script(Some(script)) = link.call(source, &Request::GetScript(sha.clone())).await? else {
        return Some(Reply::Lost);
    };
    let request = Request::KeepScript(script);
    let reply = link.call(target, &request).await?;
    if reply == Reply::Done {
        // The text is in use in several groups. Otherwise each of the rest would ask all others for it.
        tell_others(link, &[source, target], &request);
    }
    Some(reply)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::memory::Memory;
    use crate::fuzzing::group;
    use crate::model::names::lasting;
    use crate::model::slots::SlotRange;
    use crate::participant::effects::Effects;
    use crate::scripts::{SHA_BYTES, is_cached};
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
        let (mut groups, evaluated) = (equal_groups(4), script(b'a', Shelf::Evaluated));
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
    fn a_group_that_has_lost_a_flush_in_a_rescue_can_still_give_copies() {
        let (mut rescued, mut other) = (group(SlotRange::ALL), group(SlotRange::ALL));
        (other.records).insert(lasting(b'r', b""), 7_u64.to_be_bytes().to_vec().into());
        ask(&mut rescued, keep(b'a', 0));
        for (revision_min, expected) in [(0, Reply::Lost), (1 << 44, Reply::Done)] {
            rescued.moment.revision_min = revision_min;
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
}
