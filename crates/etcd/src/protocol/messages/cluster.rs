//! The messages of the services `Cluster`, `Maintenance` and `Auth`.

use super::kv::ResponseHeader;
use crate::protocol::json::messages;

messages! {
    /// A request without any field that Torc reads.
    EmptyRequest {}

    Member {
        #[prost(uint64, tag = 1)] id: u64, as "ID";
        #[prost(string, tag = 2)] name: String;
        #[prost(string, repeated, tag = 3)] peer_urls: Vec<String>, as "peerURLs";
        #[prost(string, repeated, tag = 4)] client_urls: Vec<String>, as "clientURLs";
    }

    MemberListResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(message, repeated, tag = 2)] members: Vec<Member>;
    }

    StatusResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(string, tag = 2)] version: String;
        #[prost(int64, tag = 3)] db_size: i64, as "dbSize";
        #[prost(uint64, tag = 4)] leader: u64;
        #[prost(int64, tag = 9)] db_size_in_use: i64, as "dbSizeInUse";
    }

    AuthenticateRequest {
        #[prost(string, tag = 1)] name: String;
        #[prost(string, tag = 2)] password: String;
    }

    AuthenticateResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(string, tag = 2)] token: String;
    }

    AuthStatusResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(bool, tag = 2)] enabled: bool;
    }
}
