//! The locks of [`torc_txn::kv`] as commands. `SET name owner NX PX ttl` takes the same lock.

use bytes::Bytes;
use torc_txn::kv;

use crate::execution::flags::{FAST, GROWS, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::expiry::invalid_time;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("torc.lock", 4, WRITE | GROWS | FAST, ONE, "torc", lock, "name ttl_ms owner: a token, or nil if it is held"),
    spec!("torc.renew", 4, WRITE | FAST, ONE, "torc", renew, "name token ttl_ms: gives a held lock a new ttl"),
    spec!("torc.unlock", 3, WRITE | FAST, ONE, "torc", unlock, "name token: frees a lock that this token holds"),
];

async fn lock(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let token = kv::lock(tx, &words[1], &words[3], ttl_ms(words, 2)?).await?;
    Ok(token.map_or(Reply::Nil, Reply::unsigned))
}

async fn renew(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let ttl_ms = ttl_ms(words, 3)?;
    Ok(Reply::flag(kv::renew(tx, &words[1], token(words)?, ttl_ms).await?))
}

async fn unlock(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    Ok(Reply::flag(kv::unlock(tx, &words[1], token(words)?).await?))
}

/// Parses a lock's token. A negative number becomes 0, which is no lock's token either.
fn token(words: &[Bytes]) -> Result<u64> {
    Ok(words[2].integer()?.try_into().unwrap_or(0))
}

fn ttl_ms(words: &[Bytes], at: usize) -> Result<u64> {
    match words[at].integer()? {
        ..=0 => Err(invalid_time(words)),
        ttl_ms => Ok(ttl_ms as u64),
    }
}
