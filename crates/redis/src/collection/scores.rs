//! Keeps the two trees of a sorted set in step: `sequence`, sorted by score, and `members`, sorted by the member's
//! hash, with the score in each entry's `score`. A long member is stored once, in a record that both trees name.

use bytes::Bytes;

use crate::collection::members::Lookup;
use crate::collection::{Collection, Entry, Side, hash_of};
use crate::execution::sorting::Sorter;
use crate::protocol::error::{Error, Result};

const SIGN: u64 = 1 << 63;

/// A number that sorts like the score. Both zeros give the same.
pub(crate) fn order_of(score: f64) -> u64 {
    if score < 0.0 {
        !score.to_bits()
    } else {
        score.to_bits() | SIGN
    }
}

/// The inverse of [`order_of`].
pub(crate) fn score_of(order: u64) -> f64 {
    f64::from_bits(if order & SIGN == 0 { !order } else { order ^ SIGN })
}

impl Lookup {
    pub(crate) fn score(&self) -> Option<f64> {
        self.entry.as_ref().map(|entry| score_of(entry.score))
    }
}

impl Collection<'_> {
    /// The rank by score of a member that was found.
    pub(crate) async fn rank_of(&mut self, member: &Bytes, found: &Entry) -> Result<u64> {
        self.rank_in_sequence(member, found).await?.ok_or(Error::DAMAGED)
    }

    /// Like [`Collection::rank_of`], for any entry of the tree of members; `None` if the member was trimmed: removed
    /// from `sequence` with a range, and not yet from `members`.
    pub(super) async fn rank_in_sequence(&mut self, member: &Bytes, found: &Entry) -> Result<Option<u64>> {
        let after = self.sequence.rank(&Side::After.of(found.score, member.clone())).await?;
        let Some(rank) = after.checked_sub(1) else {
            return Ok(None);
        };
        Ok(self.sequence.has_key_at(rank, &found.key).await?.then_some(rank))
    }

    /// The member and score at a rank, counted against the command's memory.
    pub(crate) async fn scored_at(&mut self, rank: u64) -> Result<(Bytes, f64)> {
        let entry = self.sequence.at(rank).await?;
        Ok((self.parts.hold(&entry.key).await?, score_of(entry.order)))
    }

    /// Fills an empty sorted set with members that are in order. Both trees grow only at their ends.
    pub(crate) async fn fill(&mut self, sorted: Vec<(Bytes, f64)>) -> Result<()> {
        let mut by_score = Vec::with_capacity(sorted.len());
        let mut hashes = Sorter::new(self.tx, |_| 0);
        for (member, score) in sorted {
            self.tx.work(1 + member.len() / 1024).await;
            hashes.push((hash_of(&member), by_score.len())).await;
            by_score.push((order_of(score), self.parts.keep("member", &member)?));
        }
        let hashes = hashes.finish(|hashed| hashed).await;
        let by_hash = hashes.into_iter().map(|(hash, at)| Entry {
            order: hash,
            score: by_score[at].0,
            key: by_score[at].1.clone(),
            ..Entry::default()
        });
        self.members.extend(by_hash).await?;
        let by_score = by_score.into_iter().map(|(order, key)| Entry {
            order,
            key,
            ..Entry::default()
        });
        self.sequence.extend(by_score).await
    }

    /// Adds a member, or changes its score.
    pub(crate) async fn put_score(&mut self, member: &Bytes, score: f64) -> Result<()> {
        let found = self.find(member).await?;
        self.put_score_at(found, member, score).await
    }

    /// Like [`Collection::put_score`], with the result of a [`Collection::find`]. The set must not have changed since
    /// that call.
    pub(crate) async fn put_score_at(&mut self, found: Lookup, member: &Bytes, score: f64) -> Result<()> {
        let order = order_of(score);
        let key = match found.entry {
            Some(old) => {
                let rank = self.rank_of(member, &old).await?;
                self.sequence.remove_known(rank).await?;
                let key = old.key.clone();
                self.members.replace(found.rank, Entry { score: order, ..old }).await?;
                key
            }
            None => {
                let key = self.parts.keep("member", member)?;
                let entry = Entry {
                    order: found.hash,
                    score: order,
                    key: key.clone(),
                    ..Entry::default()
                };
                if found.is_trimmed {
                    self.members.replace(found.rank, entry).await?;
                } else {
                    self.members.insert(found.rank, entry).await?;
                }
                key
            }
        };
        let rank = self.sequence.rank(&Side::Before.of(order, member.clone())).await?;
        self.sequence
            .insert(
                rank,
                Entry {
                    order,
                    key,
                    ..Entry::default()
                },
            )
            .await
    }
}
