//! Copies scripts between the [caches](crate::scripts) of the groups, while the coordinator holds no lock. SCRIPT LOAD
//! sends its text to all groups, and nobody waits for them. A group that lacks a text gets it when a job asks for it.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::coordinator::task::Link;
use crate::model::script_records::{Script, Shelf};
use crate::protocol::locks::GroupNumber;
use crate::protocol::requests::{Reply, Request, SHAS_MAX};

/// How long a search waits for the groups, in milliseconds: at first, and then for an election among those that were
/// silent. Clients must hear of a miss well before their timeout, so that they can send the text.
const SEARCH_MS: [u64; 2] = [250, 2_500];

/// Sends the scripts that a committed transaction has loaded to the groups that had no part in it. Those of EVAL are
/// not sent: some programs make a new text for each call, which would then cost an entry in every group's log.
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

/// Copies these scripts to `primary`, from any group that has them and answers. `None` if the caller should try again.
pub(crate) async fn fetch(link: &Link, primary: GroupNumber, shas: &[Bytes]) -> Option<()> {
    for shas in shas.chunks(SHAS_MAX) {
        fetch_some(link, primary, shas).await?;
    }
    Some(())
}

async fn fetch_some(link: &Link, primary: GroupNumber, shas: &[Bytes]) -> Option<()> {
    let mut unheard = Vec::from_iter(link.map().ranges());
    let mut missing = BTreeSet::from_iter(shas);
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
                        match copy(link, group, primary, sha).await? {
                            Reply::Done => _ = missing.remove(sha),
                            Reply::Busy => return None,
                            // The primary's disk is full, so it would refuse every other copy too.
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

/// Copies one script. Returns the reply of `target`, or `Lost` if `source` no longer has the script.
async fn copy(link: &Link, source: GroupNumber, target: GroupNumber, sha: &Bytes) -> Option<Reply> {
    let Reply::Script(Some(script)) = link.call(source, &Request::GetScript(sha.clone())).await? else {
        return Some(Reply::Lost);
    };
    let request = Request::KeepScript(script);
    let reply = link.call(target, &request).await?;
    if reply == Reply::Done {
        // The script is in use in several groups, so send it to all. Otherwise each of the rest would search for it.
        tell_others(link, &[source, target], &request);
    }
    Some(reply)
}
