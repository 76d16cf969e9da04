//! The committed history of an etcd bucket, read from its Raft log. It keeps all that compaction removes from the
//! bucket, and finds the keys at a revision by replaying, so it shares no logic with the language.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::consistent::records;
use torc_core::raft::Content;
use torc_etcd::protocol::keys::KeyRange;
use torc_etcd::protocol::messages::kv::KeyValue;
use torc_etcd::protocol::messages::watch::{Event, event_kind};
use torc_txn::codec::Reader;

use crate::checkers::Violation;
use crate::consistent::checkers::raft::Committed;

/// The name of the state, and what precedes those of the records of versions and of leases.
const STATE: &[u8] = b"\0\x01S\0\0\0\0\0";
const VERSIONS: &[u8] = b"\0\x01V\0\0\0\0\0";
const LEASES: &[u8] = b"\0\x01L\0\0\0\0\0";

pub(super) type Keys = BTreeMap<Bytes, KeyValue>;

pub(super) struct History {
    /// The keys after each revision, from revision 1 on, which has none.
    keys: Vec<Keys>,
    /// The events of each revision, likewise.
    events: Vec<Vec<Event>>,
    /// The revision up to which the bucket is compacted.
    pub floor: i64,
    /// The revision that the bucket's state names.
    shown: i64,
    /// The changes that the steps of a deletion have written ahead of that revision, by their positions.
    ahead: BTreeMap<(i64, u32), KeyValue>,
}

/// What one entry of the log has added.
pub(super) struct Added {
    pub revisions: std::ops::RangeInclusive<i64>,
    pub ended_leases: Vec<i64>,
}

impl History {
    pub(super) fn new() -> Self {
        Self {
            keys: vec![Keys::new()],
            events: vec![Vec::new()],
            floor: 0,
            shown: 1,
            ahead: BTreeMap::new(),
        }
    }

    pub(super) fn revision(&self) -> i64 {
        self.keys.len() as i64
    }

    pub(super) fn keys_at(&self, revision: i64) -> &Keys {
        &self.keys[revision as usize - 1]
    }

    pub(super) fn range_at(&self, revision: i64, range: &KeyRange) -> Vec<KeyValue> {
        let all = self.keys_at(revision).values();
        all.filter(|kv| range.contains(&kv.key)).cloned().collect()
    }

    /// The events of a revision, with their previous values.
    pub(super) fn events_at(&self, revision: i64) -> &[Event] {
        &self.events[revision as usize - 1]
    }

    pub(super) fn add(&mut self, committed: &Committed) -> Result<Added, Violation> {
        let mut changes = std::mem::take(&mut self.ahead);
        let mut is_repeated = false;
        let mut ended_leases = Vec::new();
        let first = self.revision() + 1;
        if let Content::Data(data) = &committed.entry.content {
            let read = records::read_entry(data, |name, value| match value {
                Some(value) if let Some(rest) = name.strip_prefix(VERSIONS) => {
                    let (position, kv) = version(rest, &value).expect("a version can be read");
                    is_repeated |= changes.insert(position, kv).is_some();
                }
                Some(value) if name == STATE => {
                    let mut reader = Reader::new(&value);
                    let [_layout, revision, floor] = std::array::from_fn(|_| reader.number().expect("it has more"));
                    self.shown = revision as i64;
                    self.floor = floor as i64;
                }
                None if let Some(id) = name.strip_prefix(LEASES).and_then(<[u8]>::first_chunk) => {
                    ended_leases.push(i64::from_be_bytes(*id));
                }
                _ => {}
            });
            assert!(read.is_ok(), "a committed entry can be read");
        }
        if is_repeated {
            return Violation::new(
                "revisions",
                format!("two changes after revision {} have one position", first - 1),
            );
        }
        self.ahead = changes.split_off(&(self.shown + 1, 0));
        for ((revision, index), kv) in changes {
            if index == 0 {
                self.keys.push(self.keys_at(self.revision()).clone());
                self.events.push(Vec::new());
            }
            if revision != self.revision() || index as usize != self.events_at(revision).len() {
                let what = format!("change {index} of revision {revision} follows revision {}", first - 1);
                return Violation::new("revisions", what);
            }
            self.change(kv)?;
        }
        Ok(Added {
            revisions: first..=self.revision(),
            ended_leases,
        })
    }

    /// Applies a stored version, which is a deletion if its `version` is 0.
    fn change(&mut self, kv: KeyValue) -> Result<(), Violation> {
        let keys = self.keys.last_mut().expect("there is a revision");
        let prev_kv = keys.remove(&kv.key);
        let event = match &prev_kv {
            Some(_) if kv.version == 0 => Event {
                kind: event_kind::DELETE,
                kv: Some(KeyValue {
                    create_revision: 0,
                    ..kv
                }),
                prev_kv,
            },
            old => {
                let due = (old.as_ref()).map_or((kv.mod_revision, 1), |old| (old.create_revision, old.version + 1));
                if (kv.create_revision, kv.version) != due {
                    return Violation::new("revisions", format!("{kv:?} follows {old:?}"));
                }
                keys.insert(kv.key.clone(), kv.clone());
                let kind = event_kind::PUT;
                let kv = Some(kv);
                Event { kind, kv, prev_kv }
            }
        };
        self.events.last_mut().expect("there is a revision").push(event);
        Ok(())
    }
}

/// The revision and index of a version, and the key as it stands there.
fn version(name: &[u8], record: &Bytes) -> Option<((i64, u32), KeyValue)> {
    let (rest, index) = name.split_last_chunk()?;
    let (key, revision) = rest.split_last_chunk()?;
    let mut reader = Reader::new(record);
    let mod_revision = i64::from_be_bytes(*revision);
    let kv = KeyValue {
        key: Bytes::copy_from_slice(key.strip_suffix(&[0])?),
        mod_revision,
        create_revision: reader.number()? as i64,
        version: reader.number()? as i64,
        lease: reader.number()? as i64,
        value: reader.rest(),
    };
    Some(((mod_revision, u32::from_be_bytes(*index)), kv))
}
