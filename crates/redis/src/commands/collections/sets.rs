//! The commands that add, find and remove members of a set.

use bytes::Bytes;
use torc_txn::Kind::Set;

use crate::collection::Collection;
use crate::commands::arguments::{NOT_POSITIVE, at_least};
use crate::commands::collections::generic::{contains, length, remove};
use crate::commands::collections::listings::smembers;
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, TWO, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("sadd", -3, WRITE | GROWS | FAST, ONE, "set", sadd, "Adds members"),
    spec!("srem", -3, WRITE | FAST, ONE, "set", remove, "Removes members", Set),
    spec!("smove", 4, WRITE | FAST, TWO, "set", smove, "Moves a member to another set"),
    spec!("spop", -2, WRITE | FAST, ONE, "set", spop, "Takes members at random"),
    spec!("sismember", 3, READ | FAST, ONE, "set", contains, "Tells whether a member is there", Set),
    spec!("smismember", -3, READ | FAST, ONE, "set", smismember, "Tells which members are there"),
    spec!("scard", 2, READ | FAST, ONE, "set", length, "Counts the members", Set),
];

async fn sadd(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut set = Collection::open(tx, &words[1], Set).await?;
    let reply = sadd_to(&mut set, words).await?;
    set.save().await.map(|_| reply)
}

pub(super) async fn sadd_to(set: &mut Collection<'_>, words: &[Bytes]) -> Result<Reply> {
    let before = set.len();
    for member in &words[2..] {
        set.add(member).await?;
    }
    Ok(Reply::unsigned(set.len() - before))
}

async fn smismember(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut set = Collection::open(tx, &words[1], Set).await?;
    let mut flags = Vec::new();
    for member in &words[2..] {
        tx.hold(0)?;
        flags.push(Reply::flag(set.contains(member).await?));
    }
    Ok(Reply::Array(flags))
}

async fn smove(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut source = Collection::open(tx, &words[1], Set).await?;
    if !source.exists() || words[1] == words[2] {
        return Ok(Reply::flag(source.contains(&words[3]).await?));
    }
    let mut target = Collection::open(tx, &words[2], Set).await?;
    let is_moved = source.remove(&words[3]).await?;
    if is_moved {
        target.add(&words[3]).await?;
        source.save().await?;
        target.save().await?;
    }
    Ok(Reply::flag(is_moved))
}

async fn spop(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let count = match &words[2..] {
        [] => None,
        [count] => Some(at_least(0, count, NOT_POSITIVE)?),
        _ => return Err(Error::SYNTAX),
    };
    let mut set = Collection::open(tx, &words[1], Set).await?;
    if count >= Some(set.len()) {
        let all = smembers(tx, words).await?;
        tx.remove(&words[1]).await?;
        return Ok(all);
    }
    let mut members = Vec::new();
    for _ in 0..count.unwrap_or(1).min(set.len()) {
        let entry = set.members.remove(tx.random() % set.len()).await?;
        members.push(Reply::Bulk(set.parts.hold(&entry.key).await?));
        set.parts.release(&entry.key);
    }
    set.save().await?;
    Ok(match count {
        Some(_) => Reply::Set(members),
        None => members.pop().unwrap_or(Reply::Nil),
    })
}
