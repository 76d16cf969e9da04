//! `flush_all` with a delay. A record says when the flush is due, so it survives a change of leader, and the expiry
//! sweep carries it out. A later `flush_all` replaces it.
//!
//! ```text
//! the record:  the time, by the group's clock | the bucket's lowest revision
//! ```
//! A restore raises the lowest revision. So a flush that was pending in a backup does not empty the restored bucket.

use std::cell::Cell;

use torc_txn::codec::{Reader, put_number};
use torc_txn::names::{Name, lasting};
use torc_txn::{SweepProgress, SweepResult};

use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};

/// Spares the sweep a read in each step.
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
    } else if !tx.context().has_chunks {
        // A leader of release 0.4 would not carry the flush out.
        return Err(Error::fixed(
            "CLIENT_ERROR flush_all takes a delay once the upgrade to release 0.5.0 is final",
        ));
    }
    let mut record = Vec::new();
    put_number(&mut record, tx.context().time_ms.saturating_add(delay_ms));
    put_number(&mut record, tx.revision_min());
    tx.put(name(), record.into());
    tx.memo::<IsKnownAbsent>().0.set(false);
    Ok(())
}

/// Carries out the flush, if one is due.
pub(crate) async fn sweep(tx: &Tx) -> SweepResult {
    let is_absent = tx.memo::<IsKnownAbsent>();
    if is_absent.0.get() || tx.is_split() || tx.keeps_expired() {
        return Ok(SweepProgress::Done);
    }
    let Some(record) = tx.get(&name()).await else {
        is_absent.0.set(true);
        return Ok(SweepProgress::Done);
    };
    let mut reader = Reader::new(&record);
    let (at_ms, revision_min) = reader.number().zip(reader.number()).ok_or(Error::DAMAGED)?;
    if revision_min != tx.revision_min() {
        tx.delete(name());
    } else if at_ms <= tx.context().time_ms {
        tx.operation(flush_in(tx, 0)).await?;
    }
    Ok(SweepProgress::Done)
}
