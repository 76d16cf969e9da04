//! Any message of reaping, for the tests of the wire.

use proptest::prelude::*;

use crate::base::id::{ActorEpoch, BucketId, NodeId, PartitionId};
use crate::model::causality::arbitrary::record_key;
use crate::protocol::reaping::ReapMessage;
use crate::protocol::wire::arbitrary::{counted, op};

pub(crate) fn reaping() -> impl Strategy<Value = ReapMessage> {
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
        (op(), partition(), bucket(), counted(), entries).prop_map(|(op, partition, bucket, generation, entries)| {
            ReapMessage::Ask {
                op,
                partition,
                bucket,
                generation,
                entries,
            }
        }),
        (op(), numbers(), (any::<bool>(), counted()), actor_epoch()).prop_map(
            |(op, differing, (unable, generation), actor_epoch)| {
                ReapMessage::Answer {
                    op,
                    differing,
                    unable,
                    generation,
                    actor_epoch,
                }
            }
        ),
        (op(), partition(), bucket(), counted()).prop_map(|(op, partition, bucket, generation)| {
            ReapMessage::Outstanding {
                op,
                partition,
                bucket,
                generation,
            }
        }),
        (op(), any::<bool>(), actor_epoch()).prop_map(|(op, is_clear, actor_epoch)| ReapMessage::Clear {
            op,
            is_clear,
            actor_epoch
        }),
        (partition(), bucket(), counted(), numbers()).prop_map(|(partition, bucket, generation, spared)| {
            ReapMessage::Reap {
                partition,
                bucket,
                generation,
                spared,
            }
        }),
        (partition(), bucket(), counted(), numbers(), actor_epochs).prop_map(
            |(partition, bucket, generation, spared, actor_epochs)| {
                ReapMessage::Fold {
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
