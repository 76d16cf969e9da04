//! The host of a Redis connection: its access to its shard and its node.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::features;
use torc_core::base::id::{BucketId, GroupId};
use torc_core::base::time::Wall;
use torc_core::cluster::ring::Ring;
use torc_core::consistent::Budget;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::seal::Seals;
use torc_frontends::resp::{Discovery, HashCursors, Host, KeyCounts, Scope, ServerFacts, Ticket};
use torc_redis::JobLimits;

use crate::shell::engine::notices;
use crate::shell::engine::waiters::Waiter;
use crate::shell::net::clients::Client;
use crate::shell::net::shards::Shard;

/// Lives for one turn of a connection.
pub struct RespHost<'a> {
    shard: &'a Shard,
    /// One for all commands of a turn.
    ring: Arc<Ring>,
    client: &'a Rc<Client>,
}

impl<'a> RespHost<'a> {
    pub fn new(shard: &'a Shard, client: &'a Rc<Client>) -> Self {
        let ring = shard.ring();
        Self { shard, ring, client }
    }
}

impl Host for RespHost<'_> {
    fn submit(&mut self, ticket: Ticket, command: Command) {
        let waiter = Waiter::Client(Rc::clone(self.client), ticket);
        self.shard.request(command, waiter);
    }

    fn answer_now(&mut self, command: &Command) -> Option<Outcome> {
        self.shard.answer_now(command)
    }

    fn show_now(
        &mut self,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        show: &mut dyn FnMut(Option<&Bytes>),
    ) -> bool {
        self.shard.show_now(bucket, key, options, show)
    }

    fn look_ahead(&self, bucket: BucketId, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.shard.look_ahead(bucket, keys);
    }

    fn hash_cursors(&self) -> Option<&HashCursors> {
        Some(&self.shard.common.hash_cursors)
    }

    fn key_counts(&self) -> Option<&KeyCounts> {
        Some(&self.shard.common.key_counts)
    }

    fn is_founded(&self, bucket: BucketId) -> bool {
        self.ring.cluster().descriptor(GroupId::of(bucket)).is_some()
    }

    fn has_short_cursors(&self) -> bool {
        self.ring.cluster().has_feature(features::SHORT_CURSORS)
    }

    fn job_limits(&self) -> JobLimits {
        Budget::of(self.shard.common.config.memory_max.0).job_limits(self.ring.cluster())
    }

    fn discovery(&self) -> Arc<Discovery> {
        self.shard.common.discovery()
    }

    fn catalog(&self) -> &Arc<Catalog> {
        self.ring.catalog()
    }

    fn seals(&self) -> &Seals {
        &self.shard.common.seals
    }

    fn now(&self) -> Wall {
        self.shard.common.agreed_wall(self.shard.now())
    }

    fn facts(&self) -> ServerFacts {
        self.shard.facts()
    }

    fn has_run(&mut self, scope: &Scope) {
        let took_ms = self.now().0.saturating_sub(scope.since.0);
        let slow_ms = self.shard.common.config.slow_ms;
        if slow_ms > 0 && took_ms >= slow_ms {
            notices::slow_in_parts(scope, self.client.address(), took_ms, self.ring.catalog());
        }
    }

    fn publish(&mut self, channel: &Bytes, message: &[u8]) -> bool {
        self.ring.members().len() == 1 || self.shard.publish(channel.clone(), Bytes::copy_from_slice(message))
    }

    fn on_name(&mut self, id: u64, name: &str) {
        let address = self.client.address().to_string();
        self.shard.common.clients.add_redis(id, address, name.to_owned());
    }

    fn random(&mut self) -> u64 {
        self.shard.random()
    }
}
