//! The commands that set, read and end the expiry of a hash's fields. Each ends with `FIELDS count field…`.

use bytes::Bytes;

use crate::collection::Collection;
use crate::commands::keys::expiry::Deadline;
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::expiry::{ExpireConditions, TimeUnit, invalid_time};
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("hexpire", -6, WRITE | FAST, ONE, "hash", expire, "Lets fields expire in some seconds: NX XX GT LT"),
    spec!("hexpireat", -6, WRITE | FAST, ONE, "hash", expire, "Sets the expiry of fields, in seconds since 1970"),
    spec!("hpexpire", -6, WRITE | FAST, ONE, "hash", expire, "Sets the expiry of fields, in milliseconds from now"),
    spec!("hpexpireat", -6, WRITE | FAST, ONE, "hash", expire, "Sets the expiry of fields, in milliseconds since 1970"),
    spec!("httl", -5, READ | FAST, ONE, "hash", ttl, "Seconds until fields expire"),
    spec!("hpttl", -5, READ | FAST, ONE, "hash", ttl, "Milliseconds until fields expire"),
    spec!("hexpiretime", -5, READ | FAST, ONE, "hash", ttl, "When fields expire, in seconds since 1970"),
    spec!("hpexpiretime", -5, READ | FAST, ONE, "hash", ttl, "When fields expire, in milliseconds since 1970"),
    spec!("hpersist", -5, WRITE | FAST, ONE, "hash", persist, "Takes the expiry of fields away"),
    spec!("hgetdel", -5, WRITE | FAST, ONE, "hash", hgetdel, "Reads fields, and deletes them"),
    spec!("hgetex", -5, WRITE | FAST, ONE, "hash", hgetex, "Reads fields, and changes their expiry"),
    spec!("hsetex", -6, WRITE | GROWS | FAST, ONE, "hash", hsetex, "Sets fields with their expiry: FNX FXX KEEPTTL"),
];

const NO_FIELD: Reply = Reply::Integer(-2);
const NO_EXPIRY: Reply = Reply::Integer(-1);
const DELETED: Reply = Reply::Integer(2);
/// Redis keeps the date of a field in 46 bits.
const WALL_MS_MAX: u64 = (1 << 46) - 1;

/// What HGETEX and HSETEX do to the expiry of their fields.
#[derive(Clone, Copy)]
enum Change {
    Keep,
    Clear,
    Set(Deadline),
}

/// A time that a command gives.
struct GivenTime {
    /// In milliseconds, counted from now or from 1970 as the command's unit says.
    ms: i64,
    deadline: Deadline,
}

/// Splits the arguments into the options before `FIELDS` and the words after its count. Each field has `width` words.
fn split(words: &[Bytes], width: usize) -> Result<(&[Bytes], &[Bytes])> {
    let missing = Error::fixed("ERR Mandatory argument FIELDS is missing or not at the right position");
    let at = words.iter().position(|word| word.is("fields")).ok_or(missing)?;
    let (count, fields) = words[at + 1..].split_first().ok_or(Error::SYNTAX)?;
    match number::integer(count).and_then(|count| usize::try_from(count).ok()) {
        None | Some(0) => Err(Error::fixed("ERR Parameter `numFields` should be greater than 0")),
        Some(count) if count.checked_mul(width) == Some(fields.len()) => Ok((&words[..at], fields)),
        Some(_) => Err(Error::fixed(
            "ERR The `numfields` parameter must match the number of arguments",
        )),
    }
}

/// The fields of a command that has no options.
fn only_fields(words: &[Bytes]) -> Result<&[Bytes]> {
    let ([], fields) = split(&words[2..], 1)? else {
        return Err(Error::SYNTAX);
    };
    Ok(fields)
}

/// Parses the time at `words[at]`.
fn time_at(tx: &Tx, unit: TimeUnit, words: &[Bytes], at: usize) -> Result<GivenTime> {
    if words[at].integer()? < 0 {
        return Err(Error::fixed("ERR invalid expire time, must be >= 0"));
    }
    let ms = unit.parse(words, at, tx.context().wall_ms)?;
    match Deadline::new(tx, unit, ms) {
        Deadline::At(expiry) if expiry.wall_ms > WALL_MS_MAX => Err(invalid_time(words)),
        deadline => Ok(GivenTime { ms, deadline }),
    }
}

/// Applies a change to a field that exists.
async fn apply(hash: &mut Collection<'_>, field: &Bytes, change: Change) -> Result<()> {
    match change {
        Change::Keep => Ok(()),
        Change::Clear => hash.set_expiry(field, None).await,
        Change::Set(Deadline::At(expiry)) => hash.set_expiry(field, Some(expiry)).await,
        Change::Set(Deadline::Past) => hash.remove(field).await.map(drop),
    }
}

async fn expire(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open_hash(tx, words).await?;
    let unit = TimeUnit::of_command(&words[0][1..]);
    let GivenTime { ms, deadline } = time_at(tx, unit, words, 2)?;
    let (options @ ([] | [_]), fields) = split(&words[3..], 1)? else {
        return Err(Error::SYNTAX);
    };
    let conditions = ExpireConditions::parse(options, 0..options.len())?;
    let mut replies = Vec::new();
    for field in fields {
        tx.hold(0)?;
        let old_ms = hash.expiry_of(field).await?.map(|old| unit.measure(tx, old));
        replies.push(if !hash.contains(field).await? {
            NO_FIELD
        } else if conditions.refuse(ms, old_ms) {
            Reply::flag(false)
        } else {
            apply(&mut hash, field, Change::Set(deadline)).await?;
            if matches!(deadline, Deadline::Past) {
                DELETED
            } else {
                Reply::flag(true)
            }
        });
    }
    hash.save().await.map(|_| Reply::Array(replies))
}

async fn ttl(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open_hash(tx, words).await?;
    let unit = TimeUnit::of_command(&words[0][1..]);
    let mut replies = Vec::new();
    for field in only_fields(words)? {
        tx.hold(0)?;
        replies.push(match hash.expiry_of(field).await? {
            Some(expiry) => Reply::unsigned(unit.count(unit.measure(tx, expiry))),
            None if hash.contains(field).await? => NO_EXPIRY,
            None => NO_FIELD,
        });
    }
    Ok(Reply::Array(replies))
}

async fn persist(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut hash = Collection::open_hash(tx, words).await?;
    let mut replies = Vec::new();
    for field in only_fields(words)? {
        tx.hold(0)?;
        replies.push(match hash.expiry_of(field).await? {
            Some(_) => hash.set_expiry(field, None).await.map(|()| Reply::flag(true))?,
            None if hash.contains(field).await? => NO_EXPIRY,
            None => NO_FIELD,
        });
    }
    hash.save().await.map(|_| Reply::Array(replies))
}

async fn hgetdel(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let hash = Collection::open_hash(tx, words).await?;
    read_and_change(hash, only_fields(words)?, Change::Set(Deadline::Past)).await
}

async fn hgetex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let hash = Collection::open_hash(tx, words).await?;
    let (options, fields) = split(&words[2..], 1)?;
    let change = match (options, options.first().and_then(|option| TimeUnit::of_option(option))) {
        ([], _) => Change::Keep,
        ([option], _) if option.is("persist") => Change::Clear,
        ([_, _], Some(unit)) => Change::Set(time_at(tx, unit, words, 3)?.deadline),
        _ => return Err(Error::SYNTAX),
    };
    read_and_change(hash, fields, change).await
}

async fn read_and_change(mut hash: Collection<'_>, fields: &[Bytes], change: Change) -> Result<Reply> {
    let mut values = Vec::new();
    for field in fields {
        let value = hash.value(field).await?;
        if value.is_some() {
            apply(&mut hash, field, change).await?;
        }
        values.push(Reply::optional(value));
    }
    hash.save().await.map(|_| Reply::Array(values))
}

async fn hsetex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (options, pairs) = split(&words[2..], 2)?;
    let mut must_exist = None;
    let mut change = None;
    let mut positions = 2..2 + options.len();
    while let Some(option) = positions.next().map(|at| &words[at]) {
        if must_exist.is_none() && (option.is("fnx") || option.is("fxx")) {
            must_exist = Some(option.is("fxx"));
        } else if change.is_none() && option.is("keepttl") {
            change = Some(Change::Keep);
        } else {
            let time = if change.is_none() {
                TimeUnit::of_option(option).zip(positions.next())
            } else {
                None
            };
            let (unit, at) = time.ok_or(Error::SYNTAX)?;
            change = Some(Change::Set(time_at(tx, unit, words, at)?.deadline));
        }
    }
    let mut hash = Collection::open_hash(tx, words).await?;
    let pairs = pairs.as_chunks::<2>().0;
    if must_exist.is_some() {
        for [field, _] in pairs.iter() {
            if Some(hash.contains(field).await?) != must_exist {
                return Ok(Reply::flag(false));
            }
        }
    }
    for [field, value] in pairs {
        hash.update(field, value).await?;
        apply(&mut hash, field, change.unwrap_or(Change::Clear)).await?;
    }
    hash.save().await.map(|_| Reply::flag(true))
}
