//! The script cache. Texts are kept in two separate pools (shelves), so a flood of EVALs evicts nothing that SCRIPT
//! LOAD has stored.
//!
//! ```text
//! s sha           shelf, text
//! t shelf         how many texts were put on the shelf
//! t shelf place   sha          a ring: a new text takes the place of the oldest
//! ```

use bytes::Bytes;
use torc_txn::Walk;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::names::lasting;

use crate::limits::SCRIPTS_KEPT_MAX;
use crate::tx::Tx;

const TEXTS: u8 = b's';
const SHELVES: u8 = b't';
pub(crate) const SHA_BYTES: usize = 40;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Shelf {
    Evaluated = 0,
    Loaded = 1,
}

/// The SHA-1 in hexadecimal.
pub(crate) async fn sha_of(tx: &Tx, text: &[u8]) -> Bytes {
    let mut hash = sha1_smol::Sha1::new();
    for piece in text.chunks(64 << 10) {
        hash.update(piece);
        tx.work(piece.len() / 400).await;
    }
    hash.digest().to_string().into()
}

/// `sha` is what a client says, in any case.
pub(crate) async fn find(tx: &Tx, sha: &[u8]) -> Option<(Shelf, Bytes)> {
    if sha.len() != SHA_BYTES {
        return None;
    }
    let record = tx.get(&lasting(TEXTS, &sha.to_ascii_lowercase())).await?;
    let shelf = if *record.first()? == 0 {
        Shelf::Evaluated
    } else {
        Shelf::Loaded
    };
    Some((shelf, record.slice(1..)))
}

pub(crate) async fn keep(tx: &Tx, shelf: Shelf, sha: &Bytes, text: &[u8]) {
    let (tag, counter) = (&[shelf as u8][..], lasting(SHELVES, &[shelf as u8]));
    let count = tx
        .get(&counter)
        .await
        .and_then(|count| count.first_chunk().copied())
        .map_or(0, u64::from_be_bytes);
    let place = lasting(SHELVES, &[tag, &(count % SCRIPTS_KEPT_MAX).to_be_bytes()].concat());
    if let Some(oldest) = tx.get(&place).await
        && find(tx, &oldest).await.is_some_and(|(other, _)| other == shelf)
    {
        tx.delete(lasting(TEXTS, &oldest));
    }
    tx.put(counter, Bytes::copy_from_slice(&count.wrapping_add(1).to_be_bytes()));
    tx.put(place, sha.clone());
    tx.put(lasting(TEXTS, sha), [tag, text].concat().into());
}

pub(crate) async fn flush(tx: &Tx) {
    let mut shelves = Walk::under(lasting(SHELVES, b""), PAGE_RECORDS_MAX);
    while let Some((name, sha)) = shelves.next(tx).await {
        tx.delete(name);
        if sha.len() == SHA_BYTES {
            tx.delete(lasting(TEXTS, &sha));
        }
    }
}
