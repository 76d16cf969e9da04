//! Counts the operations of an encoded `Txn` before it is decoded. Two bytes of a request can decode to a hundred times
//! as much memory, so its length alone is no bound.

use torc_txn::codec::{take_number, take_slice};

use crate::limits::{TXN_DEPTH_MAX, TXN_OPERATIONS_MAX};
use crate::protocol::error::{Error, Result};

/// The tags of `success` and `failure` in a `TxnRequest`, and of `request_txn` in each of their operations.
const BRANCH_TAGS: [u64; 2] = [2, 3];
const NESTED_TAG: u64 = 4;

pub(crate) fn check(txn: &[u8]) -> Result<()> {
    count(txn, 0, &mut 0)
}

/// Bounds a message that does not nest: it may have as many fields as a `Txn` has operations.
pub(crate) fn check_fields(mut message: &[u8]) -> Result<()> {
    for _ in 0..=TXN_OPERATIONS_MAX {
        if message.is_empty() {
            return Ok(());
        }
        take_field(&mut message)?;
    }
    Err(Error::TOO_MANY_OPERATIONS)
}

fn count(mut txn: &[u8], depth: usize, operations: &mut usize) -> Result<()> {
    if depth > TXN_DEPTH_MAX {
        return Err(Error::invalid(format!(
            "transactions may be nested {TXN_DEPTH_MAX} deep"
        )));
    }
    while !txn.is_empty() {
        let (tag, mut operation) = take_field(&mut txn)?;
        *operations += 1;
        if *operations > TXN_OPERATIONS_MAX {
            return Err(Error::TOO_MANY_OPERATIONS);
        }
        while BRANCH_TAGS.contains(&tag) && !operation.is_empty() {
            if let (NESTED_TAG, nested) = take_field(&mut operation)? {
                count(nested, depth + 1, operations)?;
            }
        }
    }
    Ok(())
}

/// Takes a field of a protobuf message off the front: its tag, and its bytes if it is length-delimited.
fn take_field<'a>(message: &mut &'a [u8]) -> Result<(u64, &'a [u8])> {
    let mut take = || {
        let key = take_number(message)?;
        let bytes = match key & 7 {
            0 => take_number(message).map(|_| &[][..]),
            1 => message.split_off(..8).map(|_| &[][..]),
            2 => take_slice(message),
            5 => message.split_off(..4).map(|_| &[][..]),
            _ => None,
        };
        Some((key >> 3, bytes?))
    };
    take().ok_or_else(|| Error::invalid("the request is no valid protobuf message"))
}
