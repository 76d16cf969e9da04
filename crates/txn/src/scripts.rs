//! The script cache. Texts are kept on two separate *shelves*, so a flood of EVALs evicts nothing that SCRIPT LOAD has
//! stored.
//!
//! Each group of a split bucket has a cache of its own, so a new script needs no other group. Only a flush locks all
//! slots. `coordinator/commit/script_copies.rs` copies scripts between the groups.

use std::cell::RefCell;
use std::collections::BTreeSet;

use bytes::Bytes;

use crate::model::error::Result;
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, lasting};
use crate::model::page::{Range, Write};
use crate::model::script_records::{FLUSH, NEW, SHELVES, Script, TEXTS, space_of};
use crate::tx::Tx;
use crate::tx::walk::Walk;

pub use crate::model::script_records::{SHA_BYTES, Shelf};

/// How many texts are kept for EVAL, and as many for SCRIPT LOAD. Some programs make a new text for each call.
pub const SCRIPTS_KEPT_MAX: u64 = 10_000;

/// The SHA-1s that a transaction's job has not found in its first group.
#[derive(Default)]
pub(crate) struct Misses(pub RefCell<BTreeSet<Bytes>>);

/// Looks a script up in the cache of the job's group. `sha` is in lower case.
pub async fn find(tx: &Tx, sha: &[u8]) -> Option<(Shelf, Bytes)> {
    if sha.len() != SHA_BYTES {
        return None;
    }
    if tx.is_coordinated() && tx.is_split() {
        let name = lasting(NEW, sha);
        let new = Script::in_write(&name, tx.state().write_set.writes.get(&name).flatten());
        if new.is_some() || has_flushed(tx) {
            return new.map(|script| (script.shelf, script.text));
        }
    }
    Shelf::with_text(&tx.get(&lasting(TEXTS, sha)).await?)
}

/// Looks a script up in the caches of all groups. `key` is any key that the job uses. An error ends the job, and it
/// runs again as a transaction.
pub async fn find_anywhere(tx: &Tx, sha: &[u8], key: Option<&[u8]>) -> Result<Option<Bytes>> {
    let found = find(tx, sha).await;
    if found.is_none() && sha.len() == SHA_BYTES && tx.is_split() && !has_flushed(tx) && !tx.is_alone() {
        tx.need_coordinator(key)?;
        tx.hold(SHA_BYTES)?;
        tx.memo::<Misses>().0.borrow_mut().insert(Bytes::copy_from_slice(sha));
    }
    Ok(found.map(|(_, text)| text))
}

/// Stores a text that is not yet on this shelf. `key` and errors are as for [`find_anywhere`].
pub async fn keep(tx: &Tx, shelf: Shelf, sha: &Bytes, text: &Bytes, key: Option<&[u8]>) -> Result<()> {
    if !tx.is_split() || tx.is_alone() {
        shelve(tx, shelf, sha, text).await;
        return Ok(());
    }
    tx.need_coordinator(key)?;
    let script = Script {
        sha: sha.clone(),
        shelf,
        text: text.clone(),
        flushed: last_flush(tx).await,
    };
    let record = postcard::to_vec(&script).expect("it has no map");
    tx.state().write_set.write(lasting(NEW, sha), Some(record.into()));
    Ok(())
}

/// Forgets all texts.
pub async fn flush(tx: &Tx) {
    if tx.is_split() {
        tx.put(lasting(FLUSH, b""), tx.revision().to_be_bytes().to_vec().into());
    }
    if !tx.is_coordinated() || !tx.is_split() {
        return clear(tx).await;
    }
    let start = lasting(NEW, b"");
    let write_set = &mut tx.state().write_set;
    let range = Range::forwards(start.clone(), names::end_of(&start), PAGE_RECORDS_MAX);
    for name in Vec::from_iter(write_set.writes.within(&range).map(|(name, _)| name.clone())) {
        write_set.write(name, None);
    }
}

/// Applies a transaction's flush and new scripts to this group's cache. The writes that remain are stored as they are.
pub(crate) async fn take_writes(tx: &Tx, writes: &mut Vec<Write>) {
    if writes.iter().any(|(name, _)| space_of(name) == Some(FLUSH)) {
        clear(tx).await;
    }
    for (name, record) in Vec::from_iter(writes.extract_if(.., |(name, _)| space_of(name) == Some(NEW))) {
        if let Some(script) = Script::in_write(&name, record.as_ref()) {
            script.store(tx).await;
        }
    }
}

impl Script {
    /// Reads a script in order to copy it to another group.
    pub(crate) async fn read(tx: &Tx, sha: Bytes) -> Option<Self> {
        let (shelf, text) = find(tx, &sha).await?;
        // A rescue (the refounding of a group that has lost its majority) may have lost a flush that other groups have.
        // The rescue has raised the revisions above that flush's, so they accept the copy.
        let flushed = last_flush(tx).await.max(tx.state().revision_min());
        Some(Self {
            sha,
            shelf,
            text,
            flushed,
        })
    }

    /// Stores the script in this group. False if the cache was flushed while the script was on its way.
    pub(crate) async fn store(&self, tx: &Tx) -> bool {
        if self.flushed < last_flush(tx).await {
            return false;
        }
        if find(tx, &self.sha).await.is_none_or(|(shelf, _)| shelf < self.shelf) {
            shelve(tx, self.shelf, &self.sha, &self.text).await;
        }
        true
    }
}

/// True if this job has flushed the cache.
fn has_flushed(tx: &Tx) -> bool {
    tx.state().write_set.writes.get(&lasting(FLUSH, b"")).is_some()
}

async fn last_flush(tx: &Tx) -> u64 {
    number_in(tx.get(&lasting(FLUSH, b"")).await)
}

async fn shelve(tx: &Tx, shelf: Shelf, sha: &Bytes, text: &[u8]) {
    let tag = &[shelf as u8][..];
    let counter = lasting(SHELVES, &[shelf as u8]);
    let place_of = |count: u64| lasting(SHELVES, &[tag, &(count % SCRIPTS_KEPT_MAX).to_be_bytes()].concat());
    let mut count = number_in(tx.get(&counter).await);
    // A restore may have set the counter back.
    while count < SCRIPTS_KEPT_MAX && tx.get(&place_of(count)).await.is_some() {
        count += 1;
    }
    let place = place_of(count);
    if let Some(oldest) = tx.get(&place).await
        && find(tx, &oldest).await.is_some_and(|(other, _)| other == shelf)
    {
        tx.delete(lasting(TEXTS, &oldest));
    }
    tx.put(counter, Bytes::copy_from_slice(&count.wrapping_add(1).to_be_bytes()));
    tx.put(place, sha.clone());
    tx.put(lasting(TEXTS, sha), [tag, text].concat().into());
}

async fn clear(tx: &Tx) {
    let mut shelves = Walk::under(lasting(SHELVES, b""), PAGE_RECORDS_MAX);
    while let Some((name, sha)) = shelves.next(tx).await {
        tx.delete(name);
        if sha.len() == SHA_BYTES {
            tx.delete(lasting(TEXTS, &sha));
        }
    }
}

fn number_in(record: Option<Bytes>) -> u64 {
    (record.and_then(|record| record.first_chunk().copied())).map_or(0, u64::from_be_bytes)
}
