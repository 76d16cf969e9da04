//! A `Range` or a `RangeStream`: several short jobs, all at the revision that the first one has found.
//!
//! gRPC needs the length of a response first. So the rest of a long `Range` is *measured* by its key records, which
//! have the lengths of the values. It is then read again, and sent in parts.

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
    /// The rest is measured once `held_bytes` is above this.
    long_bytes: usize,
    /// While the rest is measured: what is left of it, and its bytes so far.
    measuring: Option<(Scan, u64)>,
    measured_bytes: Option<u64>,
    /// A serializable range has failed where it is best read: at the leader, or at any replica.
    has_switched: bool,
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
            long_bytes: usize::MAX,
            measuring: None,
            measured_bytes: None,
            has_switched: false,
            request,
        })
    }

    /// Measures the response once it is longer than this, unless it needs sorting or filtering.
    pub fn measure_above(&mut self, bytes: usize) {
        if self.request.is_in_key_order() && !self.request.has_filters() {
            self.long_bytes = bytes;
        }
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
        let scan = self.measuring.as_ref().map_or(&self.scan, |(scan, _)| scan);
        let request = &scan.request;
        let first_key = if request.range_end.is_empty() {
            &request.key[..]
        } else {
            &[]
        };
        let job = Kind::Scan.job(Access::Read, first_key, &scan.encode_to_vec());
        Call {
            job: job.counting(self.revision.is_none().into()),
            is_serializable: self.is_at_any_replica(),
        }
    }

    fn is_at_any_replica(&self) -> bool {
        // Only the leader remembers how many keys follow a page.
        let is_later_page = self.request.limit > 0 && self.request.revision > 0;
        self.request.serializable && is_later_page == self.has_switched
    }

    /// True if a serializable range has lacked a leader, or has met a replica that is behind its first job's.
    fn may_switch(&self, error: &Error) -> bool {
        let is_misplaced = match self.is_at_any_replica() {
            true => *error == Error::FUTURE_REVISION && self.scan.is_continued,
            false => *error == Error::NO_LEADER,
        };
        self.request.serializable && is_misplaced && !self.has_switched
    }

    pub fn on_reply(&mut self, reply: Result<Reply>) -> Result<RangingStep> {
        let reply = match reply {
            Err(error) if error == Error::COMPACTED && self.restarts_left > 0 => {
                self.restarts_left -= 1;
                self.scan = self.request.scan();
                self.revision = None;
                self.measuring = None;
                self.take_kvs();
                return Ok(RangingStep::Continue);
            }
            Err(error) if self.may_switch(&error) => {
                self.has_switched = true;
                return Ok(RangingStep::Continue);
            }
            reply => reply?,
        };
        let scanned: Scanned = reply.decode()?;
        let revision = *self.revision.get_or_insert(reply.revision);
        if let Some((_, bytes)) = self.measuring.take() {
            self.on_measured(scanned, bytes);
            return Ok(RangingStep::Continue);
        }
        let Scanned {
            mut kvs, rest, count, ..
        } = scanned;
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
        if self.held_bytes > self.long_bytes && self.scan.wanted > 0 {
            let is_measuring = true;
            self.measuring = Some((
                Scan {
                    is_measuring,
                    ..self.scan.clone()
                },
                0,
            ));
        }
        Ok(RangingStep::Continue)
    }

    fn on_measured(&mut self, scanned: Scanned, earlier_bytes: u64) {
        let bytes = scanned.measured_bytes().saturating_add(earlier_bytes);
        if let Some(rest) = scanned.rest {
            self.measuring = Some((rest, bytes));
            return;
        }
        self.long_bytes = usize::MAX;
        self.restarts_left = 0;
        self.scan.total = Some(scanned.count);
        let without_rest = self.request.response(self.kvs.clone(), scanned.count);
        self.measured_bytes = Some(bytes.saturating_add(without_rest.encoded_len() as u64));
    }

    /// The revision of the response and its bytes beside the header, once it is measured. The driver may then
    /// [take](Self::take_part) the parts as they come.
    pub fn measured(&self) -> Option<(i64, u64)> {
        self.revision.zip(self.measured_bytes)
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
