//! Wire format of [`GcMessage`], with which replicas agree to remove dead records. All variants share one prost
//! message. Lists are encoded as in `anti_entropy`.

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::cursor::Cursor;
use crate::base::id::{ActorEpoch, BucketId, NodeId, OpId, PartitionId};
use crate::model::causality::ActorEpochs;
use crate::protocol::tombstone_gc::GcMessage;
use crate::protocol::wire::anti_entropy::{numbers, push_numbers, small, u128_of};
use crate::protocol::wire::{WireError, counted, lists, v1};

// Values of `kind`, one for each variant of `GcMessage`.
const ASK: u32 = 1;
const ANSWER: u32 = 2;
const OUTSTANDING: u32 = 3;
const CLEAR: u32 = 4;
const GC: u32 = 5;
const FOLD: u32 = 6;
/// An `Ask` for records that the receiver has held for the whole grace period.
const ASK_AGED: u32 = 7;

/// The bytes of a node's id and its actor epoch.
const ACTOR_EPOCH_BYTES: usize = 12;

pub(super) fn pack(message: &GcMessage) -> v1::TombstoneGc {
    let mut packed = v1::TombstoneGc::default();
    match message {
        GcMessage::Ask {
            op,
            partition,
            bucket,
            generation,
            is_aged,
            entries,
        } => {
            packed.kind = if *is_aged { ASK_AGED } else { ASK };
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
        GcMessage::Answer {
            op,
            differing,
            unable,
            generation,
            actor_epoch,
        } => {
            packed.kind = ANSWER;
            packed.op = op.0;
            packed.number_list = push_numbers(differing);
            packed.is_refused = *unable;
            packed.generation = *generation;
            packed.actor_epoch = actor_epoch.map(|actor_epoch| actor_epoch.0);
        }
        GcMessage::Outstanding {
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
        GcMessage::Clear {
            op,
            is_clear,
            actor_epoch,
        } => {
            packed.kind = CLEAR;
            packed.op = op.0;
            packed.actor_epoch = actor_epoch.map(|actor_epoch| actor_epoch.0);
            packed.is_refused = !is_clear;
        }
        GcMessage::Gc {
            partition,
            bucket,
            generation,
            spared,
        } => {
            packed.kind = GC;
            packed.partition = u32::from(partition.0);
            packed.bucket = bucket.0;
            packed.generation = *generation;
            packed.number_list = push_numbers(spared);
        }
        GcMessage::Fold {
            partition,
            bucket,
            generation,
            spared,
            actor_epochs,
        } => {
            packed.kind = FOLD;
            packed.partition = u32::from(partition.0);
            packed.bucket = bucket.0;
            packed.generation = *generation;
            packed.number_list = push_numbers(spared);
            packed.actor_epoch_list = push_actor_epochs(actor_epochs);
        }
    }
    packed
}

pub(super) fn unpack(packed: &v1::TombstoneGc) -> Result<GcMessage, WireError> {
    let op = OpId(packed.op);
    let partition = PartitionId(small(packed.partition)?);
    let bucket = BucketId(packed.bucket);
    let generation = counted(packed.generation)?;
    Ok(match packed.kind {
        ASK | ASK_AGED => {
            let keys = lists::keys(&packed.key_list)?;
            if packed.digest_list.len() != keys.len() * 16 {
                return Err(WireError::Malformed);
            }
            let mut cursor = Cursor::new(&packed.digest_list);
            let mut entries = Vec::with_capacity(keys.len());
            for key in keys {
                entries.push((key, u128_of(&mut cursor)?));
            }
            GcMessage::Ask {
                op,
                partition,
                bucket,
                generation,
                is_aged: packed.kind == ASK_AGED,
                entries,
            }
        }
        ANSWER => GcMessage::Answer {
            op,
            differing: numbers(&packed.number_list)?,
            unable: packed.is_refused,
            generation,
            actor_epoch: packed.actor_epoch.map(ActorEpoch),
        },
        OUTSTANDING => GcMessage::Outstanding {
            op,
            partition,
            bucket,
            generation,
        },
        CLEAR => GcMessage::Clear {
            op,
            is_clear: !packed.is_refused,
            actor_epoch: packed.actor_epoch.map(ActorEpoch),
        },
        GC => GcMessage::Gc {
            partition,
            bucket,
            generation,
            spared: numbers(&packed.number_list)?,
        },
        FOLD => GcMessage::Fold {
            partition,
            bucket,
            generation,
            spared: numbers(&packed.number_list)?,
            actor_epochs: actor_epochs_of(&packed.actor_epoch_list)?,
        },
        _ => return Err(WireError::Malformed),
    })
}

fn push_actor_epochs(actor_epochs: &ActorEpochs) -> Bytes {
    let mut list = BytesMut::with_capacity(actor_epochs.len() * ACTOR_EPOCH_BYTES);
    for (node, actor_epoch) in actor_epochs {
        list.put_u32_le(node.0);
        list.put_u64_le(actor_epoch.0);
    }
    list.freeze()
}

fn actor_epochs_of(list: &Bytes) -> Result<ActorEpochs, WireError> {
    if !list.len().is_multiple_of(ACTOR_EPOCH_BYTES) {
        return Err(WireError::Malformed);
    }
    let mut cursor = Cursor::new(list);
    let mut actor_epochs = ActorEpochs::with_capacity(list.len() / ACTOR_EPOCH_BYTES);
    while cursor.left() > 0 {
        actor_epochs.push((NodeId(cursor.u32()?), ActorEpoch(cursor.u64()?)));
    }
    Ok(actor_epochs)
}
