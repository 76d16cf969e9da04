//! The methods that Torc serves: their paths in gRPC and at the JSON gateway, and the translation between the two.

use bytes::Bytes;
use prost::Message;
use serde_json::{Value, json};

use crate::limits::JSON_VALUES_MAX;
use crate::protocol::error::{Code, Error, Result};
use crate::protocol::json::Json;
use crate::protocol::messages::cluster::{
    AlarmRequest, AlarmResponse, AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, EmptyRequest,
    MemberListResponse, SnapshotResponse, StatusResponse,
};
use crate::protocol::messages::election::{
    CampaignRequest, CampaignResponse, LeaderRequest, LeaderResponse, LockResponse, ProclaimRequest, UnlockRequest,
};
use crate::protocol::messages::kv::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, HeaderResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use crate::protocol::messages::lease::{
    LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use crate::protocol::messages::watch::{WatchRequest, WatchResponse};

/// The release of etcd that Torc reports. Kubernetes asks for progress, and streams ranges, only from a recent one.
pub const VERSION: &str = "3.7.0";

/// The prefixes of the gateway in the releases of etcd.
const GATEWAY_PREFIXES: [&str; 3] = ["/v3/", "/v3beta/", "/v3alpha/"];

macro_rules! methods {
    ($($method:ident = $grpc:literal, $gateway:expr, $request:ty => $response:ty;)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Method {
            $($method,)+
        }

        impl Method {
            pub const ALL: &[Self] = &[$(Self::$method,)+];

            /// The method's name in etcd, and in Torc's metrics.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$method => stringify!($method),)+
                }
            }

            /// Its service, and its paths at the gateway.
            fn paths(self) -> (&'static str, &'static [&'static str]) {
                match self {
                    $(Self::$method => ($grpc, &$gateway),)+
                }
            }

            /// Translates a request of the gateway into protobuf. An empty text is an empty request.
            pub fn request_of_json(self, text: &[u8]) -> Result<Bytes> {
                let value = parse(text)?;
                match self {
                    $(Self::$method => Ok(<$request>::from_json(&value, &[])?.encode_to_vec().into()),)+
                }
            }

            /// Translates a response for the gateway.
            pub fn response_as_json(self, response: Bytes) -> Result<Value> {
                match self {
                    $(Self::$method => Ok(<$response>::decode(response)?.to_json(&[])),)+
                }
            }
        }
    };
}

methods! {
    Range = "KV", ["kv/range"], RangeRequest => RangeResponse;
    RangeStream = "KV", [], RangeRequest => RangeStreamResponse;
    Put = "KV", ["kv/put"], PutRequest => PutResponse;
    DeleteRange = "KV", ["kv/deleterange"], DeleteRangeRequest => DeleteRangeResponse;
    Txn = "KV", ["kv/txn"], TxnRequest => TxnResponse;
    Compact = "KV", ["kv/compaction"], CompactionRequest => HeaderResponse;
    Watch = "Watch", ["watch"], WatchRequest => WatchResponse;
    LeaseGrant = "Lease", ["lease/grant"], LeaseGrantRequest => LeaseResponse;
    LeaseRevoke = "Lease", ["lease/revoke", "kv/lease/revoke"], LeaseId => HeaderResponse;
    LeaseKeepAlive = "Lease", ["lease/keepalive"], LeaseId => LeaseResponse;
    LeaseTimeToLive = "Lease", ["lease/timetolive", "kv/lease/timetolive"],
        LeaseTimeToLiveRequest => LeaseTimeToLiveResponse;
    LeaseLeases = "Lease", ["lease/leases", "kv/lease/leases"], EmptyRequest => LeaseLeasesResponse;
    MemberList = "Cluster", ["cluster/member/list"], EmptyRequest => MemberListResponse;
    Status = "Maintenance", ["maintenance/status"], EmptyRequest => StatusResponse;
    Alarm = "Maintenance", ["maintenance/alarm"], AlarmRequest => AlarmResponse;
    Defragment = "Maintenance", ["maintenance/defragment"], EmptyRequest => HeaderResponse;
    Authenticate = "Auth", ["auth/authenticate"], AuthenticateRequest => AuthenticateResponse;
    AuthStatus = "Auth", ["auth/status"], EmptyRequest => AuthStatusResponse;
    Snapshot = "Maintenance", ["maintenance/snapshot"], EmptyRequest => SnapshotResponse;
    Lock = "Lock", ["lock/lock"], CampaignRequest => LockResponse;
    Unlock = "Lock", ["lock/unlock"], UnlockRequest => HeaderResponse;
    Campaign = "Election", ["election/campaign"], CampaignRequest => CampaignResponse;
    Proclaim = "Election", ["election/proclaim"], ProclaimRequest => HeaderResponse;
    Leader = "Election", ["election/leader"], LeaderRequest => LeaderResponse;
    Observe = "Election", ["election/observe"], LeaderRequest => LeaderResponse;
    Resign = "Election", ["election/resign"], ProclaimRequest => HeaderResponse;
}

impl Method {
    /// The method at a path of gRPC, such as `/etcdserverpb.KV/Range`.
    pub fn of_grpc(path: &str) -> Result<Self> {
        let (package, rest) = path.split_once('.').unwrap_or_default();
        let named = rest.split_once('/');
        let is_named = |method: &&Self| named == Some((method.paths().0, method.name())) && package == method.package();
        (Self::ALL.iter().find(is_named).copied()).ok_or_else(|| unimplemented(path))
    }

    /// The method at a path of the gateway, such as `/v3/kv/range`.
    pub fn of_gateway(path: &str) -> Result<Self> {
        let Some(rest) = GATEWAY_PREFIXES.iter().find_map(|prefix| path.strip_prefix(prefix)) else {
            let text = "this port serves etcd's v3 API: gRPC, and JSON below /v3/";
            return Err(Error::new(Code::NotFound, text));
        };
        let is_named = |method: &&Self| method.paths().1.contains(&rest);
        (Self::ALL.iter().find(is_named).copied()).ok_or_else(|| unimplemented(path))
    }

    pub fn grpc_path(self) -> String {
        format!("{}.{}/{}", self.package(), self.paths().0, self.name())
    }

    /// What precedes the service in its path of gRPC.
    fn package(self) -> &'static str {
        match self.paths().0 {
            "Lock" => "/v3lockpb",
            "Election" => "/v3electionpb",
            _ => "/etcdserverpb",
        }
    }

    /// True if a call has any number of responses.
    pub fn has_stream(self) -> bool {
        self.is_bidirectional() || matches!(self, Self::RangeStream | Self::Snapshot | Self::Observe)
    }

    /// True if a call may last for as long as its client likes.
    pub fn is_lasting(self) -> bool {
        self.is_bidirectional() || matches!(self, Self::Lock | Self::Campaign | Self::Observe)
    }

    /// True if a call has any number of requests and of responses.
    pub fn is_bidirectional(self) -> bool {
        matches!(self, Self::Watch | Self::LeaseKeepAlive)
    }
}

/// The error for a method that Torc does not serve. It says what does that job instead.
fn unimplemented(path: &str) -> Error {
    let path = path.to_ascii_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| path.contains(word));
    let instead = if has(&["member", "leader", "downgrade"]) {
        "; `torc cluster` changes the members"
    } else if has(&["auth"]) {
        "; `torc user` manages users and their grants"
    } else {
        ""
    };
    Error::new(Code::Unimplemented, format!("Torc does not serve this method{instead}"))
}

pub(crate) fn parse(text: &[u8]) -> Result<Value> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    // Keys and values are base64, so these bytes are never part of one.
    if text.iter().filter(|byte| b",[{".contains(byte)).count() > JSON_VALUES_MAX {
        return Err(Error::invalid(format!(
            "a JSON request may have {JSON_VALUES_MAX} values"
        )));
    } else if text.trim_ascii().is_empty() {
        return Ok(json!({}));
    }
    serde_json::from_slice(text).map_err(|error| Error::invalid(format!("the request is no JSON: {error}")))
}

/// Finds the requests in the body of a bidirectional call at the gateway: JSON objects, one after another.
#[derive(Debug, Default)]
pub struct JsonTexts {
    text: Vec<u8>,
    /// How much of `text` has been scanned, and the state there.
    scanned: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl JsonTexts {
    pub fn push(&mut self, piece: &[u8]) {
        self.text.extend_from_slice(piece);
    }

    pub fn held_bytes(&self) -> usize {
        self.text.len()
    }

    /// Takes the text up to the end of the next object, if that has arrived.
    pub fn pop(&mut self) -> Option<Vec<u8>> {
        while let Some(&byte) = self.text.get(self.scanned) {
            self.scanned += 1;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' => self.is_escaped = self.is_in_string,
                b'"' => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => {}
                b'{' => self.depth += 1,
                b'}' if self.depth > 1 => self.depth -= 1,
                b'}' => {
                    self.depth = 0;
                    return Some(self.text.drain(..std::mem::take(&mut self.scanned)).collect());
                }
                _ => {}
            }
        }
        None
    }

    /// Takes what is left when the body ends.
    pub fn rest(&mut self) -> Vec<u8> {
        std::mem::take(self).text
    }
}
