//! Locks with fencing tokens. A lock is a string that holds its owner, so `SET name owner NX PX ttl` takes the same lock.
//! The token is the revision of the key.

use bytes::Bytes;

use crate::commands::expiry::invalid_time;
use crate::commands::strings;
use crate::error::Result;
use crate::flags::{FAST, GROWS, WRITE};
use crate::head::{Expiry, Head, Kind};
use crate::mutants::{Mutant, active};
use crate::reply::Reply;
use crate::table::{ONE, Spec, spec};
use crate::tx::Tx;
use crate::word::Word;

#[rustfmt::skip]
pub const SPECS: &[Spec] = &[
    spec!("torc.lock", 4, WRITE | GROWS | FAST, ONE, "torc", lock, "name ttl_ms owner: a token, or nil if it is held"),
    spec!("torc.renew", 4, WRITE | FAST, ONE, "torc", renew, "name token ttl_ms: gives a held lock a new ttl"),
    spec!("torc.unlock", 3, WRITE | FAST, ONE, "torc", unlock, "name token: frees a lock that this token holds"),
];

/// An owner who asks again gets a new token. With the old one, its own late UNLOCK could free the lock under it.
async fn lock(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (name, expiry, owner) = (&words[1], Some(expiry(tx, words, 2)?), &words[3]);
    if strings::read(tx, name).await?.is_some_and(|holder| holder != owner) {
        return Ok(Reply::Nil);
    }
    if active(Mutant::SameTokenAgain)
        && let Some((head, expiry)) = tx.head(name).await?.zip(expiry)
    {
        tx.renew(name, &head, expiry);
        return Ok(Reply::unsigned(head.revision));
    }
    tx.put_head(
        name,
        &Head {
            expiry,
            ..strings::fresh(tx, owner.clone())?
        },
    )
    .await?;
    Ok(Reply::unsigned(tx.revision()))
}

async fn renew(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let expiry = expiry(tx, words, 3)?;
    let Some(head) = held(tx, words).await? else {
        return Ok(Reply::flag(false));
    };
    tx.renew(&words[1], &head, expiry);
    Ok(Reply::flag(true))
}

async fn unlock(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    Ok(Reply::flag(
        held(tx, words).await?.is_some() && tx.remove(&words[1]).await?,
    ))
}

/// The lock, if the token holds it.
async fn held(tx: &Tx, words: &[Bytes]) -> Result<Option<Head>> {
    let token = u64::try_from(words[2].integer()?);
    Ok(tx
        .head_of(&words[1], Kind::String)
        .await?
        .filter(|head| Ok(head.revision) == token || (active(Mutant::OldTokenUnlocks) && token != Ok(0))))
}

fn expiry(tx: &Tx, words: &[Bytes], at: usize) -> Result<Expiry> {
    match words[at].integer()? {
        ..=0 => Err(invalid_time(words)),
        ttl_ms => Ok(tx.expiry_in(ttl_ms as u64)),
    }
}
