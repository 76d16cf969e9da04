//! The wire schema of a forwarded command and of its outcome.

use bytes::Bytes;

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Forward {
    #[prost(fixed64, tag = "1")]
    pub(in crate::protocol::wire) op: u64,
    #[prost(uint32, tag = "2")]
    pub(in crate::protocol::wire) deadline_ms: u32,
    #[prost(bool, tag = "3")]
    pub(in crate::protocol::wire) is_retry: bool,
    #[prost(message, optional, tag = "4")]
    pub(in crate::protocol::wire) target: Option<Target>,
    #[prost(message, optional, tag = "5")]
    pub(in crate::protocol::wire) options: Option<Options>,
    #[prost(fixed64, tag = "6")]
    pub(in crate::protocol::wire) session: u64,
    #[prost(bool, tag = "7")]
    pub(in crate::protocol::wire) is_for_fallback: bool,
    #[prost(fixed64, tag = "8")]
    pub(in crate::protocol::wire) number: u64,
    #[prost(uint64, tag = "9")]
    pub(in crate::protocol::wire) epoch: u64,
    #[prost(oneof = "Command", tags = "10, 11")]
    pub(in crate::protocol::wire) command: Option<Command>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(in crate::protocol::wire) enum Command {
    #[prost(message, tag = "10")]
    Put(Put),
    #[prost(message, tag = "11")]
    Update(Update),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Target {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) bucket: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(in crate::protocol::wire) key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(in crate::protocol::wire) sort: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Options {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) read_code: u32,
    #[prost(uint32, tag = "2")]
    pub(in crate::protocol::wire) write_code: u32,
    #[prost(bool, tag = "3")]
    pub(in crate::protocol::wire) is_strict: bool,
    #[prost(uint32, optional, tag = "4")]
    pub(in crate::protocol::wire) timeout_ms: Option<u32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Put {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) action_code: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(in crate::protocol::wire) data: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(in crate::protocol::wire) content_type: Bytes,
    #[prost(uint32, tag = "4")]
    pub(in crate::protocol::wire) ttl_code: u32,
    #[prost(uint64, tag = "5")]
    pub(in crate::protocol::wire) ttl_ms: u64,
    #[prost(uint32, tag = "6")]
    pub(in crate::protocol::wire) context_code: u32,
    #[prost(bytes = "bytes", tag = "7")]
    pub(in crate::protocol::wire) context: Bytes,
    #[prost(string, optional, tag = "8")]
    pub(in crate::protocol::wire) request: Option<String>,
    #[prost(uint64, tag = "9")]
    pub(in crate::protocol::wire) ttl_after_ms: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Update {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) update_code: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(in crate::protocol::wire) data: Bytes,
    #[prost(uint32, tag = "3")]
    pub(in crate::protocol::wire) expiry_code: u32,
    #[prost(uint64, tag = "4")]
    pub(in crate::protocol::wire) expires_at_ms: u64,
    #[prost(uint32, tag = "5")]
    pub(in crate::protocol::wire) condition_code: u32,
    #[prost(uint32, tag = "6")]
    pub(in crate::protocol::wire) offset: u32,
    #[prost(bool, tag = "7")]
    pub(in crate::protocol::wire) is_old_returned: bool,
    #[prost(bytes = "bytes", tag = "8")]
    pub(in crate::protocol::wire) field_list: Bytes,
    #[prost(sint64, tag = "9")]
    pub(in crate::protocol::wire) increment: i64,
    #[prost(uint32, tag = "10")]
    pub(in crate::protocol::wire) program_flags: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct ForwardReply {
    #[prost(fixed64, tag = "1")]
    pub(in crate::protocol::wire) op: u64,
    #[prost(message, optional, tag = "2")]
    pub(in crate::protocol::wire) answered: Option<Answered>,
    #[prost(oneof = "Outcome", tags = "10, 11, 12")]
    pub(in crate::protocol::wire) outcome: Option<Outcome>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(in crate::protocol::wire) enum Outcome {
    #[prost(message, tag = "10")]
    Written(Written),
    #[prost(message, tag = "11")]
    Updated(Updated),
    #[prost(message, tag = "12")]
    Failed(Failed),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Answered {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) answered: u32,
    #[prost(uint32, tag = "2")]
    pub(in crate::protocol::wire) n: u32,
    #[prost(bool, tag = "3")]
    pub(in crate::protocol::wire) is_sloppy: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Written {
    #[prost(bytes = "bytes", tag = "1")]
    pub(in crate::protocol::wire) context: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Updated {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) reply_code: u32,
    #[prost(sint64, tag = "2")]
    pub(in crate::protocol::wire) integer: i64,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(in crate::protocol::wire) value: Option<Bytes>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Failed {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) cause_code: u32,
    #[prost(bool, tag = "2")]
    pub(in crate::protocol::wire) is_unknown: bool,
    #[prost(string, tag = "3")]
    pub(in crate::protocol::wire) text: String,
    #[prost(uint64, tag = "4")]
    pub(in crate::protocol::wire) limit: u64,
    #[prost(uint64, tag = "5")]
    pub(in crate::protocol::wire) actual: u64,
    #[prost(uint32, tag = "6")]
    pub(in crate::protocol::wire) needed: u32,
    #[prost(uint32, tag = "7")]
    pub(in crate::protocol::wire) answered: u32,
    #[prost(uint32, tag = "8")]
    pub(in crate::protocol::wire) n: u32,
    #[prost(uint32, tag = "9")]
    pub(in crate::protocol::wire) retry_after_ms: u32,
}
