//! memcached's commands, as the leader runs them. A node sends each one as `TORC.MCREAD` or `TORC.MCWRITE` with its
//! line and its data, and passes the bytes of the answer on to its client.

pub(crate) mod delayed_flush;
mod item;
mod meta;
mod text;

use std::str::FromStr;

use bytes::Bytes;

use crate::execution::flags::{NO_SCRIPT, READ, WRITE};
use crate::execution::spec::{NONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("torc.mcread", 3, READ | NO_SCRIPT, NONE, "torc", run, "Serves the memcached port"),
    spec!("torc.mcwrite", 3, WRITE | NO_SCRIPT, NONE, "torc", run, "Serves the memcached port"),
];

/// memcached's limit for a key.
pub const KEY_BYTES_MAX: usize = 250;
/// With this flag `mg` claims no stale item, like `get`. The binary protocol needs that, since its clients can't be
/// told to recompute one. It has the form of a hint for proxies, which the leaders of all releases accept.
pub const PLAIN_GET: &str = "Lplain";

const UNKNOWN: Error = Error::fixed("ERROR");
const BAD_LINE: Error = Error::fixed("CLIENT_ERROR bad command line format");

/// The words of a line.
pub fn words_of(line: &[u8]) -> impl Iterator<Item = &[u8]> + Clone {
    line.split(|byte| *byte == b' ').filter(|word| !word.is_empty())
}

/// Parses a decimal number in a command line.
pub fn number<T: FromStr>(word: &[u8]) -> Option<T> {
    std::str::from_utf8(word).ok()?.parse().ok()
}

/// True if this line must be sent as `TORC.MCWRITE`.
pub fn writes(line: &[u8]) -> bool {
    let mut words = words_of(line);
    match words.next() {
        Some(b"mg") => words.skip(1).any(|flag| b"NRT".contains(&flag[0])),
        name => !matches!(name, Some(b"get" | b"gets" | b"me" | b"stats")),
    }
}

/// The keys of a line, unless they are in base 64.
pub(crate) fn keys_in(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut words = words_of(line);
    let (skipped, taken) = match words.next() {
        Some(b"get" | b"gets") => (0, usize::MAX),
        Some(b"gat" | b"gats") => (1, usize::MAX),
        Some(b"stats" | b"flush_all") => (0, 0),
        _ => (0, 1),
    };
    words.skip(skipped).take(taken)
}

/// What the client gets, and what the node counts for `stats`.
#[derive(Debug, Default)]
pub struct Answer {
    pub bytes: Vec<u8>,
    pub hits: u64,
    pub misses: u64,
    pub sets: u64,
    /// The client gets this error instead, although the command may have deleted an item.
    refusal: Option<Error>,
}

impl Answer {
    /// The bytes in a leader's reply, and its hits, misses and sets.
    pub fn read(reply: &Reply) -> Option<(&Bytes, [u64; 3])> {
        let Reply::Array(parts) = reply else { return None };
        let [
            Reply::Bulk(bytes),
            Reply::Integer(hits),
            Reply::Integer(misses),
            Reply::Integer(sets),
        ] = &parts[..]
        else {
            return None;
        };
        Some((bytes, [hits, misses, sets].map(|count| count.unsigned_abs())))
    }

    fn line(&mut self, parts: &[&[u8]]) {
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        self.bytes.extend_from_slice(b"\r\n");
    }
}

/// `TORC.MCREAD line data` or `TORC.MCWRITE line data`: answers the bytes for the client, and the counts for `stats`.
async fn run(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let line = &words[1];
    let data = &words[2];
    let mut answer = Answer::default();
    if writes(line) {
        if !words[0].eq_ignore_ascii_case(b"torc.mcwrite") {
            return Err(UNKNOWN);
        }
        delayed_flush::flush_if_due(tx).await?;
    }
    tx.hold(line.len() * size_of::<&[u8]>() / 2)?;
    match &Vec::from_iter(words_of(line))[..] {
        [name @ (b"mg" | b"ms" | b"md" | b"ma" | b"me"), rest @ ..] => {
            meta::run(tx, name[1], rest, data, &mut answer).await?
        }
        [name, rest @ ..] => text::run(tx, name, rest, data, &mut answer).await?,
        [] => return Err(UNKNOWN),
    }
    if let Some(error) = answer.refusal {
        return Ok(error.into());
    }
    let counts = [answer.hits, answer.misses, answer.sets].map(Reply::unsigned);
    Ok(Reply::Array(
        [Reply::bulk(answer.bytes)].into_iter().chain(counts).collect(),
    ))
}
