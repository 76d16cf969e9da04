//! Proptest strategies for reads and their answers.

use proptest::prelude::*;

use crate::base::id::{BucketId, PartitionId};
use crate::base::limits::FRAME_BYTES_MAX;
use crate::base::time::Wall;
use crate::model::causality::arbitrary::{bytes, hlc, record_key};
use crate::model::loss::LostRanges;
use crate::model::read::ReadWant;
use crate::model::storage::Range;
use crate::model::summary::{Detail, Summary};
use crate::protocol::message::ReadAnswer;
use crate::protocol::wire::arbitrary::{range, records};

pub(super) fn read_want() -> impl Strategy<Value = ReadWant> {
    let count = any::<u64>().prop_map(|ms| Detail::Count(Wall(ms)));
    let detail = prop::option::of(prop_oneof![
        Just(Detail::Nothing),
        Just(Detail::Keys),
        Just(Detail::Fields),
        Just(Detail::FirstFields),
        Just(Detail::FirstFieldsDigest),
        count
    ]);
    prop_oneof![
        (prop::collection::vec(record_key(), 0..4), 1..=u32::MAX)
            .prop_map(|(keys, bytes_max)| ReadWant::Records { keys, bytes_max }),
        (range(), any::<u32>(), any::<u32>(), hlc(), detail).prop_map(
            |(range, records_max, bytes_max, above, summary)| {
                ReadWant::Range {
                    range,
                    records_max,
                    bytes_max,
                    above,
                    summary,
                }
            }
        ),
    ]
}

pub(super) fn read_answer() -> impl Strategy<Value = ReadAnswer> {
    let cleared = (any::<u16>(), any::<u32>(), hlc())
        .prop_map(|(partition, bucket, hlc)| (PartitionId(partition), BucketId(bucket), hlc));
    let damaged = prop::collection::vec(record_key(), 0..3);
    (
        records(),
        damaged,
        prop::option::of(bytes()),
        prop::collection::vec(cleared, 0..3),
        hlc(),
        any::<bool>(),
        0..=FRAME_BYTES_MAX,
        prop::option::of((any::<u128>(), any::<u32>())),
    )
        .prop_map(
            |(records, damaged, complete_up_to, cleared, highest, rebuilding, withheld_bytes, summary)| ReadAnswer {
                records,
                lost: LostRanges::undated(damaged.iter().skip(1).map(Range::of_record)),
                damaged,
                complete_up_to,
                cleared,
                highest,
                rebuilding,
                withheld_bytes,
                summary: summary.map(|(digest, counted)| Box::new(Summary { digest, counted })),
            },
        )
}
