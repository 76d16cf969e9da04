//! The commands that name fields of a hash.

use bytes::Bytes;
use torc_txn::Kind::Hash;

use crate::collection::Collection;
use crate::commands::collections::generic::{contains, length, remove};
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("hset", -4, WRITE | GROWS | FAST, ONE, "hash", hset, "Sets fields, and counts the new ones"),
    spec!("hmset", -4, WRITE | GROWS | FAST, ONE, "hash", hmset, "Sets fields"),
    spec!("hsetnx", 4, WRITE | GROWS | FAST, ONE, "hash", hsetnx, "Sets a field that does not exist"),
    spec!("hincrby", 4, WRITE | GROWS | FAST, ONE, "hash", hincrby, "Adds an integer to a field"),
    spec!("hincrbyfloat", 4, WRITE | GROWS | FAST, ONE, "hash", hincrbyfloat, "Adds a float to a field"),
    spec!("hdel", -3, WRITE | FAST, ONE, "hash", remove, "Deletes fields", Hash),
    spec!("hget", 3, READ | FAST, ONE, "hash", hget, "Reads a field"),
    spec!("hmget", -3, READ | FAST, ONE, "hash", hmget, "Reads fields"),
    spec!("hstrlen", 3, READ | FAST, ONE, "hash", hstrlen, "Counts the bytes of a field's value"),
    spec!("hexists", 3, READ | FAST, ONE, "hash", contains, "Tells whether a field exists", Hash),
    spec!("hlen", 2, READ | FAST, ONE, "hash", length, "Counts the fields", Hash),
];

async fn hset(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let pairs = pairs_of(words)?;
    let mut hash = Collection::open_hash(tx, words).await?;
    let reply = hset_to(&mut hash, pairs).await?;
    hash.save().await.map(|_| reply)
}

pub(super) fn pairs_of(words: &[Bytes]) -> Result<&[[Bytes; 2]]> {
    match words[2..].as_chunks() {
        (pairs, []) => Ok(pairs),
        _ => Err(Error::arity(&words[0].shown().to_lowercase())),
    }
}

pub(super) async fn hset_to(hash: &mut Collection<'_>, pairs: &[[Bytes; 2]]) -> Result<Reply> {
    let before = hash.len();
    for [field, value] in pairs {
        hash.put(field, value).await?;
    }
    Ok(Reply::unsigned(hash.len() - before))
}

async fn hmset(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    hset(tx, words).await.map(|_| Reply::OK)
}

async fn hsetnx(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open_hash(tx, words).await?;
    let is_set = !hash.contains(&words[2]).await? && hash.put(&words[2], &words[3]).await?;
    hash.save().await?;
    Ok(Reply::flag(is_set))
}

async fn hincrby(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let step = words[3].integer()?;
    let mut hash = Collection::open_hash(tx, words).await?;
    let old = hash
        .value(&words[2])
        .await?
        .map_or(Some(0), |old| number::integer(&old));
    let sum = old
        .ok_or(Error::fixed("ERR hash value is not an integer"))?
        .checked_add(step);
    let sum = sum.ok_or(Error::fixed("ERR increment or decrement would overflow"))?;
    hash.update(&words[2], &sum.to_string().into()).await?;
    hash.save().await?;
    Ok(Reply::Integer(sum))
}

async fn hincrbyfloat(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    if number::addend(&words[3]).ok_or(Error::NOT_A_FLOAT)?.is_infinite() {
        return Err(Error::fixed("ERR value is NaN or Infinity"));
    }
    let mut hash = Collection::open_hash(tx, words).await?;
    let old = hash.value(&words[2]).await?.unwrap_or(Bytes::from_static(b"0"));
    number::addend(&old).ok_or(Error::fixed("ERR hash value is not a float"))?;
    let sum = number::float_sum(&old, &words[3]).map(Bytes::from);
    let sum = sum.ok_or(Error::fixed("ERR increment would produce NaN or Infinity"))?;
    hash.update(&words[2], &sum).await?;
    hash.save().await?;
    Ok(Reply::Bulk(sum))
}

async fn hget(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open_hash(tx, words).await?;
    Ok(Reply::optional(hash.value(&words[2]).await?))
}

async fn hmget(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open_hash(tx, words).await?;
    let mut values = Vec::new();
    for field in &words[2..] {
        values.push(Reply::optional(hash.value(field).await?));
    }
    Ok(Reply::Array(values))
}

async fn hstrlen(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open_hash(tx, words).await?;
    let entry = hash.find(&words[2]).await?.entry;
    Ok(Reply::count(entry.map_or(0, |entry| entry.value.len())))
}
