//! What is wrong with a request whatever the bucket holds.

use std::collections::BTreeSet;
use std::ops::Bound;

use bytes::Bytes;

use crate::protocol::error::{Error, Result};
use crate::protocol::keys::successor;
use crate::protocol::messages::kv::{
    Compare, Operation, PutRequest, RangeRequest, RequestOp, TxnRequest, compare_result, compare_target, sort_order,
    sort_target,
};

fn is_one_of(value: i32, names: &[&str]) -> bool {
    usize::try_from(value).is_ok_and(|value| value < names.len())
}

pub(super) fn key(key: &[u8]) -> Result<()> {
    if key.is_empty() { Err(Error::EMPTY_KEY) } else { Ok(()) }
}

pub(super) fn range(range: &RangeRequest) -> Result<()> {
    key(&range.key)?;
    if !is_one_of(range.sort_order, sort_order::NAMES) || !is_one_of(range.sort_target, sort_target::NAMES) {
        return Err(Error::INVALID_SORT);
    }
    Ok(())
}

pub(super) fn put(put: &PutRequest) -> Result<()> {
    key(&put.key)?;
    if put.ignore_value && !put.value.is_empty() {
        return Err(Error::VALUE_PROVIDED);
    } else if put.ignore_lease && put.lease != 0 {
        return Err(Error::LEASE_PROVIDED);
    }
    Ok(())
}

pub(super) fn txn(txn: &TxnRequest) -> Result<()> {
    operations(txn)?;
    writes_of(&txn.success)?;
    writes_of(&txn.failure).map(drop)
}

fn operations(txn: &TxnRequest) -> Result<()> {
    txn.compare.iter().try_for_each(comparison)?;
    for operation in txn.success.iter().chain(&txn.failure) {
        // etcd has this error for an empty operation.
        match operation.operation().ok_or(Error::KEY_NOT_FOUND)? {
            Operation::Range(request) => range(request)?,
            Operation::Put(request) => put(request)?,
            Operation::Delete(request) => key(&request.key)?,
            Operation::Txn(nested) => operations(nested)?,
        }
    }
    Ok(())
}

fn comparison(compare: &Compare) -> Result<()> {
    key(&compare.key)?;
    if !is_one_of(compare.result, compare_result::NAMES) || !is_one_of(compare.target, compare_target::NAMES) {
        return Err(Error::invalid("a comparison has an unknown result or target"));
    }
    Ok(())
}

/// The keys that some operations may put, and the ranges that they may delete.
#[derive(Default)]
struct Writes {
    puts: BTreeSet<Bytes>,
    deletes: Vec<(Bytes, Bytes)>,
}

/// Refuses a branch that may put a key twice, or put one that it deletes. This has the gaps of etcd's check, so that no
/// request fails that works there: it misses a deletion without an end, and one in a later nested transaction than the
/// put. Such a key changes twice in one revision.
fn writes_of(branch: &[RequestOp]) -> Result<Writes> {
    let operations = || branch.iter().filter_map(RequestOp::operation);
    let mut all = Writes::default();
    for operation in operations() {
        if let Operation::Delete(delete) = operation {
            let is_single = delete.range_end.is_empty();
            let end = if is_single {
                successor(&delete.key)
            } else {
                delete.range_end.clone()
            };
            all.deletes.push((delete.key.clone(), end));
        }
    }
    for operation in operations() {
        if let Operation::Txn(nested) = operation {
            // Only one of the two branches runs, so both may put the same key.
            let mut either = writes_of(&nested.success)?;
            let other = writes_of(&nested.failure)?;
            either.puts.extend(other.puts);
            all.add_puts(either.puts)?;
            all.deletes.extend(either.deletes.into_iter().chain(other.deletes));
        }
    }
    let mut puts = BTreeSet::new();
    for operation in operations() {
        if matches!(operation, Operation::Put(put) if !puts.insert(put.key.clone())) {
            return Err(Error::DUPLICATE_KEY);
        }
    }
    all.add_puts(puts)?;
    Ok(all)
}

impl Writes {
    fn add_puts(&mut self, puts: BTreeSet<Bytes>) -> Result<()> {
        let is_put = |(start, end): &(Bytes, Bytes)| {
            let mut from_start = puts.range::<Bytes, _>((Bound::Included(start), Bound::Unbounded));
            from_start.next().is_some_and(|key| key < end)
        };
        if !puts.is_empty() && (self.deletes.iter().any(is_put) || !self.puts.is_disjoint(&puts)) {
            return Err(Error::DUPLICATE_KEY);
        }
        self.puts.extend(puts);
        Ok(())
    }
}
