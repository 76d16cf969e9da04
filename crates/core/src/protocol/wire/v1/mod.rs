//! Version 1 of the wire schema, as prost messages. A tag is never reused; new fields get new tags. Fields named
//! `…_list` have the layouts of `lists`, `…_code` the numbers of `message`, `command` and `outcome`. A message with a
//! `kind` holds any variant of an enum. The fields are documented at the types that these messages encode, most of
//! which have the same names in `protocol::message`.

mod forward;
mod groups;
mod handshake;

use bytes::Bytes;

pub(super) use self::forward::{
    Answered, Command, Failed, Forward, ForwardReply, Options, Outcome, Put, Target, Update, Updated, Written,
};
pub(super) use self::groups::{Cluster, Raft};
pub(super) use self::handshake::{Hello, HelloReply};

/// Every frame's body: what every message carries, and the message.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Packet {
    #[prost(uint64, tag = "1")]
    pub(super) epoch_number: u64,
    #[prost(fixed64, tag = "2")]
    pub(super) epoch_hash: u64,
    #[prost(fixed64, tag = "3")]
    pub(super) hlc: u64,
    #[prost(uint64, tag = "4")]
    pub(super) wall_ms: u64,
    #[prost(fixed64, tag = "5")]
    pub(super) session: u64,
    #[prost(
        oneof = "Body",
        tags = "8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,34,35,36,37"
    )]
    pub(super) body: Option<Body>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Body {
    #[prost(message, tag = "8")]
    HelloReply(Box<HelloReply>),
    #[prost(message, tag = "9")]
    Hello(Box<Hello>),
    #[prost(message, tag = "10")]
    Read(Read),
    #[prost(message, tag = "11")]
    ReadReply(ReadReply),
    #[prost(message, tag = "12")]
    Write(Write),
    #[prost(message, tag = "13")]
    WriteReply(WriteReply),
    #[prost(message, tag = "14")]
    Forward(Box<Forward>),
    #[prost(message, tag = "15")]
    ForwardReply(Box<ForwardReply>),
    #[prost(message, tag = "16")]
    Refused(Refused),
    #[prost(message, tag = "17")]
    Boot(Boot),
    #[prost(message, tag = "18")]
    BootReply(BootReply),
    #[prost(message, tag = "19")]
    Pull(Pull),
    #[prost(message, tag = "20")]
    PullReply(PullReply),
    #[prost(message, tag = "21")]
    Pulse(Pulse),
    #[prost(message, tag = "22")]
    Gossip(Gossip),
    #[prost(message, tag = "23")]
    AntiEntropy(Box<AntiEntropy>),
    #[prost(message, tag = "24")]
    TombstoneGc(Box<TombstoneGc>),
    #[prost(message, tag = "25")]
    Raft(Box<Raft>),
    #[prost(message, tag = "26")]
    Cluster(Box<Cluster>),
    /// This variant and the next two are not prost messages: their bytes are encoded by `base::packed`.
    #[prost(bytes = "bytes", tag = "27")]
    Consistent(Bytes),
    #[prost(bytes = "bytes", tag = "28")]
    Presence(Bytes),
    #[prost(bytes = "bytes", tag = "29")]
    Relay(Bytes),
    // The tags 30 to 33 are reserved: release 0.5.0 reads them as other messages.
    /// The items of a bundle, as `bundle` lays them out.
    #[prost(bytes = "bytes", tag = "34")]
    Bundle(Bytes),
    /// Encoded by `base::packed`.
    #[prost(bytes = "bytes", tag = "35")]
    StepAside(Bytes),
    /// Encoded by `base::packed`.
    #[prost(bytes = "bytes", tag = "36")]
    Quotas(Bytes),
    /// Encoded by `base::packed`.
    #[prost(bytes = "bytes", tag = "37")]
    Closing(Bytes),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Range {
    #[prost(uint32, tag = "1")]
    pub(super) bucket: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) start: Bytes,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(super) end: Option<Bytes>,
}

/// With a range it is a range read, without one it names records.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Read {
    #[prost(fixed64, tag = "1")]
    pub(super) op: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) key_list: Bytes,
    #[prost(message, optional, tag = "3")]
    pub(super) range: Option<Range>,
    #[prost(uint32, tag = "4")]
    pub(super) records_max: u32,
    #[prost(uint32, tag = "5")]
    pub(super) bytes_max: u32,
    #[prost(uint32, tag = "6")]
    pub(super) attempt: u32,
    #[prost(fixed64, tag = "7")]
    pub(super) above: u64,
    #[prost(uint64, tag = "8")]
    pub(super) epoch: u64,
    /// The detail of the summary that is wanted; 0 if records are wanted.
    #[prost(uint32, tag = "9")]
    pub(super) detail_code: u32,
    #[prost(uint64, tag = "10")]
    pub(super) count_at_ms: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReadReply {
    #[prost(fixed64, tag = "1")]
    pub(super) op: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) record_list: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) damaged_key_list: Bytes,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub(super) complete_up_to: Option<Bytes>,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) cleared_list: Bytes,
    #[prost(bool, tag = "6")]
    pub(super) is_rebuilding: bool,
    #[prost(uint32, tag = "7")]
    pub(super) attempt: u32,
    #[prost(fixed64, tag = "8")]
    pub(super) highest: u64,
    #[prost(uint64, tag = "9")]
    pub(super) withheld_bytes: u64,
    /// The 16 bytes of a summary's digest; empty if there is no summary.
    #[prost(bytes = "bytes", tag = "10")]
    pub(super) digest: Bytes,
    #[prost(uint32, tag = "11")]
    pub(super) counted: u32,
    #[prost(bytes = "bytes", tag = "12")]
    pub(super) lost_list: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Write {
    #[prost(fixed64, optional, tag = "1")]
    pub(super) op: Option<u64>,
    #[prost(uint32, tag = "2")]
    pub(super) attempt: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) session_list: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) record_list: Bytes,
    #[prost(fixed32, optional, tag = "5")]
    pub(super) fallback_for: Option<u32>,
    /// The write frees space, or repairs a replica. A full disk takes only writes with this flag.
    #[prost(bool, tag = "6")]
    pub(super) frees_space: bool,
    #[prost(uint64, tag = "7")]
    pub(super) epoch: u64,
    /// The receiver passes the write on.
    #[prost(bool, tag = "8")]
    pub(super) is_to_relay: bool,
    /// The coordinator of a write that the sender passes on.
    #[prost(fixed32, optional, tag = "9")]
    pub(super) relayed_for: Option<u32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct WriteReply {
    #[prost(fixed64, tag = "1")]
    pub(super) op: u64,
    #[prost(uint32, tag = "2")]
    pub(super) attempt: u32,
    #[prost(uint32, tag = "3")]
    pub(super) result_code: u32,
    #[prost(message, optional, tag = "4")]
    pub(super) winner: Option<Timestamp>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Timestamp {
    #[prost(fixed64, tag = "1")]
    pub(super) hlc: u64,
    #[prost(fixed32, tag = "2")]
    pub(super) node: u32,
    #[prost(fixed64, tag = "3")]
    pub(super) actor_epoch: u64,
    #[prost(uint64, tag = "4")]
    pub(super) key_epoch: u64,
    #[prost(uint64, tag = "5")]
    pub(super) counter: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Refused {
    #[prost(fixed64, optional, tag = "1")]
    pub(super) op: Option<u64>,
    #[prost(uint32, tag = "2")]
    pub(super) reason_code: u32,
    #[prost(uint32, tag = "3")]
    pub(super) attempt: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Boot {
    #[prost(uint64, tag = "1")]
    pub(super) incarnation: u64,
    #[prost(fixed64, tag = "2")]
    pub(super) nonce: u64,
    #[prost(fixed64, repeated, tag = "3")]
    pub(super) lineage: Vec<u64>,
    #[prost(bool, tag = "4")]
    pub(super) settled: bool,
    #[prost(bool, tag = "5")]
    pub(super) asks: bool,
    #[prost(bool, tag = "6")]
    pub(super) must_learn: bool,
    #[prost(bytes = "bytes", tag = "7")]
    pub(super) generation_list: Bytes,
    #[prost(bytes = "bytes", tag = "8")]
    pub(super) kept_list: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct BootReply {
    #[prost(fixed64, tag = "1")]
    pub(super) nonce: u64,
    #[prost(uint64, tag = "2")]
    pub(super) highest_before: u64,
    #[prost(bool, tag = "3")]
    pub(super) regressed: bool,
    #[prost(bool, tag = "4")]
    pub(super) says_collected: bool,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) generation_list: Bytes,
    #[prost(bytes = "bytes", tag = "6")]
    pub(super) rebuilding_list: Bytes,
    #[prost(bytes = "bytes", tag = "7")]
    pub(super) epoch_list: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Pull {
    #[prost(fixed64, tag = "1")]
    pub(super) op: u64,
    #[prost(message, optional, tag = "2")]
    pub(super) range: Option<Range>,
    #[prost(uint64, tag = "3")]
    pub(super) epoch: u64,
    #[prost(fixed64, repeated, tag = "4")]
    pub(super) held: Vec<u64>,
    // The tag 5 is reserved.
    #[prost(uint64, optional, tag = "6")]
    pub(super) bytes_per_second: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PullReply {
    #[prost(fixed64, tag = "1")]
    pub(super) op: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) record_list: Bytes,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(super) next: Option<Bytes>,
    #[prost(bool, tag = "4")]
    pub(super) is_failed: bool,
    #[prost(bool, tag = "5")]
    pub(super) is_partial: bool,
    #[prost(uint64, tag = "6")]
    pub(super) pinned: u64,
    #[prost(uint64, tag = "7")]
    pub(super) collected: u64,
    #[prost(uint64, tag = "8")]
    pub(super) collected_epoch: u64,
    #[prost(bool, tag = "9")]
    pub(super) has_clients: bool,
    #[prost(uint64, optional, tag = "10")]
    pub(super) bytes_per_second: Option<u64>,
    #[prost(bytes = "bytes", tag = "11")]
    pub(super) lacking_list: Bytes,
    #[prost(bytes = "bytes", tag = "12")]
    pub(super) lost_list: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Pulse {}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Gossip {
    #[prost(uint32, tag = "1")]
    pub(super) kind: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) state_list: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) version_list: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) node_list: Bytes,
    #[prost(fixed64, tag = "5")]
    pub(super) nonce: u64,
    #[prost(fixed32, tag = "6")]
    pub(super) node: u32,
    #[prost(bool, tag = "7")]
    pub(super) is_reached: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct AntiEntropy {
    #[prost(uint32, tag = "1")]
    pub(super) kind: u32,
    #[prost(fixed64, tag = "2")]
    pub(super) op: u64,
    #[prost(uint32, tag = "3")]
    pub(super) placement: u32,
    #[prost(uint32, tag = "4")]
    pub(super) class_code: u32,
    #[prost(uint32, tag = "5")]
    pub(super) level_code: u32,
    #[prost(uint32, tag = "6")]
    pub(super) partition: u32,
    #[prost(uint32, tag = "7")]
    pub(super) leaf: u32,
    #[prost(bytes = "bytes", tag = "8")]
    pub(super) digest_list: Bytes,
    #[prost(bytes = "bytes", tag = "9")]
    pub(super) number_list: Bytes,
    #[prost(bytes = "bytes", tag = "10")]
    pub(super) uncounted_list: Bytes,
    #[prost(message, optional, tag = "11")]
    pub(super) range: Option<Range>,
    #[prost(bytes = "bytes", tag = "12")]
    pub(super) key_list: Bytes,
    #[prost(bytes = "bytes", tag = "13")]
    pub(super) record_list: Bytes,
    #[prost(bytes = "bytes", optional, tag = "14")]
    pub(super) complete_up_to: Option<Bytes>,
    #[prost(bool, tag = "15")]
    pub(super) is_failed: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TombstoneGc {
    #[prost(uint32, tag = "1")]
    pub(super) kind: u32,
    #[prost(fixed64, tag = "2")]
    pub(super) op: u64,
    #[prost(uint32, tag = "3")]
    pub(super) partition: u32,
    #[prost(uint32, tag = "4")]
    pub(super) bucket: u32,
    #[prost(uint64, tag = "5")]
    pub(super) generation: u64,
    #[prost(bytes = "bytes", tag = "6")]
    pub(super) key_list: Bytes,
    #[prost(bytes = "bytes", tag = "7")]
    pub(super) digest_list: Bytes,
    #[prost(bytes = "bytes", tag = "8")]
    pub(super) number_list: Bytes,
    #[prost(bool, tag = "9")]
    pub(super) is_refused: bool,
    #[prost(fixed64, optional, tag = "10")]
    pub(super) actor_epoch: Option<u64>,
    #[prost(bytes = "bytes", tag = "11")]
    pub(super) actor_epoch_list: Bytes,
}

/// What precedes the length of [`Body::Consistent`], and that of [`Raft::entry_list`]: the tag, and the type of bytes.
pub(super) const CONSISTENT_KEY: u64 = 27 << 3 | 2;
pub(super) const ENTRY_LIST_KEY: u8 = 12 << 3 | 2;
