//! Unions, intersections and differences. A set counts as a sorted set whose scores are 1.
//!
//! An intersection reads only its smallest input whole, and a difference only its first. At most two inputs are open
//! at a time, however many keys the command names.

use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_txn::Kind::{self, Set, SortedSet};
use torc_txn::limits::ITEM_BYTES;

use crate::collection::{Collection, Entry, order_of, score_of};
use crate::commands::arguments::{NO_KEYS, at_least, unless_zero};
use crate::commands::collections::sorted_ranges::with_scores;
use crate::execution::flags::{GROWS, READ, WRITE};
use crate::execution::sorting::Sorter;
use crate::execution::spec::{ALL, NONE, ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::limits::ORDERED_MEMBERS_MAX;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

use Outcome::{Count, List, Store};
use SetOperation::{Difference, Intersection, Union};

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("sunion", -2, READ, ALL, "set", plain, "Lists what any set has", Union, List),
    spec!("sinter", -2, READ, ALL, "set", plain, "Lists what all sets have", Intersection, List),
    spec!("sdiff", -2, READ, ALL, "set", plain, "Lists what only the first set has", Difference, List),
    spec!("sunionstore", -3, WRITE | GROWS, ALL, "set", plain, "Stores a SUNION", Union, Store),
    spec!("sinterstore", -3, WRITE | GROWS, ALL, "set", plain, "Stores a SINTER", Intersection, Store),
    spec!("sdiffstore", -3, WRITE | GROWS, ALL, "set", plain, "Stores a SDIFF", Difference, Store),
    spec!("sintercard", -3, READ, NONE, "set", sintercard, "Counts what all sets have"),
    spec!("zunion", -3, READ, NONE, "sorted-set", scored, "Lists what any set has", Union, List),
    spec!("zinter", -3, READ, NONE, "sorted-set", scored, "Lists what all sets have", Intersection, List),
    spec!("zdiff", -3, READ, NONE, "sorted-set", scored, "Lists what only the first set has", Difference, List),
    spec!("zunionstore", -4, WRITE | GROWS, ONE, "sorted-set", scored, "Stores a ZUNION", Union, Store),
    spec!("zinterstore", -4, WRITE | GROWS, ONE, "sorted-set", scored, "Stores a ZINTER", Intersection, Store),
    spec!("zdiffstore", -4, WRITE | GROWS, ONE, "sorted-set", scored, "Stores a ZDIFF", Difference, Store),
    spec!("zintercard", -3, READ, NONE, "sorted-set", scored, "Counts what all sets have", Intersection, Count),
];

const NEGATIVE_LIMIT: Error = Error::fixed("ERR LIMIT can't be negative");
const BAD_WEIGHT: Error = Error::fixed("ERR weight value is not a float");
/// This many members of the first input are looked up in the other inputs at a time.
const BATCH_MEMBERS: usize = 256;

#[derive(Clone, Copy, PartialEq)]
enum SetOperation {
    Union,
    Intersection,
    Difference,
}

/// What a command does with the resulting members: returns them, stores them in a key, or counts them.
#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    List,
    Store,
    Count,
}

/// Members with their hashes and scores. If all inputs are sets, they come in the order of their hashes.
type Scores = Vec<((u64, Bytes), f64)>;

/// One union, intersection or difference of `keys`, with its options.
struct Combination<'a> {
    tx: &'a Tx,
    operation: SetOperation,
    keys: &'a [Bytes],
    weights: Vec<f64>,
    /// The lengths and indexes of the inputs, in the order of their use.
    inputs: BTreeSet<(u64, usize)>,
    /// AGGREGATE: combines the scores that a member has in two inputs.
    aggregate: fn(f64, f64) -> f64,
    /// AGGREGATE COUNT: every score counts as 1.
    ignores_scores: bool,
    /// LIMIT: counting stops at this many members.
    count_max: u64,
    has_scores: bool,
}

/// SUNION, SINTER, SDIFF and their STORE forms.
async fn plain(tx: &Tx, words: &[Bytes], operation: SetOperation, outcome: Outcome) -> Result<Reply> {
    let keys = &words[if outcome == Store { 2 } else { 1 }..];
    let scores = Combination::new(tx, operation, keys, &[Set]).await?.scores().await?;
    let hashed = scores.into_iter().map(|(hashed, _)| hashed);
    if outcome == Store {
        let mut target = Collection::replacing(tx, &words[1], Set);
        target.fill_set(hashed).await?;
        return target.save().await.map(Reply::unsigned);
    }
    let mut members: Vec<Bytes> = hashed.map(|(_, member)| member).collect();
    if members.len() as u64 <= ORDERED_MEMBERS_MAX {
        members.sort_by_cached_key(|member| number::integer(member));
    }
    Ok(Reply::Set(members.into_iter().map(Reply::Bulk).collect()))
}

async fn sintercard(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let split = words[2..].split_at_checked(at_least(1, &words[1], NO_KEYS)? as usize);
    let (keys, options) = split.ok_or(Error::fixed("ERR Number of keys can't be greater than number of args"))?;
    let mut limit = 0;
    for option in options.chunks(2) {
        match option {
            [name, word] if name.is("limit") => limit = at_least(0, word, NEGATIVE_LIMIT)?,
            _ => return Err(Error::SYNTAX),
        }
    }
    let mut combination = Combination::new(tx, Intersection, keys, &[Set]).await?;
    combination.count_max = unless_zero(limit);
    combination.sift(None).await.map(Reply::unsigned)
}

/// ZUNION, ZINTER, ZDIFF, their STORE forms, and ZINTERCARD.
async fn scored(tx: &Tx, words: &[Bytes], operation: SetOperation, outcome: Outcome) -> Result<Reply> {
    let rest = &words[if outcome == Store { 2 } else { 1 }..];
    let keys @ 1.. = rest[0].integer()? else {
        let name = words[0].shown().to_lowercase();
        return Err(Error::new(format!(
            "ERR at least 1 input key is needed for '{name}' command"
        )));
    };
    let (keys, options) = rest[1..].split_at_checked(keys as usize).ok_or(Error::SYNTAX)?;
    let mut combination = Combination::new(tx, operation, keys, &[SortedSet, Set]).await?;
    combination.read_options(options, outcome)?;
    if outcome == Count {
        return combination.sift(None).await.map(Reply::unsigned);
    }
    let mut sorter = Sorter::new(tx, |(_, member): &(u64, Bytes)| member.len());
    for ((_, member), score) in combination.scores().await? {
        sorter.push((order_of(score), member)).await;
    }
    let sorted = sorter.finish(|(order, member)| (member, score_of(order))).await;
    if outcome == List {
        return Ok(with_scores(sorted, combination.has_scores));
    }
    let mut target = Collection::replacing(tx, &words[1], SortedSet);
    target.fill(sorted).await?;
    target.save().await.map(Reply::unsigned)
}

impl<'a> Combination<'a> {
    async fn new(tx: &'a Tx, operation: SetOperation, keys: &'a [Bytes], kinds: &[Kind]) -> Result<Self> {
        let mut inputs = BTreeSet::new();
        for (index, key) in keys.iter().enumerate() {
            tx.hold(0)?;
            let length = Collection::open_any(tx, key, kinds).await?.len();
            inputs.insert((if operation == Difference { 0 } else { length }, index));
        }
        let weights = vec![1.0; keys.len()];
        Ok(Combination {
            tx,
            operation,
            keys,
            weights,
            inputs,
            aggregate: sum,
            ignores_scores: false,
            count_max: u64::MAX,
            has_scores: false,
        })
    }

    fn read_options(&mut self, mut words: &[Bytes], outcome: Outcome) -> Result<()> {
        let is_weighed = self.operation != Difference && outcome != Count;
        while let Some(name) = words.split_off_first() {
            let mut take = |count: usize| words.split_off(..count).ok_or(Error::SYNTAX);
            if name.is("weights") && is_weighed {
                let weights = take(self.keys.len())?.iter().map(|weight| number::float(weight));
                self.weights = weights.collect::<Option<_>>().ok_or(BAD_WEIGHT)?;
            } else if name.is("aggregate") && is_weighed {
                let word = &take(1)?[0];
                self.ignores_scores = word.is("count");
                self.aggregate = match word {
                    word if word.is("sum") || word.is("count") => sum,
                    word if word.is("min") => f64::min,
                    word if word.is("max") => f64::max,
                    _ => return Err(Error::SYNTAX),
                };
            } else if name.is("limit") && outcome == Count {
                self.count_max = unless_zero(at_least(0, &take(1)?[0], NEGATIVE_LIMIT)?);
            } else if name.is("withscores") && outcome == List {
                self.has_scores = true;
            } else {
                return Err(Error::SYNTAX);
            }
        }
        Ok(())
    }

    async fn scores(&self) -> Result<Scores> {
        if self.operation == Union {
            return self.unite().await;
        }
        let mut scores = Scores::new();
        self.sift(Some(&mut scores)).await?;
        Ok(scores)
    }

    async fn unite(&self) -> Result<Scores> {
        let mut scores = BTreeMap::new();
        for &(_, index) in &self.inputs {
            let mut input = self.open(index).await?;
            for rank in 0..input.len() {
                let entry = input.member_at(rank).await?;
                let score = or_zero(self.weighted(index, &input, &entry));
                match scores.entry(self.hashed(&input, &entry).await?) {
                    Occupied(mut total) => _ = total.insert((self.aggregate)(*total.get(), score)),
                    Vacant(place) => {
                        self.tx.hold(ITEM_BYTES + entry.key.len())?;
                        place.insert(score);
                    }
                }
            }
        }
        let mut listed = Scores::with_capacity(scores.len());
        for scored in scores {
            self.tx.work(1).await;
            listed.push(scored);
        }
        Ok(listed)
    }

    /// Counts the members of the first input that belong to the intersection or difference, and adds them to `scores`.
    async fn sift(&self, mut scores: Option<&mut Scores>) -> Result<u64> {
        let &(_, index) = self.inputs.first().expect("a command names a key");
        let mut first = self.open(index).await?;
        let mut ranks = 0..first.len();
        let mut count = 0;
        while !ranks.is_empty() && count < self.count_max {
            let mut batch = Vec::new();
            for rank in ranks.by_ref().take(BATCH_MEMBERS) {
                let entry = first.member_at(rank).await?;
                batch.push((or_zero(self.weighted(index, &first, &entry)), entry));
            }
            for &(_, other) in self.inputs.iter().skip(1) {
                self.sift_through(other, &first, &mut batch).await?;
            }
            count += batch.len() as u64;
            let Some(scores) = &mut scores else { continue };
            for (score, entry) in batch {
                self.tx.hold(ITEM_BYTES + entry.key.len())?;
                scores.push((self.hashed(&first, &entry).await?, score));
            }
        }
        Ok(count.min(self.count_max))
    }

    async fn sift_through(&self, index: usize, first: &Collection<'_>, batch: &mut Vec<(f64, Entry)>) -> Result<()> {
        let mut input = self.open(index).await?;
        for (score, entry) in std::mem::take(batch) {
            let member = first.parts.read(&entry.key).await?;
            match input.find_by(entry.order, &member).await?.entry {
                Some(found) if self.operation == Intersection => {
                    batch.push(((self.aggregate)(score, self.weighted(index, &input, &found)), entry));
                }
                None if self.operation == Difference => batch.push((score, entry)),
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    /// The hash of an entry's member, and a copy of the member, since a slice would keep its node in memory.
    async fn hashed(&self, input: &Collection<'_>, entry: &Entry) -> Result<(u64, Bytes)> {
        self.tx.work(1).await;
        Ok((entry.order, self.tx.copy(&input.parts.read(&entry.key).await?)))
    }

    async fn open(&self, index: usize) -> Result<Collection<'a>> {
        Collection::open_any(self.tx, &self.keys[index], &[SortedSet, Set]).await
    }

    /// The score of a member of the input at `index`, times that input's weight.
    fn weighted(&self, index: usize, input: &Collection, entry: &Entry) -> f64 {
        let is_one = input.kind == Set || self.ignores_scores;
        self.weights[index] * if is_one { 1.0 } else { score_of(entry.score) }
    }
}

fn sum(left: f64, right: f64) -> f64 {
    or_zero(left + right)
}

/// Infinity times zero, and infinity minus infinity, count as zero.
fn or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}
