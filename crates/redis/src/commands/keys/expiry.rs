//! EXPIRE, TTL and related commands. An absolute time becomes a ttl at once, so later jumps of the wall clock move no
//! expiry.

use bytes::Bytes;
use torc_txn::{Expiry, Head};

use crate::execution::flags::{FAST, NO_SCRIPT, READ, WRITE};
use crate::execution::spec::{NONE, Need, ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::limits::EXPIRY_HELD_MS_MAX;
use crate::options::{ExpireConditions, TimeUnit};
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("expire", -3, WRITE | FAST, ONE, "generic", expire, "Sets the expiry, in seconds from now: NX XX GT LT"),
    spec!("expireat", -3, WRITE | FAST, ONE, "generic", expire, "Sets the expiry, in seconds since 1970"),
    spec!("expiretime", 2, READ | FAST, ONE, "generic", ttl, "When a key expires, in seconds since 1970"),
    spec!("persist", 2, WRITE | FAST, ONE, "generic", persist, "Takes the expiry away"),
    spec!("pexpire", -3, WRITE | FAST, ONE, "generic", expire, "Sets the expiry, in milliseconds from now"),
    spec!("pexpireat", -3, WRITE | FAST, ONE, "generic", expire, "Sets the expiry, in milliseconds since 1970"),
    spec!("pexpiretime", 2, READ | FAST, ONE, "generic", ttl, "When a key expires, in milliseconds since 1970"),
    spec!("pttl", 2, READ | FAST, ONE, "generic", ttl, "Milliseconds until a key expires"),
    spec!("ttl", 2, READ | FAST, ONE, "generic", ttl, "Seconds until a key expires"),
    spec!("torc.holdexpiry", 2, WRITE | FAST | NO_SCRIPT, NONE, "torc", hold, "Holds all expiry for some milliseconds")
        .needing(Need::Manage),
];

impl TimeUnit {
    /// An expiry in milliseconds, counted from 1970 or from now as this unit does.
    pub(crate) fn measure(self, tx: &Tx, expiry: Expiry) -> u64 {
        if self.is_date {
            expiry.wall_ms
        } else {
            expiry.at_ms.saturating_sub(tx.context().time_ms)
        }
    }
}

/// The time at which a client wants a key to expire.
#[derive(Clone, Copy)]
pub(crate) enum Deadline {
    Past,
    At(Expiry),
}

impl Deadline {
    /// The time at `words[at]`, which must be above 0.
    pub(crate) fn positive(tx: &Tx, unit: TimeUnit, words: &[Bytes], at: usize) -> Result<Self> {
        let ms = unit.parse_positive(words, at, tx.context().wall_ms)?;
        Ok(Self::new(tx, unit, ms))
    }

    pub(crate) fn new(tx: &Tx, unit: TimeUnit, ms: i64) -> Self {
        match ms.saturating_sub_unsigned(if unit.is_date { tx.context().wall_ms } else { 0 }) {
            ..=0 if !tx.keeps_expired() => Self::Past,
            ttl_ms => Self::At(tx.expiry_in(ttl_ms.max(0) as u64)),
        }
    }

    pub(crate) async fn apply(self, tx: &Tx, key: &[u8], mut head: Head) -> Result<()> {
        let Self::At(expiry) = self else {
            return Ok(tx.remove(key).await.map(drop)?);
        };
        head.expiry = Some(expiry);
        Ok(tx.put_retimed(key, head).await?)
    }
}

/// `TORC.HOLDEXPIRY milliseconds`: keeps everything in the bucket from expiring for that long.
async fn hold(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let too_long = || {
        Error::new(format!(
            "ERR expiry can be held for up to {EXPIRY_HELD_MS_MAX} ms at a time"
        ))
    };
    let ms = u64::try_from(words[1].integer()?)
        .ok()
        .filter(|ms| *ms <= EXPIRY_HELD_MS_MAX);
    tx.hold_expiry(ms.ok_or_else(too_long)?)?;
    Ok(Reply::OK)
}

async fn expire(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let conditions = ExpireConditions::parse(words, 3..words.len())?;
    let unit = TimeUnit::of_command(&words[0]);
    let ms = unit.parse(words, 2, tx.context().wall_ms)?;
    let Some(head) = tx.head(&words[1]).await? else {
        return Ok(Reply::flag(false));
    };
    let is_refused = conditions.refuse(ms, head.expiry.map(|old| unit.measure(tx, old)));
    if !is_refused {
        Deadline::new(tx, unit, ms).apply(tx, &words[1], head).await?;
    }
    Ok(Reply::flag(!is_refused))
}

async fn ttl(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let unit = TimeUnit::of_command(&words[0]);
    Ok(match tx.head_front(&words[1]).await?.map(|head| head.expiry) {
        None => Reply::Integer(-2),
        Some(None) => Reply::Integer(-1),
        Some(Some(expiry)) => {
            Reply::unsigned(unit.measure(tx, expiry).saturating_add(unit.ms as u64 / 2) / unit.ms as u64)
        }
    })
}

async fn persist(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let Some(head) = tx.head(&words[1]).await?.filter(|head| head.expiry.is_some()) else {
        return Ok(Reply::flag(false));
    };
    tx.put_retimed(&words[1], Head { expiry: None, ..head }).await?;
    Ok(Reply::flag(true))
}
