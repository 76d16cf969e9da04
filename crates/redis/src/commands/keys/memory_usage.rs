//! MEMORY USAGE. Torc keeps no key in memory, so it answers the bytes of the key's records before compression.

use bytes::Bytes;
use torc_txn::Kind;

use crate::collection::Collection;
use crate::commands::arguments::unless_zero;
use crate::commands::subcommands::help;
use crate::execution::flags::READ;
use crate::execution::spec::{SECOND, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::MemoryCommand;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("memory", -2, READ, SECOND, "server", memory, "USAGE: about how many bytes a key takes on a replica's disk"),
];

/// What the store adds to a head (a key's main record): the rest of its name, its revision, and a checksum.
const HEAD_BYTES: u64 = 40;
/// The bytes that an entry takes beside its key and value.
const ENTRY_BYTES: u64 = 12;
const SAMPLES: u64 = 5;

async fn memory(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let samples = match MemoryCommand::parse(words)? {
        MemoryCommand::Help => return Ok(help(MemoryCommand::HELP)),
        MemoryCommand::Usage { samples: None } => SAMPLES,
        MemoryCommand::Usage { samples: Some(count) } => unless_zero(count.try_into().map_err(|_| Error::SYNTAX)?),
    };
    tx.without_touch(usage(tx, &words[2], samples)).await
}

async fn usage(tx: &Tx, key: &Bytes, samples: u64) -> Result<Reply> {
    let Some(head) = tx.head(key).await? else {
        return Ok(Reply::Nil);
    };
    let mut bytes = HEAD_BYTES + key.len() as u64;
    if head.kind == Kind::String || head.id.is_none() {
        return Ok(Reply::unsigned(bytes + head.value_bytes() as u64));
    }
    let mut collection = Collection::open(tx, key, head.kind).await?;
    // A sorted set's tree of members may still have members that were removed with a range and await deletion. They are
    // not counted, nor are such elements of other types.
    let length_max = if head.kind == Kind::SortedSet {
        collection.len()
    } else {
        u64::MAX
    };
    for tree in [&mut collection.sequence, &mut collection.members] {
        let length = tree.len().min(length_max);
        let mut sampled = 0;
        let count = samples.min(length);
        for sample in 0..count {
            sampled += ENTRY_BYTES + tree.at(sample * (length / count)).await?.bytes() as u64;
        }
        bytes += (u128::from(sampled) * u128::from(length) / u128::from(count.max(1))) as u64;
    }
    Ok(Reply::unsigned(bytes))
}
