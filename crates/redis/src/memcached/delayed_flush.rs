//! `flush_all` with a delay. A record says when the flush is due, so it survives a change of leader. The expiry sweep
//! carries it out, or memcached's next write if that comes first. A later `flush_all` replaces it.
//!
//! ```text
//! the record:  the time by the group's clock | the date, since that clock stops in an outage | the lowest revision
//! ```
//! A restore or a rescue raises the bucket's lowest revision, which cancels the flush. So one that was pending in a
//! backup does not empty the restored bucket. In a split bucket, the clock and the revision are the first group's.

use std::cell::Cell;

use torc_txn::codec::{Reader, put_number};
use torc_txn::names::{Name, lasting};

use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};

/// The line of a write that does nothing but what every write begins with: [`flush_if_due`].
pub(super) const FLUSH_IF_DUE: &[u8] = b"flush_if_due";
/// The sweep of a split bucket asks for a due flush this often.
const ASK_EVERY_MS: u64 = 1_000;

/// What the leader remembers of the record.
#[derive(Default)]
struct Known {
    /// Spares each step of the sweep and each write a read. In a split bucket another node may write the record.
    is_absent: Cell<bool>,
    asks_at_ms: Cell<u64>,
}

/// What to do about a delayed flush.
enum Due {
    Flush,
    Cancel,
}

fn name() -> Name {
    lasting(b'd', b"")
}

/// Flushes the bucket after so many milliseconds, or at once.
pub(super) async fn flush_in(tx: &Tx, delay_ms: u64) -> Result<()> {
    if delay_ms == 0 {
        if tx.get(&name()).await.is_some() {
            tx.delete(name());
        }
        return Ok(tx.flush()?);
    } else if tx.is_split() && !tx.context().has_release_0_6 {
        return Err(Error::fixed(
            "CLIENT_ERROR flush_all takes no delay in a split bucket until the upgrade is final",
        ));
    }
    let mut record = Vec::new();
    put_number(&mut record, tx.time_ms_at(0).saturating_add(delay_ms));
    put_number(&mut record, tx.context().wall_ms.saturating_add(delay_ms));
    put_number(&mut record, tx.revision_min_at(0));
    tx.put(name(), record.into());
    tx.memo::<Known>().is_absent.set(false);
    Ok(())
}

pub(super) async fn flush_if_due(tx: &Tx) -> Result<()> {
    match due(tx).await? {
        Some(Due::Flush) => tx.operation(flush_in(tx, 0)).await?,
        Some(Due::Cancel) => tx.delete(name()),
        None => {}
    }
    Ok(())
}

/// The sweep's task. In a split bucket a flush needs all groups, so the first group returns a command, which its
/// node runs as a job of its own.
pub(crate) async fn sweep(tx: &Tx) -> Result<Option<[&'static [u8]; 3]>> {
    if !tx.is_split() {
        flush_if_due(tx).await?;
        return Ok(None);
    }
    let known = tx.memo::<Known>();
    let now_ms = tx.context().time_ms;
    if tx.slots().first == 0 && known.asks_at_ms.get() <= now_ms && due(tx).await?.is_some() {
        known.asks_at_ms.set(now_ms + ASK_EVERY_MS);
        return Ok(Some([b"TORC.MCWRITE", FLUSH_IF_DUE, b""]));
    }
    Ok(None)
}

async fn due(tx: &Tx) -> Result<Option<Due>> {
    let known = tx.memo::<Known>();
    if (known.is_absent.get() && !tx.is_split()) || tx.keeps_expired() || tx.check_open().is_err() {
        return Ok(None);
    }
    let Some(record) = tx.get(&name()).await else {
        known.is_absent.set(true);
        return Ok(None);
    };
    let mut reader = Reader::new(&record);
    let [Some(at_ms), Some(wall_ms), Some(revision_min)] = [(); 3].map(|()| reader.number()) else {
        return Err(Error::DAMAGED);
    };
    let context = tx.context();
    let has_first_group = tx.can_reach(0);
    if has_first_group && revision_min != tx.revision_min_at(0) {
        return Ok(Some(Due::Cancel));
    }
    let is_due_by_date = wall_ms <= context.wall_ms && !context.is_wall_clock_skewed;
    Ok((is_due_by_date || (has_first_group && at_ms <= tx.time_ms_at(0))).then_some(Due::Flush))
}
