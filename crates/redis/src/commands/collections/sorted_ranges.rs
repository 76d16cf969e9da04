//! The commands that read, count or remove a range of a sorted set. Each turns its range into ranks (positions in the
//! order of scores) first.

use std::ops::Range;

use bytes::Bytes;
use torc_txn::Kind::SortedSet;

use crate::collection::{Collection, Gap, Side, order_of};
use crate::commands::arguments::End::{self, High, Low};
use crate::commands::arguments::{ranks_of, unless_negative};
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, TWO, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

const GROUP: &str = "sorted-set";

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("zrange", -4, READ, ONE, GROUP, zrange, "Lists a range of ranks, scores or names", None),
    spec!("zrevrange", -4, READ, ONE, GROUP, zrange, "ZRANGE with REV", Some((By::Rank, High))),
    spec!("zrangebyscore", -4, READ, ONE, GROUP, zrange, "ZRANGE with BYSCORE", Some((By::Score, Low))),
    spec!("zrevrangebyscore", -4, READ, ONE, GROUP, zrange, "ZRANGE with BYSCORE and REV", Some((By::Score, High))),
    spec!("zrangebylex", -4, READ, ONE, GROUP, zrange, "ZRANGE with BYLEX", Some((By::Name, Low))),
    spec!("zrevrangebylex", -4, READ, ONE, GROUP, zrange, "ZRANGE with BYLEX and REV", Some((By::Name, High))),
    spec!("zrangestore", -5, WRITE | GROWS, TWO, GROUP, zrangestore, "Stores what ZRANGE lists"),
    spec!("zcount", 4, READ | FAST, ONE, GROUP, count, "Counts a range of scores", By::Score),
    spec!("zlexcount", 4, READ | FAST, ONE, GROUP, count, "Counts a range of names", By::Name),
    spec!("zremrangebyrank", 4, WRITE, ONE, GROUP, remove, "Removes a range of ranks", By::Rank),
    spec!("zremrangebyscore", 4, WRITE, ONE, GROUP, remove, "Removes a range of scores", By::Score),
    spec!("zremrangebylex", 4, WRITE, ONE, GROUP, remove, "Removes a range of names", By::Name),
];

#[derive(Clone, Copy, PartialEq)]
enum By {
    Rank,
    Score,
    Name,
}

/// The options of ZRANGE.
struct Query {
    by: By,
    end: End,
    offset: i64,
    count: i64,
    has_scores: bool,
}

/// The reply that lists members, with or without their scores.
pub(crate) fn with_scores(members: Vec<(Bytes, f64)>, has_scores: bool) -> Reply {
    let pairs = members
        .into_iter()
        .map(|(member, score)| (Reply::Bulk(member), Reply::Double(score)));
    if has_scores {
        Reply::Pairs(pairs.collect())
    } else {
        Reply::Array(pairs.map(|(member, _)| member).collect())
    }
}

async fn zrange(tx: &Tx, words: &[Bytes], form: Option<(By, End)>) -> Result<Reply> {
    let query = Query::parse(&words[4..], form, true)?;
    Ok(with_scores(
        query.read(tx, &words[1..], query.end).await?,
        query.has_scores,
    ))
}

async fn zrangestore(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let members = Query::parse(&words[5..], None, false)?
        .read(tx, &words[2..], Low)
        .await?;
    let mut target = Collection::replacing(tx, &words[1], SortedSet);
    target.fill(members).await?;
    target.save().await.map(Reply::unsigned)
}

async fn count(tx: &Tx, words: &[Bytes], by: By) -> Result<Reply> {
    let (_, ranks) = select(tx, &words[1..], by, Low).await?;
    Ok(Reply::unsigned(ranks.end - ranks.start))
}

async fn remove(tx: &Tx, words: &[Bytes], by: By) -> Result<Reply> {
    let (mut set, ranks) = select(tx, &words[1..], by, Low).await?;
    set.remove_range(ranks.clone()).await?;
    set.save().await?;
    Ok(Reply::unsigned(ranks.end - ranks.start))
}

impl Query {
    /// `form` holds the kind of range and the direction, if the command's name fixes them, as ZREVRANGEBYSCORE does.
    fn parse(mut words: &[Bytes], form: Option<(By, End)>, takes_scores: bool) -> Result<Query> {
        let (mut by, mut end) = form.unzip();
        let mut offset = 0;
        let mut count = -1;
        let mut has_scores = false;
        while let Some(name) = words.split_off_first() {
            match words {
                [skipped, taken, rest @ ..] if name.is("limit") => {
                    offset = skipped.integer()?;
                    count = taken.integer()?;
                    words = rest;
                }
                _ if name.is("withscores") && takes_scores => has_scores = true,
                _ if name.is("rev") && end.is_none() => end = Some(High),
                _ if name.is("byscore") && by.is_none() => by = Some(By::Score),
                _ if name.is("bylex") && by.is_none() => by = Some(By::Name),
                _ => return Err(Error::SYNTAX),
            }
        }
        let by = by.unwrap_or(By::Rank);
        let end = end.unwrap_or(Low);
        Err(Error::fixed(if by == By::Rank && count != -1 {
            "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
        } else if by == By::Name && has_scores {
            "ERR syntax error, WITHSCORES not supported in combination with BYLEX"
        } else {
            return Ok(Query {
                by,
                end,
                offset,
                count,
                has_scores,
            });
        }))
    }

    /// The members that `key from to` and the options select, listed from `first`.
    async fn read(&self, tx: &Tx, words: &[Bytes], first: End) -> Result<Vec<(Bytes, f64)>> {
        let (mut set, mut ranks) = select(tx, words, self.by, self.end).await?;
        if self.by != By::Rank {
            ranks = self
                .end
                .part(ranks, unless_negative(self.offset), unless_negative(self.count));
        }
        let mut members = Vec::new();
        for rank in first.walk(ranks) {
            members.push(set.scored_at(rank).await?);
        }
        Ok(members)
    }
}

/// Opens the set of `key from to` and finds the ranks. `from` is the bound that is nearer to `end`.
async fn select<'a>(tx: &'a Tx, words: &'a [Bytes], by: By, end: End) -> Result<(Collection<'a>, Range<u64>)> {
    let key = &words[0];
    let from = &words[1];
    let to = &words[2];
    let gap = match by {
        By::Score => gap_of_score,
        By::Name => gap_of_name,
        By::Rank => {
            let first = from.integer()?;
            let last = to.integer()?;
            let set = Collection::open(tx, key, SortedSet).await?;
            let ranks = ranks_of(first, last, set.len());
            let ranks = end.part(0..set.len(), ranks.start, ranks.end - ranks.start);
            return Ok((set, ranks));
        }
    };
    let (min, max) = if end == Low { (from, to) } else { (to, from) };
    let min = gap(min, Side::Before, Side::After)?;
    let max = gap(max, Side::After, Side::Before)?;
    let mut set = Collection::open(tx, key, SortedSet).await?;
    let ranks = set.between(&min, &max).await?;
    Ok((set, ranks))
}

fn gap_of_score(word: &Bytes, including: Side, excluding: Side) -> Result<Gap> {
    let (side, score) = match &word[..] {
        [b'(', score @ ..] => (excluding, score),
        score => (including, score),
    };
    let score = number::bound(score).ok_or(Error::fixed("ERR min or max is not a float"))?;
    Ok(side.of_order(order_of(score)))
}

fn gap_of_name(word: &Bytes, including: Side, excluding: Side) -> Result<Gap> {
    let (side, key) = match &word[..] {
        b"-" => (Side::Before, None),
        b"+" => (Side::After, None),
        [b'[', ..] => (including, Some(word.slice(1..))),
        [b'(', ..] => (excluding, Some(word.slice(1..))),
        _ => return Err(Error::fixed("ERR min or max not valid string range item")),
    };
    Ok(Gap { side, order: None, key })
}
