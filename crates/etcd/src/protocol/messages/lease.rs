//! The messages of the service `Lease`.

use bytes::Bytes;

use super::kv::ResponseHeader;
use crate::protocol::json::messages;

messages! {
    LeaseGrantRequest {
        #[prost(int64, tag = 1)] ttl: i64, as "TTL";
        #[prost(int64, tag = 2)] id: i64, as "ID";
    }

    /// Answers a grant or a renewal. A lease that is gone has the TTL 0.
    LeaseResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(int64, tag = 2)] id: i64, as "ID";
        #[prost(int64, tag = 3)] ttl: i64, as "TTL";
    }

    /// Asks to revoke or to renew a lease, and names one in a list.
    LeaseId {
        #[prost(int64, tag = 1)] id: i64, as "ID";
    }

    LeaseTimeToLiveRequest {
        #[prost(int64, tag = 1)] id: i64, as "ID";
        #[prost(bool, tag = 2)] keys: bool;
    }

    /// A lease that is gone has the TTL -1.
    LeaseTimeToLiveResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(int64, tag = 2)] id: i64, as "ID";
        #[prost(int64, tag = 3)] ttl: i64, as "TTL";
        #[prost(int64, tag = 4)] granted_ttl: i64, as "grantedTTL";
        #[prost(bytes = "bytes", repeated, tag = 5)] keys: Vec<Bytes>;
    }

    LeaseLeasesResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(message, repeated, tag = 2)] leases: Vec<LeaseId>;
    }
}
