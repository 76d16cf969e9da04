//! Proptest strategies for tombstone GC messages.

use proptest::prelude::*;

use crate::base::id::{ActorEpoch, BucketId, NodeId, PartitionId};
use crate::model::causality::arbitrary::record_key;
use crate::protocol::tombstone_gc::GcMessage;
use crate::protocol::wire::arbitrary::{counted, op};

pub(crate) fn tombstone_gc() -> impl Strategy<Value = GcMessage> {
    let partition = || any::<u16>().prop_map(PartitionId);
    let bucket = || any::<u32>().prop_map(BucketId);
    let numbers = || prop::collection::vec(any::<u16>(), 0..5);
    let entries = prop::collection::vec((record_key(), any::<u128>()), 0..4);
    let actor_epoch = || any::<Option<u64>>().prop_map(|actor_epoch| actor_epoch.map(ActorEpoch));
    let actor_epochs = prop::collection::vec(
        any::<(u32, u64)>().prop_map(|(node, actor_epoch)| (NodeId(node), ActorEpoch(actor_epoch))),
        0..4,
    );
    prop_oneof![
        (op(), partition(), bucket(), (counted(), any::<bool>()), entries).prop_map(
            |(op, partition, bucket, (generation, is_aged), entries)| {
                GcMessage::Ask {
                    op,
                    partition,
                    bucket,
                    generation,
                    is_aged,
                    entries,
                }
            }
        ),
        (op(), numbers(), (any::<bool>(), counted()), actor_epoch()).prop_map(
            |(op, differing, (unable, generation), actor_epoch)| {
                GcMessage::Answer {
                    op,
                    differing,
                    unable,
                    generation,
                    actor_epoch,
                }
            }
        ),
        (op(), partition(), bucket(), counted()).prop_map(|(op, partition, bucket, generation)| {
            GcMessage::Outstanding {
                op,
                partition,
                bucket,
                generation,
            }
        }),
        (op(), any::<bool>(), actor_epoch()).prop_map(|(op, is_clear, actor_epoch)| GcMessage::Clear {
            op,
            is_clear,
            actor_epoch
        }),
        (partition(), bucket(), counted(), numbers()).prop_map(|(partition, bucket, generation, spared)| {
            GcMessage::Gc {
                partition,
                bucket,
                generation,
                spared,
            }
        }),
        (partition(), bucket(), counted(), numbers(), actor_epochs).prop_map(
            |(partition, bucket, generation, spared, actor_epochs)| {
                GcMessage::Fold {
                    partition,
                    bucket,
                    generation,
                    spared,
                    actor_epochs,
                }
            }
        ),
    ]
}
