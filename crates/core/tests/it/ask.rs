//! Helpers that build client requests for the tests.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::causality::{ClientContext, Value};
use torc_core::model::command::{
    Command, Get, Keys, KeysStart, KeysWant, Options, Put, PutAction, PutContext, Target, Ttl,
};
use torc_core::protocol::message::Message;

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
