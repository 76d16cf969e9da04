//! Recognizes which of the dangerous [situations](crate::coverage) a run with a split bucket meets, from its Raft
//! groups' committed records and from the nodes' views of those groups.

use bytes::Bytes;
use torc_core::cluster::Cluster;
use torc_txn::Head;
use torc_txn::codec::take_number;
use torc_txn::groups::slots_in;

use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::record_names::{GROUP, HEADS, TRANSACTIONS};
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::Workload;
use crate::consistent::views::view;
use crate::coverage::{Harm, LeaderStage, Situation, SplitEvent};
use crate::languages::lists::{LEASE_MS_MAX, MOVING_LEASE_KEYS};
use crate::setup::consistent::HOUR_US;

/// The first byte of a transaction's record in two-phase commit: `PREPARED`, and later `DECIDED`.
const PREPARED: u8 = 0;
const DECIDED: u8 = 1;

fn records_under<'a>(raft: &'a RaftChecker, prefix: &'static [u8]) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> {
    let records = raft.records.records.range(Bytes::from_static(prefix)..);
    records.take_while(move |(name, _)| name.starts_with(prefix))
}

fn transactions(raft: &RaftChecker, kind: u8) -> impl Iterator<Item = &Bytes> {
    let entries = records_under(raft, TRANSACTIONS).map(|(_, entry)| entry);
    entries.filter(move |entry| entry[0] == kind)
}

/// The id of a transaction, which follows the first byte of its record.
fn id_in(entry: &Bytes) -> Option<u64> {
    take_number(&mut &entry[1..])
}

impl<W: Workload> ConsistentRun<W> {
    fn prepared(&self) -> impl Iterator<Item = &Bytes> {
        self.groups().flat_map(|raft| transactions(raft, PREPARED))
    }

    /// The stages of two-phase commits and of splits that are under way in the groups which this host leads.
    pub(super) fn stages_at(&self, host: usize, is_wanted: impl Fn(&RaftChecker) -> bool) -> Vec<LeaderStage> {
        let is_unapplied = |decision| self.prepared().any(|share| id_in(share) == id_in(decision));
        let mut stages = Vec::new();
        for raft in self.groups().filter(|raft| is_wanted(raft)) {
            let view = view(host, raft.group(), &self.world);
            let Some(view) = view.filter(|view| view.copy.is_some_and(|copy| copy.is_leading)) else {
                continue;
            };
            let prepared = transactions(raft, PREPARED).count();
            let slots = records_under(raft, GROUP).find_map(|(name, record)| slots_in(name, record));
            let given = self.world.ring.cluster().splits().find(|split| split.0 == view.id);
            let has_left = given.map(|(_, _, first)| slots.is_some_and(|slots| slots.end <= first));
            let all = [
                (LeaderStage::Locked, view.locks > prepared && given.is_none()),
                (LeaderStage::Prepared, prepared > 0),
                (LeaderStage::Decided, transactions(raft, DECIDED).any(is_unapplied)),
                (LeaderStage::Applied, !transactions(raft, DECIDED).all(is_unapplied)),
                (LeaderStage::Giving, has_left == Some(false)),
                (LeaderStage::Taking, view.is_filling),
                (LeaderStage::HandedOver, has_left == Some(true)),
            ];
            stages.extend(all.into_iter().filter_map(|(stage, is_so)| is_so.then_some(stage)));
        }
        stages
    }

    pub(super) fn note_harm(&mut self, harm: Harm, stages: Vec<LeaderStage>) {
        let situations = stages.into_iter().map(|stage| Situation::Leader(harm, stage));
        self.world.coverage.met.extend(situations);
    }

    /// Notes the situations that the run is in just now.
    pub(super) fn note_situations(&mut self) {
        if self.world.setup.kind.is_split() {
            self.note_split_situations();
            self.note_prepared_situations();
        }
        if self.idle_until_us > 0 {
            self.note_moving_lease();
        }
    }

    /// Notes if a watch is reading while a transaction is prepared, or if a transaction on a lease (a key with a ttl)
    /// stays prepared for longer than any lease lasts.
    fn note_prepared_situations(&mut self) {
        let shares = Vec::from_iter(self.prepared().cloned());
        let now_us = self.world.now_us;
        let coverage = &mut self.world.coverage;
        for share in shares {
            (coverage.met).extend(coverage.is_watching.then_some(Situation::WatchMeetsPrepared));
            if share.windows(5).any(|word| word == b"lease") {
                let since_us = *coverage.prepared_leases.entry(share).or_insert(now_us);
                let has_ended = now_us > since_us + LEASE_MS_MAX * 1_000;
                (coverage.met).extend(has_ended.then_some(Situation::LeaseEndsWhilePrepared));
            }
        }
    }

    /// Compares the expiry of the lease that clients move between two keys. Only `RENAME` creates the second key, so a
    /// difference of hours shows a rename between groups whose clocks differ by that.
    fn note_moving_lease(&mut self) {
        let end_ms = |key: &str| {
            let mut heads = self.groups().flat_map(|raft| records_under(raft, HEADS));
            let (_, head) = heads.find(|(name, _)| name[8..] == *key.as_bytes())?;
            Some(Head::decode(head)?.expiry?.at_ms)
        };
        let [one, other] = MOVING_LEASE_KEYS.map(end_ms);
        let coverage = &mut self.world.coverage;
        coverage.lease_ends_ms = [one.or(coverage.lease_ends_ms[0]), other.or(coverage.lease_ends_ms[1])];
        if matches!(coverage.lease_ends_ms, [Some(one), Some(other)] if one.abs_diff(other) > HOUR_US / 1_000) {
            coverage.met.insert(Situation::RenameAcrossHours);
        }
    }

    fn note_split_situations(&mut self) {
        let world = &self.world;
        let mut events = Vec::new();
        let serving = |cluster: &Cluster| cluster.slot_groups().filter(|(_, group)| group.is_serving).count();
        let cluster = world.ring.cluster();
        for (parent, child, _) in cluster.splits() {
            let part = |group| cluster.part(cluster.place_of_group(group)?);
            let raft = |group| self.groups().find(|raft| raft.group() == group);
            let has_prepared = raft(parent).is_some_and(|raft| transactions(raft, PREPARED).count() > 0);
            events.push((SplitEvent::PreparedTransaction, has_prepared));
            events.push((SplitEvent::Move, part(parent).is_some_and(|part| !part.is_at_rest())));
            for host in (0..world.hosts.len()).filter(|host| world.hosts[*host].node.is_some()) {
                let Some(known) = world.cluster_at(host) else { continue };
                let views = [parent, child].map(|group| view(host, group, world));
                let mut copies = views.iter().flatten().filter_map(|view| view.copy);
                let is_replica = part(child).is_some_and(|part| part.replicas.contains(&world.hosts[host].id));
                let is_child_running = raft(child).is_some_and(|raft| !raft.log.is_empty());
                events.extend([
                    (
                        SplitEvent::SnapshotTransfer,
                        copies.any(|copy| copy.last > 0 && !copy.is_caught_up),
                    ),
                    (
                        SplitEvent::UnknownChild,
                        is_replica && is_child_running && known.slot_group(child).is_none(),
                    ),
                    (
                        SplitEvent::TwoMissedSplits,
                        serving(known) > 0 && serving(known) + 2 <= serving(cluster),
                    ),
                ]);
            }
        }
        let children = &mut self.world.coverage.children;
        let cluster = self.world.ring.cluster();
        children.extend(cluster.splits().map(|(_, child, _)| child));
        let is_replaced = children.iter().any(|child| cluster.slot_group(*child).is_none());
        (self.world.coverage.met).extend((is_replaced && self.checks_raft).then_some(Situation::SplitReassigned));
        let met = events.into_iter().filter_map(|(event, is_so)| is_so.then_some(event));
        self.world.coverage.met.extend(met.map(Situation::SplitMeets));
    }
}
