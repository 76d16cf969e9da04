//! Reads for the HTTP port, and so for the console and the command line. Each is one job at the present revision. A
//! page has no count, so it costs the same in a bucket of any size.

use bytes::Bytes;
use prost::Message;
use torc_txn::{Job, Replies};

use crate::job::{Access, Kind, Reply, Scan, Scanned};
use crate::protocol::error::Result;
use crate::protocol::keys::{NO_END, successor};
use crate::protocol::messages::kv::{KeyValue, RangeRequest};

#[derive(Clone, Debug, PartialEq)]
pub struct Page {
    pub kvs: Vec<KeyValue>,
    /// The key at which the next page begins. A page may be short, or empty, although more keys follow.
    pub next: Option<Bytes>,
    /// The bucket's revision.
    pub revision: i64,
}

impl Page {
    /// The job that reads one key with its value.
    pub fn job_for_key(key: &Bytes) -> Job {
        let request = RangeRequest {
            key: key.clone(),
            ..RangeRequest::default()
        };
        Kind::Scan.job(Access::Read, key, &request.scan().encode_to_vec())
    }

    /// The job that reads up to `limit` keys from `start` on, without their values.
    pub fn job_for_keys(start: &[u8], limit: u32) -> Job {
        let request = RangeRequest {
            key: Bytes::copy_from_slice(start),
            range_end: Bytes::from_static(NO_END),
            limit: limit.into(),
            keys_only: true,
            ..RangeRequest::default()
        };
        let scan = Scan {
            total: Some(0),
            ..request.scan()
        };
        Kind::Scan.job(Access::Read, &[], &scan.encode_to_vec())
    }

    /// The result of a job that has asked for up to `limit` keys.
    pub fn of(replies: &Replies, limit: u32) -> Result<Self> {
        let reply = Reply::of(replies)?;
        let Scanned { kvs, rest, .. } = reply.decode()?;
        let last_of_full_page = if kvs.len() >= limit as usize { kvs.last() } else { None };
        let next = (rest.map(|rest| rest.request.key)).or(last_of_full_page.map(|last| successor(&last.key)));
        let revision = reply.revision;
        Ok(Self { kvs, next, revision })
    }
}
