//! The records of leases, and of the keys that are attached to them.

use bytes::Bytes;
use torc_txn::Tx;

use crate::limits::{LEASE_WRITES_BYTES_MAX, deletion_bytes};
use crate::protocol::error::{Code, Error, Result};
use crate::storage::names;
use crate::storage::records::Lease;

/// The `lease` of a key that has none.
pub(crate) const NO_LEASE: i64 = 0;

pub(crate) async fn find(tx: &Tx, id: i64) -> Result<Option<Lease>> {
    let Some(record) = tx.get(&names::lease(id)).await else {
        return Ok(None);
    };
    Ok(Some(Lease::decode(&record).ok_or(torc_txn::Error::Damaged)?))
}

pub(crate) fn store(tx: &Tx, id: i64, lease: &Lease) {
    tx.put(names::lease(id), lease.encode());
}

pub(crate) async fn attach(tx: &Tx, id: i64, key: &[u8]) -> Result<()> {
    let mut lease = find(tx, id).await?.ok_or(Error::LEASE_NOT_FOUND)?;
    lease.writes_bytes += deletion_bytes(key);
    if lease.writes_bytes > LEASE_WRITES_BYTES_MAX {
        let keys_max = LEASE_WRITES_BYTES_MAX / deletion_bytes(key);
        let text = format!("a lease takes {keys_max} keys of this length; grant another one");
        return Err(Error::new(Code::ResourceExhausted, text));
    }
    store(tx, id, &lease);
    tx.put(names::attached(id, key), Bytes::new());
    Ok(())
}

pub(crate) async fn detach(tx: &Tx, id: i64, key: &[u8]) -> Result<()> {
    tx.delete(names::attached(id, key));
    if let Some(mut lease) = find(tx, id).await? {
        lease.writes_bytes = lease.writes_bytes.saturating_sub(deletion_bytes(key));
        store(tx, id, &lease);
    }
    Ok(())
}
