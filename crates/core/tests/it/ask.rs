//! Helpers that build client requests for the tests.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::causality::{ClientContext, Value};
use torc_core::model::command::{
    Command, Get, Keys, KeysStart, KeysWant, LeaderWait, Options, Put, PutAction, PutContext, Target, Ttl, UpdateKey,
};
use torc_core::model::keyspace::Update;
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::message::Message;

use crate::cluster::REDIS;

pub const STRICT: Options = strict(None, None);

/// The default options with these sizes of quorums, for a constant.
pub const fn quorums(read: Option<QuorumSize>, write: Option<QuorumSize>) -> Options {
    Options {
        read,
        write,
        strict: false,
        stale: false,
        by_key: false,
        is_bulk: false,
        is_sloppy: false,
        is_continued: false,
        needs_no_value: false,
        leader_wait: LeaderWait::Usual,
        timeout_ms: None,
    }
}

/// As [`quorums`], for a strict request.
pub const fn strict(read: Option<QuorumSize>, write: Option<QuorumSize>) -> Options {
    Options {
        strict: true,
        ..quorums(read, write)
    }
}

pub fn update(key: &str, update: Update) -> Command {
    Command::Update(UpdateKey {
        target: target(REDIS, key),
        update,
        options: Options::default(),
    })
}

pub fn target(bucket: BucketId, key: &str) -> Target {
    Target {
        bucket,
        key: Bytes::copy_from_slice(key.as_bytes()),
        sort: Bytes::new(),
    }
}

pub fn get(bucket: BucketId, key: &str, options: Options) -> Command {
    Command::Get(Get {
        target: target(bucket, key),
        options,
    })
}

pub fn put(bucket: BucketId, key: &str, value: &str, context: Option<ClientContext>, options: Options) -> Command {
    let value = Value::plain(Bytes::copy_from_slice(value.as_bytes()));
    Command::Put(Put {
        target: target(bucket, key),
        action: PutAction::Value(value, Ttl::Never),
        context: context.map_or(PutContext::Blind, PutContext::Seen),
        request: None,
        options,
    })
}

pub fn delete(bucket: BucketId, key: &str, context: PutContext) -> Command {
    Command::Put(Put {
        target: target(bucket, key),
        action: PutAction::Delete,
        context,
        request: None,
        options: Options::default(),
    })
}

pub fn keys(bucket: BucketId, start: KeysStart, want: KeysWant) -> Command {
    Command::Keys(Keys {
        bucket,
        start,
        want,
        options: Options::default(),
    })
}

/// The items of a bundle, or any other message by itself.
pub fn items(message: &Message) -> &[Message] {
    match message {
        Message::Bundle(items) => items,
        other => std::slice::from_ref(other),
    }
}

/// How many reads an item asks for.
pub fn reads_in(item: &Message) -> usize {
    match item {
        Message::Compare(compare) => compare.reads.len(),
        item => usize::from(matches!(item, Message::Read(_))),
    }
}
