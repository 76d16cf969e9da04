//! Writes the payloads of DUMP and FUNCTION DUMP.

use std::collections::BTreeMap;

use bytes::Bytes;
use crc_fast::CrcAlgorithm::Crc64Redis;
use torc_txn::Kind;
use torc_txn::codec::Reader;

use crate::backup::element::Element;
use crate::collection::stream_id::StreamId;
use crate::protocol::error::{Error, Result};
use crate::rdb::LIBRARY;
use crate::rdb::lists::{DISPUTED_LENGTHS, Listpack};
use crate::rdb::streams::SAME_NAMES;
use crate::rdb::values::{EXPIRING_HASH, HASH, LIST, SET, SORTED_SET, STREAMS, STRING};

/// The versions of RDB that Redis 5, 7.0 and 7.4 write. A server refuses a payload of a later one than its own.
const REDIS_5: u16 = 9;
const REDIS_7_0: u16 = 10;
const REDIS_7_4: u16 = 12;
/// The entries in each node of a dumped stream. This is Redis's default.
const NODE_ENTRIES: usize = 100;

/// The bytes of a payload that is being written.
struct Output(Vec<u8>);

/// The pending entries and the consumers of one consumer group.
#[derive(Default)]
struct GroupState<'a> {
    pending: BTreeMap<StreamId, Delivery>,
    consumers: BTreeMap<&'a Bytes, ConsumerState>,
}

/// When a pending entry was last delivered, and how often it has been.
struct Delivery {
    last_ms: u64,
    count: u64,
}

#[derive(Default)]
struct ConsumerState {
    seen_ms: u64,
    pending: Vec<StreamId>,
}

/// The payload of a key with these elements.
pub(crate) fn dump(kind: Kind, elements: &[Element]) -> Result<Bytes> {
    let expiries = elements.iter().filter_map(|element| match element {
        Element::Field { expires_ms, .. } => *expires_ms,
        _ => None,
    });
    let first_ms = expiries.min();
    let (encoding, version) = match kind {
        Kind::String => (STRING, REDIS_5),
        Kind::List => (LIST, REDIS_5),
        Kind::Set => (SET, REDIS_5),
        Kind::SortedSet => (SORTED_SET, REDIS_5),
        Kind::Hash if first_ms.is_none() => (HASH, REDIS_5),
        Kind::Hash => (EXPIRING_HASH, REDIS_7_4),
        Kind::Stream => (STREAMS[1], REDIS_7_0),
    };
    let mut out = Output(vec![encoding]);
    if kind == Kind::Stream {
        return out.stream(elements).map(|()| out.finish(version));
    }
    first_ms.into_iter().for_each(|ms| out.time(ms));
    if kind != Kind::String {
        out.length(elements.len() as u64);
    }
    for element in elements {
        match element {
            Element::String { value, .. } | Element::Item(value) => out.string(value),
            Element::Scored(member, score) => {
                out.string(member);
                out.0.extend(score.to_le_bytes());
            }
            Element::Field {
                name,
                value,
                expires_ms,
            } => {
                if let Some(first_ms) = first_ms {
                    out.length(expires_ms.map_or(0, |ms| (ms - first_ms).saturating_add(1)));
                }
                out.string(name);
                out.string(value);
            }
            _ => unreachable!("only a stream has other elements"),
        }
    }
    Ok(out.finish(version))
}

pub(crate) fn dump_libraries<'a>(texts: impl Iterator<Item = &'a Bytes>) -> Bytes {
    let mut out = Output(Vec::new());
    for text in texts {
        out.0.push(LIBRARY);
        out.string(text);
    }
    out.finish(REDIS_7_0)
}

impl Output {
    fn stream(&mut self, elements: &[Element]) -> Result<()> {
        let mut entries = Vec::new();
        let mut groups = Vec::new();
        let mut states = BTreeMap::<&Bytes, GroupState>::new();
        let mut last_id = StreamId(0);
        let mut history = None;
        for element in elements {
            match element {
                Element::Entry(id, fields) => entries.push((*id, fields)),
                Element::LastId(id) => last_id = *id,
                Element::History { added, deleted_max } => history = Some((*added, *deleted_max)),
                Element::Group {
                    name,
                    last,
                    entries_read,
                } => groups.push((name, *last, *entries_read)),
                Element::Consumer {
                    group, name, seen_ms, ..
                } => {
                    states
                        .entry(group)
                        .or_default()
                        .consumers
                        .entry(name)
                        .or_default()
                        .seen_ms = *seen_ms;
                }
                Element::Pending {
                    group,
                    consumer,
                    id,
                    delivered_ms,
                    deliveries,
                } => {
                    let state = states.entry(group).or_default();
                    state.pending.insert(
                        *id,
                        Delivery {
                            last_ms: *delivered_ms,
                            count: *deliveries,
                        },
                    );
                    state.consumers.entry(consumer).or_default().pending.push(*id);
                }
                _ => unreachable!("a stream has no other elements"),
            }
        }
        self.length(entries.len().div_ceil(NODE_ENTRIES) as u64);
        for entries in entries.chunks(NODE_ENTRIES) {
            self.string(&entries[0].0.to_bytes());
            self.string(&node(entries)?);
        }
        let (added, deleted_max) = history.unwrap_or((entries.len() as u64, StreamId(0)));
        self.length(entries.len() as u64);
        for id in [
            last_id,
            entries.first().map_or(StreamId(0), |first| first.0),
            deleted_max,
        ] {
            self.id(id);
        }
        self.length(added);
        self.length(groups.len() as u64);
        for (name, last, entries_read) in groups {
            self.string(name);
            self.id(last);
            self.length(entries_read.map_or(u64::MAX, |count| count.min(added)));
            self.group_state(&states.remove(name).unwrap_or_default());
        }
        Ok(())
    }

    fn group_state(&mut self, state: &GroupState) {
        self.length(state.pending.len() as u64);
        for (id, delivery) in &state.pending {
            self.0.extend(id.0.to_be_bytes());
            self.time(delivery.last_ms);
            self.length(delivery.count);
        }
        self.length(state.consumers.len() as u64);
        for (name, ConsumerState { seen_ms, pending: ids }) in &state.consumers {
            self.string(name);
            self.time(*seen_ms);
            self.length(ids.len() as u64);
            self.0.extend(ids.iter().flat_map(|id| id.0.to_be_bytes()));
        }
    }

    fn length(&mut self, length: u64) {
        match length {
            ..0x40 => self.0.push(length as u8),
            0x40..0x4000 => self.0.extend((0x4000 | length as u16).to_be_bytes()),
            0x4000..=0xffff_ffff => self.0.extend([0x80].into_iter().chain((length as u32).to_be_bytes())),
            _ => self.0.extend([0x81].into_iter().chain(length.to_be_bytes())),
        }
    }

    fn string(&mut self, bytes: &[u8]) {
        self.length(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    fn id(&mut self, id: StreamId) {
        self.length(id.ms());
        self.length(id.sequence());
    }

    fn time(&mut self, ms: u64) {
        self.0.extend(ms.to_le_bytes());
    }

    fn finish(mut self, version: u16) -> Bytes {
        self.0.extend(version.to_le_bytes());
        self.0.extend(crc_fast::checksum(Crc64Redis, &self.0).to_le_bytes());
        self.0.into()
    }
}

/// The listpack of some entries of a stream, as [`super::streams`] draws it.
fn node(entries: &[(StreamId, &Bytes)]) -> Result<Vec<u8>> {
    fn words(fields: &Bytes) -> Vec<&[u8]> {
        let mut reader = Reader::new(fields);
        std::iter::from_fn(|| reader.slice()).collect()
    }
    let mut list = Listpack::default();
    let (first, fields) = entries[0];
    let names = Vec::from_iter(words(fields).into_iter().step_by(2));
    [entries.len(), 0, names.len()]
        .into_iter()
        .for_each(|count| list.integer(count as i64));
    names.iter().for_each(|name| list.text(name));
    list.integer(0);
    for (id, fields) in entries {
        let words = words(fields);
        if let Some(word) = words.iter().find(|word| DISPUTED_LENGTHS.contains(&word.len())) {
            return Err(Error::new(format!(
                "ERR an entry has a text of exactly {} bytes, which releases of Redis encode differently; copy this \
                 stream with XRANGE and XADD",
                word.len()
            )));
        }
        let has_same_names = words.iter().step_by(2).eq(&names);
        list.integer(if has_same_names { SAME_NAMES } else { 0 });
        list.integer(id.ms().wrapping_sub(first.ms()) as i64);
        list.integer(id.sequence().wrapping_sub(first.sequence()) as i64);
        let items = if has_same_names {
            words.iter().skip(1).step_by(2).for_each(|value| list.text(value));
            names.len()
        } else {
            list.integer(words.len() as i64 / 2);
            words.iter().for_each(|word| list.text(word));
            1 + words.len()
        };
        list.integer(3 + items as i64);
    }
    Ok(list.finish())
}
