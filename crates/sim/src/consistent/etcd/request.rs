//! The requests of the simulated etcd clients. Each value is the number of its call, so the history tells which have
//! run.

use bytes::Bytes;
use prost::Message;
use torc_etcd::protocol::keys::{KeyRange, end_of_prefix};
use torc_etcd::protocol::messages::kv::{
    CompactionRequest, Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, compare_target,
};
use torc_etcd::protocol::messages::lease::{LeaseGrantRequest, LeaseId};
use torc_etcd::protocol::methods::Method;

use crate::rng::Rng;

/// Some keys are prefixes of others, and one has the byte that separates a key from its revision.
const KEYS: [&str; 8] = ["a", "a\0", "a1", "a2", "b", "b1", "b2", "c"];

#[derive(Clone, Debug)]
pub(super) enum Request {
    /// Puts each key in one revision. With `if_modified_at`, only if the first has that `mod_revision`.
    Put {
        keys: Vec<Bytes>,
        lease: i64,
        if_modified_at: Option<i64>,
    },
    Delete(KeyRange),
    Range {
        keys: KeyRange,
        revision: i64,
        limit: i64,
    },
    Compact(i64),
    Grant {
        id: i64,
        ttl: i64,
    },
    Renew(i64),
    Revoke(i64),
}

pub(super) fn draw_key(rng: &mut Rng) -> Bytes {
    rng.pick(&KEYS).into()
}

pub(super) fn draw_range(rng: &mut Rng) -> KeyRange {
    let start = draw_key(rng);
    let end = match rng.below(4) {
        0 => Bytes::new(),
        1 => end_of_prefix(&start),
        2 => "b2\0".into(),
        _ => return KeyRange::all(),
    };
    let is_empty = !end.is_empty() && start >= end;
    KeyRange::new(&start, &if is_empty { Bytes::new() } else { end })
}

/// True for a call whose deletion takes a job for each key, or whose range is measured after its first job.
pub(super) fn is_in_steps(call: usize) -> bool {
    call % 2 == 1
}

pub(super) fn value_of(call: usize) -> Bytes {
    call.to_string().into()
}

pub(super) fn call_in(value: &[u8]) -> Option<usize> {
    str::from_utf8(value).ok()?.parse().ok()
}

impl Request {
    pub(super) fn encode(&self, call: usize) -> (Method, Bytes) {
        let (method, bytes) = match self.clone() {
            Self::Put {
                keys,
                lease,
                if_modified_at,
            } => {
                let mut puts = Vec::from_iter(keys.iter().map(|key| PutRequest {
                    key: key.clone(),
                    value: value_of(call),
                    lease,
                    ..PutRequest::default()
                }));
                match (puts.len(), if_modified_at) {
                    (1, None) => (Method::Put, puts.remove(0).encode_to_vec()),
                    _ => (Method::Txn, txn(puts, if_modified_at).encode_to_vec()),
                }
            }
            Self::Delete(KeyRange { start, end }) => {
                let request = DeleteRangeRequest {
                    key: start,
                    range_end: end,
                    prev_kv: !is_in_steps(call),
                };
                (Method::DeleteRange, request.encode_to_vec())
            }
            Self::Range { keys, revision, limit } => {
                let request = RangeRequest {
                    key: keys.start,
                    range_end: keys.end,
                    revision,
                    limit,
                    ..RangeRequest::default()
                };
                (Method::Range, request.encode_to_vec())
            }
            Self::Compact(revision) => {
                let physical = false;
                (
                    Method::Compact,
                    CompactionRequest { revision, physical }.encode_to_vec(),
                )
            }
            Self::Grant { id, ttl } => (Method::LeaseGrant, LeaseGrantRequest { ttl, id }.encode_to_vec()),
            Self::Renew(id) => (Method::LeaseKeepAlive, LeaseId { id }.encode_to_vec()),
            Self::Revoke(id) => (Method::LeaseRevoke, LeaseId { id }.encode_to_vec()),
        };
        (method, bytes.into())
    }
}

fn txn(puts: Vec<PutRequest>, if_modified_at: Option<i64>) -> TxnRequest {
    let compare = if_modified_at.map(|revision| Compare {
        target: compare_target::MOD,
        key: puts[0].key.clone(),
        mod_revision: Some(revision),
        ..Compare::default()
    });
    let operation = |put| RequestOp {
        request_put: Some(Box::new(put)),
        ..RequestOp::default()
    };
    TxnRequest {
        compare: Vec::from_iter(compare),
        success: puts.into_iter().map(operation).collect(),
        failure: Vec::new(),
    }
}
