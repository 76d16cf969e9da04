//! The elements of a key, independent of how it is stored, and their two encodings as the byte strings (*words*) of a
//! [`Piece`](super::piece::Piece), the unit of an export.
//!
//! ```text
//! plain     string: content type, value     list, set: elements     hash: field, value, …     sorted set: member,
//!           score, …     stream: its last id; then id, fields, …
//! extended  a word for each element: a letter | its numbers | its texts, each after its length
//! ```

use bytes::Bytes;
use torc_txn::Kind;
use torc_txn::codec::{Reader, put_bytes, put_number};

use crate::collection::stream_id::StreamId;

/// One element of a key. Times are wall-clock milliseconds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Element {
    String {
        content_type: Bytes,
        value: Bytes,
    },
    /// An element of a list, or a member of a set.
    Item(Bytes),
    Field {
        name: Bytes,
        value: Bytes,
        expires_ms: Option<u64>,
    },
    Scored(Bytes, f64),
    /// An entry of a stream, with its fields and values, each after its length. The variants below belong to streams
    /// too, and follow all entries in this order.
    Entry(StreamId, Bytes),
    LastId(StreamId),
    History {
        added: u64,
        deleted_max: StreamId,
    },
    Group {
        name: Bytes,
        last: StreamId,
        entries_read: Option<u64>,
    },
    Consumer {
        group: Bytes,
        name: Bytes,
        seen_ms: u64,
        active_ms: Option<u64>,
    },
    Pending {
        group: Bytes,
        consumer: Bytes,
        id: StreamId,
        delivered_ms: u64,
        deliveries: u64,
    },
}

impl Element {
    /// The total length of the element's names and values.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Item(text) | Self::Scored(text, _) | Self::Entry(_, text) | Self::Group { name: text, .. } => {
                text.len()
            }
            Self::String {
                content_type: first,
                value: second,
            }
            | Self::Field {
                name: first,
                value: second,
                ..
            }
            | Self::Consumer {
                group: first,
                name: second,
                ..
            }
            | Self::Pending {
                group: first,
                consumer: second,
                ..
            } => first.len() + second.len(),
            Self::LastId(_) | Self::History { .. } => 0,
        }
    }

    /// Encodes elements in the plain form, which every release reads; `None` if that form can't hold them.
    pub(super) fn to_plain(kind: Kind, elements: &[Self], is_last: bool) -> Option<Vec<Bytes>> {
        let mut words = Vec::from_iter((kind == Kind::Stream).then(|| StreamId(0).to_bytes()));
        for element in elements.iter().cloned() {
            match element {
                Self::String { content_type, value } => words.extend([content_type, value]),
                Self::Item(item) => words.push(item),
                Self::Field {
                    name,
                    value,
                    expires_ms: None,
                } => words.extend([name, value]),
                Self::Scored(member, score) => words.extend([member, Bytes::copy_from_slice(&score.to_be_bytes())]),
                Self::Entry(id, fields) => words.extend([id.to_bytes(), fields]),
                Self::LastId(id) if is_last => words[0] = id.to_bytes(),
                _ => return None,
            }
        }
        Some(words)
    }

    /// Decodes the plain form. A stream's last id counts only in its last piece.
    pub(super) fn from_plain(kind: Kind, words: &[Bytes], is_last: bool) -> Option<Vec<Self>> {
        let (last_id, words) = words.split_at_checked(usize::from(kind == Kind::Stream))?;
        let element = |words: &[Bytes]| match (kind, words) {
            (Kind::List | Kind::Set, [item]) => Some(Self::Item(item.clone())),
            (Kind::String, [content_type, value]) => Some(Self::String {
                content_type: content_type.clone(),
                value: value.clone(),
            }),
            (Kind::Hash, [name, value]) => Some(Self::Field {
                name: name.clone(),
                value: value.clone(),
                expires_ms: None,
            }),
            (Kind::SortedSet, [member, score]) => Some(Self::Scored(
                member.clone(),
                f64::from_be_bytes(score[..].try_into().ok()?),
            )),
            (Kind::Stream, [id, fields]) => Some(Self::Entry(StreamId::from_bytes(id)?, fields.clone())),
            _ => None,
        };
        let width = if matches!(kind, Kind::List | Kind::Set) { 1 } else { 2 };
        let last_id = if is_last { last_id } else { &[] };
        let last_id = last_id.iter().map(|id| StreamId::from_bytes(id).map(Self::LastId));
        words.chunks(width).map(element).chain(last_id).collect()
    }

    /// Encodes the element as one word of the extended form, which only hashes and streams need.
    pub(super) fn to_word(&self) -> Bytes {
        let word = |letter: u8, numbers: &[u64], texts: &[&Bytes]| {
            let mut word = vec![letter];
            numbers.iter().for_each(|number| put_number(&mut word, *number));
            texts.iter().for_each(|text| put_bytes(&mut word, text));
            Bytes::from(word)
        };
        let maybe = |number: &Option<u64>| number.map_or(0, |number| number.saturating_add(1));
        match self {
            Self::Field {
                name,
                value,
                expires_ms,
            } => word(b'f', &[maybe(expires_ms)], &[name, value]),
            Self::Entry(id, fields) => word(b'e', &[id.ms(), id.sequence()], &[fields]),
            Self::LastId(id) => word(b'l', &[id.ms(), id.sequence()], &[]),
            Self::History { added, deleted_max: id } => word(b'h', &[*added, id.ms(), id.sequence()], &[]),
            Self::Group {
                name,
                last,
                entries_read,
            } => word(b'g', &[last.ms(), last.sequence(), maybe(entries_read)], &[name]),
            Self::Consumer {
                group,
                name,
                seen_ms,
                active_ms,
            } => word(b'c', &[*seen_ms, maybe(active_ms)], &[group, name]),
            Self::Pending {
                group,
                consumer,
                id,
                delivered_ms,
                deliveries,
            } => word(
                b'p',
                &[id.ms(), id.sequence(), *delivered_ms, *deliveries],
                &[group, consumer],
            ),
            Self::String { .. } | Self::Item(_) | Self::Scored(..) => unreachable!("the plain form holds their types"),
        }
    }

    pub(super) fn from_word(word: &Bytes) -> Option<Self> {
        let reader = &mut Reader::new(word);
        let id = |reader: &mut Reader| Some(StreamId::new(reader.number()?, reader.number()?));
        let maybe = |reader: &mut Reader| Some(reader.number()?.checked_sub(1));
        let element = match reader.byte()? {
            b'f' => Self::Field {
                expires_ms: maybe(reader)?,
                name: reader.bytes()?,
                value: reader.bytes()?,
            },
            b'e' => Self::Entry(id(reader)?, reader.bytes()?),
            b'l' => Self::LastId(id(reader)?),
            b'h' => Self::History {
                added: reader.number()?,
                deleted_max: id(reader)?,
            },
            b'g' => Self::Group {
                last: id(reader)?,
                entries_read: maybe(reader)?,
                name: reader.bytes()?,
            },
            b'c' => Self::Consumer {
                seen_ms: reader.number()?,
                active_ms: maybe(reader)?,
                group: reader.bytes()?,
                name: reader.bytes()?,
            },
            b'p' => Self::Pending {
                id: id(reader)?,
                delivered_ms: reader.number()?,
                deliveries: reader.number()?,
                group: reader.bytes()?,
                consumer: reader.bytes()?,
            },
            _ => return None,
        };
        reader.is_empty().then_some(element)
    }
}
