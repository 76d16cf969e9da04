//! The history of a merging bucket: what its clients have sent, and how each call has ended.
//!
//! A *cell* is one record that clients add to: a counter, a field of a hash, or a member of a set. An *addition* is an
//! increment, the number that a `SET` or `HSET` writes, or an `SADD`. Each number that is added to a cell is another
//! power of four, so any total tells which additions it has, and whether it has one twice.

mod copies;
pub(crate) mod stores;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::NodeId;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::Timestamp;
use torc_core::model::key::RecordKey;
use torc_core::model::keyspace::KeyKind;

use crate::history::History;
use crate::history::puts::{KeyId, WriteFate};
use crate::world::World;

/// So many powers of four fit into 64 bits, even if one counts twice.
pub(crate) const ADDITIONS_MAX: usize = 31;

/// An index into [`MergingHistory::calls`].
pub(crate) type CallId = usize;

/// What a call does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Act {
    /// `INCRBY` or `HINCRBY`, with the expiry that the key gets if this creates it.
    Increment(Option<Wall>),
    /// A plain `SET`, which reads nothing.
    Put,
    /// `HSET`, or a `SET` that runs as an update.
    Overwrite,
    AddMember,
    /// `HDEL`, `SREM` or `DEL`.
    Remove,
    Expire(Wall),
    Persist,
    Flush,
    /// An import of a member that a replica has held earlier, with the expiry that its head then had.
    Import(Option<Wall>),
    /// An `INCR` or `HSET` of a set's key.
    Retype,
    Read,
}

#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub act: Act,
    /// `None` if it is about a whole hash or set, or the bucket.
    pub cell: Option<usize>,
    /// The data centre of the node that was asked.
    pub dc: usize,
    pub sent_us: u64,
    pub ended_us: u64,
    /// A reply that says that nothing was written counts as `NotApplied`.
    pub fate: WriteFate,
}

/// How stores hold an addition, and so which writes replace it by their timestamps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Form {
    /// Any reset does.
    Timed,
    /// A value or a member with observed removes: a floor does, and a later write of its record.
    ObservedValue,
    /// An increment with observed removes: only a floor does.
    ObservedStep,
}

/// An addition to a cell. Its index there is its power of four.
#[derive(Debug)]
pub(crate) struct Addition {
    pub call: CallId,
    /// The lowest and the highest timestamp under which stores have held it. An increment has that of its share.
    pub stamped: Option<(Timestamp, Timestamp)>,
    pub form: Form,
    /// The node and the clock of the earliest write in which stores have held it, if that follows observed removes.
    pub written: Option<(NodeId, Hlc)>,
    /// A store has held a reset that takes its step of a share, or a fold of that share.
    pub is_step_taken: bool,
    /// The highest reset that replicas have stored above it, and have not lost.
    pub buried_by: Timestamp,
    /// Faults have destroyed every copy.
    pub is_void: bool,
}

#[derive(Debug)]
pub(crate) struct Cell {
    /// The name of the field or member; empty for a counter.
    pub field: Bytes,
    pub record: KeyId,
    pub additions: Vec<Addition>,
    /// The highest clock of a `SET`, `DEL`, `HSET`, `HDEL` or `SREM` that a store has held in this record.
    pub reset_at: Hlc,
    /// The highest floor that a store has held in this record.
    pub floor: Hlc,
    /// Tombstone GC has removed what was below this.
    collected_below: Timestamp,
    /// The timestamps under which stores have held the member.
    member_stamps: BTreeSet<Timestamp>,
}

/// A Redis key. It keeps its type, apart from [`Act::Retype`].
#[derive(Debug)]
pub(crate) struct MergedKey {
    pub kind: KeyKind,
    pub head: KeyId,
    partition_head: RecordKey,
    pub cells: Vec<Cell>,
    /// All calls that may write it.
    pub calls: Vec<CallId>,
    /// The highest clock of a `FLUSHDB`, or floor of the whole hash or set, that a store has held.
    pub floor: Hlc,
    /// How far any store has held each writer of fields as taken.
    pub taken: BTreeMap<NodeId, Hlc>,
    /// When a replica or a fallback last lost a copy of one of its records, in microseconds.
    pub lost_at_us: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct MergingHistory {
    pub keys: Vec<MergedKey>,
    pub calls: Vec<Call>,
    /// The key of each record, and its cell unless it is the head of a hash or a set.
    by_name: BTreeMap<RecordKey, (usize, Option<usize>)>,
}

impl MergingHistory {
    /// Adds a key. Its records enter `history` too, so that faults strike them and all checkers of stores see them.
    pub(crate) fn add_key(&mut self, kind: KeyKind, fields: &[&'static str], history: &mut History, world: &World) {
        let bucket = world.catalog.bucket(world.setup.buckets[1].id).expect("it was founded");
        let key = self.keys.len();
        let name = format!("m{}", self.keys.len());
        let head = history.add_key(bucket, &name, "", world);
        self.by_name.insert(history.keys[head].name.clone(), (key, None));
        let mut cells = Vec::new();
        for field in fields {
            let record = match kind {
                KeyKind::String => head,
                _ => history.add_key(bucket, &name, &format!("\x01{field}"), world),
            };
            (self.by_name).insert(history.keys[record].name.clone(), (key, Some(cells.len())));
            cells.push(Cell {
                field: Bytes::from_static(field.as_bytes()),
                record,
                additions: Vec::new(),
                reset_at: Hlc::ZERO,
                floor: Hlc::ZERO,
                collected_below: Timestamp::ZERO,
                member_stamps: BTreeSet::new(),
            });
        }
        let partitions = world.ring.partitions();
        self.keys.push(MergedKey {
            kind,
            head,
            partition_head: partitions.head(partitions.place_of(&history.keys[head].name)),
            cells,
            calls: Vec::new(),
            floor: Hlc::ZERO,
            taken: BTreeMap::new(),
            lost_at_us: None,
        });
    }

    /// Adds a call that was just sent.
    pub(crate) fn begin(&mut self, key: usize, call: Call) -> CallId {
        let id = self.calls.len();
        match call.act {
            Act::Read => {}
            Act::Flush => self.keys.iter_mut().for_each(|key| key.calls.push(id)),
            _ => self.keys[key].calls.push(id),
        }
        if let Some(cell) = call.cell
            && call.act.adds()
        {
            self.keys[key].cells[cell].additions.push(Addition {
                call: id,
                stamped: None,
                form: Form::Timed,
                written: None,
                is_step_taken: false,
                buried_by: Timestamp::ZERO,
                is_void: false,
            });
        }
        self.calls.push(call);
        id
    }

    /// Every call that may write a key, as text.
    #[must_use]
    pub(crate) fn trace_of(&self, key: usize) -> String {
        let this = &self.keys[key];
        let mut trace = format!("m{key}, a {:?}, lost at {:?}:", this.kind, this.lost_at_us);
        for &id in &this.calls {
            let call = &self.calls[id];
            let [sent, ended] = [call.sent_us, call.ended_us].map(|us| us as f64 / 1e6);
            let act = call.act;
            let cell = call.cell;
            let dc = call.dc;
            let fate = call.fate;
            trace.push_str(&format!(
                "\n  {sent:.6}–{ended:.6} call {id} {act:?} of cell {cell:?} in dc {dc} {fate:?}"
            ));
            let additions = this.cells.iter().flat_map(|cell| cell.additions.iter().enumerate());
            for (power, addition) in additions.filter(|(_, addition)| addition.call == id) {
                let clocks = addition.stamped.map(|(lowest, highest)| (lowest.hlc, highest.hlc));
                let void = if addition.is_void { ", all copies destroyed" } else { "" };
                trace.push_str(&format!(", 4^{power} under {clocks:?}{void}"));
            }
        }
        trace
    }
}

impl Act {
    #[must_use]
    pub(crate) fn adds(self) -> bool {
        matches!(
            self,
            Self::Increment(_) | Self::Put | Self::Overwrite | Self::AddMember | Self::Import(_)
        )
    }

    /// The expiry that it may set.
    #[must_use]
    pub(crate) fn expiry(self) -> Option<Wall> {
        match self {
            Self::Increment(at) | Self::Import(at) => at,
            Self::Expire(at) => Some(at),
            _ => None,
        }
    }
}

/// The number that the addition with this index adds.
#[must_use]
pub(crate) fn amount(power: usize) -> i64 {
    1 << (2 * power)
}

/// True if a total has the addition with this index.
#[must_use]
pub(crate) fn has(total: i128, power: usize) -> bool {
    total & i128::from(amount(power)) != 0
}

/// The number in a value; `None` if it has other text.
#[must_use]
pub(crate) fn number_in(text: &[u8]) -> Option<i128> {
    str::from_utf8(text).ok()?.parse().ok()
}
