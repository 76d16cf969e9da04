//! Reads a stream: its entries in nodes, its counts, and its groups. Each revision of the encoding adds to the last.
//!
//! ```text
//! node:   the first id, 16 bytes | a listpack: live, deleted, number of names, names, 0, entries
//! entry:  flags, ms and sequence less the first id's, (number, name, value, …) or a value for each name, a count
//! ```

use std::collections::BTreeMap;
use std::io::Read;

use bytes::Bytes;
use torc_txn::codec::put_bytes;

use crate::backup::element::Element;
use crate::collection::stream_id::StreamId;
use crate::rdb::Damage;
use crate::rdb::input::Input;
use crate::rdb::lists::{Items, Layout};
use crate::rdb::values::Take;

const DELETED: i64 = 1;
/// The flag of an entry that has the same field names as its node, and so stores only values.
pub(super) const SAME_NAMES: i64 = 2;
/// The revisions of the encoding that added the counts of Redis 7.0, the active times of 7.2, the producers of 8.6, and
/// 8.8's entries that a consumer has given back.
const WITH_COUNTS: usize = 1;
const WITH_ACTIVE_TIMES: usize = 2;
const WITH_PRODUCERS: usize = 3;
const WITH_RETURNED: usize = 4;
/// The most pending entries of one group. They are held in memory until the group's consumers have been read.
/// Consumers that never acknowledge leave many millions.
const PENDING_MAX: u64 = 100_000_000;

pub(super) fn read<E: From<Damage>>(revision: usize, input: &mut Input<impl Read>, take: Take<E>) -> Result<(), E> {
    for _ in 0..input.length()? {
        read_node(input, take)?;
    }
    input.skip_lengths(1)?;
    take(Element::LastId(input.id()?))?;
    if revision >= WITH_COUNTS {
        input.id()?;
        take(Element::History {
            deleted_max: input.id()?,
            added: input.length()?,
        })?;
    }
    for _ in 0..input.length()? {
        read_group(revision, input, take)?;
    }
    if revision >= WITH_PRODUCERS {
        skip_producers(input)?;
    }
    Ok(())
}

fn read_node<E: From<Damage>>(input: &mut Input<impl Read>, take: Take<E>) -> Result<(), E> {
    let first = input.string()?;
    let whole = input.string()?;
    if input.excess.is_some() {
        return Ok(());
    }
    let damaged = || input.damage("the node of a stream that ends there is damaged");
    let (first, mut items) = StreamId::from_bytes(&first)
        .zip(Items::new(Layout::Listpack, &whole))
        .ok_or_else(damaged)?;
    let names = names(&mut items).ok_or_else(damaged)?;
    while !items.is_empty() {
        let (flags, entry) = entry(&mut items, first, &names).ok_or_else(damaged)?;
        if flags & DELETED == 0 {
            take(entry)?;
        }
    }
    Ok(())
}

/// Reads the header of a node. Returns a reader positioned at its field names, and their number.
fn names<'a>(items: &mut Items<'a>) -> Option<(Items<'a>, i64)> {
    let count = items.integer().and(items.integer()).and(items.integer())?;
    let names = items.clone();
    (0..count).try_for_each(|_| items.text().map(drop))?;
    (items.integer()? == 0).then_some((names, count))
}

fn entry(items: &mut Items, first: StreamId, (names, count): &(Items, i64)) -> Option<(i64, Element)> {
    let flags = items.integer()?;
    let ms = first.ms().wrapping_add_signed(items.integer()?);
    let id = StreamId::new(ms, first.sequence().wrapping_add_signed(items.integer()?));
    let mut names = (flags & SAME_NAMES != 0).then(|| names.clone());
    let mut fields = Vec::new();
    for _ in 0..if names.is_some() { *count } else { items.integer()? } {
        let name = names.as_mut().map_or_else(|| items.text(), Items::text)?;
        let value = items.text()?;
        if flags & DELETED == 0 {
            put_bytes(&mut fields, &name);
            put_bytes(&mut fields, &value);
        }
    }
    items.integer().map(|_| (flags, Element::Entry(id, fields.into())))
}

fn read_group<E: From<Damage>>(revision: usize, input: &mut Input<impl Read>, take: Take<E>) -> Result<(), E> {
    let group = input.string()?;
    let last = input.id()?;
    let entries_read = if revision >= WITH_COUNTS {
        Some(input.length()?)
    } else {
        None
    };
    let entries_read = entries_read.filter(|count| i64::try_from(*count).is_ok());
    take(Element::Group {
        name: group.clone(),
        last,
        entries_read,
    })?;
    let mut pending = BTreeMap::new();
    let count = input.length()?;
    if count > PENDING_MAX {
        input.excess = Some(format!(
            "a group has more than {PENDING_MAX} pending entries; acknowledge some at its source"
        ));
    }
    for _ in 0..count {
        let id = input.array::<16>()?;
        let delivery = (input.time()?.unwrap_or(0), input.length()?);
        if input.excess.is_none() {
            pending.insert(id, delivery);
        }
    }
    let mut read_ids = |input: &mut Input<_>, consumer: Bytes, take: Take<E>| {
        for _ in 0..input.length()? {
            let id = input.array()?;
            if input.excess.is_some() {
                continue;
            }
            let known = pending
                .remove(&id)
                .ok_or_else(|| input.damage("a consumer has an entry that is not pending"));
            let id = StreamId(u128::from_be_bytes(id));
            let (delivered_ms, deliveries) = known?;
            take(Element::Pending {
                group: group.clone(),
                consumer: consumer.clone(),
                id,
                delivered_ms,
                deliveries,
            })?;
        }
        Ok::<_, E>(())
    };
    for _ in 0..input.length()? {
        let name = input.string()?;
        let seen_ms = input.time()?.unwrap_or(0);
        let active_ms = if revision >= WITH_ACTIVE_TIMES {
            input.time()?
        } else {
            Some(seen_ms)
        };
        take(Element::Consumer {
            group: group.clone(),
            name: name.clone(),
            seen_ms,
            active_ms,
        })?;
        read_ids(input, name, take)?;
    }
    if revision >= WITH_RETURNED {
        // Entries that were given back are assigned to a consumer with an empty name, until another one claims them.
        read_ids(input, Bytes::new(), take)?;
    }
    Ok(())
}

/// Skips what Redis's XADD remembers for some seconds to recognise a repeated entry.
fn skip_producers(input: &mut Input<impl Read>) -> Result<(), Damage> {
    input.skip_lengths(2)?;
    for _ in 0..input.length()? {
        input.string()?;
        for _ in 0..input.length()? {
            input.string()?;
            input.id()?;
        }
    }
    input.skip_lengths(2)
}
