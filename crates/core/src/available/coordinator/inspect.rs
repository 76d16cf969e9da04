//! Inspection: reports what each replica holds for one key, and which replicas are silent. For operators and debugging.

use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::validate;
use crate::base::id::NodeId;
use crate::base::limits::FRAME_BYTES_MAX;
use crate::model::command;
use crate::model::outcome::{Inspected, InspectedCopy, InspectedState, Outcome};
use crate::model::read::ReadWant;
use crate::protocol::message::ReadAnswer;
use crate::site::Site;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct Inspecting {
    meta: Meta,
    /// In preference order. A replica is silent until it has answered.
    replicas: Vec<InspectedCopy>,
    waiting: Vec<NodeId>,
}

impl Inspecting {
    /// Asks every reachable replica.
    pub(crate) fn start(meta: Meta, command: command::Inspect, site: &mut Site) -> Started<Self> {
        let plan = validate::plan(&command.target, site)?;
        let nodes = plan.replicas.iter().map(|replica| replica.node);
        let waiting = Vec::from_iter(nodes.clone().filter(|&node| site.is_reachable(node)));
        let mut want = ReadWant::records(vec![plan.key.clone()]);
        want.set_bytes_max(FRAME_BYTES_MAX);
        site.ask_reads(&waiting, plan.attempt(meta.id, 0), &want);
        let silent = |node| InspectedCopy {
            node,
            state: InspectedState::Silent,
        };
        let replicas = nodes.map(silent).collect();
        Ok(Some(Box::new(Self {
            meta,
            replicas,
            waiting,
        })))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match event {
            Event::Read(from, _, answer) if self.waiting.contains(&from) => {
                self.waiting.retain(|node| *node != from);
                let copy = self.replicas.iter_mut().find(|copy| copy.node == from);
                copy.expect("only replicas are asked").state = state_of(&answer);
            }
            Event::Refused(from, ..) | Event::PeerDown(from) => self.waiting.retain(|node| *node != from),
            Event::Deadline => self.waiting.clear(),
            _ => {}
        }
        if !self.waiting.is_empty() {
            return OperationProgress::Continue;
        }
        let replicas = std::mem::take(&mut self.replicas);
        let records = replicas.iter().filter_map(|copy| match &copy.state {
            InspectedState::Record(record) => Some(record.clone()),
            _ => None,
        });
        let merged = records.reduce(|mut merged, record| {
            // Records of different kinds can't be merged; each replica's own is shown beside.
            let _ = merged.merge(&record);
            merged
        });
        self.meta
            .finish(Outcome::Inspected(Inspected { replicas, merged }), site)
    }
}

fn state_of(answer: &ReadAnswer) -> InspectedState {
    match answer.records.first() {
        _ if !answer.damaged.is_empty() => InspectedState::Damaged,
        Some((_, record)) => InspectedState::Record(Box::new((**record).clone())),
        None => InspectedState::Absent,
    }
}
