//! A connection's part in client-side caching (CLIENT TRACKING): it notes the keys that its commands read and write,
//! and writes the invalidations that tell the client to drop keys from its cache.

use torc_core::access::Permit;

use super::Connection;
use crate::resp::answer::Answer;
use crate::resp::commands::call::CommandPlan;
use crate::resp::host::Host;
use crate::resp::table::{CommandSpec, READ, SCRIPT, WRITE};
use crate::resp::wire::args::Args;
use crate::resp::wire::writer::{Protocol, Writer};

impl Connection {
    /// Routes a command, and notes its keys. A script counts as a read of the keys that it declares.
    pub(super) fn route_tracked(
        &mut self,
        permit: Permit,
        spec: &'static CommandSpec,
        args: Args<'_>,
        bytes: usize,
        host: &mut dyn Host,
    ) {
        let bucket = self.session.readable_consistent_bucket(host);
        // Tracking ends READONLY: a Raft follower could return an old value after its invalidation, and the client
        // would keep that value cached.
        self.session.reads_stale = false;
        let Some(tracking) = &mut self.session.tracking else {
            return;
        };
        tracking.see(host.catalog());
        let is_read = (spec.has(READ) || spec.has(SCRIPT)) && tracking.tracks_next_read();
        let is_noted = is_read || (spec.has(WRITE) && !tracking.options.is_noloop);
        let indexes = is_noted.then(|| torc_redis::key_positions(spec.name, spec.keys, &Vec::from_iter(args.words())));
        let indexes = indexes.flatten().unwrap_or_default();
        tracking.record(bucket, indexes.iter().map(|index| args.at(*index)), is_read);
        tracking.is_flush_queued |= matches!(spec.name, "flushdb" | "flushall");
        if is_read && !indexes.is_empty() {
            self.follow_bucket(host);
        }
        let own_ticket = self.next_ticket();
        self.route(permit, spec, args, bytes, host);
        let ticket = self.next_ticket();
        let Some(tracking) = self.session.tracking.as_mut() else {
            return;
        };
        if self.session.transaction.is_some() {
            return;
        }
        tracking.on_started(ticket);
        if std::mem::take(&mut tracking.is_flush_queued) && ticket > own_ticket {
            tracking.flush_ticket = Some(own_ticket);
        }
        if spec.name != "client" {
            tracking.caching = None;
        }
        if tracking.options.prefixes.is_some() && matches!(spec.name, "select" | "torc.use" | "auth" | "hello") {
            self.follow_bucket(host);
        }
    }

    /// Tickets number the pending commands. An open batch of commands will take one more.
    fn next_ticket(&self) -> u64 {
        self.pending.next_ticket() + u64::from(self.batch.is_some())
    }

    /// True if the next reply is that of a flush. As in Redis it precedes the flush's invalidation, which a group of a
    /// split bucket may report first.
    pub(super) fn awaits_own_flush(&self) -> bool {
        (self.session.tracking.as_ref()).is_some_and(|it| it.flush_ticket == Some(self.pending.ticket_of(0)))
    }

    /// Makes the node poll the changes of the connection's bucket. Later commands wait for the first poll, so that no
    /// change after their reads is missed.
    fn follow_bucket(&mut self, host: &mut dyn Host) {
        if let Some(bucket) = self.session.readable_consistent_bucket(host)
            && let Some(first) = self
                .session
                .tracking
                .as_mut()
                .and_then(|tracking| tracking.follow(bucket))
        {
            self.close_batch();
            self.carry_out(
                CommandPlan::Barrier(first, Answer::Following { bucket, says_ok: false }),
                0,
                host,
            );
        }
    }

    /// Registers the client as caching the keys whose replies are now written. What its own writes have made invalid
    /// follows those replies at once, or the client's next read would come from its cache.
    #[inline]
    pub(super) fn track_answered(&mut self) {
        if let Some(tracking) = self.session.tracking.as_mut()
            && !self.backlog.is_in_transaction()
        {
            tracking.on_answered(self.pending.ticket_of(0));
            self.write_invalidations();
        }
    }

    /// Writes the pending invalidations. In RESP2 only a connection with subscriptions can receive them.
    pub(super) fn write_invalidations(&mut self) {
        let out = &mut self.output;
        let protocol = self.session.protocol;
        let mut writer = Writer { out, protocol };
        for keys in self.session.mailbox.take_invalid() {
            let words: &[&str] = match protocol {
                Protocol::Resp3 => &["invalidate"],
                Protocol::Resp2 if self.session.only_listens() => &["message", "__redis__:invalidate"],
                Protocol::Resp2 => return,
            };
            writer.push(words.len() + 1);
            words.iter().for_each(|word| writer.bulk(word.as_bytes()));
            match keys {
                Some(keys) => {
                    writer.array(keys.len());
                    keys.iter().for_each(|key| writer.bulk(key));
                }
                None => writer.nil(),
            }
        }
    }
}
