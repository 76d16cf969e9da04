//! Fills a new bucket with a copy of another store. Keys keep their revisions and versions, so what clients remember of
//! them stays true, and locks keep their order. The copy has no history: it counts as compacted.
//!
//! Until the last part has come, the bucket refuses all other requests. Kubernetes would take a missing key for a
//! deleted object, and delete all that it owns.

use crate::commands::leases;
use crate::limits::LOADED_REVISION_MAX;
use crate::protocol::error::{Code, Error, Result};
use crate::protocol::messages::load::LoadRequest;
use crate::storage::history::History;
use crate::storage::names::Position;

/// How far a copy may begin above a bucket that is ahead of its source. The next bucket of the name begins 2^32 above.
const OFFSET_MAX: i64 = 1 << 30;

pub(crate) async fn run(history: &mut History<'_>, part: &LoadRequest) -> Result<()> {
    // A new bucket begins above this, which is 0 unless its name was used before, or the cluster was rescued.
    let tx = history.tx;
    let state = &mut history.state;
    let lost = history.tx.revision_min() as i64;
    check(part, lost)?;
    let first = first_revision(part.revision, lost);
    // A load that release 0.4.0 began has no offset. After a rescue, which may have lost parts, neither beginning
    // matches.
    let beginnings = [first, part.revision.max(lost) + 1];
    let is_this_copy = beginnings
        .into_iter()
        .any(|at| state.revision == at && state.swept == Position::first_of(at));
    if tx.context().is_full {
        return Err(Error::NO_SPACE);
    } else if state.revision == lost + 1 && state.bytes == 0 && !state.is_loading {
        if part.is_empty() {
            return Ok(());
        }
        state.revision = first;
        state.floor = first;
        state.swept = Position::first_of(first);
        state.is_loading = true;
    } else if is_this_copy && !state.is_loading && part.is_last && part.kvs.is_empty() {
        return Ok(());
    } else if !is_this_copy || !state.is_loading {
        let text = "the bucket has been written to, and only a new one takes a copy; drop it and create it again";
        return Err(Error::new(Code::FailedPrecondition, text));
    }
    for lease in &part.leases {
        if leases::keep_alive(tx, lease.id).await?.ttl == 0 {
            leases::grant(tx, lease).await?;
        }
    }
    for kv in &part.kvs {
        history.insert(kv).await?;
    }
    if part.is_last {
        history.state.is_loading = false;
    }
    // Backups follow the bucket's own revisions, and watches that wait must learn that they are compacted.
    tx.revision();
    tx.signal_own();
    Ok(())
}

/// The revision at which a copy begins: above the source's and the bucket's own. It depends on the source's in either
/// case, since only that tells a load that is resumed from one of a source that has changed.
fn first_revision(source: i64, own: i64) -> i64 {
    if source > own {
        source + 1
    } else {
        own + source % OFFSET_MAX + 1
    }
}

fn check(part: &LoadRequest, own: i64) -> Result<()> {
    // A source that is behind the bucket's own revisions can't carry it beyond what a restore skips.
    let revision_max = LOADED_REVISION_MAX.max(own);
    if !(1..=revision_max).contains(&part.revision) {
        Err(Error::invalid(format!(
            "the source is at revision {}, and may be at 1 to {revision_max}; create the bucket with the \
             source's revision as 'from', as `torc load` does",
            part.revision
        )))
    } else {
        part.check_items()
    }
}
