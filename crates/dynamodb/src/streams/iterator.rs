//! Shard iterators. Each holds all the state that is needed to continue reading, so any node can serve it. Its text is
//! `ARN|shard|revision|issued`.

use serde::{Deserialize, Serialize};

use crate::protocol::error::Result;
use crate::streams::messages;
use crate::streams::shards::Shard;
use crate::streams::stream::{Stream, StreamId};

/// How long an iterator is valid, in milliseconds.
pub(super) const VALID_MS: u64 = 15 * 60_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ShardIterator {
    pub stream: StreamId,
    pub shard: String,
    /// The records after this revision come next; with 0, the oldest that are left.
    pub after: u64,
    issued_ms: u64,
}

impl ShardIterator {
    pub(super) fn text(stream: &Stream, shard: Shard, after: u64, now_ms: u64) -> String {
        format!("{}|{}|{after}|{now_ms}", stream.arn(), shard.id(stream))
    }

    pub(super) fn of(text: &str) -> Result<Self> {
        let read = || {
            let [arn, shard, after, issued_ms] = Vec::from_iter(text.splitn(4, '|')).try_into().ok()?;
            Some(Self {
                stream: StreamId::of(arn).ok()?,
                shard: shard.into(),
                after: after.parse().ok()?,
                issued_ms: issued_ms.parse().ok()?,
            })
        };
        read().ok_or_else(messages::bad_iterator)
    }

    pub(super) fn check_age(&self, now_ms: u64) -> Result<()> {
        if now_ms.saturating_sub(self.issued_ms) > VALID_MS {
            return Err(messages::expired_iterator());
        }
        Ok(())
    }
}
