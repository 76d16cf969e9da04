//! A request that takes one job.

use bytes::Bytes;
use prost::Message;
use torc_txn::Job;

use crate::client::checks;
use crate::job::{Access, Kind};
use crate::limits::REQUEST_BYTES_MAX;
use crate::protocol::error::{Code, Error, Result};
use crate::protocol::messages::kv::{DeleteRangeRequest, Operation, PutRequest, RequestOp, TxnRequest};
use crate::protocol::messages::load::LoadRequest;
use crate::protocol::methods::Method;
use crate::protocol::txn_size;

/// A job for the bucket. Its answer is a [`Reply`](crate::Reply).
#[derive(Clone, Debug)]
pub struct Call {
    pub job: Job,
    /// The client takes an answer that is stale, so any replica may give it.
    pub is_serializable: bool,
}

impl Call {
    /// Checks an encoded request. Ranges, watches and the methods about the cluster are not single jobs.
    pub fn of(method: Method, request: &Bytes) -> Result<Self> {
        let (kind, access, first_key) = match method {
            Method::Put => {
                let put = PutRequest::decode(request.clone())?;
                checks::put(&put)?;
                (Kind::Put, Access::Write, put.key)
            }
            Method::DeleteRange => {
                let delete = DeleteRangeRequest::decode(request.clone())?;
                checks::key(&delete.key)?;
                (Kind::DeleteRange, Access::Write, delete.key)
            }
            Method::Txn => return Self::of_txn(request),
            Method::Compact => (Kind::Compact, Access::Write, Bytes::new()),
            Method::LeaseGrant => (Kind::LeaseGrant, Access::Write, Bytes::new()),
            Method::LeaseRevoke => (Kind::LeaseRevoke, Access::Write, Bytes::new()),
            Method::LeaseKeepAlive => (Kind::LeaseKeepAlive, Access::Write, Bytes::new()),
            Method::LeaseTimeToLive => (Kind::LeaseTimeToLive, Access::Read, Bytes::new()),
            Method::LeaseLeases => (Kind::LeaseLeases, Access::Read, Bytes::new()),
            other => return Err(Error::new(Code::Internal, format!("{} is no single job", other.name()))),
        };
        Ok(Self {
            job: kind.job(access, &first_key, request),
            is_serializable: false,
        })
    }

    /// Checks a [`LoadRequest`] in JSON.
    pub fn of_load(text: &[u8]) -> Result<Self> {
        let request = LoadRequest::of_json(text)?.encode_to_vec();
        if request.len() > REQUEST_BYTES_MAX {
            return Err(Error::invalid(format!("a part may have {REQUEST_BYTES_MAX} bytes")));
        }
        Ok(Self {
            job: Kind::Load.job(Access::Write, &[], &request),
            is_serializable: false,
        })
    }

    fn of_txn(request: &Bytes) -> Result<Self> {
        txn_size::check(request)?;
        let txn = TxnRequest::decode(request.clone())?;
        checks::txn(&txn)?;
        let access = if writes(&txn) { Access::Write } else { Access::Read };
        let first_key = txn.compare.first().map_or(&[][..], |compare| &compare.key);
        let is_serializable = |operation| matches!(operation, Operation::Range(range) if range.serializable);
        Ok(Self {
            job: Kind::Txn.job(access, first_key, request),
            // A `Txn` without operations is read for its comparisons, which must not be stale.
            is_serializable: operations(&txn).next().is_some() && operations(&txn).all(is_serializable),
        })
    }
}

fn operations(txn: &TxnRequest) -> impl Iterator<Item = Operation<'_>> {
    (txn.success.iter().chain(&txn.failure)).filter_map(RequestOp::operation)
}

fn writes(txn: &TxnRequest) -> bool {
    operations(txn).any(|operation| match operation {
        Operation::Range(_) => false,
        Operation::Put(_) | Operation::Delete(_) => true,
        Operation::Txn(nested) => writes(nested),
    })
}
