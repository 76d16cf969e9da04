//! Checker of the set of keys in a split bucket: no deleted key returns, and their count is right.
//!
//! Beside the clients' lists there are two kinds of key. Each list has a *token*, which is named after the list's
//! length and replaced by every append. A *loose key* is written once, and deleted only by a flush.

use std::collections::BTreeSet;

use crate::checkers::Violation;
use crate::consistent::split::history::Versions;
use crate::languages::lists::{LOOSE_FROM, token_of};

/// Judges the answer to `Step::Keys`: the bucket must have the lists, the token of each, loose keys, and `others` more
/// keys. Returns the numbers of the loose keys.
pub(super) fn check(answer: &[i64], versions: &Versions, others: usize) -> Result<BTreeSet<usize>, Violation> {
    let (loose, tokens): (BTreeSet<i64>, BTreeSet<i64>) = answer[1..].iter().partition(|key| **key >= LOOSE_FROM);
    let lists = (0..).zip(versions).filter(|(_, entries)| !entries.is_empty());
    let expected = BTreeSet::from_iter(lists.map(|(list, entries)| token_of(list, entries.len())));
    if tokens != expected {
        return Violation::new("keys", format!("the tokens are {tokens:?}, and should be {expected:?}"));
    }
    let count = answer[0] as usize;
    let due = 2 * expected.len() + loose.len() + others;
    if count != due {
        // The extra key may be a lease that has yet to expire. After a violation of `expiry` the run waits and checks
        // again.
        return Violation::new("expiry", format!("{count} keys are counted for {due}"));
    }
    Ok(loose.into_iter().map(|key| (key - LOOSE_FROM) as usize).collect())
}
