//! Reads the value of a key in each of Redis's encodings, element by element.

use std::io::Read;

use bytes::Bytes;
use torc_txn::Kind;

use crate::backup::element::Element;
use crate::protocol::number;
use crate::rdb::input::Input;
use crate::rdb::lists::{Items, Layout};
use crate::rdb::templates::{self, NAMED_LISTPACK, REFERRING_STRINGS};
use crate::rdb::{Damage, HELD_STRING_BYTES_MAX, bitmaps, streams};

pub(super) const STRING: u8 = 0;
pub(super) const LIST: u8 = 1;
pub(super) const SET: u8 = 2;
const SCORES_AS_TEXT: u8 = 3;
pub(super) const HASH: u8 = 4;
pub(super) const SORTED_SET: u8 = 5;
pub(super) const MODULE: u8 = 7;
const LIST_ZIPLIST: u8 = 10;
const SET_INTSET: u8 = 11;
const SORTED_SET_ZIPLIST: u8 = 12;
const HASH_ZIPLIST: u8 = 13;
const LIST_OF_ZIPLISTS: u8 = 14;
const HASH_LISTPACK: u8 = 16;
const SORTED_SET_LISTPACK: u8 = 17;
const LIST_OF_LISTPACKS: u8 = 18;
const SET_LISTPACK: u8 = 20;
const VALKEY_EXPIRING_HASH: u8 = 22;
pub(super) const EXPIRING_HASH: u8 = 24;
const EXPIRING_HASH_LISTPACK: u8 = 25;
const BITMAP: u8 = 33;
/// Before this version of RDB, the number of `BITMAP` had another meaning.
const BITMAP_VERSION_MIN: u32 = 16;
const EXPIRING_SET_LISTPACK: u8 = 34;
const EXPIRING_SET: u8 = 35;
/// The encodings of streams, the oldest first.
pub(super) const STREAMS: [u8; 5] = [15, 19, 21, 26, 27];
/// A node of a list that holds one long element, and no listpack.
const PLAIN_NODE: u64 = 1;

pub(super) type Take<'a, E> = &'a mut dyn FnMut(Element) -> Result<(), E>;

pub(super) fn kind_of(encoding: u8, input: &Input<impl Read>) -> Result<Kind, Damage> {
    let is_valkey = input.is_of_valkey();
    let unknown = || input.unknown(&format!("the type {encoding}"));
    match encoding {
        VALKEY_EXPIRING_HASH if is_valkey => Ok(Kind::Hash),
        VALKEY_EXPIRING_HASH.. if is_valkey => Err(unknown()),
        STRING => Ok(Kind::String),
        BITMAP if input.version >= BITMAP_VERSION_MIN => Ok(Kind::String),
        NAMED_LISTPACK..=REFERRING_STRINGS => Ok(Kind::Hash),
        LIST | LIST_ZIPLIST | LIST_OF_ZIPLISTS | LIST_OF_LISTPACKS => Ok(Kind::List),
        SET | SET_INTSET | SET_LISTPACK | EXPIRING_SET | EXPIRING_SET_LISTPACK => Ok(Kind::Set),
        SCORES_AS_TEXT | SORTED_SET | SORTED_SET_ZIPLIST | SORTED_SET_LISTPACK => Ok(Kind::SortedSet),
        HASH | HASH_ZIPLIST | HASH_LISTPACK | EXPIRING_HASH | EXPIRING_HASH_LISTPACK => Ok(Kind::Hash),
        _ if STREAMS.contains(&encoding) => Ok(Kind::Stream),
        _ => Err(unknown()),
    }
}

/// Reads a value whose encoding [`kind_of`] knows.
pub(super) fn read<E: From<Damage>>(encoding: u8, input: &mut Input<impl Read>, take: Take<E>) -> Result<(), E> {
    match encoding {
        STRING => take(Element::String {
            content_type: Bytes::new(),
            value: input.string()?,
        }),
        LIST | SET | SCORES_AS_TEXT | SORTED_SET | HASH | VALKEY_EXPIRING_HASH | EXPIRING_HASH => {
            let first_ms = if encoding == EXPIRING_HASH { input.time()? } else { None };
            (0..input.length()?).try_for_each(|_| take(element(encoding, first_ms.unwrap_or(0), input)?))
        }
        LIST_OF_ZIPLISTS => (0..input.length()?).try_for_each(|_| compact(LIST_ZIPLIST, input, take)),
        LIST_OF_LISTPACKS => (0..input.length()?).try_for_each(|_| match input.length()? {
            PLAIN_NODE => take(Element::Item(input.string()?)),
            _ => compact(encoding, input, take),
        }),
        BITMAP => read_bitmap(input, take),
        NAMED_LISTPACK..=REFERRING_STRINGS => templates::read_hash(encoding, input, take),
        EXPIRING_SET | EXPIRING_SET_LISTPACK => read_expiring_set(encoding, input, take),
        EXPIRING_HASH_LISTPACK => {
            input.time()?;
            compact(encoding, input, take)
        }
        _ => match STREAMS.iter().position(|known| *known == encoding) {
            Some(revision) => streams::read(revision, input, take),
            None => compact(encoding, input, take),
        },
    }
}

fn read_bitmap<E: From<Damage>>(input: &mut Input<impl Read>, take: Take<E>) -> Result<(), E> {
    let length = input.length()?;
    let packed = input.string()?;
    if length > HELD_STRING_BYTES_MAX {
        input.record_long_string();
    }
    if input.excess.is_some() {
        return Ok(());
    }
    input.count_unpacked(length)?;
    let value = bitmaps::unpack(&packed, length as usize).ok_or_else(|| input.damage("a bitmap is damaged"))?;
    take(Element::String {
        content_type: Bytes::new(),
        value: value.into(),
    })
}

/// Reads a set whose members may expire. Torc's can't, so it is of use only if none does.
fn read_expiring_set<E: From<Damage>>(encoding: u8, input: &mut Input<impl Read>, take: Take<E>) -> Result<(), E> {
    input.time()?;
    let mut has_expiry = false;
    if encoding == EXPIRING_SET {
        for _ in 0..input.length()? {
            has_expiry |= input.length()? > 0;
            take(Element::Item(input.string()?))?;
        }
    } else {
        // Members alternate with their expiry, as the names and values of a hash do.
        compact(HASH_LISTPACK, input, &mut |element| match element {
            Element::Field { name, value, .. } => {
                has_expiry |= value != "0";
                take(Element::Item(name))
            }
            other => take(other),
        })?;
    }
    if has_expiry {
        input.excess = Some("members of this set expire, which Torc's can't; SPERSIST them at its source".into());
    }
    Ok(())
}

/// Reads one element of an encoding that is not compact. In `EXPIRING_HASH`, the expiry of a field is stored as 1 plus
/// its distance from `first_ms`, or as 0 for none.
fn element(encoding: u8, first_ms: u64, input: &mut Input<impl Read>) -> Result<Element, Damage> {
    let later_ms = if encoding == EXPIRING_HASH {
        input.length()?.checked_sub(1)
    } else {
        None
    };
    let name = input.string()?;
    let score = match encoding {
        LIST | SET => return Ok(Element::Item(name)),
        SORTED_SET => Some(f64::from_le_bytes(input.array()?)).filter(|score| !score.is_nan()),
        SCORES_AS_TEXT => match input.byte()? {
            254 => Some(f64::INFINITY),
            255 => Some(f64::NEG_INFINITY),
            length => number::float(&input.bytes(length.into())?),
        },
        _ => {
            let value = input.string()?;
            let of_valkey = if encoding == VALKEY_EXPIRING_HASH {
                input.time()?
            } else {
                None
            };
            let expires_ms = of_valkey.or(later_ms.map(|later_ms| first_ms.saturating_add(later_ms)));
            return Ok(Element::Field {
                name,
                value,
                expires_ms,
            });
        }
    };
    Ok(Element::Scored(
        name,
        score.ok_or_else(|| input.damage("a score is no number"))?,
    ))
}

/// The elements of one compact list.
fn compact<E: From<Damage>>(encoding: u8, input: &mut Input<impl Read>, take: Take<E>) -> Result<(), E> {
    let layout = match encoding {
        LIST_ZIPLIST | SORTED_SET_ZIPLIST | HASH_ZIPLIST => Layout::Ziplist,
        SET_INTSET => Layout::Intset,
        _ => Layout::Listpack,
    };
    let next = |items: &mut Items| {
        let name = items.text()?;
        Some(match encoding {
            SORTED_SET_ZIPLIST | SORTED_SET_LISTPACK => Element::Scored(name, number::float(&items.text()?)?),
            HASH_ZIPLIST | HASH_LISTPACK => Element::Field {
                name,
                value: items.text()?,
                expires_ms: None,
            },
            EXPIRING_HASH_LISTPACK => {
                let value = items.text()?;
                let ms = u64::try_from(items.integer()?).ok()?;
                Element::Field {
                    name,
                    value,
                    expires_ms: (ms > 0).then_some(ms),
                }
            }
            _ => Element::Item(name),
        })
    };
    let whole = input.string()?;
    if input.excess.is_some() {
        return Ok(());
    }
    let damaged = || input.damage("the compact list that ends there is damaged");
    let mut items = Items::new(layout, &whole).ok_or_else(damaged)?;
    while !items.is_empty() {
        take(next(&mut items).ok_or_else(damaged)?)?;
    }
    Ok(())
}
