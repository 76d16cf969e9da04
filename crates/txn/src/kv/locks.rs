//! Locks with fencing tokens. A lock is a string that holds its owner and expires. The token is the key's revision.

use bytes::Bytes;

use crate::kv::new_string;
use crate::model::error::Result;
use crate::model::head::{Head, Kind};
use crate::model::root::Guarantee;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

/// Takes a lock and answers its token; `None` if another owner holds it.
///
/// An owner who asks again gets a new token. With the old one, its own late unlock could free the lock under it.
pub async fn lock(tx: &Tx, name: &[u8], owner: &Bytes, ttl_ms: u64) -> Result<Option<u64>> {
    tx.rely_on(Guarantee::Tokens);
    let old = tx.head_of(name, Kind::String).await?;
    let expiry = tx.expiry_in(ttl_ms);
    match &old {
        Some(old) if old.body != owner || old.is_chunked() => return Ok(None),
        Some(old) if active(Mutant::SameTokenAgain) => {
            tx.renew(name, old, expiry);
            return Ok(Some(old.revision));
        }
        _ => {}
    }
    let head = Head {
        expiry: Some(expiry),
        ..new_string(tx, owner)?
    };
    tx.replace_head(name, old.as_ref(), &head)?;
    Ok(Some(tx.revision()))
}

/// Gives a lock a new ttl; false if the token does not hold it.
pub async fn renew(tx: &Tx, name: &[u8], token: u64, ttl_ms: u64) -> Result<bool> {
    let Some(head) = held(tx, name, token).await? else {
        return Ok(false);
    };
    tx.renew(name, &head, tx.expiry_in(ttl_ms));
    Ok(true)
}

/// Frees a lock; false if the token does not hold it.
pub async fn unlock(tx: &Tx, name: &[u8], token: u64) -> Result<bool> {
    Ok(held(tx, name, token).await?.is_some() && tx.remove(name).await?)
}

async fn held(tx: &Tx, name: &[u8], token: u64) -> Result<Option<Head>> {
    let head = tx.head_of(name, Kind::String).await?;
    // No owner is so long that it lies in chunks.
    let head = head.filter(|head| !head.is_chunked());
    Ok(head.filter(|head| head.revision == token || (active(Mutant::OldTokenUnlocks) && token != 0)))
}
