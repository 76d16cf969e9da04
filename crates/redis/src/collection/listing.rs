//! Goes through the members of a hash, set or sorted set. A *rank* is a position among them.

use torc_txn::Kind;

use crate::collection::{Collection, Entry};
use crate::limits::ORDERED_MEMBERS_MAX;
use crate::protocol::error::Result;
use crate::protocol::number;

/// Members, in the form of [`Collection::member_at`].
pub(crate) enum Listing<'a> {
    Read(std::vec::IntoIter<Entry>),
    /// These are read when their turn comes.
    Ranks(Box<dyn Iterator<Item = u64> + 'a>),
}

impl Listing<'_> {
    /// All members. A small collection has the order that Redis's clients are used to: a sorted set by score, a set of
    /// integers by value, a hash or another set by insertion.
    pub(crate) async fn all(collection: &mut Collection<'_>) -> Result<Self> {
        if collection.has_due_fields() {
            return Ok(Self::Ranks(Box::new(
                Box::pin(collection.live_ranks()).await?.into_iter(),
            )));
        }
        let length = collection.len();
        if length > ORDERED_MEMBERS_MAX {
            return Ok(Self::Ranks(Box::new(0..length)));
        }
        let mut entries = Vec::with_capacity(length as usize);
        for rank in 0..length {
            entries.push(collection.member_at(rank).await?);
        }
        let integer = |entry: &Entry| number::integer(entry.key.inline());
        match collection.kind {
            Kind::Set if entries.iter().all(|entry| integer(entry).is_some()) => entries.sort_by_cached_key(integer),
            Kind::SortedSet => entries.sort_by(|a, b| (a.score, a.key.inline()).cmp(&(b.score, b.key.inline()))),
            _ => entries.sort_by_cached_key(|entry| entry.score),
        }
        Ok(Self::Read(entries.into_iter()))
    }

    pub(crate) async fn next(&mut self, collection: &mut Collection<'_>) -> Result<Option<Entry>> {
        match self {
            Self::Read(entries) => Ok(entries.next()),
            Self::Ranks(ranks) => match ranks.next() {
                Some(rank) => collection.member_at(rank).await.map(Some),
                None => Ok(None),
            },
        }
    }
}
