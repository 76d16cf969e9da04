//! `flush_all` with a delay. A record says when the flush is due, so it survives a change of leader. The expiry sweep
//! carries it out, or memcached's next write if that comes first. A later `flush_all` replaces it.
//!
//! ```text
//! the record:  the time by the group's clock | the date, since that clock stops in an outage | the lowest revision
//! ```
//! A restore or a rescue raises the bucket's lowest revision, which cancels the flush. So one that was pending in a
//! backup does not empty the restored bucket.

use std::cell::Cell;

use torc_txn::codec::{Reader, put_number};
use torc_txn::names::{Name, lasting};

use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};

/// Spares each step of the sweep and each write a read.
#[derive(Default)]
struct IsKnownAbsent(Cell<bool>);

fn name() -> Name {
    lasting(b'd', b"")
}

/// Flushes the bucket after so many milliseconds, or at once.
pub(super) async fn flush_in(tx: &Tx, delay_ms: u64) -> Result<()> {
    if delay_ms == 0 {
        if !tx.is_split() && tx.get(&name()).await.is_some() {
            tx.delete(name());
        }
        return Ok(tx.flush()?);
    } else if tx.is_split() {
        return Err(Error::fixed(
            "CLIENT_ERROR flush_all takes no delay in a split bucket; send it when it is due",
        ));
    }
    let mut record = Vec::new();
    put_number(&mut record, tx.context().time_ms.saturating_add(delay_ms));
    put_number(&mut record, tx.context().wall_ms.saturating_add(delay_ms));
    put_number(&mut record, tx.revision_min());
    tx.put(name(), record.into());
    tx.memo::<IsKnownAbsent>().0.set(false);
    Ok(())
}

pub(crate) async fn flush_if_due(tx: &Tx) -> Result<()> {
    let is_absent = tx.memo::<IsKnownAbsent>();
    if is_absent.0.get() || tx.is_split() || tx.keeps_expired() {
        return Ok(());
    }
    let Some(record) = tx.get(&name()).await else {
        is_absent.0.set(true);
        return Ok(());
    };
    let mut reader = Reader::new(&record);
    let [Some(at_ms), Some(wall_ms), Some(revision_min)] = [(); 3].map(|()| reader.number()) else {
        return Err(Error::DAMAGED);
    };
    let context = tx.context();
    if revision_min != tx.revision_min() {
        tx.delete(name());
    } else if at_ms <= context.time_ms || (wall_ms <= context.wall_ms && !context.is_wall_clock_skewed) {
        tx.operation(flush_in(tx, 0)).await?;
    }
    Ok(())
}
