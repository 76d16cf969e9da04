//! The services `Lock` and `Election`, as requests on keys. A *candidate* puts the key `NAME/LEASE`, and wins when no
//! key under `NAME/` was created before its own. etcd's Go client uses the same keys, so both can be mixed.

use bytes::Bytes;
use prost::Message;

use crate::client::call::Call;
use crate::job::Reply;
use crate::protocol::error::{Error, Result};
use crate::protocol::keys::end_of_prefix;
use crate::protocol::messages::election::{CampaignRequest, LeaderKey, ProclaimRequest};
use crate::protocol::messages::kv::{
    Compare, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
    compare_target, sort_order, sort_target,
};
use crate::protocol::messages::watch::WatchCreateRequest;
use crate::protocol::methods::Method;

/// The TTL of the lease that a candidate without one gets, as in etcd.
pub const LEASE_SECONDS: i64 = 60;

#[derive(Clone, Debug)]
pub struct Candidate {
    pub key: LeaderKey,
    /// The revision at which this call has put the key. Another call with the same lease puts it again.
    put_at: i64,
    /// The key was there before this call, and had won.
    had_won: bool,
}

#[derive(Debug, PartialEq)]
pub enum Standing {
    Won,
    /// Its key is gone, as its lease has ended.
    Expired,
    /// It must wait for an event of this watch, which sees the candidate before it go.
    Behind(WatchCreateRequest),
}

/// The range that finds the winner at a revision, or now for 0.
pub fn winner(name: &[u8], revision: i64) -> RangeRequest {
    let prefix = Bytes::from([name, b"/"].concat());
    RangeRequest {
        range_end: end_of_prefix(&prefix),
        key: prefix,
        revision,
        limit: 1,
        sort_target: sort_target::CREATE,
        sort_order: sort_order::ASCEND,
        ..RangeRequest::default()
    }
}

/// The call that changes a leader's value. It [succeeds](has_succeeded) only while the key is the same.
pub fn proclaim(request: &ProclaimRequest) -> Result<Call> {
    let leader = request.leader.as_ref().ok_or(Error::NO_LEADER_KEY)?;
    if leader.rev <= 0 {
        return Err(Error::NOT_ELECTED);
    }
    txn(
        Some(is_created_at(leader)),
        [put(&leader.key, &request.value, leader.lease)],
    )
}

pub fn resign(request: &ProclaimRequest) -> Result<Call> {
    let leader = request.leader.as_ref().ok_or(Error::NO_LEADER_KEY)?;
    txn(Some(is_created_at(leader)), [delete(&leader.key)])
}

pub fn unlock(key: &Bytes) -> Result<Call> {
    txn(None, [delete(key)])
}

pub fn has_succeeded(reply: &Reply) -> Result<bool> {
    Ok(reply.decode::<TxnResponse>()?.succeeded)
}

impl Candidate {
    /// The call that makes a candidate. One with the same lease keeps its place.
    pub fn enter(request: &CampaignRequest) -> Result<Call> {
        let own = put(&key_of(request), &request.value, request.lease);
        let first = RangeRequest {
            keys_only: true,
            ..winner(&request.name, 0)
        };
        txn(None, [own, range(first)])
    }

    /// Takes the reply to [`Self::enter`]. Returns the candidate, and whether it has won at once.
    pub fn entered(request: &CampaignRequest, reply: &Reply) -> Result<(Self, bool)> {
        let response: TxnResponse = reply.decode()?;
        let previous = (response.responses.first()).and_then(|it| it.response_put.as_ref()?.prev_kv.as_ref());
        let key = LeaderKey {
            name: request.name.clone(),
            key: key_of(request),
            rev: previous.map_or(reply.revision, |kv| kv.create_revision),
            lease: request.lease,
        };
        let has_won = found(&response, 1).is_some_and(|first| first.create_revision == key.rev);
        let candidate = Self {
            key,
            put_at: reply.revision,
            had_won: has_won && previous.is_some(),
        };
        Ok((candidate, has_won))
    }

    /// The call whose reply gives the candidate's [standing](Self::standing).
    pub fn check(&self) -> Result<Call> {
        let before = RangeRequest {
            keys_only: true,
            sort_order: sort_order::DESCEND,
            max_create_revision: self.key.rev - 1,
            ..winner(&self.key.name, 0)
        };
        txn(Some(is_created_at(&self.key)), [range(before)])
    }

    pub fn standing(reply: &Reply) -> Result<Standing> {
        let response: TxnResponse = reply.decode()?;
        Ok(match found(&response, 0) {
            _ if !response.succeeded => Standing::Expired,
            None => Standing::Won,
            Some(before) => Standing::Behind(WatchCreateRequest {
                key: before.key.clone(),
                start_revision: reply.revision + 1,
                ..WatchCreateRequest::default()
            }),
        })
    }

    /// The call that withdraws a candidate whose client has given up. It spares a key that the client holds from an
    /// earlier call, or has asked for again since, perhaps at another node.
    pub fn withdrawal(&self) -> Option<Call> {
        let is_unchanged = Compare {
            target: compare_target::MOD,
            key: self.key.key.clone(),
            mod_revision: Some(self.put_at),
            ..Compare::default()
        };
        let call = txn(Some(is_unchanged), [delete(&self.key.key)]);
        if self.had_won { None } else { call.ok() }
    }
}

/// The lease is written as Go writes a signed number in hexadecimal.
fn key_of(request: &CampaignRequest) -> Bytes {
    let sign = if request.lease < 0 { "-" } else { "" };
    let lease = format!("/{sign}{:x}", request.lease.unsigned_abs());
    [&request.name, lease.as_bytes()].concat().into()
}

/// The first key that the range at this index of a `Txn` has found.
fn found(response: &TxnResponse, index: usize) -> Option<&KeyValue> {
    response.responses.get(index)?.response_range.as_ref()?.kvs.first()
}

fn txn<const N: usize>(compare: Option<Compare>, success: [RequestOp; N]) -> Result<Call> {
    let request = TxnRequest {
        compare: Vec::from_iter(compare),
        success: success.into(),
        failure: Vec::new(),
    };
    Call::of(Method::Txn, &request.encode_to_vec().into())
}

fn is_created_at(leader: &LeaderKey) -> Compare {
    Compare {
        target: compare_target::CREATE,
        key: leader.key.clone(),
        create_revision: Some(leader.rev),
        ..Compare::default()
    }
}

fn put(key: &Bytes, value: &Bytes, lease: i64) -> RequestOp {
    let request = PutRequest {
        key: key.clone(),
        value: value.clone(),
        lease,
        prev_kv: true,
        ..PutRequest::default()
    };
    RequestOp {
        request_put: Some(request.into()),
        ..RequestOp::default()
    }
}

fn range(request: RangeRequest) -> RequestOp {
    RequestOp {
        request_range: Some(request.into()),
        ..RequestOp::default()
    }
}

fn delete(key: &Bytes) -> RequestOp {
    let request = DeleteRangeRequest {
        key: key.clone(),
        ..DeleteRangeRequest::default()
    };
    RequestOp {
        request_delete_range: Some(request.into()),
        ..RequestOp::default()
    }
}
