//! The commands that name members of a sorted set.

use bytes::Bytes;
use torc_txn::Kind::SortedSet;

use crate::collection::{Collection, score_of};
use crate::commands::arguments::End::{self, High, Low};
use crate::commands::collections::generic::{length, remove};
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("zadd", -4, WRITE | GROWS | FAST, ONE, "sorted-set", zadd, "Adds members, or changes their scores", 0),
    spec!("zincrby", 4, WRITE | GROWS | FAST, ONE, "sorted-set", zadd, "Adds to the score of a member", INCR),
    spec!("zrem", -3, WRITE | FAST, ONE, "sorted-set", remove, "Removes members", SortedSet),
    spec!("zcard", 2, READ | FAST, ONE, "sorted-set", length, "Counts the members", SortedSet),
    spec!("zscore", 3, READ | FAST, ONE, "sorted-set", zscore, "Reads the score of a member"),
    spec!("zmscore", -3, READ | FAST, ONE, "sorted-set", zmscore, "Reads the scores of members"),
    spec!("zrank", -3, READ | FAST, ONE, "sorted-set", zrank, "Counts the members below a member", Low),
    spec!("zrevrank", -3, READ | FAST, ONE, "sorted-set", zrank, "Counts the members above a member", High),
];

const NX: u8 = 1;
const XX: u8 = 2;
const GT: u8 = 4;
const LT: u8 = 8;
const CH: u8 = 16;
const INCR: u8 = 32;
const OPTIONS: [(&str, u8); 6] = [
    ("nx", NX),
    ("xx", XX),
    ("gt", GT),
    ("lt", LT),
    ("ch", CH),
    ("incr", INCR),
];

pub(crate) async fn zadd(tx: &Tx, words: &[Bytes], options: u8) -> Result<Reply> {
    let request = parse_zadd(tx, words, options).await?;
    let mut set = Collection::open(tx, &words[1], SortedSet).await?;
    let reply = zadd_to(&mut set, request).await?;
    set.save().await.map(|_| reply)
}

/// The options of a ZADD, and its members with their scores.
pub(super) struct Zadd<'a> {
    options: u8,
    members: Vec<(&'a Bytes, f64)>,
}

pub(super) async fn parse_zadd<'a>(tx: &Tx, words: &'a [Bytes], options: u8) -> Result<Zadd<'a>> {
    let (options, pairs) = options_and_pairs(&words[2..], options)?;
    let mut members = Vec::with_capacity(pairs.len());
    for [score, member] in pairs {
        tx.work(1).await;
        members.push((member, score.float()?));
    }
    Ok(Zadd { options, members })
}

pub(super) async fn zadd_to(set: &mut Collection<'_>, Zadd { options, members }: Zadd<'_>) -> Result<Reply> {
    let mut count = 0;
    let mut last_score = Reply::Nil;
    for (member, given) in members {
        let found = set.find(member).await?;
        let old = found.score();
        let Some(score) = new_score(old, given, options)? else {
            continue;
        };
        last_score = Reply::Double(score);
        if old != Some(score) {
            set.put_score_at(found, member, score).await?;
            count += u64::from(old.is_none() || options & CH != 0);
        }
    }
    Ok(if options & INCR != 0 {
        last_score
    } else {
        Reply::unsigned(count)
    })
}

fn options_and_pairs(mut words: &[Bytes], mut options: u8) -> Result<(u8, &[[Bytes; 2]])> {
    while let [word, rest @ ..] = words
        && let Some((_, option)) = OPTIONS.iter().find(|(name, _)| word.is(name))
    {
        options |= option;
        words = rest;
    }
    let (pairs @ [_, ..], []) = words.as_chunks() else {
        return Err(Error::SYNTAX);
    };
    Err(Error::fixed(if options & (NX | XX) == NX | XX {
        "ERR XX and NX options at the same time are not compatible"
    } else if (options & (NX | GT | LT)).count_ones() > 1 {
        "ERR GT, LT, and/or NX options at the same time are not compatible"
    } else if options & INCR != 0 && pairs.len() > 1 {
        "ERR INCR option supports a single increment-element pair"
    } else {
        return Ok((options, pairs));
    }))
}

/// The score that a member gets; `None` if the options leave it alone.
fn new_score(old: Option<f64>, given: f64, options: u8) -> Result<Option<f64>> {
    let has = |option| options & option != 0;
    let Some(old) = old else {
        return Ok((!has(XX)).then_some(given));
    };
    let new = if has(INCR) { old + given } else { given };
    if has(NX) || (has(GT) && new <= old) || (has(LT) && new >= old) {
        Ok(None)
    } else if new.is_nan() {
        Err(Error::fixed("ERR resulting score is not a number (NaN)"))
    } else {
        Ok(Some(new))
    }
}

async fn zscore(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut set = Collection::open(tx, &words[1], SortedSet).await?;
    Ok(set.find(&words[2]).await?.score().map_or(Reply::Nil, Reply::Double))
}

async fn zmscore(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut set = Collection::open(tx, &words[1], SortedSet).await?;
    let mut scores = Vec::new();
    for member in &words[2..] {
        tx.hold(0)?;
        scores.push(set.find(member).await?.score().map_or(Reply::Nil, Reply::Double));
    }
    Ok(Reply::Array(scores))
}

async fn zrank(tx: &Tx, words: &[Bytes], end: End) -> Result<Reply> {
    let has_score = match &words[3..] {
        [] => false,
        [option] if option.is("withscore") => true,
        [_] => return Err(Error::SYNTAX),
        _ => return Err(Error::arity(&words[0].shown().to_lowercase())),
    };
    let mut set = Collection::open(tx, &words[1], SortedSet).await?;
    let Some(entry) = set.find(&words[2]).await?.entry else {
        return Ok(if has_score { Reply::NilArray } else { Reply::Nil });
    };
    let rank = set.rank_of(&words[2], &entry).await?;
    let rank = Reply::unsigned(if end == Low { rank } else { set.len() - 1 - rank });
    Ok(if has_score {
        Reply::Array(vec![rank, Reply::Double(score_of(entry.score))])
    } else {
        rank
    })
}
