//! The handlers that serve several types of collections: counting the elements, testing for one, and removing some.

use bytes::Bytes;
use torc_txn::Kind;

use crate::collection::Collection;
use crate::execution::tx::Tx;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;

pub(crate) async fn length(tx: &Tx, words: &[Bytes], kind: Kind) -> Result<Reply> {
    let mut collection = Collection::open(tx, &words[1], kind).await?;
    collection.live_len().await.map(Reply::unsigned)
}

pub(crate) async fn contains(tx: &Tx, words: &[Bytes], kind: Kind) -> Result<Reply> {
    let mut collection = Collection::open_named(tx, words, kind).await?;
    Ok(Reply::flag(collection.contains(&words[2]).await?))
}

pub(crate) async fn remove(tx: &Tx, words: &[Bytes], kind: Kind) -> Result<Reply> {
    let mut collection = Collection::open_named(tx, words, kind).await?;
    let before = collection.len();
    for member in &words[2..] {
        collection.remove(member).await?;
    }
    Ok(Reply::unsigned(before - collection.save().await?))
}
