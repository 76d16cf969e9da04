//! Listing checker: once faults and clients have stopped, a listing returns every live key exactly once, in order,
//! however small its pages are.

use std::collections::BTreeSet;

use crate::checkers::Violation;
use crate::history::History;
use crate::history::reads::Shown;

/// One listed record: partition key and sort key.
pub(crate) type Listed = (Vec<u8>, Vec<u8>);

/// Judges a walk over the bucket with siblings, by what reads of its keys showed.
pub(crate) fn check_keys(history: &History, shown: &[Shown], listed: &[Listed]) -> Result<(), Violation> {
    compare("a walk over the keys", &expected(history, shown, None), listed)
}

/// Judges a count of that bucket's keys against a listing that [`check_keys`] has accepted.
pub(crate) fn check_count(listed: &[Listed], counted: u64) -> Result<(), Violation> {
    let keys = BTreeSet::from_iter(listed.iter().map(|(key, _)| key)).len();
    if counted == keys as u64 {
        return Ok(());
    }
    Violation::new("listing", format!("a count gave {counted}, not {keys}"))
}

/// Judges the sort keys of one key, in the order in which they came.
pub(crate) fn check_sort_keys(
    history: &History,
    shown: &[Shown],
    key: &[u8],
    listed: &[Listed],
) -> Result<(), Violation> {
    if !listed.is_sorted() {
        return Violation::new("listing", format!("sort keys came in the order {}", words(listed)));
    }
    compare("a listing", &expected(history, shown, Some(key)), listed)
}

fn expected(history: &History, shown: &[Shown], only: Option<&[u8]>) -> Vec<Listed> {
    let keys = history.keys.iter().zip(shown);
    let visible = keys.filter(|(key, shown)| key.keeps_siblings() && !shown.puts.is_empty());
    visible
        .map(|(key, _)| (key.target.key.to_vec(), key.target.sort.to_vec()))
        .filter(|listed| only.is_none_or(|key| listed.0 == key))
        .collect()
}

fn compare(what: &str, expected: &[Listed], listed: &[Listed]) -> Result<(), Violation> {
    let mut expected = expected.to_vec();
    let mut listed = listed.to_vec();
    expected.sort();
    listed.sort();
    if expected == listed {
        return Ok(());
    }
    Violation::new(
        "listing",
        format!("{what} gave {}, not {}", words(&listed), words(&expected)),
    )
}

fn words(listed: &[Listed]) -> String {
    let one = |(key, sort): &Listed| format!("{}/{}", key.escape_ascii(), sort.escape_ascii());
    listed.iter().map(one).collect::<Vec<_>>().join(" ")
}
