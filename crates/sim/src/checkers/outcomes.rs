//! Outcome checker. A write ends as acknowledged, unknown or "not applied". The last is definite: a write that was
//! answered so is never seen.

use crate::checkers::Violation;
use crate::history::History;
use crate::history::puts::KeyId;
use crate::history::reads::Shown;

/// Judges what a read showed.
pub(crate) fn check(history: &History, key: KeyId, shown: &Shown) -> Result<(), Violation> {
    for &id in &shown.puts {
        if !history.puts[id].may_exist() {
            return Violation::new(
                "outcomes",
                format!(
                    "a read of {:?} shows put {id}, which was answered as not applied",
                    history.keys[key].name
                ),
            );
        }
    }
    Ok(())
}
