//! The events that watches share. Each page of them is encoded once in each form that some watch needs, and responses
//! are slices of that. The memory counts until the last slice is dropped.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use prost::Message;

use crate::protocol::json::Json;
use crate::protocol::keys::KeyRange;
use crate::protocol::messages::watch::{Event, WatchResponse};

/// The number of the field `events` in a `WatchResponse`.
const EVENTS_FIELD: u32 = 11;
/// The memory of an event beside its encodings.
const EVENT_BYTES: usize = 80;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Each event is a field of a `WatchResponse`.
    Protobuf,
    /// Each event is an object, after a comma.
    Json,
}

/// The bytes of all shared events of a hub.
#[derive(Clone, Debug, Default)]
pub(super) struct Memory(Arc<AtomicUsize>);

struct Counted {
    bytes: Vec<u8>,
    weight: usize,
    memory: Memory,
}

/// The events of a page, one after another.
#[derive(Debug)]
struct Form {
    bytes: Bytes,
    /// Where each event begins, and where the last one ends.
    offsets: Vec<u32>,
}

#[derive(Debug)]
pub(super) struct EventHead {
    pub key: Bytes,
    pub kind: i32,
    pub revision: i64,
}

/// Consecutive events.
#[derive(Debug)]
pub(super) struct EventPage {
    pub events: Vec<EventHead>,
    /// The indexes of the events, in the order of their keys.
    by_key: Vec<u32>,
    /// The events as the leader has sent them, in protobuf.
    whole: Form,
    has_previous: bool,
    /// By encoding: without the previous values, and with them.
    forms: [[OnceLock<Form>; 2]; 2],
    memory: Memory,
}

impl Memory {
    pub(super) fn bytes(&self) -> usize {
        self.0.load(Relaxed)
    }

    fn form<E>(&self, events: impl ExactSizeIterator<Item = E>, mut push: impl FnMut(E, &mut Vec<u8>)) -> Form {
        let mut bytes = Vec::new();
        let mut offsets = Vec::with_capacity(events.len() + 1);
        offsets.push(0);
        for event in events {
            push(event, &mut bytes);
            offsets.push(bytes.len() as u32);
        }
        bytes.shrink_to_fit();
        let weight = bytes.len() + EVENT_BYTES * offsets.len();
        self.0.fetch_add(weight, Relaxed);
        let memory = self.clone();
        let bytes = Bytes::from_owner(Counted { bytes, weight, memory });
        Form { bytes, offsets }
    }
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.memory.0.fetch_sub(self.weight, Relaxed);
    }
}

impl Form {
    fn slice(&self, events: Range<usize>) -> Bytes {
        (self.bytes).slice(self.offsets[events.start] as usize..self.offsets[events.end] as usize)
    }

    fn decoded(&self) -> Vec<Event> {
        let response = WatchResponse::decode(self.bytes.clone());
        response.expect("it was encoded here").events
    }
}

fn push_field(event: &Event, out: &mut Vec<u8>) {
    prost::encoding::message::encode(EVENTS_FIELD, event, out);
}

impl EventPage {
    pub(super) fn new(events: &[Event], memory: &Memory) -> Self {
        let whole = memory.form(events.iter(), push_field);
        // The keys are slices of the form, so the leader's reply can be freed.
        let head = |event: Event| {
            let kv = event.kv.unwrap_or_default();
            EventHead {
                key: kv.key,
                kind: event.kind,
                revision: kv.mod_revision,
            }
        };
        let heads = Vec::from_iter(whole.decoded().into_iter().map(head));
        let mut by_key = Vec::from_iter(0..heads.len() as u32);
        by_key.sort_by_key(|at| &heads[*at as usize].key);
        Self {
            events: heads,
            by_key,
            whole,
            has_previous: events.iter().any(|event| event.prev_kv.is_some()),
            forms: Default::default(),
            memory: memory.clone(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.whole.bytes.len()
    }

    /// The indexes of the events with these keys, in the order of the keys.
    pub(super) fn of_keys(&self, keys: &KeyRange) -> &[u32] {
        let key = |at: &u32| &self.events[*at as usize].key;
        let rest = &self.by_key[self.by_key.partition_point(|at| *key(at) < keys.start)..];
        &rest[..rest.partition_point(|at| keys.contains(key(at)))]
    }

    /// True if [`Self::encoded`] has no work to do.
    pub(super) fn has_form(&self, encoding: Encoding, with_previous: bool) -> bool {
        self.other_form(encoding, with_previous)
            .is_none_or(|form| form.get().is_some())
    }

    pub(super) fn encoded(&self, events: Range<usize>, encoding: Encoding, with_previous: bool) -> Bytes {
        self.form(encoding, with_previous).slice(events)
    }

    pub(super) fn encoded_bytes(&self, at: usize, encoding: Encoding, with_previous: bool) -> usize {
        let offsets = &self.form(encoding, with_previous).offsets;
        (offsets[at + 1] - offsets[at]) as usize
    }

    /// `None` if the form is the one that the leader has sent.
    fn other_form(&self, encoding: Encoding, with_previous: bool) -> Option<&OnceLock<Form>> {
        let drops_previous = self.has_previous && !with_previous;
        (encoding != Encoding::Protobuf || drops_previous)
            .then(|| &self.forms[encoding as usize][usize::from(!drops_previous)])
    }

    fn form(&self, encoding: Encoding, with_previous: bool) -> &Form {
        let Some(form) = self.other_form(encoding, with_previous) else {
            return &self.whole;
        };
        let push = |mut event: Event, out: &mut Vec<u8>| {
            if !with_previous {
                event.prev_kv = None;
            }
            match encoding {
                Encoding::Protobuf => push_field(&event, out),
                Encoding::Json => {
                    out.push(b',');
                    serde_json::to_writer(out, &event.to_json(&[])).expect("a vector grows");
                }
            }
        };
        form.get_or_init(|| self.memory.form(self.whole.decoded().into_iter(), push))
    }
}
