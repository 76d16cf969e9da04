//! Strings as HTTP sees them: with a revision and a content type, written under conditions, and listed by pages.
//!
//! A write begins with `key if_match if_none_match request_id`; an empty word stands for one that is not given. It
//! answers whether it was done, and the key's revision (0 if there is no key).

use bytes::Bytes;
use twox_hash::XxHash3_64;

use crate::answers::Answer;
use crate::commands::strings;
use crate::error::{Error, Result};
use crate::flags::{GROWS, NO_SCRIPT, READ, WRITE};
use crate::head::Kind;
use crate::limits::{KEY_BYTES_MAX, PAGE_RECORDS_MAX, PIPELINE_BYTES};
use crate::names;
use crate::reply::{Replies, Reply};
use crate::table::{NONE, ONE, Spec, spec};
use crate::tx::{Tx, Walk};
use crate::word::Word;

/// The longest content type and request id.
pub const LABEL_BYTES_MAX: usize = 256;
/// The longest condition. The head of an HTTP request is shorter.
const CONDITION_BYTES_MAX: usize = 64 << 10;

#[rustfmt::skip]
pub const SPECS: &[Spec] = &[
    spec!("torc.kvdel", 5, WRITE | NO_SCRIPT, ONE, "torc", write, "Serves DELETE /v1/kv"),
    spec!("torc.kvget", 2, READ | NO_SCRIPT, ONE, "torc", read, "Serves GET /v1/kv"),
    spec!("torc.kvkeys", -2, READ | NO_SCRIPT, NONE, "torc", keys, "Serves GET /v1/keys"),
    spec!("torc.kvput", 8, WRITE | GROWS | NO_SCRIPT, ONE, "torc", write, "Serves PUT /v1/kv"),
];

/// Whether a condition names a key's revision. A condition is `*`, or revisions between commas.
pub fn names_revision(condition: &[u8], revision: u64) -> bool {
    let is_it = |tag: &[u8]| crate::number::integer(tag).is_some_and(|tag| tag.try_into() == Ok(revision));
    condition == b"*" || condition.split(|&byte| byte == b',').any(is_it)
}

/// Answers revision, expiry by the calendar (0: none), content type and value.
async fn read(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    Ok(tx.head_of(&words[1], Kind::String).await?.map_or(Reply::Nil, |head| {
        Reply::Array(vec![
            Reply::unsigned(head.revision),
            Reply::unsigned(head.expiry.map_or(0, |expiry| expiry.wall_ms)),
            Reply::Bulk(head.content_type),
            Reply::Bulk(head.body),
        ])
    }))
}

/// A failed condition is remembered under the request id too: a late first attempt must not pass after its repeat failed.
async fn write(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let limits = [
        KEY_BYTES_MAX,
        CONDITION_BYTES_MAX,
        CONDITION_BYTES_MAX,
        LABEL_BYTES_MAX,
        LABEL_BYTES_MAX,
    ];
    if words[1..].iter().zip(limits).any(|(word, limit)| word.len() > limit) {
        return Err(Error::SYNTAX);
    }
    if words[4].is_empty() {
        return write_once(tx, words).await;
    }
    let (name, number) = (
        names::request(fingerprint([&words[1], &words[4]]), &words[1]),
        fingerprint(&words[1..]),
    );
    if let Some(record) = tx.get(&name).await {
        let first = Answer::decode(&record).ok_or(Error::DAMAGED)?;
        if first.number != number {
            return Err(Error::fixed(
                "REUSED the request id was used for another write of this key",
            ));
        }
        return first
            .replies
            .decode()
            .and_then(|mut replies| replies.pop())
            .ok_or(Error::DAMAGED);
    }
    let reply = write_once(tx, words).await?;
    let answer = Answer {
        number,
        time_ms: tx.moment().time_ms,
        is_timed_out: false,
        replies: Replies::of(std::slice::from_ref(&reply)),
    };
    tx.put(name, answer.encode());
    Ok(reply)
}

async fn write_once(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (key, if_match, if_none_match) = (&words[1], &words[2], &words[3]);
    let answer = |is_done, revision| Reply::Array(vec![Reply::flag(is_done), Reply::unsigned(revision)]);
    let old = tx.head(key).await?;
    let is_named = |condition| old.as_ref().is_some_and(|old| names_revision(condition, old.revision));
    if is_named(if_none_match) || !(if_match.is_empty() || is_named(if_match)) {
        return Ok(answer(false, old.map_or(0, |old| old.revision)));
    }
    if let [content_type, ttl_ms, value] = &words[5..] {
        let mut head = strings::fresh(tx, value.clone())?;
        head.content_type = content_type.clone();
        if let ttl_ms @ 1.. = ttl_ms.integer()? {
            head.expiry = Some(tx.expiry_in(ttl_ms as u64));
        }
        tx.replace_head(key, old.as_ref(), &head)?;
    } else {
        tx.remove(key).await?;
    }
    Ok(answer(true, tx.revision()))
}

fn fingerprint<'a>(words: impl IntoIterator<Item = &'a Bytes>) -> u64 {
    words
        .into_iter()
        .fold(0, |hash, word| XxHash3_64::oneshot_with_seed(hash, word))
}

/// `count [from]`: answers the key where the next page begins, and at most `count` keys.
async fn keys(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut heads = Heads::new(tx, &words[1], words.get(2))?;
    let mut found = Vec::new();
    while let Some((key, record)) = heads.next(tx).await? {
        heads.bytes += key.len();
        found.extend(tx.meet(&key, &record)?.map(|_| Reply::Bulk(key)));
    }
    Ok(Reply::Array(vec![Reply::optional(heads.rest), Reply::Array(found)]))
}

/// The keys of one page, with the records of their heads.
pub struct Heads {
    walk: Walk,
    left: u32,
    /// What the caller has gathered, and a share of what was read. The page ends when that is much.
    pub bytes: usize,
    /// The first key of the next page.
    pub rest: Option<Bytes>,
}

impl Heads {
    pub fn new(tx: &Tx, count: &[u8], from: Option<&Bytes>) -> Result<Self> {
        let (root, left) = (
            tx.state().root,
            count.integer()?.clamp(1, PAGE_RECORDS_MAX.into()) as u32,
        );
        let (first, end) = names::heads_from(root.generation(), 0);
        let start = match from {
            Some(key) if key.len() > KEY_BYTES_MAX => return Err(Error::SYNTAX),
            Some(key) => Bytes::copy_from_slice(&root.head_name(key)),
            None => first,
        };
        Ok(Self {
            walk: Walk::new(start, end, left + 1),
            left,
            bytes: 0,
            rest: None,
        })
    }

    pub async fn next(&mut self, tx: &Tx) -> Result<Option<(Bytes, Bytes)>> {
        let Some((name, record)) = self.walk.next(tx).await else {
            return Ok(None);
        };
        let key = Bytes::copy_from_slice(&names::split_head(&name).ok_or(Error::DAMAGED)?.1);
        if self.left == 0 || self.bytes >= PIPELINE_BYTES {
            self.rest = Some(key);
            return Ok(None);
        }
        self.left -= 1;
        self.bytes += record.len() / 16;
        Ok(Some((key, record)))
    }
}
