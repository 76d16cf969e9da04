//! The decisions of the cluster group (the Raft group that decides on members, buckets and users) as they reach this
//! node: wakes the requests that wait for them, and logs them.

use std::sync::Arc;

use tokio::sync::oneshot;
use torc_core::access::Change;
use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster::backups::JobChange;
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{Answer, BucketHistory, Command, RevisionClock};
use torc_core::orders::Verdict;

use crate::shell::engine::notices::name;

/// The proposals whose verdicts this node's requests are waiting for, and what it remembers of earlier buckets.
#[derive(Debug, Default)]
pub struct Decisions {
    awaited: Vec<(Command, oneshot::Sender<Verdict>)>,
    /// Buckets created since the last call of `take_created`. The task that records bucket names calls that after each
    /// change of the cluster's state, and by then a bucket may have been dropped again.
    created: Vec<(BucketId, Arc<str>)>,
    /// The names and revisions that the same task has recorded. New buckets get their base revision from them.
    pub bucket_history: BucketHistory,
    pub revision_clock: RevisionClock,
}

impl Decisions {
    /// Registers a wait for the group's verdict on a command. The caller proposes the command itself.
    pub fn expect(&mut self, command: Command) -> oneshot::Receiver<Verdict> {
        self.awaited.retain(|(_, sender)| !sender.is_closed());
        let (sender, receiver) = oneshot::channel();
        self.awaited.push((command, sender));
        receiver
    }

    pub fn take_created(&mut self) -> Vec<(BucketId, Arc<str>)> {
        std::mem::take(&mut self.created)
    }

    /// Records the group's verdict on a command. The first one counts: later ones are for its retries.
    pub fn on_decided(&mut self, command: &Command, verdict: Verdict) {
        if let (Command::Create { bucket, .. }, Ok(Answer::Bucket(id))) = (command, verdict) {
            self.created.push((id, Arc::clone(&bucket.name)));
        }
        for (_, sender) in self.awaited.extract_if(.., |(awaited, _)| awaited == command) {
            // The client may have hung up.
            let _ = sender.send(verdict);
        }
    }
}

/// Logs a command that the group has accepted. `entry` is its index in the group's log. `ring` is the cluster's state
/// before it, which still names what the command removes.
pub fn log(entry: u64, command: &Command, ring: &Ring) {
    let name = |node: &NodeId| name(ring, *node);
    match command {
        Command::Join(_, member) => tracing::info!(entry, member = %member.name, "a node joins the cluster"),
        Command::Describe { member, .. } => {
            tracing::info!(entry, member = %member.name, address = %member.address, "a member has changed");
        }
        Command::Remove(node) => tracing::info!(entry, member = name(node), "a member is removed"),
        Command::Create { bucket, .. } => tracing::info!(entry, bucket = %bucket.label(), "a bucket is created"),
        Command::Adjust { bucket, wanted, .. } => tracing::info!(
            entry,
            bucket = %bucket.name,
            n = wanted.copies(),
            r = bucket.r.as_text(),
            w = bucket.w.as_text(),
            strict = bucket.strict,
            ttl = bucket.ttl_seconds,
            ttl_for = ?bucket.ttl_for,
            value_bytes_max = bucket.value_bytes_max,
            siblings_max = bucket.siblings_max,
            bytes_max = bucket.size.bytes_max,
            eviction = bucket.size.eviction.name(),
            pipeline_order = ?bucket.pipeline_order,
            "a bucket is changed"
        ),
        Command::SetDatabases { databases, .. } if databases.is_empty() => {}
        Command::SetDatabases { databases, .. } => tracing::info!(entry, ?databases, "Redis databases are set"),
        Command::SetEvents { events, .. } => {
            let events = torc_redis::notifications::events_text(*events);
            tracing::info!(entry, events, "keyspace notifications are set");
        }
        Command::Split { group, first } => {
            let bucket = ring
                .cluster()
                .bucket_of(*group)
                .and_then(|bucket| ring.catalog().bucket(bucket));
            let bucket = bucket.map(|bucket| bucket.label());
            tracing::info!(entry, bucket, at_slot = first, "a group has grown, and is to be split");
        }
        Command::SplitDone(group) => {
            let group = ring.cluster().slot_group(*group);
            let bucket = group.and_then(|group| ring.catalog().bucket(group.bucket));
            let bucket = bucket.map(|bucket| bucket.label());
            let slots = group.map(|group| group.slots.to_string());
            tracing::info!(entry, bucket, slots, "a new group has taken over its slots");
        }
        Command::ReassignSplit { avoided, .. } => {
            let avoided = Vec::from_iter(avoided.iter().map(&name)).join(", ");
            tracing::info!(entry, avoided, "a split has waited for a node, and is given to others");
        }
        Command::SetNextHold { hold, .. } => tracing::info!(entry, ?hold, "the hold of the next upgrade is set"),
        Command::Reconcile { .. } => tracing::warn!(entry, "the nodes take the leader's state of the cluster"),
        Command::Found { group, after, voters } => {
            let bucket = ring
                .cluster()
                .bucket_of(*group)
                .and_then(|bucket| ring.catalog().bucket(bucket));
            let bucket = bucket.map(|bucket| bucket.label());
            let voters = Vec::from_iter(voters.iter().map(|member_id| name(&member_id.node)));
            let voters = voters.join(", ");
            match after {
                0 => tracing::info!(entry, bucket, voters, "the group of a consistent bucket is founded"),
                _ => tracing::warn!(
                    entry,
                    bucket,
                    voters,
                    "the group of a consistent bucket is founded anew by a rescue"
                ),
            }
        }
        Command::Publish { copy, .. } => {
            let bucket = ring.catalog().bucket(*copy).map(|bucket| bucket.label());
            tracing::info!(entry, bucket, "a copy has got its name");
        }
        Command::Drop(id) | Command::Discard(id) => {
            let bucket = ring.catalog().bucket(*id).map(|bucket| bucket.label());
            tracing::info!(entry, bucket, "a bucket is dropped");
        }
        Command::ChangeRequest {
            capacities,
            removed,
            awaited,
            ..
        } => {
            for (node, capacity) in capacities {
                match capacity {
                    0 => tracing::info!(entry, member = name(node), "a member is to leave"),
                    _ => tracing::info!(entry, member = name(node), capacity, "a member gets a capacity"),
                }
            }
            for node in removed {
                tracing::info!(entry, member = name(node), "a member is removed");
            }
            match awaited {
                0 => tracing::info!(entry, "a change begins"),
                nodes => tracing::info!(entry, nodes, "a change begins once the cluster has so many nodes"),
            }
        }
        Command::Plan { goals, .. } => tracing::info!(entry, partitions = goals.len(), "a plan is made"),
        Command::CallOff { .. } => tracing::warn!(
            entry,
            "an operator aborts the change; to resume it, run `torc cluster apply`"
        ),
        Command::Spare { node, .. } => {
            tracing::warn!(
                entry,
                member = name(node),
                "the moves to a node are called off: it is away for too long"
            );
        }
        Command::Conclude { obstacle: None, .. } => tracing::info!(entry, "the cluster is settled"),
        Command::Conclude {
            obstacle: Some(why), ..
        } => {
            tracing::warn!(entry, ?why, "the change is blocked: see `torc cluster status`");
        }
        Command::Secure { .. } => tracing::info!(entry, "the cluster is secured"),
        Command::Access { change, .. } => match change {
            Change::CreateUser(user, ..) => tracing::info!(entry, %user, "a user is created"),
            Change::DropUser(user) => tracing::info!(entry, %user, "a user is dropped"),
            Change::AddKey(user, key) => tracing::info!(entry, %user, key = %key.id, "a user gets a key"),
            Change::RevokeKey(user, key) => tracing::info!(entry, %user, %key, "a key is revoked"),
            Change::Grants { user, .. } => tracing::info!(entry, %user, "a user's grants are changed"),
            Change::AddAuthority(_) => tracing::info!(entry, "clients get a second certificate authority"),
            Change::FinishRotation => tracing::info!(entry, "the first certificate authority of clients is dropped"),
        },
        Command::Job { change, .. } => match change {
            JobChange::Begin(job) => tracing::info!(entry, kind = ?job.kind, backup = %job.backup, "a job begins"),
            JobChange::End { error: None, .. } => tracing::info!(entry, "the job is done"),
            JobChange::End { error: Some(error), .. } => tracing::warn!(entry, %error, "the job has failed"),
            JobChange::Cancel { .. } => tracing::warn!(entry, "an operator cancels the job"),
            JobChange::Publish { limits, .. } => tracing::info!(entry, buckets = limits.len(), "buckets are restored"),
            JobChange::Claim { .. } | JobChange::Report { .. } | JobChange::NeedFull | JobChange::Hide { .. } => {}
        },
        Command::Steps(_) => {}
    }
}
