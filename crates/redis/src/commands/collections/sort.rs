//! SORT: the elements of a list, set or sorted set, in the order of their own values or of other keys.

use bytes::Bytes;
use torc_txn::Kind;
use torc_txn::limits::ITEM_BYTES;

use crate::collection::{Collection, order_of};
use crate::commands::arguments::{End, unless_negative};
use crate::execution::flags::{GROWS, READ, WRITE};
use crate::execution::sorting::Sorter;
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("sort", -2, WRITE | GROWS, ONE, "generic", sort, "Sorts the elements of a list, set or sorted set"),
    spec!("sort_ro", -2, READ, ONE, "generic", sort, "SORT without STORE"),
];

const NOT_A_NUMBER: Error = Error::fixed("ERR One or more scores can't be converted into double");

#[derive(Default)]
struct Options<'a> {
    /// BY: the pattern of the keys whose values the elements are sorted by.
    by: Option<&'a Bytes>,
    /// GET: the patterns of what is returned for each element.
    gets: Vec<&'a Bytes>,
    /// STORE: the key that gets the result as a list.
    target: Option<&'a Bytes>,
    /// LIMIT: how many elements to skip, and how many to return.
    limit: Option<(u64, u64)>,
    is_descending: bool,
    is_alphabetic: bool,
    /// True if a BY pattern has no `*`, which tells Redis not to sort.
    keeps_order: bool,
}

async fn sort(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut options = Options::parse(words)?;
    let mut source = Collection::open_any(tx, &words[1], &[Kind::List, Kind::Set, Kind::SortedSet]).await?;
    // A set has no order to keep. Redis sorts it by name for scripts and for STORE.
    if options.keeps_order && source.kind == Kind::Set {
        options.keeps_order = false;
        options.is_alphabetic = true;
        options.by = None;
    }
    let sorted = if options.keeps_order {
        None
    } else {
        Some(sorted(&mut source, &options).await?)
    };
    let end = if options.is_descending { End::High } else { End::Low };
    let (skipped, count) = options.limit.unwrap_or((0, u64::MAX));
    let mut values = Vec::new();
    for rank in end.walk(end.part(0..source.len(), skipped, count)) {
        let element = match &sorted {
            Some(sorted) => sorted[rank as usize].clone(),
            None => element_at(&mut source, rank).await?,
        };
        for pattern in &options.gets {
            values.push(look_up(tx, pattern, &element).await?);
        }
    }
    let Some(target) = options.target else {
        return Ok(Reply::Array(values.into_iter().map(Reply::optional).collect()));
    };
    let mut list = Collection::replacing(tx, target, Kind::List);
    for value in values {
        list.insert_at(list.len(), &value.unwrap_or_default()).await?;
    }
    list.save().await.map(Reply::unsigned)
}

impl<'a> Options<'a> {
    fn parse(words: &'a [Bytes]) -> Result<Self> {
        static ELEMENT: Bytes = Bytes::from_static(b"#");
        let mut options = Options::default();
        let mut rest = &words[2..];
        while let Some(name) = rest.split_off_first() {
            let mut next = || rest.split_off_first().ok_or(Error::SYNTAX);
            if name.is("asc") || name.is("desc") {
                options.is_descending = name.is("desc");
            } else if name.is("alpha") {
                options.is_alphabetic = true;
            } else if name.is("limit") {
                let skipped = next()?;
                let count = next()?;
                options.limit = Some((skipped.integer()?.max(0) as u64, unless_negative(count.integer()?)));
            } else if name.is("store") && words[0].is("sort") {
                options.target = Some(next()?);
            } else if name.is("by") {
                options.keeps_order |= !options.by.insert(next()?).contains(&b'*');
            } else if name.is("get") {
                options.gets.push(next()?);
            } else {
                return Err(Error::SYNTAX);
            }
        }
        if options.gets.is_empty() {
            options.gets.push(&ELEMENT);
        }
        Ok(options)
    }
}

/// All elements in rising order.
async fn sorted(source: &mut Collection<'_>, options: &Options<'_>) -> Result<Vec<Bytes>> {
    let tx = source.tx;
    let mut sorter = Sorter::new(tx, |(_, weight, element): &(u64, Option<Bytes>, Bytes)| {
        element.len() + weight.as_ref().map_or(0, Bytes::len)
    });
    for rank in 0..source.len() {
        let element = element_at(source, rank).await?;
        let weight = match options.by {
            Some(pattern) => look_up(tx, pattern, &element).await?,
            None => Some(element.clone()),
        };
        tx.hold(ITEM_BYTES)?;
        if options.is_alphabetic {
            sorter.push((0, weight, element)).await;
        } else {
            tx.work(weight.as_ref().map_or(0, Bytes::len) / 1024).await;
            let number = match &weight.unwrap_or_default()[..] {
                [] => 0.0,
                text => number::float(text.trim_ascii_start()).ok_or(NOT_A_NUMBER)?,
            };
            sorter.push((order_of(number), None, element)).await;
        }
    }
    Ok(sorter.finish(|(_, _, element)| element).await)
}

async fn element_at(source: &mut Collection<'_>, rank: u64) -> Result<Bytes> {
    match source.kind {
        Kind::Set => source.parts.hold(&source.members.at(rank).await?.key).await,
        Kind::SortedSet => Ok(source.scored_at(rank).await?.0),
        _ => source.value_at(rank).await,
    }
}

/// What a pattern names: `#` the element, `a*b` a string, `a*b->c` a field. The element takes the place of the star.
async fn look_up(tx: &Tx, pattern: &[u8], element: &Bytes) -> Result<Option<Bytes>> {
    tx.work(1 + (pattern.len() + element.len()) / 1024).await;
    let held = |value: Option<Bytes>| Ok(tx.hold(value.as_ref().map_or(0, Bytes::len)).map(|()| value)?);
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else {
        return held((pattern == b"#").then(|| element.clone()));
    };
    let rest = &pattern[star + 1..];
    let arrow = rest.windows(3).position(|bytes| bytes.starts_with(b"->"));
    let key = Bytes::from([&pattern[..star], element, &rest[..arrow.unwrap_or(rest.len())]].concat());
    match (tx.head(&key).await?, arrow) {
        (Some(head), None) if head.kind == Kind::String => held(Some(tx.string(head).await?)),
        (Some(head), Some(arrow)) if head.kind == Kind::Hash => {
            let words = [Bytes::new(), key, Bytes::copy_from_slice(&rest[arrow + 2..])];
            Collection::open_hash(tx, &words).await?.value(&words[2]).await
        }
        _ => held(None),
    }
}
