//! The messages of the service `KV`.

use bytes::Bytes;

use crate::protocol::json::messages;

/// The values of [`RangeRequest::sort_order`].
pub mod sort_order {
    pub const NONE: i32 = 0;
    pub const ASCEND: i32 = 1;
    pub const DESCEND: i32 = 2;
    pub(crate) const NAMES: &[&str] = &["NONE", "ASCEND", "DESCEND"];
}

/// The values of [`RangeRequest::sort_target`].
pub mod sort_target {
    pub const KEY: i32 = 0;
    pub const VERSION: i32 = 1;
    pub const CREATE: i32 = 2;
    pub const MOD: i32 = 3;
    pub const VALUE: i32 = 4;
    pub(crate) const NAMES: &[&str] = &["KEY", "VERSION", "CREATE", "MOD", "VALUE"];
}

/// The values of [`Compare::result`].
pub mod compare_result {
    pub const EQUAL: i32 = 0;
    pub const GREATER: i32 = 1;
    pub const LESS: i32 = 2;
    pub const NOT_EQUAL: i32 = 3;
    pub(crate) const NAMES: &[&str] = &["EQUAL", "GREATER", "LESS", "NOT_EQUAL"];
}

/// The values of [`Compare::target`].
pub mod compare_target {
    pub const VERSION: i32 = 0;
    pub const CREATE: i32 = 1;
    pub const MOD: i32 = 2;
    pub const VALUE: i32 = 3;
    pub const LEASE: i32 = 4;
    pub(crate) const NAMES: &[&str] = &["VERSION", "CREATE", "MOD", "VALUE", "LEASE"];
}

messages! {
    ResponseHeader {
        #[prost(uint64, tag = 1)] cluster_id: u64;
        #[prost(uint64, tag = 2)] member_id: u64;
        #[prost(int64, tag = 3)] revision: i64;
        #[prost(uint64, tag = 4)] raft_term: u64;
    }

    /// A response that has nothing but its header.
    HeaderResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
    }

    KeyValue {
        #[prost(bytes = "bytes", tag = 1)] key: Bytes;
        #[prost(int64, tag = 2)] create_revision: i64;
        #[prost(int64, tag = 3)] mod_revision: i64;
        #[prost(int64, tag = 4)] version: i64;
        #[prost(bytes = "bytes", tag = 5)] value: Bytes;
        #[prost(int64, tag = 6)] lease: i64;
    }

    RangeRequest {
        #[prost(bytes = "bytes", tag = 1)] key: Bytes;
        #[prost(bytes = "bytes", tag = 2)] range_end: Bytes;
        #[prost(int64, tag = 3)] limit: i64;
        #[prost(int64, tag = 4)] revision: i64;
        #[prost(int32, tag = 5)] sort_order: i32, in sort_order::NAMES;
        #[prost(int32, tag = 6)] sort_target: i32, in sort_target::NAMES;
        #[prost(bool, tag = 7)] serializable: bool;
        #[prost(bool, tag = 8)] keys_only: bool;
        #[prost(bool, tag = 9)] count_only: bool;
        #[prost(int64, tag = 10)] min_mod_revision: i64;
        #[prost(int64, tag = 11)] max_mod_revision: i64;
        #[prost(int64, tag = 12)] min_create_revision: i64;
        #[prost(int64, tag = 13)] max_create_revision: i64;
    }

    RangeResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(message, repeated, tag = 2)] kvs: Vec<KeyValue>;
        #[prost(bool, tag = 3)] more: bool;
        #[prost(int64, tag = 4)] count: i64;
    }

    /// A part of a range. Only the last has a header, `more` and `count`.
    RangeStreamResponse {
        #[prost(message, optional, tag = 1)] range_response: Option<RangeResponse>;
    }

    PutRequest {
        #[prost(bytes = "bytes", tag = 1)] key: Bytes;
        #[prost(bytes = "bytes", tag = 2)] value: Bytes;
        #[prost(int64, tag = 3)] lease: i64;
        #[prost(bool, tag = 4)] prev_kv: bool;
        #[prost(bool, tag = 5)] ignore_value: bool;
        #[prost(bool, tag = 6)] ignore_lease: bool;
    }

    PutResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(message, optional, tag = 2)] prev_kv: Option<KeyValue>;
    }

    DeleteRangeRequest {
        #[prost(bytes = "bytes", tag = 1)] key: Bytes;
        #[prost(bytes = "bytes", tag = 2)] range_end: Bytes;
        #[prost(bool, tag = 3)] prev_kv: bool;
    }

    DeleteRangeResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(int64, tag = 2)] deleted: i64;
        #[prost(message, repeated, tag = 3)] prev_kvs: Vec<KeyValue>;
    }

    /// Has one of its fields.
    RequestOp {
        #[prost(message, optional, boxed, tag = 1)] request_range: Option<Box<RangeRequest>>;
        #[prost(message, optional, boxed, tag = 2)] request_put: Option<Box<PutRequest>>;
        #[prost(message, optional, boxed, tag = 3)] request_delete_range: Option<Box<DeleteRangeRequest>>;
        #[prost(message, optional, boxed, tag = 4)] request_txn: Option<Box<TxnRequest>>;
    }

    /// Has one of its fields.
    ResponseOp {
        #[prost(message, optional, boxed, tag = 1)] response_range: Option<Box<RangeResponse>>;
        #[prost(message, optional, boxed, tag = 2)] response_put: Option<Box<PutResponse>>;
        #[prost(message, optional, boxed, tag = 3)] response_delete_range: Option<Box<DeleteRangeResponse>>;
        #[prost(message, optional, boxed, tag = 4)] response_txn: Option<Box<TxnResponse>>;
    }

    /// Has the one of the fields 4 to 8 that `target` names.
    Compare {
        #[prost(int32, tag = 1)] result: i32, in compare_result::NAMES;
        #[prost(int32, tag = 2)] target: i32, in compare_target::NAMES;
        #[prost(bytes = "bytes", tag = 3)] key: Bytes;
        #[prost(int64, optional, tag = 4)] version: Option<i64>;
        #[prost(int64, optional, tag = 5)] create_revision: Option<i64>;
        #[prost(int64, optional, tag = 6)] mod_revision: Option<i64>;
        #[prost(bytes = "bytes", optional, tag = 7)] value: Option<Bytes>;
        #[prost(int64, optional, tag = 8)] lease: Option<i64>;
        #[prost(bytes = "bytes", tag = 64)] range_end: Bytes;
    }

    TxnRequest {
        #[prost(message, repeated, tag = 1)] compare: Vec<Compare>;
        #[prost(message, repeated, tag = 2)] success: Vec<RequestOp>;
        #[prost(message, repeated, tag = 3)] failure: Vec<RequestOp>;
    }

    TxnResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(bool, tag = 2)] succeeded: bool;
        #[prost(message, repeated, tag = 3)] responses: Vec<ResponseOp>;
    }

    CompactionRequest {
        #[prost(int64, tag = 1)] revision: i64;
        #[prost(bool, tag = 2)] physical: bool;
    }
}

/// An operation of a `Txn`.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    Delete(&'a DeleteRangeRequest),
    Txn(&'a TxnRequest),
}

impl RequestOp {
    /// `None` if the client has set no field.
    pub fn operation(&self) -> Option<Operation<'_>> {
        (self.request_range.as_deref().map(Operation::Range))
            .or(self.request_put.as_deref().map(Operation::Put))
            .or(self.request_delete_range.as_deref().map(Operation::Delete))
            .or(self.request_txn.as_deref().map(Operation::Txn))
    }
}

impl ResponseHeader {
    /// The header of an operation within a `Txn`, which has only a revision.
    pub fn at(revision: i64) -> Option<Self> {
        Some(Self {
            revision,
            ..Self::default()
        })
    }
}
