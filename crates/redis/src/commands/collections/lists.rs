//! The commands of lists, except those that pop.

use bytes::Bytes;
use torc_txn::Kind::List;

use crate::collection::{Collection, Wanted};
use crate::commands::arguments::End::{self, High, Low};
use crate::commands::arguments::{at_least, ranks_of, unless_zero};
use crate::commands::collections::generic::length;
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::words::signed;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("lpush", -3, WRITE | GROWS | FAST, ONE, "list", push, "Adds elements on the left", Low),
    spec!("rpush", -3, WRITE | GROWS | FAST, ONE, "list", push, "Adds elements on the right", High),
    spec!("lpushx", -3, WRITE | GROWS | FAST, ONE, "list", pushx, "LPUSH, if the list exists", Low),
    spec!("rpushx", -3, WRITE | GROWS | FAST, ONE, "list", pushx, "RPUSH, if the list exists", High),
    spec!("linsert", 5, WRITE | GROWS, ONE, "list", linsert, "Adds an element beside another one"),
    spec!("lset", 4, WRITE | GROWS, ONE, "list", lset, "Replaces the element at an index"),
    spec!("lrem", 4, WRITE, ONE, "list", lrem, "Removes elements that have a value"),
    spec!("ltrim", 4, WRITE, ONE, "list", ltrim, "Keeps only the elements between two indexes"),
    spec!("llen", 2, READ | FAST, ONE, "list", length, "Counts the elements", List),
    spec!("lindex", 3, READ, ONE, "list", lindex, "Reads the element at an index"),
    spec!("lrange", 4, READ, ONE, "list", lrange, "Reads the elements between two indexes"),
    spec!("lpos", -3, READ, ONE, "list", lpos, "Finds the indexes of a value"),
];

const RANK_IS_ZERO: Error = Error::fixed(
    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from \
     the end of the list",
);

async fn push(tx: &Tx, words: &[Bytes], end: End) -> Result<Reply> {
    let mut list = Collection::open(tx, &words[1], List).await?;
    let reply = push_to(&mut list, words, end).await?;
    list.save().await.map(|_| reply)
}

pub(super) async fn push_to(list: &mut Collection<'_>, words: &[Bytes], end: End) -> Result<Reply> {
    for value in &words[2..] {
        list.insert_at(end.of(list.len()), value).await?;
    }
    Ok(Reply::unsigned(list.len()))
}

async fn pushx(tx: &Tx, words: &[Bytes], end: End) -> Result<Reply> {
    match tx.head(&words[1]).await? {
        Some(_) => push(tx, words, end).await,
        None => Ok(Reply::unsigned(0)),
    }
}

async fn linsert(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let offset = ["before", "after"].iter().position(|side| words[2].is(side));
    let offset = offset.ok_or(Error::SYNTAX)? as u64;
    let mut list = Collection::open(tx, &words[1], List).await?;
    if let Some(rank) = list
        .next_equal(&mut (0..list.len()), false, &Wanted::new(&words[3]))
        .await?
    {
        list.insert_at(rank + offset, &words[4]).await?;
        return list.save().await.map(Reply::unsigned);
    }
    Ok(Reply::Integer(if list.exists() { -1 } else { 0 }))
}

async fn lset(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut list = Collection::open(tx, &words[1], List).await?;
    if !list.exists() {
        return Err(Error::NO_SUCH_KEY);
    }
    let rank = rank_of(&list, &words[2])?.ok_or(Error::fixed("ERR index out of range"))?;
    list.replace_at(rank, &words[3]).await?;
    list.save().await.map(|_| Reply::OK)
}

async fn lrem(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let count = words[2].integer()?;
    let mut list = Collection::open(tx, &words[1], List).await?;
    let wanted = Wanted::new(&words[3]);
    let mut ranks = 0..list.len();
    let mut removed = 0;
    while removed < unless_zero(count.unsigned_abs())
        && let Some(rank) = list.next_equal(&mut ranks, count < 0, &wanted).await?
    {
        list.remove_at(rank).await?;
        removed += 1;
        if count >= 0 {
            ranks = rank..list.len();
        }
    }
    list.save().await?;
    Ok(Reply::unsigned(removed))
}

async fn ltrim(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let first = words[2].integer()?;
    let last = words[3].integer()?;
    let mut list = Collection::open(tx, &words[1], List).await?;
    list.keep_range(ranks_of(first, last, list.len())).await?;
    list.save().await.map(|_| Reply::OK)
}

async fn lindex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut list = Collection::open(tx, &words[1], List).await?;
    if list.exists()
        && let Some(rank) = rank_of(&list, &words[2])?
    {
        return list.value_at(rank).await.map(Reply::Bulk);
    }
    Ok(Reply::Nil)
}

async fn lrange(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let first = words[2].integer()?;
    let last = words[3].integer()?;
    let mut list = Collection::open(tx, &words[1], List).await?;
    let mut values = Vec::new();
    let ranks = ranks_of(first, last, list.len());
    list.values_at(ranks, |value| values.push(Reply::Bulk(value))).await?;
    Ok(Reply::Array(values))
}

async fn lpos(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut first_match = 1;
    let mut count = None;
    let mut compared_max = u64::MAX;
    let limit = |word, error| at_least(0, word, Error::fixed(error)).map(unless_zero);
    for option in words[3..].chunks(2) {
        match option {
            [name, word] if name.is("rank") && word.is("0") => return Err(RANK_IS_ZERO),
            [name, word] if name.is("rank") => first_match = signed(word)?,
            [name, word] if name.is("count") => count = Some(limit(word, "ERR COUNT can't be negative")?),
            [name, word] if name.is("maxlen") => compared_max = limit(word, "ERR MAXLEN can't be negative")?,
            _ => return Err(Error::SYNTAX),
        }
    }
    let mut list = Collection::open(tx, &words[1], List).await?;
    let end = End::by_sign(first_match);
    let mut matches = 0;
    let mut found = Vec::new();
    let wanted = Wanted::new(&words[2]);
    let mut ranks = end.part(0..list.len(), 0, compared_max);
    while let Some(rank) = list.next_equal(&mut ranks, end == High, &wanted).await? {
        matches += 1;
        if matches >= first_match.abs() {
            tx.hold(0)?;
            found.push(Reply::unsigned(rank));
        }
        if found.len() as u64 == count.unwrap_or(1) {
            break;
        }
    }
    Ok(match count {
        Some(_) => Reply::Array(found),
        None => found.pop().unwrap_or(Reply::Nil),
    })
}

fn rank_of(list: &Collection, index: &[u8]) -> Result<Option<u64>> {
    index.integer().map(|index| ranks_of(index, index, list.len()).next())
}
