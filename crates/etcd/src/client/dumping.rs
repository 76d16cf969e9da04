//! Reads a whole bucket in parts, for a snapshot or an export.

use bytes::Bytes;
use prost::Message;
use torc_txn::Job;

use crate::job::{Access, Dumped, Kind, Reply};
use crate::protocol::error::{Code, Error, Result};
use crate::protocol::messages::load::LoadRequest;

/// A part of a bucket. All keys come before the first lease, and are as of the revision that the first part names.
#[derive(Debug)]
pub struct Dump {
    pub part: LoadRequest,
    /// The cursor of the next part; `None` after the last.
    pub next: Option<Bytes>,
}

impl Dump {
    /// The job that reads the part at a cursor. The first part's cursor is empty.
    pub fn job(cursor: &[u8]) -> Job {
        Kind::Dump.job(Access::Read, &[], cursor)
    }

    pub fn of(reply: Result<Reply>) -> Result<Self> {
        let reply = reply.map_err(|error| match error {
            _ if error == Error::COMPACTED => Error::new(
                Code::Unavailable,
                "the bucket was compacted beyond the revision of the snapshot while that was read; try again",
            ),
            other => other,
        });
        let Dumped { part, next } = reply?.decode()?;
        let next = (!part.is_last).then(|| next.encode_to_vec().into());
        Ok(Self { part, next })
    }
}
