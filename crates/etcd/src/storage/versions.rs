//! Reads the values of keys. Versions lie in the order of their keys, so those of a range come in a few scans, and not
//! in one read of the disk for each.

use bytes::Bytes;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Name, Range, Tx};

use crate::protocol::error::Result;
use crate::protocol::keys::successor;
use crate::storage::history::Found;
use crate::storage::records::Version;

/// A scan asks for so many records for each wanted one that the last scan has found. A scan costs about as much as that
/// many records, so among keys with long histories it pays to skip ahead.
const RECORDS_PER_HIT: usize = 16;

/// Decodes a version that another record has named, and that must therefore exist.
pub(crate) fn decoded(record: Option<&Bytes>) -> Result<Version> {
    Ok(record.and_then(Version::decode).ok_or(torc_txn::Error::Damaged)?)
}

/// Reads the value of each key that lacks it.
pub(crate) async fn read_values(tx: &Tx, keys: &mut [Found]) -> Result<()> {
    let mut wanted: Vec<(Name, &mut Found)> = Vec::new();
    for found in keys.iter_mut().filter(|found| found.value.is_none()) {
        let name = found.version_name();
        match tx.get_now(&name, 1) {
            Some(record) => found.value = Some(decoded(record.as_ref())?.value),
            None => wanted.push((name, found)),
        }
    }
    wanted.sort_by(|a, b| a.0.cmp(&b.0));
    let mut rest = &mut wanted[..];
    let mut hits = PAGE_RECORDS_MAX as usize;
    while let [(first, _), .., (last, _)] = &*rest {
        let records_max = (hits.max(1) * RECORDS_PER_HIT).min(PAGE_RECORDS_MAX as usize) as u32;
        let range = Range::forwards(first.clone(), successor(last), records_max);
        let page = tx.scan(range).await;
        hits = rest.partition_point(|(name, _)| page.next.as_ref().is_none_or(|next| name < next));
        let covered;
        (covered, rest) = rest.split_at_mut(hits);
        let mut records = page.records.iter();
        for (name, found) in covered {
            let record = records.find(|(stored, _)| stored == name);
            found.value = Some(decoded(record.map(|(_, record)| record))?.value);
        }
    }
    if let [(name, found)] = rest {
        found.value = Some(decoded(tx.get(name).await.as_ref())?.value);
    }
    Ok(())
}
