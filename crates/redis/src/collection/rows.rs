//! A collection's B+tree as an ordered map. Rows are sorted by a number, their *order*, and then by their key. A *rank*
//! is a row's position in the tree.

use std::ops::Range;

use bytes::Bytes;
use torc_txn::codec::put_number;

use crate::collection::tree::Tree;
use crate::collection::{Entry, Side};
use crate::protocol::error::Result;

pub(super) struct Row {
    pub order: u64,
    pub key: Bytes,
    pub value: Bytes,
}

/// Encodes a row's value as variable-length numbers followed by bytes.
pub(super) fn packed(numbers: &[u64], rest: &[u8]) -> Bytes {
    let mut value = Vec::with_capacity(32 + rest.len());
    numbers.iter().for_each(|number| put_number(&mut value, *number));
    value.extend_from_slice(rest);
    value.into()
}

impl Tree<'_> {
    pub(super) async fn row(&mut self, rank: u64) -> Result<Row> {
        let Entry { order, key, value, .. } = self.at(rank).await?;
        let key = self.parts().read(&key).await?;
        let value = self.parts().read(&value).await?;
        Ok(Row { order, key, value })
    }

    /// The ranks of the rows of one order, from a key on.
    pub(super) async fn rows(&mut self, order: u64, from: &Bytes) -> Result<Range<u64>> {
        let start = self.rank(&Side::Before.of(order, from.clone())).await?;
        Ok(start..self.rank(&Side::After.of_order(order)).await?.max(start))
    }

    pub(super) async fn get(&mut self, order: u64, key: &Bytes) -> Result<Option<Bytes>> {
        match self.locate(order, key).await? {
            (_, Some(entry)) => self.parts().read(&entry.value).await.map(Some),
            (_, None) => Ok(None),
        }
    }

    pub(super) async fn set(&mut self, order: u64, key: &Bytes, value: &Bytes) -> Result<()> {
        let (rank, old) = self.locate(order, key).await?;
        let value = self.parts().keep_any(value);
        if let Some(old) = old {
            self.parts().release(&old.value);
            return self.replace(rank, Entry { value, ..old }).await;
        }
        let key = self.parts().keep_any(key);
        self.insert(
            rank,
            Entry {
                order,
                score: 0,
                key,
                value,
            },
        )
        .await
    }

    /// Removes a row, and returns its value.
    pub(super) async fn unset(&mut self, order: u64, key: &Bytes) -> Result<Option<Bytes>> {
        let (rank, Some(entry)) = self.locate(order, key).await? else {
            return Ok(None);
        };
        let value = self.parts().read(&entry.value).await?;
        self.remove(rank).await?;
        self.parts().release(&entry.key);
        self.parts().release(&entry.value);
        Ok(Some(value))
    }

    /// The rank that a row has or would have, and its entry if it exists.
    async fn locate(&mut self, order: u64, key: &Bytes) -> Result<(u64, Option<Entry>)> {
        let after = self.rank(&Side::After.of(order, key.clone())).await?;
        if let Some(rank) = after.checked_sub(1)
            && let entry = self.at(rank).await?
            && entry.order == order
            && self.parts().is_equal(&entry.key, key).await?
        {
            return Ok((rank, Some(entry)));
        }
        Ok((after, None))
    }
}
