//! Wire format of [`AntiEntropyMessage`], with which replicas compare their Merkle trees. All variants share one prost
//! message. Lists are single fields, little-endian, as in `lists`:
//!
//! ```text
//! digests:  (number u16, digest u128)*      numbers:  (u16)*      hashes:  (u128)*, one for each key
//! ```

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::{OpId, PartitionId};
use crate::cluster::PlacementId;
use crate::model::bucket::StorageClass;
use crate::protocol::anti_entropy::{AntiEntropyMessage, Level, TreeSet};
use crate::protocol::wire::message::{pack_range, unpack_range};
use crate::protocol::wire::{WireError, lists, v1};

// Values of `kind`, one for each variant of `AntiEntropyMessage`.
const DIGESTS: u32 = 1;
const DIFFERING: u32 = 2;
const KEYS: u32 = 3;
const RECORDS: u32 = 4;
const RECOUNT: u32 = 5;

// Values of `level_code`: the level of the tree that digests are of.
const ROOTS: u32 = 1;
const BLOCKS: u32 = 2;
const LEAVES: u32 = 3;

// Values of `class_code`: where the compared buckets are stored.
const ON_DISK: u32 = 1;
const IN_MEMORY: u32 = 2;

pub(super) fn pack(message: &AntiEntropyMessage) -> v1::AntiEntropy {
    let mut packed = v1::AntiEntropy::default();
    match message {
        AntiEntropyMessage::Digests {
            op,
            group,
            level,
            digests,
        } => {
            packed.kind = DIGESTS;
            packed.op = op.0;
            push_group(*group, &mut packed);
            let (code, partition) = match level {
                Level::Roots => (ROOTS, PartitionId(0)),
                Level::Blocks(partition) => (BLOCKS, *partition),
                Level::Leaves(partition) => (LEAVES, *partition),
            };
            packed.level_code = code;
            packed.partition = u32::from(partition.0);
            let mut out = Vec::with_capacity(digests.len() * 18);
            for (number, digest) in digests {
                out.extend_from_slice(&number.to_le_bytes());
                out.extend_from_slice(&digest.to_le_bytes());
            }
            packed.digest_list = Bytes::from(out);
        }
        AntiEntropyMessage::Differing { op, numbers, uncounted } => {
            packed.kind = DIFFERING;
            packed.op = op.0;
            packed.number_list = push_numbers(numbers);
            packed.uncounted_list = push_numbers(uncounted);
        }
        AntiEntropyMessage::Keys { op, range, entries } => {
            packed.kind = KEYS;
            packed.op = op.0;
            packed.range = Some(pack_range(range));
            packed.key_list = lists::push_items(entries.iter().map(|entry| entry.0.as_bytes()));
            packed.digest_list = entries.iter().flat_map(|entry| entry.1.to_le_bytes()).collect();
        }
        AntiEntropyMessage::Records {
            op,
            complete_up_to,
            records,
            missing,
            failed,
        } => {
            packed.kind = RECORDS;
            packed.op = op.0;
            packed.complete_up_to.clone_from(complete_up_to);
            packed.record_list = lists::push_records(records);
            packed.key_list = lists::push_keys(missing);
            packed.is_failed = *failed;
        }
        AntiEntropyMessage::Recount { group, partition, leaf } => {
            packed.kind = RECOUNT;
            push_group(*group, &mut packed);
            packed.partition = u32::from(partition.0);
            packed.leaf = u32::from(*leaf);
        }
    }
    packed
}

pub(super) fn unpack(packed: v1::AntiEntropy) -> Result<AntiEntropyMessage, WireError> {
    let op = OpId(packed.op);
    Ok(match packed.kind {
        DIGESTS => {
            let partition = PartitionId(small(packed.partition)?);
            let level = match packed.level_code {
                ROOTS => Level::Roots,
                BLOCKS => Level::Blocks(partition),
                LEAVES => Level::Leaves(partition),
                _ => return Err(WireError::Malformed),
            };
            let mut cursor = Cursor::new(&packed.digest_list);
            let mut digests = Vec::with_capacity(packed.digest_list.len() / 18);
            while cursor.left() > 0 {
                digests.push((cursor.u16()?, u128_of(&mut cursor)?));
            }
            AntiEntropyMessage::Digests {
                op,
                group: group(&packed)?,
                level,
                digests,
            }
        }
        DIFFERING => AntiEntropyMessage::Differing {
            op,
            numbers: numbers(&packed.number_list)?,
            uncounted: numbers(&packed.uncounted_list)?,
        },
        KEYS => {
            let keys = lists::keys(&packed.key_list)?;
            if packed.digest_list.len() != keys.len() * 16 {
                return Err(WireError::Malformed);
            }
            let mut cursor = Cursor::new(&packed.digest_list);
            let mut entries = Vec::with_capacity(keys.len());
            for key in keys {
                entries.push((key, u128_of(&mut cursor)?));
            }
            AntiEntropyMessage::Keys {
                op,
                range: unpack_range(packed.range.ok_or(WireError::Malformed)?),
                entries,
            }
        }
        RECORDS => AntiEntropyMessage::Records {
            op,
            complete_up_to: packed.complete_up_to,
            records: lists::records(&packed.record_list)?,
            missing: lists::keys(&packed.key_list)?,
            failed: packed.is_failed,
        },
        RECOUNT => AntiEntropyMessage::Recount {
            group: group(&packed)?,
            partition: PartitionId(small(packed.partition)?),
            leaf: small(packed.leaf)?,
        },
        _ => return Err(WireError::Malformed),
    })
}

fn push_group(group: TreeSet, packed: &mut v1::AntiEntropy) {
    packed.placement = group.placement.0;
    packed.class_code = match group.class {
        StorageClass::Disk => ON_DISK,
        StorageClass::Memory => IN_MEMORY,
    };
}

fn group(packed: &v1::AntiEntropy) -> Result<TreeSet, WireError> {
    let class = match packed.class_code {
        ON_DISK => StorageClass::Disk,
        IN_MEMORY => StorageClass::Memory,
        _ => return Err(WireError::Malformed),
    };
    let placement = PlacementId(packed.placement);
    Ok(TreeSet { placement, class })
}

pub(super) fn push_numbers(numbers: &[u16]) -> Bytes {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

pub(super) fn numbers(list: &Bytes) -> Result<Vec<u16>, Malformed> {
    let mut cursor = Cursor::new(list);
    let mut numbers = Vec::with_capacity(list.len() / 2);
    while cursor.left() > 0 {
        numbers.push(cursor.u16()?);
    }
    Ok(numbers)
}

pub(super) fn u128_of(cursor: &mut Cursor<'_>) -> Result<u128, Malformed> {
    let low = cursor.u64()?;
    let high = cursor.u64()?;
    Ok(u128::from(high) << 64 | u128::from(low))
}

pub(super) fn small(number: u32) -> Result<u16, WireError> {
    u16::try_from(number).map_err(|_| WireError::Malformed)
}
