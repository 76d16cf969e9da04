//! `Txn`. All its comparisons, also those of nested transactions, see the keys as they were before it. They choose its
//! operations, which are checked together and then run in order.

use std::cmp::Ordering;

use crate::commands::writes::Existing;
use crate::commands::{range, writes};
use crate::protocol::error::{Error, Result};
use crate::protocol::keys::KeyRange;
use crate::protocol::messages::kv::{
    Compare, DeleteRangeResponse, KeyValue, Operation, PutResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest,
    TxnResponse, compare_result, compare_target,
};
use crate::storage::history::{Found, History, latest};
use crate::storage::versions::read_values;

pub(crate) async fn run(history: &mut History<'_>, txn: &TxnRequest) -> Result<TxnResponse> {
    let mut choices = Vec::new();
    choose(history, txn, &mut choices).await?;
    execute(history, txn, &mut choices.into_iter()).await
}

fn branch(txn: &TxnRequest, has_succeeded: bool) -> impl Iterator<Item = Operation<'_>> {
    let operations = if has_succeeded { &txn.success } else { &txn.failure };
    operations.iter().filter_map(RequestOp::operation)
}

/// Appends whether each transaction that will run has succeeded, in the order in which they begin. Checks the chosen
/// operations.
async fn choose(history: &History<'_>, txn: &TxnRequest, choices: &mut Vec<bool>) -> Result<()> {
    let mut has_succeeded = true;
    for compare in &txn.compare {
        has_succeeded = has_succeeded && holds(history, compare).await?;
    }
    choices.push(has_succeeded);
    for operation in branch(txn, has_succeeded) {
        match operation {
            Operation::Range(range) if range.revision != 0 => history.check_revision(range.revision)?,
            Operation::Range(_) => {}
            // Only a job whose answer is stored may write, since any other may run twice.
            Operation::Put(_) | Operation::Delete(_) if !history.tx.may_write() => {
                return Err(Error::from(torc_txn::Error::Malformed));
            }
            Operation::Put(_) | Operation::Delete(_) if let Err(closed) = history.tx.check_open() => {
                return Err(closed.into());
            }
            Operation::Put(put) => writes::check_put(history, put).await?,
            Operation::Delete(_) => {}
            Operation::Txn(nested) => Box::pin(choose(history, nested, choices)).await?,
        }
    }
    Ok(())
}

async fn execute(
    history: &mut History<'_>,
    txn: &TxnRequest,
    choices: &mut std::vec::IntoIter<bool>,
) -> Result<TxnResponse> {
    let succeeded = choices.next().expect("each transaction that runs was chosen");
    let mut responses = Vec::new();
    for operation in branch(txn, succeeded) {
        let mut response = ResponseOp::default();
        match operation {
            Operation::Range(request) => response.response_range = Some(range::whole(history, request).await?.into()),
            Operation::Put(request) => {
                let put = writes::put(history, request).await?;
                let header = ResponseHeader::at(history.state.revision);
                response.response_put = Some(PutResponse { header, ..put }.into());
            }
            Operation::Delete(request) => {
                let deleted = writes::delete_range(history, request).await?;
                let header = ResponseHeader::at(history.state.revision);
                response.response_delete_range = Some(DeleteRangeResponse { header, ..deleted }.into());
            }
            Operation::Txn(request) => {
                let nested = Box::pin(execute(history, request, choices)).await?;
                let header = Some(ResponseHeader::default());
                response.response_txn = Some(TxnResponse { header, ..nested }.into());
            }
        }
        responses.push(response);
    }
    Ok(TxnResponse {
        header: None,
        succeeded,
        responses,
    })
}

/// True if a comparison holds for every key of its range. If there is none, its numbers count as 0, and no comparison
/// of its value holds.
async fn holds(history: &History<'_>, compare: &Compare) -> Result<bool> {
    let is_of_value = compare.target == compare_target::VALUE;
    let mut keys = Existing::of(KeyRange::new(&compare.key, &compare.range_end), history);
    let mut is_empty = true;
    while let Some((key, record)) = keys.next(history).await? {
        is_empty = false;
        let mut found = latest(key, record);
        if is_of_value {
            read_values(history.tx, found.as_mut_slice()).await?;
        }
        if !found.map(Found::into_key_value).is_some_and(|kv| is_met(compare, &kv)) {
            return Ok(false);
        }
    }
    Ok(!is_empty || (!is_of_value && is_met(compare, &KeyValue::default())))
}

fn is_met(compare: &Compare, kv: &KeyValue) -> bool {
    let order = match compare.target {
        compare_target::VERSION => kv.version.cmp(&compare.version.unwrap_or(0)),
        compare_target::CREATE => kv.create_revision.cmp(&compare.create_revision.unwrap_or(0)),
        compare_target::MOD => kv.mod_revision.cmp(&compare.mod_revision.unwrap_or(0)),
        compare_target::LEASE => kv.lease.cmp(&compare.lease.unwrap_or(0)),
        _ => kv.value[..].cmp(compare.value.as_deref().unwrap_or_default()),
    };
    match compare.result {
        compare_result::EQUAL => order == Ordering::Equal,
        compare_result::GREATER => order == Ordering::Greater,
        compare_result::LESS => order == Ordering::Less,
        _ => order != Ordering::Equal,
    }
}
