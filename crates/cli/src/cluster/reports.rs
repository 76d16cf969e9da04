//! Status reports from each member. The node that describes the cluster knows only its own links, so some reasons why a
//! change is blocked can be found only here.

use std::collections::BTreeMap;

use torc_frontends::http::api::{ClusterState, ClusterView, MovesView, NodeRow, PaceView, StatusView, StoreView};

use super::status::not_ready;
use crate::failure::Failure;
use crate::session::findings::Findings;
use crate::session::members::{Members, alive};

/// The reports of the live members.
pub(super) struct Reports<'a> {
    all: Vec<Report<'a>>,
    is_changing: bool,
}

struct Report<'a> {
    /// Its row in the cluster's list.
    node: &'a NodeRow,
    status: Option<StatusView>,
    not_ready: Option<String>,
    is_unreachable: bool,
    /// It has partitions to receive, and its transfers are paused.
    is_paused: bool,
}

impl<'a> Reports<'a> {
    /// Asks all members concurrently, so that their timeouts overlap.
    pub(super) fn gather(cluster: &'a ClusterView, members: &Members) -> Self {
        let all = std::thread::scope(|scope| {
            let asked = Vec::from_iter(alive(cluster).map(|node| scope.spawn(|| Report::of(node, members))));
            asked.into_iter().filter_map(|asked| asked.join().ok()).collect()
        });
        let is_changing = cluster.state != ClusterState::Settled;
        Self { all, is_changing }
    }

    pub(super) fn is_paused(&self, node: &NodeRow) -> bool {
        self.of(&node.name).is_some_and(|report| report.is_paused)
    }

    /// True if the node gave this program no answer, though gossip has it alive.
    pub(super) fn is_unreachable(&self, node: &NodeRow) -> bool {
        self.of(&node.name).is_some_and(|report| report.is_unreachable)
    }

    /// The problems that the members report, without those that merely follow from a member's being down.
    pub(super) fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        for report in &self.all {
            let silent = Failure::local("unreachable", "it does not answer");
            findings.add_status(&report.node.name, report.status.as_ref().ok_or(&silent));
        }
        findings.without_consequences()
    }

    /// A line for each data centre that is a second or more behind another.
    pub(super) fn data_centres_behind(&self) -> Vec<String> {
        let mut behind = BTreeMap::<(&str, &str), u64>::new();
        for report in &self.all {
            for view in report.status.iter().flat_map(|status| &status.data_centres) {
                let seconds = behind.entry((&view.dc, &report.node.dc)).or_default();
                *seconds = (view.behind_ms / 1_000).max(*seconds);
            }
        }
        behind.retain(|_, seconds| *seconds > 0);
        let line = |((dc, other), seconds)| format!("Data centre {dc} is {seconds} s behind {other}.");
        behind.into_iter().map(line).collect()
    }

    /// A line for each thing that blocks a change.
    pub(super) fn blocks(&self) -> Vec<String> {
        let all = self.all.iter().flat_map(|report| self.blocks_at(report));
        all.map(|block| format!("BLOCKED {block}")).collect()
    }

    /// Lines for nodes that need an operator, whether or not anything moves.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.all.iter().filter_map(|report| report.not_ready.clone()));
        let names = |is_meant: fn(&StoreView) -> bool| {
            let meant = self.all.iter().filter(|report| report.store().is_some_and(is_meant));
            Vec::from_iter(meant.map(|report| report.node.name.as_str())).join(", ")
        };
        // A store whose sync hangs accepts no values either, and reports that it is full.
        let full = names(|store| store.full && !store.slow);
        if !full.is_empty() {
            lines.push(format!(
                "FULL {full}: no values are stored there; free space or add nodes (`torc status` there says what is \
                 lacking)"
            ));
        }
        let slow = names(|store| store.slow && !store.out_of_service);
        if !slow.is_empty() {
            lines.push(format!(
                "SLOW {slow}: syncs take long there, and so do moves; look at the disk"
            ));
        }
        // A node may be alone by mistake, so its warning about the setting `join` is shown.
        if let [only] = &self.all[..] {
            let warnings = only.status.iter().flat_map(|status| status.warnings.iter().cloned());
            lines.extend(warnings.filter(|warning| warning.contains("`join`")));
        }
        lines
    }

    /// What blocks a change at one node. A node *takes* and *gives* partitions, and *clears* those that it has given
    /// away. What it *keeps* for a peer are hints: writes that it has yet to deliver there.
    fn blocks_at(&self, report: &Report<'_>) -> Vec<String> {
        let Report { node, status, .. } = report;
        let name = &node.name;
        let MovesView {
            to_take,
            to_give,
            to_clear,
            ..
        } = node.moves;
        let [takes, gives, clears] = [to_take, to_give, to_clear].map(|count| count > 0);
        let mut blocks = Vec::new();
        if report.is_paused {
            blocks.push(format!(
                "transfers are paused at {name}: run `torc admin transfers --resume` there"
            ));
        }
        if report.has_failed() {
            let votes = node.voter && self.is_changing;
            blocks.extend((takes || gives || clears || votes).then(|| format!(
                "{name} neither moves partitions nor votes while its store is out of service: restart it, or if its \
                 disk is broken, stop it, then replace it: torc cluster replace {name} (or remove {name})"
            )));
            return blocks;
        }
        let Some(status) = status else { return blocks };
        for peer in status.queues.peers.iter().filter(|peer| !peer.reachable) {
            let other = &peer.node;
            let its = self.of(other).filter(|its| its.status.is_some());
            let kept = status
                .hints
                .replicas
                .iter()
                .find(|kept| clears && kept.replica == *other);
            // A node whose store has failed greets no new peer, however good the network is.
            if its.is_some_and(|its| !its.has_failed()) && (takes || kept.is_some() || self.is_changing) {
                blocks.push(format!(
                    "{name} can't reach {other}, though both run: repair the network between them"
                ));
            } else if let Some(kept) = kept {
                blocks.push(format!(
                    "{name} keeps {} records for {other}, which is away: start {other}, or if it is lost: torc cluster \
                     replace {other} (or remove {other})",
                    kept.records
                ));
            }
        }
        blocks
    }

    fn of(&self, name: &str) -> Option<&Report<'a>> {
        self.all.iter().find(|report| report.node.name == name)
    }
}

impl<'a> Report<'a> {
    fn of(node: &'a NodeRow, members: &Members) -> Self {
        let why = members.ask(node, "/readyz").err();
        let is_silent = why.as_ref().is_some_and(Failure::is_lost);
        let is_unreachable = is_silent || why.as_ref().is_some_and(|why| why.error["error"] == "unreachable");
        let is_paused = || {
            members
                .read(node, "/v1/admin/transfers")
                .is_ok_and(|pace: PaceView| pace.paused)
        };
        Self {
            node,
            status: (!is_unreachable)
                .then(|| members.read(node, "/v1/status").ok())
                .flatten(),
            is_unreachable,
            not_ready: why.map(|why| not_ready(node, &why)),
            is_paused: !is_unreachable && node.moves.to_take > 0 && is_paused(),
        }
    }

    fn store(&self) -> Option<&StoreView> {
        self.status.as_ref().map(|status| &status.store)
    }

    fn has_failed(&self) -> bool {
        self.store().is_some_and(|store| store.out_of_service)
    }
}
