//! Changes of the cluster's members, and *rescues*, which found a Raft group anew after it has lost its majority for
//! good. Parses the requests, and builds the *plans* that tell an operator beforehand what would move or be lost.

use std::collections::BTreeSet;

use torc_core::base::id::{GroupId, NodeId};
use torc_core::base::limits::{CAPACITY_MAX, CLUSTER_MEMBERS_MAX};
use torc_core::cluster::{ChangeRequest, Cluster, LivenessView, Loss, Member, Preview, SlotGroup};
use torc_core::consistent::Rescue;
use torc_core::model::bucket::Bucket;
use torc_core::model::quorum::QuorumSize;

use crate::http::admin::cluster::refusals::obstacle_words;
use crate::http::admin::cluster::{name_of, names_of, partitions};
use crate::http::api::{Blocked, ChangeBody, PlanRow, PlanView, RescueRequest, RescueView};
use crate::http::reply::problem::Problem;
use crate::http::request::object;

/// Reads a change request, and the ring epoch (the ring's version) of the plan that the client has seen.
pub(crate) fn parse_change_request(body: &[u8]) -> Result<(ChangeRequest, Option<u64>), Problem> {
    let body: ChangeBody = object::read(body, "a change of the cluster")?;
    if !body
        .capacity
        .values()
        .all(|capacity| (1..=CAPACITY_MAX).contains(capacity))
    {
        return Err(Problem::bad_request(format!(
            "a capacity can be 1 to {CAPACITY_MAX}; to drain a node, let it leave"
        )));
    }
    if body.expect_nodes as usize > CLUSTER_MEMBERS_MAX {
        return Err(Problem::bad_request(format!(
            "'expect_nodes' can be {CLUSTER_MEMBERS_MAX} at most"
        )));
    }
    let change_request = ChangeRequest {
        leave: body.leave,
        remove: body.remove,
        replace: body.replace,
        capacity: body.capacity,
        expect_nodes: body.expect_nodes,
        spread: body.spread,
        removes: body.removes.map(BTreeSet::from_iter),
    };
    if change_request.spread && (change_request.expect_nodes > 0 || !change_request.names_nobody()) {
        return Err(Problem::bad_request(
            "'spread' can't be combined with other changes; make those first",
        ));
    }
    Ok((change_request, body.epoch))
}

pub(crate) fn parse_rescue(body: &[u8]) -> Result<RescueRequest, Problem> {
    object::read(body, "a rescue")
}

impl PlanView {
    /// The plan of a change. `preview` is its trial on a copy of `cluster`, `liveness` says which members are up and
    /// how much they hold, and `bytes_per_second` is the transfer rate for the estimate.
    #[must_use]
    pub fn of(preview: &Preview, cluster: &Cluster, liveness: &LivenessView, bytes_per_second: u64) -> Self {
        let shares = preview.after.shares();
        let partition_bytes = liveness.partition_bytes(cluster);
        let bytes_of = |copies: u32| partition_bytes.saturating_mul(copies.into());
        let taken = || shares.values().map(|share| share.to_take);
        let rows = shares.iter().map(|(node, share)| PlanRow {
            name: name_of(&preview.after, *node),
            holds: share.holds,
            to_take: share.to_take,
            to_give: share.to_give,
        });
        Self {
            epoch: cluster.epoch(),
            removes: names_of(cluster, &preview.removed),
            copies: taken().sum(),
            bytes: bytes_of(taken().sum()),
            seconds: bytes_of(taken().max().unwrap_or(0)).div_ceil(bytes_per_second.max(1)),
            bytes_per_second,
            nodes: rows.collect(),
            warnings: warnings(preview, cluster, liveness),
        }
    }
}

fn warnings(preview: &Preview, cluster: &Cluster, liveness: &LivenessView) -> Vec<String> {
    let mut warnings = losses(cluster, &preview.removed);
    warnings.extend(losses_beside_rebuilds(cluster, &preview.removed, liveness));
    warnings.extend(
        cluster
            .buckets()
            .filter_map(|(bucket, _)| lost_majority(bucket, cluster, &preview.removed)),
    );
    let after = &preview.after;
    let awaited = preview.awaited;
    let waiting = preview.waiting;
    for (bucket, _) in after.buckets() {
        let name = bucket.label();
        let wanted = bucket.n;
        let copies = after.copies_possible(bucket.id);
        if copies < wanted {
            warnings.push(format!(
                "Bucket '{name}' wants {wanted} copies, and will have {copies} until more nodes join."
            ));
            for (quorum, size) in [("r", bucket.r), ("w", bucket.w)] {
                if let QuorumSize::Count(count) = size
                    && count > copies
                {
                    warnings.push(format!(
                        "Until then its {quorum} = {count} can't be met, and requests fail. `torc \
                        bucket set` lowers it."
                    ));
                }
            }
        }
    }
    let crowded = Vec::from_iter(after.crowded_machines_after_moves());
    if !crowded.is_empty() {
        warnings.push(format!(
            "Several copies of a partition will share a machine ({}), and fail together.",
            crowded.join(", ")
        ));
    }
    let stays = |id| after.member(id).is_some_and(Member::may_hold);
    for (_, member) in cluster
        .members()
        .filter(|(id, member)| member.is_leaving() && stays(*id))
    {
        warnings.push(format!("{} was leaving, and stays now.", member.name));
    }
    if let Some(Blocked { message, advice }) = preview.obstacle.map(|obstacle| obstacle_words(after, obstacle)) {
        warnings.push(format!("Some lost copies can't be replaced yet: {message}; {advice}."));
    }
    if awaited > 0 {
        warnings.push(format!(
            "Moves begin when the new nodes have joined ({awaited} more), or in five minutes without them. Start them \
             with `torc serve --join`."
        ));
    }
    if waiting > 0 {
        warnings.push(format!(
            "{} will move later, because nodes are away or have yet to clear out.",
            partitions(waiting)
        ));
    }
    warnings
}

/// Warnings about the data that can be lost if these members are removed.
fn losses(cluster: &Cluster, removed: &[NodeId]) -> Vec<String> {
    if removed.is_empty() {
        return Vec::new();
    }
    let names = names_of(cluster, removed).join(", ");
    let losses = cluster.losses(removed, &[]);
    let mut lines = vec![format!(
        "This removes {names} for good. A removed node that still runs behind a cut may serve old values and take \
         writes that are lost, until it hears of this."
    )];
    if let Some(copies) = losses.iter().map(|loss| loss.copies_max).max() {
        lines.push(format!(
            "Writes that only {names} held are lost. That can concern writes with w = {copies} or less, and hints that \
             were not delivered."
        ));
    }
    for Loss {
        bucket,
        partitions_lost,
        ..
    } in losses.iter().filter(|loss| loss.partitions_lost > 0)
    {
        lines.push(format!(
            "DATA LOSS: bucket '{bucket}' has no other copy of {}.",
            partitions(*partitions_lost)
        ));
    }
    lines
}

/// A warning about further data that can be lost because other replicas are not ready. They may be rebuilding; gossip
/// does not say.
fn losses_beside_rebuilds(cluster: &Cluster, removed: &[NodeId], liveness: &LivenessView) -> Option<String> {
    if removed.is_empty() {
        return None;
    }
    let unready = liveness
        .usage
        .iter()
        .filter(|(node, usage)| !usage.is_ready && !liveness.away.contains(node));
    let unready = Vec::from_iter(unready.map(|(node, _)| *node).filter(|node| !removed.contains(node)));
    let certain = cluster.losses(removed, &[]);
    let possible = cluster.losses(removed, &unready);
    let worse = possible.iter().filter(|loss| !certain.contains(loss));
    let buckets = Vec::from_iter(worse.map(|loss| format!("'{}' (w = {} or less)", loss.bucket, loss.copies_max)));
    (!buckets.is_empty()).then(|| {
        format!(
            "DATA LOSS is possible: {} may be rebuilding; `torc cluster status` says why a node is not ready. If so, \
             writes to these buckets can be lost: {}. If you can, start {} and let the rebuild end first.",
            names_of(cluster, &unready).join(", "),
            buckets.join(", "),
            names_of(cluster, removed).join(", "),
        )
    })
}

/// The warning for a consistent bucket that can't go on without these members.
fn lost_majority(bucket: &Bucket, cluster: &Cluster, removed: &[NodeId]) -> Option<String> {
    let stays = |replica: &&NodeId| !removed.contains(replica) && !cluster.was_removed(**replica);
    let left_of = |group: GroupId| {
        cluster.descriptor(group)?;
        let replicas = &cluster.part(cluster.place_of_group(group)?)?.replicas;
        replicas.iter().find(|replica| removed.contains(replica))?;
        Some(replicas.iter().filter(stays).count()).filter(|left| left * 2 <= replicas.len())
    };
    let name = bucket.label();
    match cluster.all_groups_of(bucket.id).into_iter().filter_map(left_of).min()? {
        0 if bucket.groups > 0 => Some(format!(
            "DATA LOSS: a group of bucket '{name}' has no other copy. `torc cluster rescue` starts it empty."
        )),
        0 => Some(format!(
            "DATA LOSS: bucket '{name}' has no other copy. `torc cluster rescue` starts it empty."
        )),
        _ => Some(format!(
            "DATA LOSS is possible: bucket '{name}' loses its majority for good. It answers nothing until `torc \
             cluster rescue`."
        )),
    }
}

/// What follows from the loss of acknowledged writes.
const CONSEQUENCES: &str =
    "counters may go back, and locks that are held may be given again. New tokens are greater than all old ones.";

/// What the rescue of a split bucket's group loses. Every group but the one with slot 0 was split off an older group,
/// which may still have a copy of its keys.
fn loss_in(group: &SlotGroup, rescue: Option<&Rescue>) -> &'static str {
    let is_empty = rescue.is_some_and(|rescue| rescue.last == 0);
    match (group.slots.first, is_empty) {
        _ if !group.is_serving => {
            "It was being split off. The older group gives it the keys again, so only writes that it has taken itself \
             can be lost."
        }
        (0, true) => "ALL KEYS in these slots are lost.",
        (0, false) => "Writes that this copy lacks are lost.",
        (_, true) => {
            "If one of its replicas never got the split that made it, the older group gives the keys back as they were \
             then, and all later writes are lost. Otherwise ALL KEYS in these slots are lost."
        }
        (_, false) => {
            "Writes that this copy lacks are lost. If it is older than the split that made the group, the older group \
             gives the keys back as they were then, and only later writes are lost."
        }
    }
}

impl RescueView {
    /// A rescue that removes these members.
    #[must_use]
    pub fn of(cluster: &Cluster, lost: &[NodeId]) -> Self {
        Self {
            remove: names_of(cluster, lost),
            buckets: Vec::new(),
            warnings: losses(cluster, lost),
        }
    }

    /// Adds a bucket's group to the plan. Which copy it continues from is known only once the lost members are removed.
    pub fn add(&mut self, bucket: &str, group: GroupId, rescue: Option<&Rescue>, cluster: &Cluster) {
        let from = match rescue.map(|rescue| (name_of(cluster, rescue.survivor), rescue.last, rescue.is_caught_up)) {
            None => "the best copy that is left, if there is one".into(),
            Some((_, 0, _)) => "NO DATA, because no copy is left".into(),
            Some((name, _, false)) => format!("the INCOMPLETE copy of {name}, which may lack any key or part of one"),
            Some((name, last, true)) => format!("the copy of {name}, which ends at entry {last}"),
        };
        let is_new = !self.buckets.iter().any(|other| other == bucket);
        self.buckets.extend(is_new.then(|| bucket.into()));
        let Some(group) = cluster.slot_group(group) else {
            return self.warnings.push(format!(
                "Bucket '{bucket}' goes on with {from}. Acknowledged writes may be missing: {CONSEQUENCES}"
            ));
        };
        if is_new {
            self.warnings.push(format!(
                "Bucket '{bucket}' may miss acknowledged writes in the slots that are listed: transactions may be \
                 torn, {CONSEQUENCES}"
            ));
        }
        let slots = group.slots;
        let loss = loss_in(group, rescue);
        self.warnings.push(format!(
            "Slots {slots} of bucket '{bucket}': their group goes on with {from}. {loss}"
        ));
    }

    /// Checks that the rescue removes exactly the members that the client has agreed to lose.
    ///
    /// # Errors
    /// 409 with the members that the rescue would remove.
    pub fn confirm(&self, agreed: &[String]) -> Result<(), Problem> {
        if agreed.len() == self.remove.len() && self.remove.iter().all(|name| agreed.contains(name)) {
            return Ok(());
        }
        Err(Problem::change_refused(format!(
            "a rescue would remove [{}], and 'remove' names others; look at the plan again",
            self.remove.join(", ")
        )))
    }
}
