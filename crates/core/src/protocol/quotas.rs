//! What a node tells the others each second of the buckets and tables that have a quota.

use crate::base::cursor::{Cursor, Malformed};
use crate::base::packed::{Packed, structs};
use crate::model::bucket::Tenant;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuotaReport {
    pub tenant: Tenant,
    /// What the sender's clients have asked for in the last second, refused or not.
    pub requests: u64,
    /// What the sender's replicas of an available bucket hold, in so many partitions.
    pub bytes: u64,
    pub partitions: u32,
}

structs! {
    Tenant { bucket table }
    QuotaReport { tenant requests bytes partitions }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::BucketId;
    use crate::base::packed::{from_bytes, to_bytes};

    #[test]
    fn a_report_has_these_bytes_for_ever() {
        let report = QuotaReport {
            tenant: Tenant {
                bucket: BucketId(2),
                table: Some("T".into()),
            },
            requests: 3,
            bytes: 4,
            partitions: 5,
        };
        let bytes = [1, 2, 1, 1, b'T', 3, 4, 5];
        assert_eq!(to_bytes(1, &report), bytes[..]);
        assert_eq!(from_bytes(1, &bytes), Some(report));
    }
}
