//! Hint delivery: hints are sent when their replica is back, resent until it and w replicas hold them, then deleted. A
//! *hint* is a record that this node keeps for a replica that could not take it. A *delivery* is one message of hints,
//! and a *wave* is the deliveries sent together for one replica. A *run* is a full pass that an operator has asked for.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use smallvec::SmallVec;

use super::places::is_stray;
use super::{
    ANSWER_MS, BATCH_BYTES_MAX, BATCH_RECORDS_MAX, CHECK_MS, CHECK_NEXT_MS, CHECKED_MAX, Delivery, Hint, Hints,
    PROBE_RECORDS_MAX, REST_MS, RETRY_MS, RUN_TRIES, WAVE_BATCHES_MAX, WAVE_BYTES_MAX, WAVE_RECORDS_MAX, weight,
};
use crate::base::id::{NodeId, OpId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Time, Wall};
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::quorum::{DcId, Need, Replicas, Tally, Verdict};
use crate::model::storage::{Meta, Space, StoreOp};
use crate::protocol::message::{Attempt, WriteReply, WriteResult};
use crate::protocol::work::Work;
use crate::site::Site;

impl Hints {
    #[must_use]
    pub fn next_deadline(&self, site: &Site) -> Time {
        let waiting = self.kept.keys().filter(|replica| self.may_be_sent(**replica, site));
        let of_replica = |replica: &NodeId| match self.wave(*replica).next() {
            Some(delivery) => delivery.sent_at.plus_ms(ANSWER_MS),
            None => self.due.get(replica).copied().unwrap_or(Time(0)),
        };
        waiting.map(of_replica).min().unwrap_or(Time::NEVER)
    }

    /// The deliveries of a replica's hints that are in flight. They were sent together.
    fn wave(&self, replica: NodeId) -> impl Iterator<Item = &Delivery> {
        self.deliveries
            .values()
            .filter(move |delivery| delivery.replica == replica)
    }

    /// True if the replica is back, or its oldest hint has waited too long.
    fn may_be_sent(&self, replica: NodeId, site: &Site) -> bool {
        site.peers.is_up(replica) || self.given_up.contains(&replica)
    }

    /// Periodically finds the replicas that have hints which need not wait for them (`is_given_up`).
    fn check_for_given_up(&mut self, site: &mut Site) {
        if self.check_at > site.now.time {
            return;
        }
        self.check_at = site.now.time.plus_ms(CHECK_MS);
        self.drop_strays(site);
        let age_ms = site.gc_grace_ms;
        self.sent_at.retain(|_, at| at.plus_ms(age_ms) > site.now.time);
        let has_some = |(&replica, hints): (&NodeId, &BTreeMap<RecordKey, Hint>)| {
            let mut hints = hints.iter();
            let is_any = hints.any(|(key, hint)| self.is_given_up(replica, key, hint.since, site));
            is_any.then_some(replica)
        };
        self.given_up = self.kept.iter().filter_map(has_some).collect();
    }

    /// True if a hint need not wait for its replica, which has been down too long or no longer replicates the record.
    fn is_given_up(&self, replica: NodeId, key: &RecordKey, since: Wall, site: &Site) -> bool {
        let age_ms = site.now.wall.0.saturating_sub(since.0);
        let has_left = !site.routing.is_replica(replica, site.routing.place_of(key))
            || site.routing.ring().member(replica).is_none();
        has_left || (age_ms > self.limits.age_ms_max && !site.peers.is_up(replica))
    }

    /// Sends what is due.
    pub fn advance(&mut self, site: &mut Site) {
        let pace = *site.background.pace(Work::Hints);
        let now = site.now.time;
        if self.runs.begins(&pace) {
            self.due.clear();
            self.cover();
        } else if self.of_run == 0 {
            self.runs.end();
        }
        if self.runs.ends_pause(&pace) {
            self.due.clear();
        }
        self.wake(site);
        let silent = |delivery: &Delivery| delivery.sent_at.plus_ms(ANSWER_MS) <= now;
        let over: Vec<OpId> = self
            .deliveries
            .iter()
            .filter(|entry| silent(entry.1))
            .map(|entry| *entry.0)
            .collect();
        for op in over {
            self.end(op, site);
        }
        site.background.set_backlog(Work::Hints, self.pending());
        self.check_for_given_up(site);
        let may_begin = !site.out_of_service && !site.is_unsettled && !self.runs.is_paused(&pace);
        let replicas: Vec<NodeId> = self.kept.keys().copied().collect();
        for replica in replicas {
            let is_due = self.due.get(&replica).is_none_or(|&due| due <= now);
            let may_be_sent = self.may_be_sent(replica, site);
            // A run does not wait for a replica that stays away.
            let is_in_vain = !may_be_sent && may_begin && self.runs.is_going();
            if !is_due || self.wave(replica).next().is_some() || !(may_be_sent || is_in_vain) {
                continue;
            }
            if may_begin && may_be_sent {
                self.deliver(replica, site);
                continue;
            }
            if is_in_vain {
                self.tried_all(replica);
            }
            self.due.insert(replica, now.plus_ms(RETRY_MS));
        }
    }

    /// Starts an operator's run, which must deliver or try every hint held now.
    fn cover(&mut self) {
        self.of_run = 0;
        for hint in self.kept.values_mut().flat_map(BTreeMap::values_mut) {
            hint.tries_left = RUN_TRIES;
            self.of_run += 1;
        }
    }

    /// Counts a failed try for every hint of a replica.
    fn tried_all(&mut self, replica: NodeId) {
        let of_replica = self.kept.get_mut(&replica);
        for hint in of_replica.into_iter().flat_map(BTreeMap::values_mut) {
            self.of_run -= usize::from(hint.tries_left == 1);
            hint.tries_left = hint.tries_left.saturating_sub(1);
        }
    }

    /// Counts a try of a hint. The run stops waiting for one that it has tried often enough.
    fn tried(&mut self, replica: NodeId, key: &RecordKey) {
        if let Some(hint) = self
            .kept
            .get_mut(&replica)
            .and_then(|of_replica| of_replica.get_mut(key))
        {
            self.of_run -= usize::from(hint.tries_left == 1);
            hint.tries_left = hint.tries_left.saturating_sub(1);
        }
    }

    /// Rechecks hints that wait for other replicas, once a peer has come up.
    fn wake(&mut self, site: &Site) {
        if !self.resting.is_empty() && site.peers.up().any(|peer| !self.up_then.contains(&peer)) {
            for replica in std::mem::take(&mut self.resting) {
                self.due.remove(&replica);
            }
        }
    }

    /// A replica's hints have changed: if none could be sent before, one may be now.
    pub(super) fn check_soon(&mut self, replica: NodeId, now: Time) {
        if self.resting.remove(&replica) {
            self.due.insert(replica, now.plus_ms(RETRY_MS));
        }
    }

    /// None of `count` hints, up to `last`, could be sent. Moves on to the next ones, and starts over after a pause.
    fn check_next(&mut self, replica: NodeId, count: usize, last: Option<RecordKey>, kept: usize, site: &Site) {
        let now = site.now.time;
        let checked = self.checked.entry(replica).or_default();
        *checked += count;
        if let Some(last) = last
            && *checked < kept
        {
            self.sent_up_to.insert(replica, last);
            self.due.insert(replica, now.plus_ms(CHECK_NEXT_MS));
            return;
        }
        self.checked.remove(&replica);
        self.sent_up_to.remove(&replica);
        if !self.kept.contains_key(&replica) {
            return;
        }
        self.resting.insert(replica);
        self.up_then = site.peers.up().collect();
        let rest_ms = if self.runs.is_going() { RETRY_MS } else { REST_MS };
        self.due.insert(replica, now.plus_ms(rest_ms));
    }

    /// Sends a wave of deliveries, in which no hint occurs twice.
    fn deliver(&mut self, replica: NodeId, site: &mut Site) {
        let mut unseen = self.kept.get(&replica).map_or(0, BTreeMap::len);
        self.due.insert(replica, site.now.time);
        if !self.taking.contains(&replica) {
            self.send_batch(replica, PROBE_RECORDS_MAX, unseen, site);
            return;
        }
        for _ in 0..WAVE_BATCHES_MAX {
            let Some(checked) = self.send_batch(replica, BATCH_RECORDS_MAX, unseen, site) else {
                return;
            };
            unseen -= checked;
            let records: usize = self.wave(replica).map(|delivery| delivery.records.len()).sum();
            let bytes: u64 = self.wave(replica).map(|delivery| delivery.bytes).sum();
            if records >= WAVE_RECORDS_MAX || bytes >= WAVE_BYTES_MAX {
                return;
            }
        }
    }

    /// Sends the next hints of one partition to their replica, and to as many other replicas as w requires. A replica
    /// that already holds them writes nothing. Looks at no more than `unseen` hints, and returns how many it looked at;
    /// `None` if none could be sent.
    fn send_batch(&mut self, replica: NodeId, records_max: usize, unseen: usize, site: &mut Site) -> Option<usize> {
        let mut records: Vec<(RecordKey, Arc<Record>)> = Vec::new();
        let mut to: SmallVec<NodeId, 3> = SmallVec::new();
        let mut bytes = 0;
        let mut served: Vec<(RecordKey, Arc<Record>)> = Vec::new();
        let is_replica_up = site.peers.is_up(replica);
        let is_paused = site.background.hints.paused;
        let kept = self.kept.get(&replica).map_or(0, BTreeMap::len);
        let mut checked = 0;
        let mut last = None;
        let mut in_vain: Vec<RecordKey> = Vec::new();
        self.resting.remove(&replica);
        for (key, hint) in self.round_robin(replica).take(unseen.min(CHECKED_MAX)) {
            if records.len() >= records_max || bytes >= BATCH_BYTES_MAX {
                break;
            }
            checked += 1;
            last = Some(key);
            if is_paused && hint.tries_left == 0 {
                continue;
            }
            let is_for_now = is_replica_up || self.is_given_up(replica, key, hint.since, site);
            if hint.durable.as_ref() != Some(&hint.record) || !is_for_now || is_stray(key, site) {
                in_vain.extend((hint.tries_left > 0).then(|| key.clone()));
                continue;
            }
            if let Some((first, _)) = records.first()
                && site.routing.place_of(first) != site.routing.place_of(key)
            {
                break;
            }
            let missing = self.missing(replica, key, hint, site);
            if missing.is_empty() {
                if self.may_go(replica, key, hint, site) {
                    served.push((key.clone(), Arc::clone(&hint.record)));
                } else {
                    in_vain.extend((hint.tries_left > 0).then(|| key.clone()));
                }
                continue;
            }
            if !records.is_empty() && missing != to {
                continue;
            }
            to = missing;
            bytes += weight(key, &hint.record);
            records.push((key.clone(), Arc::clone(&hint.record)));
        }
        let last = last.cloned();
        site.stats.hints_looked_at += checked as u64;
        in_vain.iter().for_each(|key| self.tried(replica, key));
        for (key, record) in served {
            self.delivered += u64::from(self.forget(replica, &key, &record, site));
        }
        let Some((last, _)) = records.last() else {
            if self.wave(replica).next().is_none() {
                self.check_next(replica, checked, last, kept, site);
            }
            return None;
        };
        let epoch = site.routing.epoch_at(site.routing.place_of(last));
        self.checked.remove(&replica);
        self.sent_up_to.insert(replica, last.clone());
        self.op = self.op.wrapping_add(1);
        let op = OpId(self.op);
        for (key, _) in &records {
            self.sent_at.insert(site.routing.place_of(key), site.now.time);
        }
        let attempt = Attempt { op, number: 0, epoch };
        site.ask_merge(&to, Some(attempt), records.clone(), Space::NotNeeded);
        let delivery = Delivery {
            replica,
            epoch,
            sent_at: site.now.time,
            records,
            bytes: (bytes * to.len()) as u64,
            waiting: to,
            failed: false,
        };
        if active(Mutant::HintDroppedWhenSent) {
            for (key, record) in &delivery.records {
                self.forget(replica, key, record, site);
            }
        }
        self.deliveries.insert(op, delivery);
        Some(checked)
    }

    /// The hints of a replica in round-robin order, starting after the last one sent.
    fn round_robin(&self, replica: NodeId) -> impl Iterator<Item = (&RecordKey, &Hint)> {
        let of_replica = self.kept.get(&replica);
        let from = self.sent_up_to.get(&replica);
        let after = of_replica.into_iter().flat_map(move |hints| {
            let start = from.map_or(Bound::Unbounded, Bound::Excluded);
            hints.range::<RecordKey, _>((start, Bound::Unbounded))
        });
        let before = of_replica.into_iter().flat_map(move |hints| {
            let end = from.map(|from| hints.range::<RecordKey, _>((Bound::Unbounded, Bound::Included(from))));
            end.into_iter().flatten()
        });
        after.chain(before)
    }

    /// Whom to send a hint to: its replica, if that has not confirmed it, and other replicas until w would hold it.
    fn missing(&self, replica: NodeId, key: &RecordKey, hint: &Hint, site: &Site) -> SmallVec<NodeId, 3> {
        let replicas = site.routing.replicas_of(key);
        let mut tally = tally_of(key, &replicas, site);
        let confirmed = confirmed(key, hint, site);
        confirmed.iter().for_each(|&node| tally.count(node));
        let mut to: SmallVec<NodeId, 3> = SmallVec::new();
        let own = replicas.writers().filter(|other| other.node == replica);
        for other in own.chain(replicas.writers().filter(|other| other.node != replica)) {
            let is_wanted = other.node == replica || tally.verdict() != Verdict::Reached;
            if is_wanted && !confirmed.contains(&other.node) && site.is_reachable(other.node) {
                tally.count(other.node);
                to.push(other.node);
            }
        }
        to
    }

    /// A node answers a write; true if it was a delivery of hints.
    pub fn on_reply(&mut self, from: NodeId, reply: &WriteReply, site: &mut Site) -> bool {
        if !self.deliveries.contains_key(&reply.op) {
            return false;
        }
        match reply.result {
            WriteResult::Done { .. } => self.on_confirmed(reply.op, from),
            WriteResult::DiskFull | WriteResult::Failed => self.on_failed(reply.op, from),
        }
        self.end_if_answered(reply.op, site);
        true
    }

    /// A node refuses an operation; true if it was a delivery of hints.
    pub(crate) fn on_refused(&mut self, from: NodeId, op: OpId, site: &mut Site) -> bool {
        if !self.deliveries.contains_key(&op) {
            return false;
        }
        self.on_failed(op, from);
        self.end_if_answered(op, site);
        true
    }

    /// A node went away: what was sent to it may or may not have arrived, and is sent again.
    pub(crate) fn on_peer_down(&mut self, node: NodeId, site: &mut Site) {
        let ops: Vec<OpId> = self.deliveries.keys().copied().collect();
        for op in ops {
            self.on_refused(node, op, site);
        }
        self.due.remove(&node);
        self.taking.remove(&node);
    }

    /// A replica holds durably what was sent. This does not confirm hints that have changed since.
    fn on_confirmed(&mut self, op: OpId, by: NodeId) {
        let Some(delivery) = self.deliveries.get_mut(&op) else {
            return;
        };
        if !delivery.waiting.contains(&by) {
            return;
        }
        delivery.waiting.retain(|node| *node != by);
        let Some(of_replica) = self.kept.get_mut(&delivery.replica) else {
            return;
        };
        if active(Mutant::HintsConfirmedTogether) {
            for hint in of_replica.values_mut() {
                hint.confirmed = (delivery.epoch, [by].into_iter().collect());
            }
        }
        for (key, record) in &delivery.records {
            if let Some(hint) = of_replica.get_mut(key)
                && (hint.record == *record || active(Mutant::NewerHintDropped))
            {
                let (epoch, nodes) = &mut hint.confirmed;
                nodes.retain(|node| *epoch == delivery.epoch && *node != by);
                nodes.push(by);
                *epoch = delivery.epoch;
            }
        }
    }

    fn on_failed(&mut self, op: OpId, by: NodeId) {
        if let Some(delivery) = self.deliveries.get_mut(&op) {
            delivery.failed |= delivery.waiting.contains(&by);
            delivery.waiting.retain(|node| *node != by);
        }
    }

    fn end_if_answered(&mut self, op: OpId, site: &mut Site) {
        let delivery = self.deliveries.get(&op);
        if delivery.is_some_and(|delivery| delivery.waiting.is_empty()) {
            self.end(op, site);
        }
    }

    /// Ends a delivery, and deletes the hints that enough replicas hold.
    fn end(&mut self, op: OpId, site: &mut Site) {
        let Some(delivery) = self.deliveries.remove(&op) else {
            return;
        };
        let replica = delivery.replica;
        let due = self.due.entry(replica).or_insert(delivery.sent_at);
        if delivery.failed || !delivery.waiting.is_empty() {
            *due = (*due).max(site.now.time.plus_ms(RETRY_MS));
            self.taking.remove(&replica);
        } else {
            // The rate limit's pauses for a wave's deliveries add up, from the time at which it was sent.
            due.0 = due
                .0
                .saturating_add(site.background.hints.microseconds_for(delivery.bytes));
            self.taking.insert(replica);
        }
        for (key, record) in &delivery.records {
            let hint = self.kept.get(&replica).and_then(|of_replica| of_replica.get(key));
            if hint.is_some_and(|hint| self.may_go(replica, key, hint, site)) {
                self.delivered += u64::from(self.forget(replica, key, record, site));
            }
            self.tried(replica, key);
        }
    }

    /// True if w replicas hold the hint, and its own replica holds it or is no longer waited for.
    fn may_go(&self, replica: NodeId, key: &RecordKey, hint: &Hint, site: &Site) -> bool {
        let mut tally = tally_of(key, &site.routing.replicas_of(key), site);
        let confirmed = confirmed(key, hint, site);
        confirmed.iter().for_each(|&node| tally.count(node));
        let is_replica_served = confirmed.contains(&replica) || self.is_given_up(replica, key, hint.since, site);
        is_replica_served && tally.verdict() == Verdict::Reached
    }

    /// Deletes a hint if it is still exactly what was delivered.
    pub(super) fn forget(&mut self, replica: NodeId, key: &RecordKey, record: &Arc<Record>, site: &mut Site) -> bool {
        let Some(of_replica) = self.kept.get_mut(&replica) else {
            return false;
        };
        let is_unchanged = of_replica.get(key).is_some_and(|hint| hint.record == *record);
        if !is_unchanged && !active(Mutant::NewerHintDropped) {
            return false;
        }
        let Some(hint) = of_replica.remove(key) else {
            return false;
        };
        self.bytes -= weight(key, &hint.record);
        self.of_run -= usize::from(hint.tries_left > 0);
        if of_replica.is_empty() {
            self.kept.remove(&replica);
            self.sent_up_to.remove(&replica);
            self.checked.remove(&replica);
            self.resting.remove(&replica);
            self.taking.remove(&replica);
        }
        // A read may just have fetched the hint, so tombstone GC must treat it as sent at this moment.
        self.sent_at.insert(site.routing.place_of(key), site.now.time);
        let token = site.ask_store(StoreOp::PutMeta(Meta::Delivered(replica, key.clone())));
        self.forgetting.insert(token, (replica, key.clone()));
        true
    }
}

/// The replicas that hold a hint's record. What a replica said before the ring changed does not count: it may have left
/// since.
fn confirmed<'a>(key: &RecordKey, hint: &'a Hint, site: &Site) -> &'a [NodeId] {
    let (epoch, nodes) = &hint.confirmed;
    if *epoch == site.routing.epoch_at(site.routing.place_of(key)) {
        nodes
    } else {
        &[]
    }
}

/// The write quorum of a record's bucket. A dropped bucket requires no replica.
fn tally_of(key: &RecordKey, replicas: &Replicas, site: &Site) -> Tally {
    let local = replicas.first().map_or(DcId::default(), |replica| replica.dc);
    match site.catalog.bucket(key.bucket()) {
        Some(bucket) => Tally::of_write(replicas, bucket.w, local),
        None => Tally::new(replicas, Need::Any(0)),
    }
}
