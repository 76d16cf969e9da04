//! Recognizes the [situations](crate::coverage) of a run from the groups' committed records and the nodes' views.

use bytes::Bytes;
use torc_core::cluster::Cluster;
use torc_txn::groups::slots_in;

use crate::consistent::members::Members;
use crate::consistent::workload::Workload;
use crate::consistent::{Run, view};
use crate::coverage::{Event, Harm, Situation, Stage};

/// How the names of a group's own record and of its ledger begin.
const GROUP: &[u8] = b"\0\0C";
const LEDGER: &[u8] = b"\0\0B";
/// The first bytes of the two kinds of entries in a ledger.
const PREPARED: u8 = 0;
const DECIDED: u8 = 1;

fn records_under<'a>(members: &'a Members, prefix: &'static [u8]) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> {
    let records = members.records.records.range(Bytes::from_static(prefix)..);
    records.take_while(move |(name, _)| name.starts_with(prefix))
}

fn ledger_count(members: &Members, kind: u8) -> usize {
    records_under(members, LEDGER)
        .filter(|(_, entry)| entry[0] == kind)
        .count()
}

impl<W: Workload> Run<W> {
    /// The stages of the groups that a host leads.
    pub(super) fn stages_at(&self, host: usize, is_wanted: impl Fn(&Members) -> bool) -> Vec<Stage> {
        let is_any_prepared = self.groups().any(|members| ledger_count(members, PREPARED) > 0);
        let mut stages = Vec::new();
        for members in self.groups().filter(|members| is_wanted(members)) {
            let view = view(host, members.group(), &self.world);
            let Some(view) = view.filter(|view| view.copy.is_some_and(|copy| copy.is_leading)) else {
                continue;
            };
            let (prepared, is_home) = (ledger_count(members, PREPARED), ledger_count(members, DECIDED) > 0);
            let slots = records_under(members, GROUP).find_map(|(name, record)| slots_in(name, record));
            let given = self.world.ring.cluster().splits().find(|split| split.0 == view.id);
            let has_left = given.map(|(_, _, first)| slots.is_some_and(|slots| slots.end <= first));
            let all = [
                (Stage::Locked, view.locks > prepared),
                (Stage::Prepared, prepared > 0),
                (Stage::Decided, is_home && is_any_prepared),
                (Stage::Applied, is_home && !is_any_prepared),
                (Stage::Giving, has_left == Some(false)),
                (Stage::Taking, view.is_filling),
                (Stage::HandedOver, has_left == Some(true)),
            ];
            stages.extend(all.into_iter().filter_map(|(stage, is_so)| is_so.then_some(stage)));
        }
        stages
    }

    pub(super) fn note_harm(&mut self, harm: Harm, stages: Vec<Stage>) {
        let situations = stages.into_iter().map(|stage| Situation::Leader(harm, stage));
        self.world.coverage.met.extend(situations);
    }

    /// Notes what the splits that are under way meet just now.
    pub(super) fn look_at_splits(&mut self) {
        let (world, mut events) = (&self.world, Vec::new());
        let serving = |cluster: &Cluster| cluster.slot_groups().filter(|(_, group)| group.is_serving).count();
        let cluster = world.ring.cluster();
        for (parent, child, _) in cluster.splits() {
            let part = |group| cluster.part(cluster.place_of_group(group)?);
            let members = |group| self.groups().find(|members| members.group() == group);
            let has_prepared = members(parent).is_some_and(|members| ledger_count(members, PREPARED) > 0);
            events.push((Event::PreparedTransaction, has_prepared));
            events.push((Event::Move, part(parent).is_some_and(|part| !part.is_at_rest())));
            for host in (0..world.hosts.len()).filter(|host| world.hosts[*host].node.is_some()) {
                let Some(known) = world.cluster_at(host) else { continue };
                let views = [parent, child].map(|group| view(host, group, world));
                let mut copies = views.iter().flatten().filter_map(|view| view.copy);
                let is_replica = part(child).is_some_and(|part| part.replicas.contains(&world.hosts[host].id));
                let is_child_running = members(child).is_some_and(|members| !members.log.is_empty());
                events.extend([
                    (
                        Event::SnapshotTransfer,
                        copies.any(|copy| copy.last > 0 && !copy.is_caught_up),
                    ),
                    (
                        Event::UnknownChild,
                        is_replica && is_child_running && known.slot_group(child).is_none(),
                    ),
                    (Event::TwoMissedSplits, serving(known) + 2 <= serving(cluster)),
                ]);
            }
        }
        let met = events.into_iter().filter_map(|(event, is_so)| is_so.then_some(event));
        self.world.coverage.met.extend(met.map(Situation::SplitMeets));
    }
}
