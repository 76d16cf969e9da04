//! Resurrection checker: a value that an acknowledged put or delete had seen, and so replaced, does not come back. The
//! exception is a value whose author a replica has reported as *pruned*: dropped from the key's causal context.

use crate::checkers::Violation;
use crate::history::History;
use crate::history::puts::{KeyId, WriteFate};
use crate::history::reads::Shown;

/// Judges what a read of a key showed at the end of the run.
pub(crate) fn check(history: &History, key: KeyId, shown: &Shown) -> Result<(), Violation> {
    let info = &history.keys[key];
    if !info.keeps_siblings() {
        return Ok(());
    }
    for &id in &info.puts {
        let put = &history.puts[id];
        if put.fate != WriteFate::Acknowledged || (put.is_void && !put.is_collected) {
            continue;
        }
        for old in put.saw.iter().filter(|old| shown.puts.contains(old)) {
            // After a loss, a pruned context can't show whether the replacing put has survived.
            let is_unknown = info.lost_at_us.is_some() && history.was_pruned(id);
            let is_another_name = history.puts[*old].has_lost_name && history.puts[*old].dots.len() > 1;
            if history.was_pruned(*old) || is_unknown || put.is_cover_void || is_another_name {
                continue;
            }
            return Violation::new(
                "resurrection",
                format!(
                    "put {id} of {:?} had replaced put {old}, which is there again",
                    info.name
                ),
            );
        }
    }
    Ok(())
}
