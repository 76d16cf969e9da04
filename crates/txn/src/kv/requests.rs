//! Idempotent writes: the result of a write with a request id. It is stored as an answer, whose number is a fingerprint
//! of the write.
//!
//! ```text
//! its replies:  '*' 2 | ':' (2 if it was done, else 0) | ':' revision * 2
//! ```

use bytes::Bytes;
use twox_hash::XxHash3_64;

use crate::kv::{Value, Write, Written};
use crate::model::answers::{Answer, AnswerKind};
use crate::model::codec::{Reader, put_number};
use crate::model::error::{Error, Result};
use crate::model::job::Replies;
use crate::model::names::{self, Name};
use crate::tx::Tx;

pub(crate) struct IdempotentWrite {
    name: Name,
    fingerprint: u64,
}

impl IdempotentWrite {
    /// `None` if the write has no request id.
    pub(crate) fn of(write: Write<'_>, value: Option<Value<'_>>) -> Option<Self> {
        let key = write.key;
        let id = write.request_id;
        if id.is_empty() {
            return None;
        }
        let terms = hash(0, &[key, write.if_match.0, write.if_none_match.0, id]);
        Some(Self {
            name: names::request(hash(0, &[key, id]), key),
            fingerprint: value.map_or(terms, |value| {
                hash(
                    terms,
                    &[value.content_type, value.ttl_ms.to_string().as_bytes(), value.data],
                )
            }),
        })
    }

    /// The result that an earlier attempt of this write has stored, if any.
    pub(crate) async fn first_result(&self, tx: &Tx) -> Result<Option<Written>> {
        let Some(record) = tx.get(&self.name).await else {
            return Ok(None);
        };
        let first = Answer::decode(&record).ok_or(Error::Damaged)?;
        if first.number != self.fingerprint {
            return Err(Error::RequestIdReused);
        }
        decode(&first.replies.0).map(Some).ok_or(Error::Damaged)
    }

    pub(crate) fn remember(self, tx: &Tx, written: Written) {
        let mut replies = vec![b'*', 2, b':', 2 * u8::from(written.is_done), b':'];
        put_number(&mut replies, written.revision << 1);
        let answer = Answer {
            number: self.fingerprint,
            time_ms: tx.context().time_ms,
            kind: AnswerKind::Done,
            replies: Replies(replies.into()),
        };
        tx.put(self.name, answer.encode());
    }
}

fn decode(replies: &Bytes) -> Option<Written> {
    let mut reader = Reader::new(replies);
    let [b'*', 2, b':', done @ (0 | 2), b':'] = reader.take(5)?[..] else {
        return None;
    };
    Some(Written {
        is_done: done == 2,
        revision: reader.number()? >> 1,
    })
}

fn hash(seed: u64, parts: &[&[u8]]) -> u64 {
    parts
        .iter()
        .fold(seed, |hash, part| XxHash3_64::oneshot_with_seed(hash, part))
}
