//! A `Range` or a `RangeStream`: several short jobs, all at the revision that the first one has found.

use bytes::Bytes;
use prost::Message;
use torc_txn::limits::ITEM_BYTES;

use crate::client::call::Call;
use crate::client::checks;
use crate::job::{Access, Kind, Reply, Scan, Scanned};
use crate::protocol::error::{Code, Error, Result};
use crate::protocol::messages::kv::{KeyValue, RangeRequest, RangeResponse, sort_order};

/// A range that names no revision starts again if compaction overtakes it, at most so often.
const RESTARTS_MAX: u32 = 3;

#[derive(Debug)]
pub struct Ranging {
    request: RangeRequest,
    scan: Scan,
    /// The bucket's revision at the first job, which the response names.
    revision: Option<i64>,
    kvs: Vec<KeyValue>,
    /// About how much memory `kvs` holds.
    held_bytes: usize,
    restarts_left: u32,
}

#[derive(Debug, PartialEq)]
pub enum RangingStep {
    /// The driver sends the next [call](Ranging::call).
    Continue,
    /// The response lacks its header, whose revision this is.
    Done { revision: i64, response: RangeResponse },
}

impl Ranging {
    pub fn new(request: &Bytes) -> Result<Self> {
        let request = RangeRequest::decode(request.clone())?;
        checks::range(&request)?;
        Ok(Self {
            scan: request.scan(),
            revision: None,
            kvs: Vec::new(),
            held_bytes: 0,
            restarts_left: if request.revision <= 0 { RESTARTS_MAX } else { 0 },
            request,
        })
    }

    /// A range whose keys are [taken](Self::take_part) as they come. etcd streams only what needs no sorting.
    pub fn streamed(request: &Bytes) -> Result<Self> {
        let ranging = Self::new(request)?;
        let request = &ranging.request;
        let refused = |what| Error::new(Code::Unimplemented, format!("RangeStream does not support {what}"));
        if request.sort_order != sort_order::NONE && !request.is_in_key_order() {
            return Err(refused("custom sort orders"));
        } else if request.has_filters() {
            return Err(refused("revision filters"));
        }
        Ok(ranging)
    }

    pub fn call(&self) -> Call {
        let request = &self.scan.request;
        let first_key = if request.range_end.is_empty() {
            &request.key[..]
        } else {
            &[]
        };
        // A later job might reach a replica that does not have the revision yet. A later page needs the leader's count.
        let needs_leader = self.scan.is_continued || (request.limit > 0 && request.revision > 0);
        Call {
            job: Kind::Scan.job(Access::Read, first_key, &self.scan.encode_to_vec()),
            is_serializable: request.serializable && !needs_leader,
        }
    }

    pub fn on_reply(&mut self, reply: Result<Reply>) -> Result<RangingStep> {
        let reply = match reply {
            Err(error) if error == Error::COMPACTED && self.restarts_left > 0 => {
                self.restarts_left -= 1;
                self.scan = self.request.scan();
                self.revision = None;
                self.take_kvs();
                return Ok(RangingStep::Continue);
            }
            reply => reply?,
        };
        let Scanned { mut kvs, rest, count } = reply.decode()?;
        let revision = *self.revision.get_or_insert(reply.revision);
        self.held_bytes += memory_of(&kvs);
        self.kvs.append(&mut kvs);
        let Some(rest) = rest else {
            let kvs = self.take_kvs();
            let response = self.request.response(kvs, count);
            return Ok(RangingStep::Done { revision, response });
        };
        self.scan = rest;
        if self.request.is_worth_narrowing(self.kvs.len()) {
            self.request.narrow(&mut self.kvs);
            // The keys that stay would keep the whole replies in memory, whose bytes they share.
            for kv in &mut self.kvs {
                [kv.key, kv.value] = [&kv.key, &kv.value].map(|bytes| Bytes::copy_from_slice(bytes));
            }
            self.held_bytes = memory_of(&self.kvs);
        }
        Ok(RangingStep::Continue)
    }

    /// Takes the keys that have come so far, if they are sure to begin the response. Its last keys are not taken:
    /// Kubernetes stops reading once its page is full, and needs the header and the count by then.
    pub fn take_part(&mut self) -> Option<RangeResponse> {
        if self.kvs.is_empty() || self.scan.wanted == 0 || !self.request.is_in_key_order() {
            return None;
        }
        self.restarts_left = 0;
        Some(RangeResponse {
            kvs: self.take_kvs(),
            ..RangeResponse::default()
        })
    }

    pub fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    fn take_kvs(&mut self) -> Vec<KeyValue> {
        self.held_bytes = 0;
        std::mem::take(&mut self.kvs)
    }
}

fn memory_of(kvs: &[KeyValue]) -> usize {
    (kvs.iter().map(|kv| kv.key.len() + kv.value.len() + 3 * ITEM_BYTES)).sum()
}
