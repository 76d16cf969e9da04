//! Commands and the whole state as bytes: what entries of the cluster group's log hold, and its page. Numbers are LEB128, lists
//! have their length before them, and the first byte is the version. What is read is bounded by what is there.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::bucket::{Bucket, Conflict, Durability, Mode, StorageClass};
use crate::cluster::{
    Change, Cluster, Command, Copies, Course, Homes, Member, Obstacle, Part, Phase, Place, Placement, PlacementId,
    Stage, Step,
};
use crate::cursor::{Cursor, Malformed, push_bytes, push_varint};
use crate::id::{BucketId, NodeId, PartitionId};
use crate::quorum::QuorumSize;
use crate::ring::Wanted;

const COMMAND_VERSION: u8 = 1;
const CLUSTER_VERSION: u8 = 2;
/// The fields that version 2 has added at the end of a cluster, all empty.
const ADDED_IN_VERSION_2: &[u8] = &[0];

impl Command {
    /// Its bytes.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        to_bytes(COMMAND_VERSION, self)
    }

    /// Reads what [`Command::to_bytes`] gave; `None` if it is malformed, or of a later release.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        from_bytes(COMMAND_VERSION, bytes)
    }
}

impl Cluster {
    /// Its bytes.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        to_bytes(CLUSTER_VERSION, self)
    }

    /// Reads what [`Cluster::to_bytes`] gave; `None` if it is malformed, or of a later release.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [1, ..] => from_bytes(1, &[bytes, ADDED_IN_VERSION_2].concat()),
            _ => from_bytes(CLUSTER_VERSION, bytes),
        }
    }
}

fn to_bytes(version: u8, value: &impl Packed) -> Bytes {
    let mut out = vec![version];
    value.pack(&mut out);
    out.into()
}

fn from_bytes<T: Packed>(version: u8, bytes: &[u8]) -> Option<T> {
    let mut cursor = Cursor::new(bytes);
    let is_known = cursor.u8().ok()? == version;
    let value = T::unpack(&mut cursor).ok()?;
    (is_known && cursor.left() == 0).then_some(value)
}

/// A part of it.
trait Packed: Sized {
    fn pack(&self, out: &mut Vec<u8>);
    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed>;
}

/// Fields in their order. One that is forgotten here does not compile.
macro_rules! structs {
    ($($type:ident { $($field:tt)* })*) => {$(
        impl Packed for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                $(self.$field.pack(out);)*
            }

            fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
                Ok(Self { $($field: Packed::unpack(from)?),* })
            }
        }
    )*};
}

/// A number for each kind, never used for another one, and its fields.
macro_rules! enums {
    ($($type:ident { $($tag:literal $kind:ident { $($field:tt $name:ident)* })* })*) => {$(
        impl Packed for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$kind { $($field: $name),* } => {
                        out.push($tag);
                        $($name.pack(out);)*
                    })*
                }
            }

            fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
                Ok(match from.u8()? {
                    $($tag => Self::$kind { $($field: Packed::unpack(from)?),* },)*
                    _ => return Err(Malformed),
                })
            }
        }
    )*};
}

structs! {
    NodeId { 0 }
    BucketId { 0 }
    PartitionId { 0 }
    PlacementId { 0 }
    Member { name address dc rack capacity features is_gone }
    Copies { homes stand_ins }
    Place { placement partition }
    Change { gives takes stage }
    Part { homes stand_ins epoch first_since goal change ready former }
    Placement { wanted parts }
    Bucket { id name mode n r w conflict durability storage ttl_seconds value_bytes_max siblings_max }
    Course { phase last_settled_node capacities_before }
    Cluster {
        id epoch decided partitions members last_node dcs features buckets last_bucket placements last_placement course
        databases
    }
}

enums! {
    Command {
        1 Join { 0 id 1 member }
        2 Describe { expected expected id id member member }
        3 Remove { 0 id }
        4 Create { expected expected bucket bucket wanted wanted homes homes }
        5 Drop { 0 id }
        6 Adjust { expected expected bucket bucket wanted wanted }
        7 Plan { expected expected goals goals }
        8 CallOff { expected expected }
        9 Steps { 0 steps }
        10 Wish { expected expected capacities capacities removed removed awaited awaited }
        11 Spare { expected expected node node }
        12 Conclude { expected expected obstacle obstacle }
        14 SetDatabases { expected expected databases databases }
    }
    Step {
        1 Join { gives gives takes takes }
        2 Switch { }
        3 Finish { }
        4 Clear { 0 node }
        5 Ready { 0 node }
    }
    Phase { 1 Settled { } 2 Wished { awaited awaited } 3 Planned { } 4 Blocked { 0 obstacle } 5 Aborted { } }
    Obstacle {
        1 TooFewNodes { wanted wanted left left }
        2 Full { node node bytes bytes room room }
        3 Away { node node }
    }
    Stage { 1 Joining { } 2 Leaving { } }
    Wanted { 1 Copies { 0 copies } 2 ByDc { 0 by_dc } }
    Mode { 1 Available { } 2 Consistent { } }
    Conflict { 1 Siblings { } 2 Lww { } }
    Durability { 1 Synced { } 2 Buffered { } }
    StorageClass { 1 Disk { } 2 Memory { } }
}

macro_rules! numbers {
    ($($type:ident)*) => {$(
        impl Packed for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                push_varint(out, u64::from(*self));
            }

            fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
                from.varint()?.try_into().map_err(|_| Malformed)
            }
        }
    )*};
}

numbers! { u8 u16 u32 u64 }

impl Packed for bool {
    fn pack(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        match from.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed),
        }
    }
}

impl Packed for Arc<str> {
    fn pack(&self, out: &mut Vec<u8>) {
        push_bytes(out, self.as_bytes());
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let length = from.count(1)?;
        let text = std::str::from_utf8(from.take(length)?);
        text.map(Self::from).map_err(|_| Malformed)
    }
}

impl Packed for QuorumSize {
    fn pack(&self, out: &mut Vec<u8>) {
        push_bytes(out, self.as_text().as_bytes());
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Self::parse(&Arc::<str>::unpack(from)?).ok_or(Malformed)
    }
}

impl<T: Packed> Packed for Option<T> {
    fn pack(&self, out: &mut Vec<u8>) {
        self.is_some().pack(out);
        self.iter().for_each(|value| value.pack(out));
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        bool::unpack(from)?.then(|| T::unpack(from)).transpose()
    }
}

impl<A: Packed, B: Packed> Packed for (A, B) {
    fn pack(&self, out: &mut Vec<u8>) {
        self.0.pack(out);
        self.1.pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Ok((A::unpack(from)?, B::unpack(from)?))
    }
}

impl<A: Packed, B: Packed, C: Packed> Packed for (A, B, C) {
    fn pack(&self, out: &mut Vec<u8>) {
        self.0.pack(out);
        self.1.pack(out);
        self.2.pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Ok((A::unpack(from)?, B::unpack(from)?, C::unpack(from)?))
    }
}

fn pack_all<'a, T: Packed + 'a>(values: impl ExactSizeIterator<Item = &'a T>, out: &mut Vec<u8>) {
    push_varint(out, values.len() as u64);
    values.for_each(|value| value.pack(out));
}

/// Each takes a byte at least.
fn unpack_all<T: Packed, C: FromIterator<T>>(from: &mut Cursor<'_>) -> Result<C, Malformed> {
    let count = from.count(1)?;
    (0..count).map(|_| T::unpack(from)).collect()
}

impl<T: Packed> Packed for Vec<T> {
    fn pack(&self, out: &mut Vec<u8>) {
        pack_all(self.iter(), out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        unpack_all(from)
    }
}

impl Packed for Homes {
    fn pack(&self, out: &mut Vec<u8>) {
        pack_all(self.iter(), out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        unpack_all(from)
    }
}

impl<K: Packed + Ord, V: Packed> Packed for BTreeMap<K, V> {
    fn pack(&self, out: &mut Vec<u8>) {
        push_varint(out, self.len() as u64);
        for (key, value) in self {
            key.pack(out);
            value.pack(out);
        }
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        unpack_all(from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_have_these_bytes_for_ever() {
        let place = Place {
            placement: PlacementId(1),
            partition: PartitionId(300),
        };
        let step = Step::Join {
            gives: None,
            takes: Some(NodeId(5)),
        };
        let expected = 7;
        let command = Command::Steps(vec![(place, expected, step)]);
        let bytes = command.to_bytes();
        assert_eq!(bytes[..], [1, 9, 1, 1, 0xac, 2, 7, 1, 0, 1, 5]);
        assert_eq!(Command::from_bytes(&bytes), Some(command));
    }

    #[test]
    fn a_cluster_of_version_1_is_still_read() {
        let bytes = [1, 0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0];
        assert_eq!(Cluster::from_bytes(&bytes), Some(Cluster::new(16)));
    }

    #[test]
    fn what_is_cut_or_too_long_or_newer_is_no_command() {
        let bucket = Bucket::initial().swap_remove(0);
        let homes = vec![Copies::default(); 3];
        let expected = 4;
        let command = Command::Create {
            expected,
            wanted: Wanted::Copies(bucket.n),
            bucket,
            homes,
        };
        let bytes = command.to_bytes();
        assert_eq!(Command::from_bytes(&bytes), Some(command));
        for end in 0..bytes.len() {
            assert_eq!(Command::from_bytes(&bytes[..end]), None, "{end}");
        }
        assert_eq!(Command::from_bytes(&[&bytes[..], &[0]].concat()), None);
        assert_eq!(Command::from_bytes(&[&[2], &bytes[1..]].concat()), None);
    }
}
