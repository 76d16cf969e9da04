//! The [`Host`] of a Redis connection: the interface through which the protocol's state machine, which does no IO,
//! reaches the node. It submits commands, reads the clock and the cluster's state, and checks keys.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::{Credential, Denied, Identity, KeyHash, Rights};
use torc_core::base::id::{BucketId, GroupId};
use torc_core::base::time::Wall;
use torc_core::cluster::ring::Ring;
use torc_core::consistent::Budget;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::seal::Seals;
use torc_frontends::resp::{
    Activity, Discovery, HashCursors, Host, HostRequest, KeyCounts, Scope, ServerFacts, Ticket, UserFacts,
};
use torc_host::config::FlushScope;
use torc_redis::JobLimits;

use crate::shell::clients::Client;
use crate::shell::engine::slow_requests;
use crate::shell::engine::waiters::Waiter;
use crate::shell::resp::background_commands;
use crate::shell::security::audit::{self, Refusal};
use crate::shell::security::drawn_keys;
use crate::shell::shards::Shard;

/// The server's implementation of [`Host`]. It lives for one batch of a connection's commands or outcomes.
pub struct RespHost<'a> {
    shard: &'a Rc<Shard>,
    /// The cluster's state, which all commands of the batch share.
    ring: Arc<Ring>,
    client: &'a Rc<Client>,
    id: u64,
    identity: Rc<Identity>,
}

impl<'a> RespHost<'a> {
    pub fn new(shard: &'a Rc<Shard>, client: &'a Rc<Client>, id: u64) -> Self {
        let ring = shard.ring();
        let identity = client.caller.identity();
        Self {
            shard,
            ring,
            client,
            id,
            identity,
        }
    }

    /// Notes that commands were run under the connection's current identity.
    pub fn record_served(&self) {
        self.shard.shared.security.record_served(self.client, &self.identity);
    }

    fn identify(&mut self, identity: Identity) {
        let shared = &self.shard.shared;
        match identity.rights {
            Rights::Granted(_) => shared.clients.users().insert(self.id, Arc::clone(&identity.user)),
            Rights::Unauthenticated | Rights::Open | Rights::Anonymous => shared.clients.users().remove(&self.id),
        };
        shared.security.identify(self.client, identity);
        self.identity = self.client.caller.identity();
    }
}

impl Host for RespHost<'_> {
    fn submit(&mut self, ticket: Ticket, command: Command) {
        let waiter = Waiter::Client(Rc::clone(self.client), ticket);
        self.shard.request(command, waiter);
    }

    fn send(&mut self, ticket: Ticket, request: HostRequest) {
        let shard = Rc::clone(self.shard);
        let client = Rc::clone(self.client);
        let rights = self.identity.rights.clone();
        tokio::task::spawn_local(async move {
            client.put(ticket, background_commands::run(&shard, request, &rights).await)
        });
    }

    fn time_us(&self) -> u64 {
        self.shard.now().time.0
    }

    fn answer_now(&mut self, command: &Command) -> Option<Outcome> {
        self.shard.answer_now(command)
    }

    fn show_now(
        &mut self,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        show: &mut dyn FnMut(Option<&[u8]>),
    ) -> bool {
        self.shard.show_now(bucket, key, options, show)
    }

    fn look_ahead(&self, bucket: BucketId, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.shard.look_ahead(bucket, keys);
    }

    fn hash_cursors(&self) -> Option<&HashCursors> {
        Some(&self.shard.shared.hash_cursors)
    }

    fn key_counts(&self) -> Option<&KeyCounts> {
        Some(&self.shard.shared.key_counts)
    }

    fn is_founded(&self, bucket: BucketId) -> bool {
        self.ring.cluster().descriptor(GroupId::of(bucket)).is_some()
    }

    fn is_alone(&self) -> bool {
        self.ring.members().len() == 1
    }

    fn flushall_empties_all(&self) -> bool {
        self.shard.shared.config.redis_flushall == FlushScope::All
    }

    fn has_feature(&self, feature: u64) -> bool {
        self.ring.cluster().has_feature(feature)
    }

    fn job_limits(&self) -> JobLimits {
        Budget::of(self.shard.shared.config.memory_max.0).job_limits()
    }

    fn discovery(&self) -> Arc<Discovery> {
        self.shard.shared.discovery()
    }

    fn catalog(&self) -> &Arc<Catalog> {
        self.ring.catalog()
    }

    fn seals(&self) -> &Seals {
        &self.shard.shared.seals
    }

    fn now(&self) -> Wall {
        self.shard.shared.agreed_wall(self.shard.now())
    }

    fn facts(&self) -> ServerFacts {
        self.shard.facts()
    }

    fn has_run(&mut self, scope: &Scope) {
        let took_ms = self.now().0.saturating_sub(scope.since.0);
        let slow_ms = self.shard.shared.config.slow_ms;
        if slow_ms > 0 && took_ms >= slow_ms {
            slow_requests::record_in_parts(&self.shard.shared, scope, self.client.address(), took_ms);
        }
    }

    fn publish(&mut self, channel: &Bytes, message: &[u8]) -> bool {
        self.is_alone() || self.shard.publish(channel.clone(), Bytes::copy_from_slice(message))
    }

    fn on_name(&mut self, id: u64, name: &str) {
        self.shard.shared.clients.add_redis(id, self.client, name.to_owned());
    }

    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn authenticate(&mut self, user: Option<&[u8]>, key: &[u8]) -> bool {
        let known = self
            .shard
            .shared
            .security
            .authenticate(self.client, user, key, || "AUTH".into());
        let is_known = known.is_some();
        match known {
            Some(identity) => self.identify(identity),
            // A client that has tried a wrong key does not go on with the rights of anonymous clients.
            None if self.identity.rights == Rights::Anonymous => {
                self.identify(Identity::keyless(Rights::Unauthenticated))
            }
            None => {}
        }
        is_known
    }

    fn forget_identity(&mut self) {
        self.identify(self.shard.shared.security.keyless.clone());
    }

    fn on_denied(&mut self, command: &'static str, denied: &Denied) {
        let audit = &self.shard.shared.security.audit;
        let address = self.client.address();
        audit.refused(
            Refusal::of(denied),
            &self.identity,
            address,
            command,
            &denied.to_string(),
        );
    }

    fn audit(&mut self, command: &'static str, bucket: &str) {
        if self.shard.shared.security.is_secured() {
            let action = format!("{command} {bucket}");
            audit::write(&self.identity, self.client.address(), action.trim_end(), "allowed");
        }
    }

    fn user_of(&self, client: u64) -> Option<Arc<str>> {
        self.shard.shared.clients.users().get(&client).cloned()
    }

    fn activity_of(&self, client: u64) -> Option<Activity> {
        self.shard.shared.clients.activity_of(client, self.shard.now().time)
    }

    fn users(&self) -> Vec<UserFacts> {
        let security = &self.shard.shared.security;
        let keyring = security.keyring();
        let hashes = security.password_hashes();
        let of_password = (hashes.as_chunks().0.iter())
            .filter_map(|hash| keyring.authenticate(None, KeyHash(*hash)))
            .find(|identity| matches!(identity.credential, Credential::Password(_)));
        // Where clients need no key, the rights of the password file add nothing.
        let default = if security.keyless.rights == Rights::Unauthenticated {
            of_password
        } else {
            Some(&security.keyless)
        };
        let default = default.map(|identity| UserFacts {
            name: Arc::clone(&identity.user),
            rights: identity.rights.clone(),
            is_enabled: true,
        });
        let access = if security.is_secured() {
            self.ring.cluster().access()
        } else {
            None
        };
        let named = access
            .into_iter()
            .flat_map(|access| access.users())
            .map(|(name, user)| UserFacts {
                name: Arc::clone(name),
                rights: Rights::Granted(user.grants[..].into()),
                is_enabled: !user.keys.is_empty(),
            });
        default.into_iter().chain(named).collect()
    }

    fn is_key(&self, key: &[u8]) -> bool {
        self.shard.shared.security.owner_of_key(None, key).is_some()
    }

    fn has_only_drawn_keys(&self, user: &str) -> bool {
        let user = self.ring.cluster().access().and_then(|access| access.users().get(user));
        // The clients of a user without keys may still send a revoked password.
        user.is_some_and(|user| !user.keys.is_empty() && user.keys.iter().all(drawn_keys::has_drawn_form))
    }

    fn random(&mut self) -> u64 {
        self.shard.random()
    }
}
