//! Commands for keys of any type.

use bytes::Bytes;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::names::ELEMENT_PREFIX_BYTES;
use torc_txn::{Head, Kind, Walk};

use crate::blocking;
use crate::collection::Collection;
use crate::collection::trims::has_external_body;
use crate::commands::subcommands::help;
use crate::execution::flags::{FAST, GROWS, NO_SCRIPT, READ, WRITE};
use crate::execution::spec::{ALL, ONE, SECOND, Spec, TWO, spec};
use crate::execution::tx::Tx;
use crate::options::{CopyOption, ObjectCommand, copy_options};
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::type_name::type_name;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("copy", -3, WRITE | GROWS, TWO, "generic", copy, "Copies a key: DB REPLACE"),
    spec!("del", -2, WRITE, ALL, "generic", del, "Deletes keys; answers how many were there"),
    spec!("exists", -2, READ | FAST, ALL, "generic", exists, "How many of the keys are there"),
    spec!("object", -2, READ, SECOND, "generic", object, "ENCODING: Redis's nearest word for how a key is stored"),
    spec!("rename", 3, WRITE, TWO, "generic", rename, "Gives a key another name"),
    spec!("renamenx", 3, WRITE | FAST, TWO, "generic", renamenx, "Gives a key a name that no key has"),
    spec!("touch", -2, READ | FAST, ALL, "generic", touch, "Counts the keys as used; answers how many are there"),
    spec!("type", 2, READ | FAST, ONE, "generic", kind, "The type of a key, or none"),
    spec!("unlink", -2, WRITE | FAST, ALL, "generic", del, "DEL by another name"),
    spec!("torc.revision", 2, READ | FAST, ONE, "torc", revision, "The revision of a key: its ETag, or a lock's token"),
    spec!("torc.watch", -2, READ | FAST | NO_SCRIPT, ALL, "torc", watch, "The revision of the bucket; WATCH uses it"),
];

async fn del(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut count = 0;
    for key in &words[1..] {
        count += usize::from(tx.remove(key).await?);
    }
    Ok(Reply::count(count))
}

async fn exists(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut count = 0;
    for key in &words[1..] {
        count += usize::from(tx.head_front(key).await?.is_some());
    }
    Ok(Reply::count(count))
}

async fn touch(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut count = 0;
    for key in &words[1..] {
        if tx.head_front(key).await?.is_some() {
            tx.touch(key);
            count += 1;
        }
    }
    Ok(Reply::count(count))
}

async fn kind(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let head = tx.head_front(&words[1]).await?;
    Ok(Reply::status(head.map_or("none", |head| type_name(head.kind))))
}

async fn revision(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let Some(head) = tx.head_front(&words[1]).await? else {
        return Ok(Reply::Nil);
    };
    // The revision of a string may serve as a fencing token.
    if head.kind == Kind::String && tx.counts_uses() {
        tx.rely_on(torc_txn::Guarantee::Tokens);
    }
    Ok(Reply::unsigned(head.revision))
}

async fn watch(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    // Watched keys that have expired are deleted here. A later deletion would look like a change, and make EXEC fail.
    exists(tx, words).await?;
    let revisions = Vec::from_iter(words[1..].iter().map(|key| Reply::unsigned(tx.revision_for(key))));
    Ok(if revisions.iter().all(|revision| *revision == revisions[0]) {
        revisions[0].clone()
    } else {
        Reply::Array(revisions)
    })
}

async fn rename(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let head = tx.head(&words[1]).await?.ok_or(Error::NO_SUCH_KEY)?;
    if !tx.may_take_over(&head, &words[1], &words[2]) {
        let copy = duplicate(tx, &words[1], head, &words[2]).await?;
        tx.remove(&words[1]).await?;
        put_copy(tx, &words[1], &words[2], &copy).await?;
    } else if words[1] != words[2] {
        tx.detach(&words[1], &head);
        put_whole_value(tx, &words[2], &head).await?;
    }
    Ok(Reply::OK)
}

async fn renamenx(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    tx.head(&words[1]).await?.ok_or(Error::NO_SUCH_KEY)?;
    let is_free = tx.head(&words[2]).await?.is_none();
    if is_free {
        rename(tx, words).await?;
    }
    Ok(Reply::flag(is_free))
}

async fn copy(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut replaces = false;
    for option in copy_options(words) {
        match option? {
            CopyOption::Replace => replaces = true,
            CopyOption::Database(at) => {
                words[at].integer()?;
                return Err(Error::fixed(
                    "ERR a transaction or script can't copy to another database; send COPY by itself",
                ));
            }
        }
    }
    if words[1] == words[2] {
        return Err(Error::fixed("ERR source and destination objects are the same"));
    }
    let Some(head) = tx.head(&words[1]).await? else {
        return Ok(Reply::flag(false));
    };
    if !replaces && tx.head(&words[2]).await?.is_some() {
        return Ok(Reply::flag(false));
    }
    let copy = duplicate(tx, &words[1], head, &words[2]).await?;
    put_copy(tx, &words[1], &words[2], &copy).await?;
    Ok(Reply::flag(true))
}

/// Copies the records of a key's value, and returns the head (main record) that the key `key` needs for the copy.
async fn duplicate(tx: &Tx, source: &Bytes, head: Head, key: &Bytes) -> Result<Head> {
    let mut head = tx.joined(head).await?;
    if let Some(expiry) = &mut head.expiry {
        expiry.at_ms = expiry.at_ms.saturating_add(tx.time_slack_ms());
    }
    if has_external_body(&head) {
        let mut collection = Collection::open(tx, source, head.kind).await?;
        (head.id, head.body) = collection.duplicate(key).await?;
    } else if let Some(id) = &mut head.id {
        let mut walk = Walk::under(tx.name(*id, &[]), PAGE_RECORDS_MAX);
        *id = tx.new_id(key);
        while let Some((name, record)) = walk.next(tx).await {
            tx.put(tx.name(*id, &[&name[ELEMENT_PREFIX_BYTES..]]), record);
        }
    }
    Ok(head)
}

/// Like [`put_whole_value`], for the copy of a key that may lie in another Raft group, where the fields of a hash
/// expire by another clock.
async fn put_copy(tx: &Tx, source: &[u8], key: &Bytes, head: &Head) -> Result<()> {
    put_whole_value(tx, key, head).await?;
    if head.kind == Kind::Hash {
        Box::pin(Collection::retime_fields(tx, source, key)).await?;
    }
    Ok(())
}

/// Puts a whole value at a key, and wakes the clients that wait there.
pub(crate) async fn put_whole_value(tx: &Tx, key: &Bytes, head: &Head) -> Result<()> {
    blocking::wake(tx, head.kind, key);
    tx.put_head(key, head).await?;
    if head.kind == Kind::Hash {
        Collection::open_as_stored(tx, key, &[Kind::Hash])
            .await?
            .enter_in_index();
    }
    Ok(())
}

async fn object(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let command = ObjectCommand::parse(words)?;
    let Some(key) = words.get(2) else {
        return Ok(help(&[
            "OBJECT <subcommand> <key>. Subcommands are:",
            "ENCODING <key>",
            "REFCOUNT <key>",
        ]));
    };
    match (tx.without_touch(tx.head(key)).await?, command) {
        (None, _) => Ok(Reply::Nil),
        (Some(head), ObjectCommand::Encoding) => Ok(Reply::bulk(encoding(&head))),
        (Some(_), ObjectCommand::RefCount) => Ok(Reply::Integer(1)),
        (Some(_), _) => Err(Error::fixed("ERR Torc does not store when or how often a key is used")),
    }
}

/// The answer of OBJECT ENCODING. `listpack` means that the whole collection lies in its head.
fn encoding(head: &Head) -> &'static str {
    match (head.kind, head.id) {
        (Kind::String, Some(_)) => "raw",
        (Kind::String, _) if head.body.integer().is_ok() => "int",
        (Kind::String, _) if head.body.len() <= 44 => "embstr",
        (Kind::String, _) => "raw",
        (Kind::Stream, _) => "stream",
        (Kind::List, _) => "quicklist",
        (Kind::Hash | Kind::Set | Kind::SortedSet, None) => "listpack",
        (Kind::Hash | Kind::Set, Some(_)) => "hashtable",
        (Kind::SortedSet, Some(_)) => "skiplist",
    }
}
