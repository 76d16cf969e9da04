//! Blocking commands (BLPOP, BLMOVE, BZPOPMIN, XREAD and their kin): how they wait, and what wakes them.
//!
//! A blocking command that finds nothing calls [`wait`]. The leader parks the request (`blocked_jobs.rs` in the core),
//! and runs it again from the start once another command calls [`wake`] for one of its keys:
//!
//! - any command that leaves a list, sorted set or stream longer than it was (`Collection::save`);
//! - RENAME, COPY, RESTORE and imports, which put a whole value at a key;
//! - every XADD, and XGROUP DESTROY and SETID.

use bytes::Bytes;
use torc_txn::Kind;

use crate::execution::tx::Tx;
use crate::limits::WAITED_KEYS_MAX;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;

/// Refuses a blocking command with too many keys, whether or not it would have to wait.
pub(crate) fn check_key_count(keys: &[Bytes]) -> Result<()> {
    if keys.len() <= WAITED_KEYS_MAX {
        return Ok(());
    }
    Err(Error::new(format!(
        "TOOLARGE a blocking command may name {WAITED_KEYS_MAX} keys, and this one names {}; wait on several \
         connections",
        keys.len()
    )))
}

/// Lets the job wait for elements at the keys. Returns the reply for a timeout.
pub(crate) async fn wait(tx: &Tx, kind: Kind, keys: &[Bytes]) -> Result<Reply> {
    for key in keys {
        tx.work(1).await;
        tx.hold(key.len())?;
        if tx.can_wait() {
            tx.wait_for(kind, key);
        }
    }
    Ok(Reply::NilArray)
}

/// Wakes the jobs that wait for elements of this type at this key. No command waits for a string, hash or set.
pub(crate) fn wake(tx: &Tx, kind: Kind, key: &[u8]) {
    if matches!(kind, Kind::List | Kind::SortedSet | Kind::Stream) {
        tx.signal(kind, key);
    }
}
