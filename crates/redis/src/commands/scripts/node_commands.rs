//! The commands with which a script looks beyond its bucket: INFO, PUBSUB and SELECT. A script runs at its bucket's
//! leader, so that is the node that it sees, and it can reach no other bucket.

use bytes::Bytes;

use crate::execution::tx::Tx;
use crate::interpreter::{NODE_COMMANDS, NodeView};
use crate::protocol::channels::{SubscriptionKind, database_of_channel};
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// The work that INFO counts, in microseconds. It asks the system for the node's memory, and lists its clients.
const INFO_WORK: usize = 500;
/// The most arguments of INFO, which can't pause while it compares them with its sections.
const SECTIONS_MAX: usize = 64;

fn node_of(tx: &Tx) -> Option<&dyn NodeView> {
    tx.interpreter()?.node()
}

/// True if [`call`] answers the command of this name.
pub(super) fn takes(tx: &Tx, name: &[u8]) -> bool {
    NODE_COMMANDS.iter().any(|known| name.is(known))
        || (name.is("flushall") && node_of(tx).is_some_and(|node| node.flushall_reaches_further(tx.database())))
}

pub(super) async fn call(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    tx.work(1 + words.len() / 16).await;
    let node = || node_of(tx).ok_or(Error::fixed("ERR This Redis command is not allowed from script"));
    match &words[0] {
        name if name.is("info") => info(tx, node()?, &words[1..]).await,
        name if name.is("pubsub") => pubsub(tx, node()?, words).await,
        name if name.is("select") => select(tx, words),
        _ => Err(Error::fixed(
            "ERR a script stays in its database, so it can't call FLUSHALL here; call FLUSHDB, or send FLUSHALL by \
             itself",
        )),
    }
}

/// `INFO [section …]`
async fn info(tx: &Tx, node: &dyn NodeView, sections: &[Bytes]) -> Result<Reply> {
    if sections.len() > SECTIONS_MAX {
        return Err(Error::new(format!(
            "ERR a script's INFO may name {SECTIONS_MAX} sections"
        )));
    }
    if sections.iter().any(|section| section.is("keyspace")) {
        return Err(Error::fixed(
            "ERR a script can't count the keys of other databases; call DBSIZE, or send INFO keyspace by itself",
        ));
    }
    tx.work(INFO_WORK).await;
    Ok(Reply::Verbatim(
        format!("txt:{}", node.info(sections, tx.context().size)).into(),
    ))
}

/// `SELECT index`, which succeeds for the database that the script is in.
fn select(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let [_, number] = words else {
        return Err(Error::arity("select"));
    };
    let number = number.integer()?;
    match tx.database() {
        Some(own) if own == number => Ok(Reply::OK),
        Some(own) => Err(Error::new(format!(
            "ERR a script stays in its database, which is {own}; send SELECT {number} before the script"
        ))),
        None => Err(Error::fixed(
            "ERR a script can SELECT only the database that its connection has chosen by number, and only once all \
             nodes are upgraded; take SELECT out of the script, and send it before",
        )),
    }
}

/// `PUBSUB CHANNELS|SHARDCHANNELS [pattern]`, `PUBSUB NUMSUB|SHARDNUMSUB [channel …]`, `PUBSUB NUMPAT`. Channels that
/// the caller has no grant for are shown as having no subscribers.
async fn pubsub(tx: &Tx, node: &dyn NodeView, words: &[Bytes]) -> Result<Reply> {
    let [_, subcommand, arguments @ ..] = words else {
        return Err(Error::arity("pubsub"));
    };
    let subcommand = subcommand.shown().to_lowercase();
    let kind = if subcommand.starts_with("shard") {
        SubscriptionKind::Shard
    } else {
        SubscriptionKind::Channel
    };
    match (subcommand.as_str(), arguments) {
        ("channels" | "shardchannels", [] | [_]) => {
            let pattern = arguments.first().map_or(&b"*"[..], |pattern| pattern);
            let names = subscribed(tx, node, kind, pattern).await;
            Ok(Reply::Array(names.into_iter().map(Reply::Bulk).collect()))
        }
        ("numpat", []) => Ok(Reply::count(
            subscribed(tx, node, SubscriptionKind::Pattern, b"*").await.len(),
        )),
        ("numsub" | "shardnumsub", names) => {
            let mut counts = Vec::new();
            for name in names {
                tx.work(1).await;
                let count = if is_granted(tx, name) {
                    node.subscribers(kind, name)
                } else {
                    0
                };
                counts.extend([Reply::Bulk(name.clone()), Reply::count(count)]);
            }
            Ok(Reply::Array(counts))
        }
        _ => Err(Error::new(format!(
            "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try PUBSUB HELP."
        ))),
    }
}

/// The granted names that have subscribers and match the pattern.
async fn subscribed(tx: &Tx, node: &dyn NodeView, kind: SubscriptionKind, pattern: &[u8]) -> Vec<Bytes> {
    let mut names = Vec::new();
    for name in node.subscribed(kind) {
        tx.work(1).await;
        if is_granted(tx, &name) && tx.matches(pattern, &name).await {
            names.push(name);
        }
    }
    names
}

/// One grant covers both publishing and subscribing. The channels of keyspace notifications name keys, and the caller
/// is known to read only the script's own database.
fn is_granted(tx: &Tx, name: &[u8]) -> bool {
    let is_readable = database_of_channel(name).is_none_or(|number| tx.database() == Some(number.cast_signed()));
    tx.caller().is_none_or(|caller| caller.may_publish(name) && is_readable)
}
