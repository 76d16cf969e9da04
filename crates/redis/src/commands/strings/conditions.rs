//! Conditions on the value of a string, as Valkey and Redis 8 have them for SET and for deleting.

use bytes::Bytes;
use torc_txn::{Head, Kind};
use twox_hash::XxHash3_64;

use crate::commands::strings::values;
use crate::execution::flags::{FAST, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::Comparison;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("delex", -2, WRITE | FAST, ONE, "string", delex, "Deletes a key under a condition: IFEQ IFNE IFDEQ IFDNE"),
    spec!("delifeq", 3, WRITE | FAST, ONE, "string", delifeq, "Deletes a string if it has this value"),
    spec!("digest", 2, READ | FAST, ONE, "string", digest, "A hash of a string, for IFDEQ and IFDNE"),
];

const DIGEST_BYTES: usize = 16;

/// Compares a key's string with the operand. A missing key is unequal to every operand.
pub(crate) async fn holds(tx: &Tx, comparison: Comparison, operand: &Bytes, head: Option<&Head>) -> Result<bool> {
    let is_equal = match head {
        None => false,
        Some(head) if head.kind != Kind::String => return Err(Error::WRONG_TYPE),
        Some(head) if !comparison.is_of_digest => {
            head.value_bytes() == operand.len() && tx.string(head.clone()).await? == *operand
        }
        Some(_) if operand.len() != DIGEST_BYTES => {
            return Err(Error::fixed("ERR must be exactly 16 hexadecimal characters"));
        }
        Some(head) => operand.is(&digest_of(&tx.string(head.clone()).await?)),
    };
    Ok(is_equal == comparison.must_equal)
}

fn digest_of(value: &[u8]) -> String {
    format!("{:0DIGEST_BYTES$x}", XxHash3_64::oneshot(value))
}

async fn digest(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let value = values::read(tx, &words[1]).await?;
    Ok(value.map_or(Reply::Nil, |value| Reply::bulk(digest_of(&value))))
}

async fn delex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let unknown = Error::fixed("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    let is_allowed = match &words[2..] {
        [] => true,
        [option, operand] => {
            holds(
                tx,
                Comparison::of_option(option).ok_or(unknown)?,
                operand,
                tx.head_of(&words[1], Kind::String)
                    .await
                    .map_err(|error| match error {
                        torc_txn::Error::WrongKind => {
                            Error::fixed("ERR Key should be of string type if conditions are specified")
                        }
                        error => error.into(),
                    })?
                    .as_ref(),
            )
            .await?
        }
        _ => return Err(Error::arity("delex")),
    };
    Ok(Reply::flag(is_allowed && tx.remove(&words[1]).await?))
}

async fn delifeq(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let is_equal = values::read(tx, &words[1])
        .await?
        .is_some_and(|value| value == words[2]);
    Ok(Reply::flag(is_equal && tx.remove(&words[1]).await?))
}
