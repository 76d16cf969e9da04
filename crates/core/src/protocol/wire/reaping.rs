//! Reaping to its prost form and back; lists as in `entropy`.

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::cursor::Cursor;
use crate::base::id::{BucketId, Life, NodeId, OpId, PartitionId};
use crate::model::causality::Lives;
use crate::protocol::reaping::ReapMessage;
use crate::protocol::wire::anti_entropy::{numbers, push_numbers, small, u128_of};
use crate::protocol::wire::{WireError, counted, lists, v1};

const ASK: u32 = 1;
const ANSWER: u32 = 2;
const OUTSTANDING: u32 = 3;
const CLEAR: u32 = 4;
const REAP: u32 = 5;
const FOLD: u32 = 6;

/// Node and life.
const LIFE_BYTES: usize = 12;

/// The prost form.
pub(super) fn pack(message: &ReapMessage) -> v1::Reaping {
    let mut packed = v1::Reaping::default();
    match message {
        ReapMessage::Ask {
            op,
            partition,
            bucket,
            generation,
            entries,
        } => {
            packed.kind = ASK;
            packed.op = op.0;
            packed.partition = u32::from(partition.0);
            packed.bucket = bucket.0;
            packed.generation = *generation;
            packed.key_list = lists::push_items(entries.iter().map(|entry| entry.0.as_bytes()));
            packed.digest_list = entries
                .iter()
                .flat_map(|entry| entry.1.to_le_bytes())
                .collect::<Bytes>();
        }
        ReapMessage::Answer {
            op,
            differing,
            unable,
            generation,
            life,
        } => {
            packed.kind = ANSWER;
            packed.op = op.0;
            packed.number_list = push_numbers(differing);
            packed.is_refused = *unable;
            packed.generation = *generation;
            packed.life = life.map(|life| life.0);
        }
        ReapMessage::Outstanding {
            op,
            partition,
            bucket,
            generation,
        } => {
            packed.kind = OUTSTANDING;
            packed.op = op.0;
            packed.partition = u32::from(partition.0);
            packed.bucket = bucket.0;
            packed.generation = *generation;
        }
        ReapMessage::Clear { op, is_clear, life } => {
            packed.kind = CLEAR;
            packed.op = op.0;
            packed.life = life.map(|life| life.0);
            packed.is_refused = !is_clear;
        }
        ReapMessage::Reap {
            partition,
            bucket,
            generation,
            spared,
        } => {
            packed.kind = REAP;
            packed.partition = u32::from(partition.0);
            packed.bucket = bucket.0;
            packed.generation = *generation;
            packed.number_list = push_numbers(spared);
        }
        ReapMessage::Fold {
            partition,
            bucket,
            generation,
            spared,
            lives,
        } => {
            packed.kind = FOLD;
            packed.partition = u32::from(partition.0);
            packed.bucket = bucket.0;
            packed.generation = *generation;
            packed.number_list = push_numbers(spared);
            packed.life_list = push_lives(lives);
        }
    }
    packed
}

/// Reads the prost form.
pub(super) fn unpack(packed: &v1::Reaping) -> Result<ReapMessage, WireError> {
    let op = OpId(packed.op);
    let partition = PartitionId(small(packed.partition)?);
    let bucket = BucketId(packed.bucket);
    let generation = counted(packed.generation)?;
    Ok(match packed.kind {
        ASK => {
            let keys = lists::keys(&packed.key_list)?;
            if packed.digest_list.len() != keys.len() * 16 {
                return Err(WireError::Malformed);
            }
            let mut cursor = Cursor::new(&packed.digest_list);
            let mut entries = Vec::with_capacity(keys.len());
            for key in keys {
                entries.push((key, u128_of(&mut cursor)?));
            }
            ReapMessage::Ask {
                op,
                partition,
                bucket,
                generation,
                entries,
            }
        }
        ANSWER => ReapMessage::Answer {
            op,
            differing: numbers(&packed.number_list)?,
            unable: packed.is_refused,
            generation,
            life: packed.life.map(Life),
        },
        OUTSTANDING => ReapMessage::Outstanding {
            op,
            partition,
            bucket,
            generation,
        },
        CLEAR => ReapMessage::Clear {
            op,
            is_clear: !packed.is_refused,
            life: packed.life.map(Life),
        },
        REAP => ReapMessage::Reap {
            partition,
            bucket,
            generation,
            spared: numbers(&packed.number_list)?,
        },
        FOLD => ReapMessage::Fold {
            partition,
            bucket,
            generation,
            spared: numbers(&packed.number_list)?,
            lives: lives_of(&packed.life_list)?,
        },
        _ => return Err(WireError::Malformed),
    })
}

fn push_lives(lives: &Lives) -> Bytes {
    let mut list = BytesMut::with_capacity(lives.len() * LIFE_BYTES);
    for (node, life) in lives {
        list.put_u32_le(node.0);
        list.put_u64_le(life.0);
    }
    list.freeze()
}

fn lives_of(list: &Bytes) -> Result<Lives, WireError> {
    if !list.len().is_multiple_of(LIFE_BYTES) {
        return Err(WireError::Malformed);
    }
    let mut cursor = Cursor::new(list);
    let mut lives = Lives::with_capacity(list.len() / LIFE_BYTES);
    while cursor.left() > 0 {
        lives.push((NodeId(cursor.u32()?), Life(cursor.u64()?)));
    }
    Ok(lives)
}
