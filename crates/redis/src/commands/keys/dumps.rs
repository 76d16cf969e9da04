//! DUMP and RESTORE: one key in Redis's own encoding. Redis's MIGRATE sends RESTORE.

use bytes::Bytes;
use torc_txn::Kind;

use crate::backup::building::build;
use crate::backup::element::Element;
use crate::backup::reading::all_elements;
use crate::collection::Collection;
use crate::commands::keys::expiry::Deadline;
use crate::commands::keys::generic::put_whole_value;
use crate::execution::flags::{GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::TimeUnit;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;
use crate::rdb;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("dump", 2, READ, ONE, "generic", dump, "A key's value in Redis's encoding"),
    spec!("restore", -4, WRITE | GROWS, ONE, "generic", restore, "Makes a key of what DUMP gave: REPLACE ABSTTL"),
    spec!("restore-asking", -4, WRITE | GROWS, ONE, "server", restore, "RESTORE, as a Redis Cluster sends it"),
];

async fn dump(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let key = &words[1];
    if tx.head(key).await?.is_some_and(|head| head.kind == Kind::Hash) {
        // Opening a hash removes the fields that have expired.
        Collection::open(tx, key, Kind::Hash).await?;
    }
    match tx.head(key).await? {
        Some(head) => rdb::dump(head.kind, &all_elements(tx, key, &head).await?).map(Reply::Bulk),
        None => Ok(Reply::Nil),
    }
}

async fn restore(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let key = &words[1];
    let RestoreOptions { may_replace, unit } = options(&words[4..])?;
    if !may_replace && tx.head(key).await?.is_some() {
        return Err(Error::fixed("BUSYKEY Target key name already exists."));
    }
    let deadline = match words[2].integer()? {
        ..0 => return Err(Error::fixed("ERR Invalid TTL value, must be >= 0")),
        0 => None,
        _ => Some(Deadline::positive(tx, unit, words, 2)?),
    };
    let mut elements = Vec::new();
    let kind = rdb::restore(&words[3], &mut |element| {
        tx.hold(size_of::<Element>() + element.bytes())?;
        elements.push(element);
        Ok(())
    })?;
    if elements.is_empty() {
        return Err(Error::fixed("ERR Bad data format: the value has no elements"));
    }
    tx.work(elements.len() / 4).await;
    build(tx, key, kind, elements, true).await?;
    let head = tx.head(key).await?.ok_or(Error::DAMAGED)?;
    put_whole_value(tx, key, &head).await?;
    if let Some(deadline) = deadline {
        deadline.apply(tx, key, head).await?;
    }
    Ok(Reply::OK)
}

struct RestoreOptions {
    may_replace: bool,
    /// The ttl is in milliseconds from now or, with ABSTTL, since 1970.
    unit: TimeUnit,
}

/// IDLETIME and FREQ are checked and then ignored: the restored key counts as just written.
fn options(mut words: &[Bytes]) -> Result<RestoreOptions> {
    let mut may_replace = false;
    let mut unit = TimeUnit::of_command(b"px");
    let mut has_use = false;
    while let Some(name) = words.split_off_first() {
        if name.is("replace") {
            may_replace = true;
        } else if name.is("absttl") {
            unit = TimeUnit::of_command(b"pxat");
        } else {
            let is_known = (name.is("idletime") || name.is("freq")) && !std::mem::replace(&mut has_use, true);
            if !is_known {
                return Err(Error::SYNTAX);
            }
            match words.split_off_first().ok_or(Error::SYNTAX)?.integer()? {
                ..0 | 256.. if name.is("freq") => {
                    return Err(Error::fixed("ERR Invalid FREQ value, must be >= 0 and <= 255"));
                }
                ..0 => return Err(Error::fixed("ERR Invalid IDLETIME value, must be >= 0")),
                _ => {}
            }
        }
    }
    Ok(RestoreOptions { may_replace, unit })
}
