//! Inspection: reports what each replica holds for one key, and which replicas are silent. For operators and debugging.

use std::sync::Arc;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::base::id::NodeId;
use crate::base::limits::FRAME_BYTES_MAX;
use crate::model::causality::Record;
use crate::model::command;
use crate::model::outcome::{Inspected, InspectedCopy, InspectedState, Outcome};
use crate::model::read::ReadWant;
use crate::protocol::message::{Attempt, ReadAnswer};
use crate::site::Site;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct Inspecting {
    meta: Meta,
    plan: CheckedTarget,
    answers: Vec<(NodeId, Option<ReadAnswer>)>,
}

impl Inspecting {
    /// Asks every reachable replica.
    pub(crate) fn start(meta: Meta, command: command::Inspect, site: &mut Site) -> Option<Self> {
        let plan = match validate::plan(&command.target, site) {
            Ok(plan) => plan,
            Err(failure) => return validate::fail(meta, failure, site),
        };
        let replicas = plan.replicas.iter().map(|replica| replica.node);
        let reachable: Vec<NodeId> = replicas.filter(|&node| site.is_reachable(node)).collect();
        let attempt = Attempt {
            op: meta.id,
            number: 0,
            epoch: plan.replicas.epoch,
        };
        let mut want = ReadWant::records(vec![plan.key.clone()]);
        want.set_bytes_max(FRAME_BYTES_MAX);
        site.ask_reads(&reachable, attempt, &want);
        let mut op = Self {
            meta,
            plan,
            answers: Vec::new(),
        };
        let silent: Vec<NodeId> = op.plan.replicas.iter().map(|replica| replica.node).collect();
        for node in silent {
            if !reachable.contains(&node) {
                op.answers.push((node, None));
            }
        }
        Some(op)
    }

    /// Replicas that have not answered by the deadline are reported as silent.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match event {
            Event::Read(from, _, answer) => self.record(from, Some(answer)),
            Event::Refused(from, ..) | Event::PeerDown(from) => self.record(from, None),
            Event::Deadline => return self.finish(site),
            Event::Wrote(..)
            | Event::Changed(_)
            | Event::Forwarded(..)
            | Event::Compared(_)
            | Event::CompareReply(..)
            | Event::LockGranted
            | Event::Coalesced(_)
            | Event::Check
            | Event::Child(..) => {}
        }
        if self.answers.len() == self.plan.replicas.len() {
            self.finish(site)
        } else {
            OperationProgress::Continue
        }
    }

    fn record(&mut self, node: NodeId, answer: Option<ReadAnswer>) {
        let is_replica = self.plan.replicas.iter().any(|replica| replica.node == node);
        if is_replica && !self.answers.iter().any(|known| known.0 == node) {
            self.answers.push((node, answer));
        }
    }

    fn finish(&mut self, site: &mut Site) -> OperationProgress {
        let mut merged: Option<Record> = None;
        let replicas = self.plan.replicas.iter().map(|replica| {
            let answer = self
                .answers
                .iter()
                .find(|known| known.0 == replica.node)
                .and_then(|known| known.1.as_ref());
            let state = match answer {
                None => InspectedState::Silent,
                Some(answer) if !answer.damaged.is_empty() => InspectedState::Damaged,
                Some(answer) => match answer.records.first() {
                    None => InspectedState::Absent,
                    Some((_, record)) => {
                        merge(&mut merged, record);
                        InspectedState::Record(Box::new((**record).clone()))
                    }
                },
            };
            InspectedCopy {
                node: replica.node,
                state,
            }
        });
        let replicas = replicas.collect();
        site.finish(
            self.meta.origin,
            Outcome::Inspected(Inspected {
                replicas,
                merged: merged.map(Box::new),
            }),
        );
        OperationProgress::Done
    }
}

fn merge(merged: &mut Option<Record>, record: &Arc<Record>) {
    match merged {
        None => *merged = Some((**record).clone()),
        // Records of different kinds can't be merged; each replica's own is shown beside.
        Some(merged) => drop(merged.merge(record)),
    }
}
