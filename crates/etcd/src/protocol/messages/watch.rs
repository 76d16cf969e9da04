//! The messages of the service `Watch`.

use bytes::Bytes;

use super::kv::{KeyValue, ResponseHeader};
use crate::protocol::json::messages;

/// The values of [`Event::kind`]. Each also is the value in [`WatchCreateRequest::filters`] that drops such events.
pub mod event_kind {
    pub const PUT: i32 = 0;
    pub const DELETE: i32 = 1;
}

messages! {
    /// Has one of its fields.
    WatchRequest {
        #[prost(message, optional, tag = 1)] create_request: Option<WatchCreateRequest>;
        #[prost(message, optional, tag = 2)] cancel_request: Option<WatchCancelRequest>;
        #[prost(message, optional, tag = 3)] progress_request: Option<WatchProgressRequest>;
    }

    WatchCreateRequest {
        #[prost(bytes = "bytes", tag = 1)] key: Bytes;
        #[prost(bytes = "bytes", tag = 2)] range_end: Bytes;
        #[prost(int64, tag = 3)] start_revision: i64;
        #[prost(bool, tag = 4)] progress_notify: bool;
        #[prost(int32, repeated, tag = 5)] filters: Vec<i32>, in &["NOPUT", "NODELETE"];
        #[prost(bool, tag = 6)] prev_kv: bool;
        #[prost(int64, tag = 7)] watch_id: i64;
        #[prost(bool, tag = 8)] fragment: bool;
    }

    WatchCancelRequest {
        #[prost(int64, tag = 1)] watch_id: i64;
    }

    WatchProgressRequest {}

    WatchResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(int64, tag = 2)] watch_id: i64;
        #[prost(bool, tag = 3)] created: bool;
        #[prost(bool, tag = 4)] canceled: bool;
        #[prost(int64, tag = 5)] compact_revision: i64;
        #[prost(string, tag = 6)] cancel_reason: String;
        #[prost(bool, tag = 7)] fragment: bool;
        #[prost(message, repeated, tag = 11)] events: Vec<Event>;
    }

    Event {
        #[prost(int32, tag = 1)] kind: i32, as "type", in &["PUT", "DELETE"];
        #[prost(message, optional, tag = 2)] kv: Option<KeyValue>;
        #[prost(message, optional, tag = 3)] prev_kv: Option<KeyValue>;
    }
}
