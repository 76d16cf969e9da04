//! The commands that list the members of a hash, set or sorted set: all, some at random, or page by page.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_txn::Kind::{self, Hash, Set, SortedSet};
use torc_txn::limits::ITEM_BYTES;

use crate::collection::{Collection, Entry, Listing, Side, Text, score_of};
use crate::execution::flags::READ;
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::limits::{MEMBERS_PAGE_BYTES, ONE_PAGE_MEMBERS_MAX};
use crate::options::{SampleOptions, ScanOptions, Scanned, scan_cursor};
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;

/// Added to the cursors of a bucket that has replaced another one. The tag is above the hash of any member, and above
/// any cursor of an available bucket.
const CURSOR_TAG: u64 = 1 << 48;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("hgetall", 2, READ, ONE, "hash", hgetall, "Lists the fields with their values"),
    spec!("hkeys", 2, READ, ONE, "hash", column, "Lists the fields", |entry| entry.key),
    spec!("hvals", 2, READ, ONE, "hash", column, "Lists the values", |entry| entry.value),
    spec!("smembers", 2, READ, ONE, "set", smembers, "Lists the members"),
    spec!("hrandfield", -2, READ, ONE, "hash", sample, "Picks fields at random", Hash),
    spec!("srandmember", -2, READ, ONE, "set", sample, "Picks members at random", Set),
    spec!("zrandmember", -2, READ, ONE, "sorted-set", sample, "Picks members at random", SortedSet),
    spec!("hscan", -3, READ, ONE, "hash", scan, "Lists a page of fields with their values", Hash),
    spec!("sscan", -3, READ, ONE, "set", scan, "Lists a page of members", Set),
    spec!("zscan", -3, READ, ONE, "sorted-set", scan, "Lists a page of members with their scores", SortedSet),
];

async fn hgetall(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open(tx, &words[1], Hash).await?;
    let listing = Listing::all(&mut hash).await?;
    pairs(&mut hash, listing).await.map(Reply::Map)
}

async fn column(tx: &Tx, words: &[Bytes], text: fn(Entry) -> Text) -> Result<Reply> {
    let mut hash = Collection::open(tx, &words[1], Hash).await?;
    let listing = Listing::all(&mut hash).await?;
    texts(&mut hash, listing, text).await.map(Reply::Array)
}

pub(crate) async fn smembers(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut set = Collection::open(tx, &words[1], Set).await?;
    let listing = Listing::all(&mut set).await?;
    texts(&mut set, listing, |entry| entry.key).await.map(Reply::Set)
}

async fn sample(tx: &Tx, words: &[Bytes], kind: Kind) -> Result<Reply> {
    if kind == Set && words.len() > 3 {
        return Err(Error::SYNTAX);
    }
    let options = SampleOptions::parse(words, if kind == Hash { "withvalues" } else { "withscores" })?;
    let count = options.count.unwrap_or(-1);
    let has_values = options.has_values;
    if has_values && count.abs() > i64::MAX / 2 {
        return Err(Error::fixed("ERR value is out of range"));
    }
    let mut collection = Collection::open(tx, &words[1], kind).await?;
    let live = match collection.has_due_fields() {
        true => Some(Box::pin(collection.live_ranks()).await?),
        false => None,
    };
    let length = live.as_ref().map_or(collection.len(), |ranks| ranks.len() as u64);
    let rank_of = |drawn: u64| live.as_ref().map_or(drawn, |ranks| ranks[drawn as usize]);
    let listing = if length == 0 || count >= length as i64 {
        Listing::all(&mut collection).await?
    } else if count < 0 {
        Listing::Ranks(Box::new((count..0).map(|_| rank_of(tx.random() % length))))
    } else {
        Listing::Ranks(Box::new(shuffled(tx, length).take(count as usize).map(rank_of)))
    };
    if has_values {
        return pairs(&mut collection, listing).await.map(Reply::Pairs);
    }
    let mut members = texts(&mut collection, listing, |entry| entry.key).await?;
    Ok(match options.count {
        Some(_) => Reply::Array(members),
        None => members.pop().unwrap_or(Reply::Nil),
    })
}

/// All ranks (positions of members) in random order: the shuffle of Fisher and Yates, which here remembers only the
/// ranks that it has moved.
fn shuffled(tx: &Tx, length: u64) -> impl Iterator<Item = u64> {
    let mut moved = BTreeMap::new();
    (0..length).rev().map(move |last| {
        let drawn = tx.random() % (last + 1);
        let filler = moved.get(&last).copied().unwrap_or(last);
        moved.insert(drawn, filler).unwrap_or(drawn)
    })
}

async fn scan(tx: &Tx, words: &[Bytes], kind: Kind) -> Result<Reply> {
    // A bucket that has replaced an available one orders members anew, so its cursors have a tag, as those of `SCAN`.
    let tag = if tx.context().cursor_tag == 0 { 0 } else { CURSOR_TAG };
    let cursor = scan_cursor(&words[2])?.saturating_sub(tag);
    let mut collection = Collection::open(tx, &words[1], kind).await?;
    // As in Redis, the options are not looked at if the key is missing.
    let options = if collection.exists() {
        ScanOptions::parse(
            words,
            if kind == Hash {
                Scanned::Fields
            } else {
                Scanned::Members
            },
        )?
    } else {
        ScanOptions::default()
    };
    let pattern = options.pattern_at.map(|at| &words[at]);
    let has_values = kind == Hash && !options.omits_values;
    let (entries, next) = page(&mut collection, cursor, options.count).await?;
    let mut items = Vec::new();
    for entry in entries {
        let member = collection.parts.hold(&entry.key).await?;
        if let Some(pattern) = pattern
            && !tx.matches(pattern, &member).await
        {
            continue;
        }
        if collection.is_expired(&member).await? {
            continue;
        }
        items.push(Reply::Bulk(member));
        if has_values {
            items.push(Reply::Bulk(collection.parts.hold(&entry.value).await?));
        } else if kind == SortedSet {
            items.push(Reply::bulk(number::double_text(score_of(entry.score))));
        }
    }
    let next = if next == 0 { 0 } else { tag + next };
    Ok(Reply::Array(vec![Reply::bulk(next.to_string()), Reply::Array(items)]))
}

/// The entries of a page, and the next cursor. A cursor is a hash, so a page never ends between equal hashes. Trimmed
/// members (removed with a range, but not yet deleted from the tree) count towards the page's size but are left out, so
/// a page may be empty.
async fn page(collection: &mut Collection<'_>, cursor: u64, count: u64) -> Result<(Vec<Entry>, u64)> {
    if let Some(entries) = collection
        .last_page(cursor, ONE_PAGE_MEMBERS_MAX, MEMBERS_PAGE_BYTES)
        .await?
    {
        return Ok((entries, 0));
    }
    let length = collection.members.len();
    let count = if length <= ONE_PAGE_MEMBERS_MAX { length } else { count };
    let start = collection.members.rank(&Side::Before.of_order(cursor)).await?;
    let mut entries = Vec::new();
    let mut bytes = 0;
    let mut last_hash = 0;
    for rank in start..length {
        let entry = collection.members.at(rank).await?;
        if (rank - start >= count || bytes >= MEMBERS_PAGE_BYTES) && entry.order != last_hash {
            return Ok((entries, entry.order));
        }
        bytes += ITEM_BYTES + entry.bytes();
        last_hash = entry.order;
        if !collection.is_trimmed(&entry).await? {
            entries.push(entry);
        }
    }
    if start == 0 {
        entries.clear();
        let mut listing = Listing::all(collection).await?;
        while let Some(entry) = listing.next(collection).await? {
            entries.push(entry);
        }
    }
    Ok((entries, 0))
}

async fn texts(
    collection: &mut Collection<'_>,
    mut listing: Listing<'_>,
    text: fn(Entry) -> Text,
) -> Result<Vec<Reply>> {
    let mut texts = Vec::new();
    while let Some(entry) = listing.next(collection).await? {
        texts.push(Reply::Bulk(collection.parts.hold(&text(entry)).await?));
    }
    Ok(texts)
}

/// Fields with their values, or members with their scores.
async fn pairs(collection: &mut Collection<'_>, mut listing: Listing<'_>) -> Result<Vec<(Reply, Reply)>> {
    let mut pairs = Vec::new();
    while let Some(entry) = listing.next(collection).await? {
        let key = Reply::Bulk(collection.parts.hold(&entry.key).await?);
        let value = Reply::Bulk(collection.parts.hold(&entry.value).await?);
        let score = Reply::Double(score_of(entry.score));
        pairs.push((key, if collection.kind == Hash { value } else { score }));
    }
    Ok(pairs)
}
