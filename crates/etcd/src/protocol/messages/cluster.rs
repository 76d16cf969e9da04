//! The messages of the services `Cluster`, `Maintenance` and `Auth`.

use super::kv::ResponseHeader;
use crate::protocol::json::messages;

/// The values of [`AlarmRequest::action`] and of [`AlarmMember::alarm`], by number.
const ACTIONS: &[&str] = &["GET", "ACTIVATE", "DEACTIVATE"];
const ALARMS: &[&str] = &["NONE", "NOSPACE", "CORRUPT"];

messages! {
    /// A piece of the file.
    SnapshotResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(uint64, tag = 2)] remaining_bytes: u64;
        #[prost(bytes = "bytes", tag = 3)] blob: bytes::Bytes;
    }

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
        #[prost(string, repeated, tag = 8)] errors: Vec<String>;
        #[prost(int64, tag = 9)] db_size_in_use: i64, as "dbSizeInUse";
    }

    AlarmRequest {
        #[prost(int32, tag = 1)] action: i32, in ACTIONS;
        /// The kind of alarm that is asked for; 0 for all kinds.
        #[prost(int32, tag = 3)] alarm: i32, in ALARMS;
    }

    AlarmMember {
        #[prost(uint64, tag = 1)] member_id: u64, as "memberID";
        #[prost(int32, tag = 2)] alarm: i32, in ALARMS;
    }

    AlarmResponse {
        #[prost(message, optional, tag = 1)] header: Option<ResponseHeader>;
        #[prost(message, repeated, tag = 2)] alarms: Vec<AlarmMember>;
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

impl AlarmRequest {
    /// True if this request lists alarms, and `raised` is of a kind that it asks for.
    pub fn lists(&self, raised: &AlarmMember) -> bool {
        self.action == 0 && (self.alarm == 0 || self.alarm == raised.alarm)
    }
}

impl AlarmMember {
    pub const NO_SPACE: i32 = 1;
    pub const CORRUPT: i32 = 2;

    /// The name of the alarm's kind in etcd.
    pub fn name(&self) -> &'static str {
        let name = usize::try_from(self.alarm).ok().and_then(|number| ALARMS.get(number));
        name.copied().unwrap_or("UNKNOWN")
    }
}
