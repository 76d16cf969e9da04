//! The messages of the services `Lock` and `Election`.

use bytes::Bytes;

use super::kv::{KeyValue, ResponseHeader};
use crate::protocol::json::messages;

messages! {
    /// Asks for a lock, which has no value, or campaigns.
    CampaignRequest {
        #[prost(bytes = "bytes", tag = 1)] name: Bytes;
        #[prost(int64, tag = 2)] lease: i64;
        #[prost(bytes = "bytes", tag = 3)] value: Bytes;
    }

    LockResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(bytes = "bytes", tag = 2)] key: Bytes;
    }

    UnlockRequest {
        #[prost(bytes = "bytes", tag = 1)] key: Bytes;
    }

    CampaignResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(message, optional, tag = 2)] leader: Option<LeaderKey>;
    }

    LeaderKey {
        #[prost(bytes = "bytes", tag = 1)] name: Bytes;
        #[prost(bytes = "bytes", tag = 2)] key: Bytes;
        /// The key's `create_revision`.
        #[prost(int64, tag = 3)] rev: i64;
        #[prost(int64, tag = 4)] lease: i64;
    }

    /// Proclaims a value, or resigns, which needs none.
    ProclaimRequest {
        #[prost(message, optional, tag = 1)] leader: Option<LeaderKey>;
        #[prost(bytes = "bytes", tag = 2)] value: Bytes;
    }

    LeaderRequest {
        #[prost(bytes = "bytes", tag = 1)] name: Bytes;
    }

    LeaderResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(message, optional, tag = 2)] kv: Option<KeyValue>;
    }
}
