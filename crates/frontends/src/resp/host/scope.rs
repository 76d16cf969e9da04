//! A Redis command's *scope*: the bucket and quorums that its connection had when it arrived. It builds the commands
//! for the core. A command that runs in several parts uses the same scope for all, whatever the connection has changed
//! meanwhile.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::model::causality::Value;
use torc_core::model::command::{
    Command, Get, Keys, KeysStart, KeysWant, Options, Put, PutAction, PutContext, Target, Ttl, UpdateKey, ViewKey,
};
use torc_core::model::keyspace::{Update, Want};

#[derive(Clone, Copy, Debug)]
pub struct Scope {
    /// The connection's bucket.
    pub bucket: BucketId,
    /// True if that bucket keeps siblings.
    pub keeps_siblings: bool,
    /// The connection's quorums.
    pub options: Options,
    /// The command's name.
    pub command: &'static str,
    /// When the command arrived.
    pub since: Wall,
}

impl Scope {
    /// A key of the bucket.
    pub fn target(&self, key: Bytes) -> Target {
        target(self.bucket, key)
    }

    /// This scope for reads that tell only whether a key exists, its type or its expiry.
    #[must_use]
    pub(crate) fn without_values(mut self) -> Self {
        self.options.needs_no_value = true;
        self
    }

    /// Reads a key's record.
    pub fn get(&self, key: Bytes) -> Command {
        Command::Get(Get {
            target: self.target(key),
            options: self.options,
        })
    }

    /// Writes a string, replacing whatever the key held.
    pub fn set(&self, key: Bytes, data: Bytes, ttl: Ttl) -> Command {
        let context = if self.keeps_siblings {
            PutContext::ReadFirst
        } else {
            PutContext::Blind
        };
        Command::Put(Put {
            target: self.target(key),
            action: PutAction::Value(Value::plain(data), ttl),
            context,
            request: None,
            options: self.options,
        })
    }

    /// A read-modify-write.
    pub fn update(&self, key: Bytes, update: Update) -> Command {
        Command::Update(UpdateKey {
            target: self.target(key),
            update,
            options: self.options,
        })
    }

    /// Reads the wanted part of a Redis key.
    pub fn view(&self, key: Bytes, want: Want) -> Command {
        Command::View(ViewKey {
            target: self.target(key),
            want,
            options: self.options,
        })
    }

    /// Reads whether a key exists and its type: from its record if the bucket keeps siblings, else from its head.
    pub(crate) fn existence(&self, key: Bytes) -> Command {
        if self.keeps_siblings {
            return self.without_values().get(key);
        }
        self.without_values().view(key, Want::Head)
    }

    /// At most `count` keys of the bucket.
    pub fn keys(&self, start: KeysStart, count: u32) -> Command {
        Command::Keys(Keys {
            bucket: self.bucket,
            start,
            want: KeysWant::Keys(count),
            options: self.options,
        })
    }
}

/// A key of a bucket, without a sort key.
pub(crate) fn target(bucket: BucketId, key: Bytes) -> Target {
    Target {
        bucket,
        key,
        sort: Bytes::new(),
    }
}
