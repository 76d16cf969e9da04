//! The commands that pop elements from a list or sorted set, and their blocking forms.
//!
//! A blocking form that finds nothing waits for its keys, and is run again when one of them gets elements.
//! [`crate::blocking`] says what wakes it.

use bytes::Bytes;
use torc_txn::Kind::{self, List, SortedSet};

use crate::blocking;
use crate::collection::Collection;
use crate::commands::arguments::End::{self, High, Low};
use crate::commands::arguments::{NO_KEYS, NOT_POSITIVE, at_least, wait_ms};
use crate::commands::collections::sorted_ranges::with_scores;
use crate::execution::flags::{FAST, GROWS, WRITE};
use crate::execution::spec::{NONE, ONE, Spec, TWO, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// The positions of a command's keys, as first, last and step: all arguments but the last, which is the timeout.
const BUT_LAST: (i8, i8, i8) = (1, -2, 1);

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("lpop", -2, WRITE | FAST, ONE, "list", pop, "Takes elements from the left", Low),
    spec!("rpop", -2, WRITE | FAST, ONE, "list", pop, "Takes elements from the right", High),
    spec!("lmpop", -4, WRITE, NONE, "list", mpop, "Takes elements from the first list that has any", List),
    spec!("lmove", 5, WRITE | GROWS, TWO, "list", lmove, "Moves an element from an end to an end"),
    spec!("rpoplpush", 3, WRITE | GROWS, TWO, "list", lmove, "LMOVE from the right to the left"),
    spec!("zpopmin", -2, WRITE | FAST, ONE, "sorted-set", zpop, "Takes the lowest members", Low),
    spec!("zpopmax", -2, WRITE | FAST, ONE, "sorted-set", zpop, "Takes the highest members", High),
    spec!("zmpop", -4, WRITE, NONE, "sorted-set", mpop, "Takes members from the first set that has any", SortedSet),
    spec!("blpop", -3, WRITE, BUT_LAST, "list", bpop, "LPOP that waits", List, Low).blocking(by_last),
    spec!("brpop", -3, WRITE, BUT_LAST, "list", bpop, "RPOP that waits", List, High).blocking(by_last),
    spec!("blmpop", -5, WRITE, NONE, "list", bmpop, "LMPOP that waits", List).blocking(by_first),
    spec!("blmove", 6, WRITE | GROWS, TWO, "list", blmove, "LMOVE that waits").blocking(by_last),
    spec!("brpoplpush", 4, WRITE | GROWS, TWO, "list", blmove, "RPOPLPUSH that waits").blocking(by_last),
    spec!("bzpopmin", -3, WRITE | FAST, BUT_LAST, "sorted-set", bpop, "ZPOPMIN that waits", SortedSet, Low)
        .blocking(by_last),
    spec!("bzpopmax", -3, WRITE | FAST, BUT_LAST, "sorted-set", bpop, "ZPOPMAX that waits", SortedSet, High)
        .blocking(by_last),
    spec!("bzmpop", -5, WRITE, NONE, "sorted-set", bmpop, "ZMPOP that waits", SortedSet).blocking(by_first),
];

/// Elements with their scores. Those of a list have the score 0.
type Taken = Vec<(Bytes, f64)>;

/// What a command wants to take.
struct Pop<'a> {
    keys: &'a [Bytes],
    kind: Kind,
    end: End,
    count: u64,
}

async fn pop(tx: &Tx, words: &[Bytes], end: End) -> Result<Reply> {
    if words.len() > 3 {
        return Err(Error::arity(&words[0].shown().to_lowercase()));
    }
    Ok(
        match (Pop::of_one_key(words, List, end)?.take(tx).await?, words.get(2)) {
            (None, None) => Reply::Nil,
            (None, Some(_)) => Reply::NilArray,
            (Some((_, mut taken)), None) => Reply::optional(taken.pop().map(|(value, _)| value)),
            (Some((_, taken)), Some(_)) => with_scores(taken, false),
        },
    )
}

async fn zpop(tx: &Tx, words: &[Bytes], end: End) -> Result<Reply> {
    if words.len() > 3 {
        return Err(Error::SYNTAX);
    }
    let (_, taken) = Pop::of_one_key(words, SortedSet, end)?
        .take(tx)
        .await?
        .unwrap_or_default();
    Ok(match words.get(2) {
        Some(_) => with_scores(taken, true),
        None => Reply::Array(taken.into_iter().flat_map(pair).collect()),
    })
}

async fn bpop(tx: &Tx, words: &[Bytes], kind: Kind, end: End) -> Result<Reply> {
    let last = words.len() - 1;
    timeout(&words[last])?;
    let keys = &words[1..last];
    blocking::check_key_count(keys)?;
    let Some((key, taken)) = (Pop {
        keys,
        kind,
        end,
        count: 1,
    })
    .take(tx)
    .await?
    else {
        return blocking::wait(tx, kind, keys).await;
    };
    let element = taken.into_iter().flat_map(pair).take(if kind == List { 1 } else { 2 });
    Ok(Reply::Array([Reply::Bulk(key)].into_iter().chain(element).collect()))
}

async fn mpop(tx: &Tx, words: &[Bytes], kind: Kind) -> Result<Reply> {
    let Some((key, taken)) = Pop::of_many_keys(&words[1..], kind)?.take(tx).await? else {
        return Ok(Reply::NilArray);
    };
    let elements = if kind == List {
        with_scores(taken, false)
    } else {
        Reply::Array(taken.into_iter().map(|one| Reply::Array(pair(one).into())).collect())
    };
    Ok(Reply::Array(vec![Reply::Bulk(key), elements]))
}

async fn bmpop(tx: &Tx, words: &[Bytes], kind: Kind) -> Result<Reply> {
    let keys = Pop::of_many_keys(&words[2..], kind)?.keys;
    timeout(&words[1])?;
    blocking::check_key_count(keys)?;
    match mpop(tx, &words[1..], kind).await? {
        Reply::NilArray => blocking::wait(tx, kind, keys).await,
        reply => Ok(reply),
    }
}

async fn lmove(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (from, to) = ends_of_move(words)?;
    let mut list = Collection::open(tx, &words[1], List).await?;
    let Some(rank) = from.walk(0..list.len()).next() else {
        return Ok(Reply::Nil);
    };
    let value = list.value_at(rank).await?;
    list.remove_at(rank).await?;
    // A list that is rotated must not be saved while it is empty: it would lose its ttl.
    if words[1] != words[2] {
        list.save().await?;
        list = Collection::open(tx, &words[2], List).await?;
    }
    list.insert_at(to.of(list.len()), &value).await?;
    list.save().await?;
    Ok(Reply::Bulk(value))
}

async fn blmove(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    ends_of_move(words)?;
    timeout(&words[words.len() - 1])?;
    match lmove(tx, words).await? {
        Reply::Nil if tx.can_wait() => blocking::wait(tx, List, &words[1..2]).await,
        reply => Ok(reply),
    }
}

impl<'a> Pop<'a> {
    /// Reads `NAME key [count]`.
    fn of_one_key(words: &'a [Bytes], kind: Kind, end: End) -> Result<Self> {
        let count = words.get(2).map_or(Ok(1), |count| at_least(0, count, NOT_POSITIVE))?;
        let keys = &words[1..2];
        Ok(Pop { keys, kind, end, count })
    }

    /// Reads `numkeys key... end [COUNT count]`.
    fn of_many_keys(words: &'a [Bytes], kind: Kind) -> Result<Self> {
        let keys = at_least(1, &words[0], NO_KEYS)? as usize;
        let Some((keys, [end, options @ ..])) = words[1..].split_at_checked(keys) else {
            return Err(Error::SYNTAX);
        };
        let end = end_of(end, kind)?;
        let mut count = None;
        for option in options.chunks(2) {
            match option {
                [name, word] if name.is("count") && count.is_none() => {
                    count = Some(at_least(1, word, Error::fixed("ERR count should be greater than 0"))?);
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        let count = count.unwrap_or(1);
        Ok(Pop { keys, kind, end, count })
    }

    /// Takes elements from the first key that exists.
    async fn take(&self, tx: &Tx) -> Result<Option<(Bytes, Taken)>> {
        for key in self.keys {
            let mut collection = Collection::open(tx, key, self.kind).await?;
            if !collection.exists() {
                continue;
            }
            let ranks = self.end.part(0..collection.len(), 0, self.count);
            let mut taken = Vec::new();
            for rank in self.end.walk(ranks.clone()) {
                taken.push(if self.kind == List {
                    (collection.value_at(rank).await?, 0.0)
                } else {
                    collection.scored_at(rank).await?
                });
            }
            collection.remove_range(ranks).await?;
            collection.save().await?;
            return Ok(Some((key.clone(), taken)));
        }
        Ok(None)
    }
}

fn pair((member, score): (Bytes, f64)) -> [Reply; 2] {
    [Reply::Bulk(member), Reply::Double(score)]
}

fn end_of(word: &[u8], kind: Kind) -> Result<End> {
    let (low, high) = if kind == List {
        ("left", "right")
    } else {
        ("min", "max")
    };
    word.is(low)
        .then_some(Low)
        .or(word.is(high).then_some(High))
        .ok_or(Error::SYNTAX)
}

/// The ends that LMOVE takes from and adds to. RPOPLPUSH names none: it moves from right to left.
fn ends_of_move(words: &[Bytes]) -> Result<(End, End)> {
    match &words[3..] {
        [from, to, ..] => Ok((end_of(from, List)?, end_of(to, List)?)),
        _ => Ok((High, Low)),
    }
}

/// Parses a timeout in seconds, and returns milliseconds.
fn timeout(seconds: &[u8]) -> Result<u64> {
    let seconds = number::float(seconds).ok_or(Error::fixed("ERR timeout is not a float or out of range"))?;
    wait_ms((seconds * 1000.0).ceil() as i64)
}

/// The timeout of a blocking command that has it as its first argument.
fn by_first(words: &[Bytes]) -> Option<u64> {
    timeout(&words[1]).ok()
}

/// The timeout of a blocking command that has it as its last argument.
fn by_last(words: &[Bytes]) -> Option<u64> {
    timeout(words.last()?).ok()
}
