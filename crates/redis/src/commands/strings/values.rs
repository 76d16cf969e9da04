//! The commands that read and write strings and counters. A *head* is a key's main record.

use bytes::Bytes;
use torc_txn::{Head, Kind, StringEditor};

use crate::commands::arguments::at_least;
use crate::commands::keys::expiry::Deadline;
use crate::commands::strings::conditions;
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ALL, NONE, ONE, PAIRS, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::{ExpiryOption, SetCondition, StringOptions, TimeUnit, setrange_offset};
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("append", 3, WRITE | GROWS | FAST, ONE, "string", append, "Appends to a string; creates it if there is none"),
    spec!("decr", 2, WRITE | GROWS | FAST, ONE, "string", decr, "Subtracts 1 from a number"),
    spec!("decrby", 3, WRITE | GROWS | FAST, ONE, "string", decr, "Subtracts from a number"),
    spec!("get", 2, READ | FAST, ONE, "string", get, "The string at a key"),
    spec!("getdel", 2, WRITE | FAST, ONE, "string", getdel, "The string at a key, which is deleted"),
    spec!("getex", -2, WRITE | FAST, ONE, "string", getex, "The string at a key, whose expiry is changed"),
    spec!("getrange", 4, READ, ONE, "string", getrange, "A part of a string"),
    spec!("getset", 3, WRITE | GROWS | FAST, ONE, "string", getset, "Writes a string, answers the old one"),
    spec!("incr", 2, WRITE | GROWS | FAST, ONE, "string", incr, "Adds 1 to a number"),
    spec!("incrby", 3, WRITE | GROWS | FAST, ONE, "string", incr, "Adds to a number"),
    spec!("incrbyfloat", 3, WRITE | GROWS | FAST, ONE, "string", incrbyfloat, "Adds to a decimal number"),
    spec!("mget", -2, READ | FAST, ALL, "string", mget, "The strings at several keys"),
    spec!("mset", -3, WRITE | GROWS, PAIRS, "string", mset, "Writes several strings at once"),
    spec!("msetex", -4, WRITE | GROWS, NONE, "string", msetex, "Writes several strings, with the options of SET"),
    spec!("msetnx", -3, WRITE | GROWS, PAIRS, "string", msetnx, "Writes several strings if none of the keys exists"),
    spec!("psetex", 4, WRITE | GROWS, ONE, "string", setex, "Writes a string that expires, in milliseconds"),
    spec!("set", -3, WRITE | GROWS, ONE, "string", set, "Writes a string: NX XX IFEQ GET EX PX EXAT PXAT KEEPTTL"),
    spec!("setex", 4, WRITE | GROWS, ONE, "string", setex, "Writes a string that expires, in seconds"),
    spec!("setnx", 3, WRITE | GROWS | FAST, ONE, "string", msetnx, "Writes a string if the key does not exist"),
    spec!("setrange", 4, WRITE | GROWS, ONE, "string", setrange, "Overwrites a part of a string"),
    spec!("strlen", 2, READ | FAST, ONE, "string", strlen, "The length of a string"),
    spec!("substr", 4, READ, ONE, "string", getrange, "GETRANGE by its old name"),
];

fn deadline_of(options: &StringOptions, tx: &Tx, words: &[Bytes]) -> Result<Option<Deadline>> {
    let deadline = |expiry: ExpiryOption| Deadline::positive(tx, expiry.unit, words, expiry.at);
    options.expiry.map(deadline).transpose()
}

/// The string at a key.
pub(crate) async fn read(tx: &Tx, key: &[u8]) -> Result<Option<Bytes>> {
    match tx.head_of(key, Kind::String).await? {
        Some(head) => Ok(Some(tx.string(head).await?)),
        None => Ok(None),
    }
}

/// Changes the string at a key. Its expiry and content type stay.
pub(crate) async fn update(tx: &Tx, key: &[u8], value: Bytes) -> Result<()> {
    tx.check_value(value.len())?;
    replace(tx, key, tx.head(key).await?.as_ref(), value)
}

/// [`update`], for a command that has just read `old`.
fn replace(tx: &Tx, key: &[u8], old: Option<&Head>, value: Bytes) -> Result<()> {
    let mut head = tx.new_string(value)?;
    if let Some(old) = old {
        head.expiry = old.expiry;
        head.content_type = old.content_type.clone();
    }
    Ok(tx.replace_head(key, old, &head)?)
}

/// The indexes from `first` to `last`, within `length`. Negative ones count from the end.
pub(crate) fn span(first: i64, last: i64, length: usize) -> std::ops::Range<usize> {
    let position = |index: i64| if index < 0 { (index + length as i64).max(0) } else { index } as usize;
    let end = (position(last) + 1).min(length);
    position(first).min(end)..end
}

async fn get(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    match tx.head(&words[1]).await? {
        None => Ok(Reply::Nil),
        Some(head) if head.is_chunked() => Ok(Reply::Bulk(tx.string(head).await?)),
        Some(head) if head.kind == Kind::String => Ok(Reply::Bulk(head.body)),
        Some(_) => Err(Error::WRONG_TYPE),
    }
}

async fn set(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    write(tx, words, &words[2], StringOptions::parse(words)?).await
}

async fn setex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let unit = TimeUnit::of_command(&words[0]);
    write(
        tx,
        words,
        &words[3],
        StringOptions {
            expiry: Some(ExpiryOption { unit, at: 2 }),
            ..StringOptions::default()
        },
    )
    .await
}

async fn getset(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    write(
        tx,
        words,
        &words[2],
        StringOptions {
            answers_old: true,
            ..StringOptions::default()
        },
    )
    .await
}

async fn write(tx: &Tx, words: &[Bytes], value: &Bytes, options: StringOptions) -> Result<Reply> {
    let key = &words[1];
    let deadline = deadline_of(&options, tx, words)?;
    let old = tx.head(key).await?;
    let is_allowed = match options.condition {
        None => true,
        Some(SetCondition::Missing) => old.is_none(),
        Some(SetCondition::Exists) => old.is_some(),
        Some(SetCondition::Compares(comparison, at)) => {
            Box::pin(conditions::holds(tx, comparison, &words[at], old.as_ref())).await?
        }
    };
    let reply = match (options.answers_old, &old) {
        (true, Some(old)) if old.kind != Kind::String => return Err(Error::WRONG_TYPE),
        (true, Some(old)) => Reply::Bulk(tx.string(old.clone()).await?),
        (false, _) if is_allowed => Reply::OK,
        (true, None) | (false, _) => Reply::Nil,
    };
    if !is_allowed {
        return Ok(reply);
    }
    let mut head = tx.new_string(value.clone())?;
    match (deadline, &old) {
        (Some(Deadline::Past), _) => return Ok(tx.remove(key).await.map(|_| reply)?),
        (Some(Deadline::At(expiry)), _) => head.expiry = Some(expiry),
        (None, Some(old)) if options.has_ttl_word => head.expiry = old.expiry,
        (None, _) => {}
    }
    tx.replace_head(key, old.as_ref(), &head)?;
    Ok(reply)
}

async fn getdel(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let reply = get(tx, words).await?;
    tx.remove(&words[1]).await?;
    Ok(reply)
}

async fn getex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let options = StringOptions::parse(words)?;
    let Some(mut head) = tx.head_of(&words[1], Kind::String).await? else {
        return Ok(Reply::Nil);
    };
    let value = tx.string(head.clone()).await?;
    if let Some(deadline) = deadline_of(&options, tx, words)? {
        deadline.apply(tx, &words[1], head).await?;
    } else if options.has_ttl_word && head.expiry.take().is_some() {
        tx.put_retimed(&words[1], head).await?;
    }
    Ok(Reply::Bulk(value))
}

async fn mget(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut values = Vec::new();
    for key in &words[1..] {
        let value = match tx.head(key).await? {
            Some(head) if head.kind == Kind::String => Some(tx.string(head).await?),
            Some(_) | None => None,
        };
        tx.hold(value.as_ref().map_or(0, Bytes::len))?;
        values.push(Reply::optional(value));
    }
    Ok(Reply::Array(values))
}

fn pairs<'a>(words: &'a [Bytes], command: &str) -> Result<&'a [[Bytes; 2]]> {
    match words[1..].as_chunks() {
        (pairs, []) => Ok(pairs),
        _ => Err(Error::arity(command)),
    }
}

async fn mset(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    for [key, value] in pairs(words, "mset")? {
        tx.put_head(key, &tx.new_string(value.clone())?).await?;
    }
    Ok(Reply::OK)
}

async fn msetnx(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    for [key, _] in pairs(words, "msetnx")? {
        if tx.head(key).await?.is_some() {
            return Ok(Reply::flag(false));
        }
    }
    mset(tx, words).await?;
    Ok(Reply::flag(true))
}

/// `MSETEX count key value… [NX | XX] [EX … | KEEPTTL]`. A condition must hold for all keys.
async fn msetex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let count = at_least(1, &words[1], Error::fixed("ERR invalid numkeys value"))?;
    let (pairs, _) = words[2..].as_chunks::<2>();
    let pairs = pairs
        .get(..count as usize)
        .ok_or(Error::fixed("ERR wrong number of key-value pairs"))?;
    // The options are those of a SET of the last pair.
    let mut set = words[2 * pairs.len() - 1..].to_vec();
    set[0] = Bytes::from_static(b"set");
    let options = StringOptions::parse(&set[..])?;
    set[0] = words[0].clone();
    if options.answers_old || matches!(options.condition, Some(SetCondition::Compares(..))) {
        return Err(Error::SYNTAX);
    }
    deadline_of(&options, tx, &set)?;
    if let Some(condition) = options.condition {
        for [key, _] in pairs {
            if tx.head(key).await?.is_some() != (condition == SetCondition::Exists) {
                return Ok(Reply::flag(false));
            }
        }
    }
    let options = StringOptions {
        condition: None,
        ..options
    };
    for [key, value] in pairs {
        set[1] = key.clone();
        write(tx, &set, value, options).await?;
    }
    Ok(Reply::flag(true))
}

async fn incr(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    add(tx, &words[1], words.get(2).map_or(Ok(1), |word| word.integer())?).await
}

async fn decr(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let step = words.get(2).map_or(Ok(1), |word| word.integer())?.checked_neg();
    add(tx, &words[1], step.ok_or(Error::fixed("ERR decrement would overflow"))?).await
}

async fn add(tx: &Tx, key: &[u8], step: i64) -> Result<Reply> {
    let old = tx.head_of(key, Kind::String).await?;
    // A string in chunks is too long for a number.
    let digits = |old: &Head| {
        if old.is_chunked() {
            Bytes::new().integer()
        } else {
            old.body.integer()
        }
    };
    let sum = (old.as_ref().map_or(Ok(0), digits)?)
        .checked_add(step)
        .ok_or(Error::fixed("ERR increment or decrement would overflow"))?;
    replace(
        tx,
        key,
        old.as_ref(),
        tx.copy(itoa::Buffer::new().format(sum).as_bytes()),
    )?;
    Ok(Reply::Integer(sum))
}

async fn incrbyfloat(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let old = read(tx, &words[1]).await?.unwrap_or(Bytes::from_static(b"0"));
    (number::addend(&old).and(number::addend(&words[2]))).ok_or(Error::NOT_A_FLOAT)?;
    let sum = number::float_sum(&old, &words[2]).ok_or(Error::fixed("ERR increment would produce NaN or Infinity"))?;
    update(tx, &words[1], sum.clone().into()).await?;
    Ok(Reply::bulk(sum))
}

async fn strlen(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let head = tx.head_of(&words[1], Kind::String).await?;
    Ok(Reply::count(head.as_ref().map_or(0, Head::value_bytes)))
}

async fn append(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let string = StringEditor::open(tx, &words[1]).await?;
    overwrite(string.length(), string, &words[2]).await
}

async fn setrange(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let offset = setrange_offset(&words[2])?;
    let string = StringEditor::open(tx, &words[1]).await?;
    if words[3].is_empty() {
        return Ok(Reply::count(string.length()));
    }
    overwrite(offset, string, &words[3]).await
}

async fn overwrite(offset: usize, mut string: StringEditor<'_>, part: &[u8]) -> Result<Reply> {
    string.write(offset, part).await?;
    let length = string.length();
    string.save()?;
    Ok(Reply::count(length))
}

async fn getrange(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let first = words[2].integer()?;
    let last = words[3].integer()?;
    Ok(Reply::Bulk(match tx.head_of(&words[1], Kind::String).await? {
        Some(head) if first >= 0 || first <= last => tx.substring(&head, span(first, last, head.value_bytes())).await?,
        _ => Bytes::new(),
    }))
}
