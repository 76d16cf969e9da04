//! Runs a client's pipelined commands in parallel, after they were divided into one *part* for each Raft group. The
//! client gets their outcomes together, when the last has ended. Until then the client's connection must send nothing
//! more: each part is resent and redirected on its own, so a later command could overtake it.

use std::collections::BTreeMap;

use torc_txn::groups::{GroupJob, Needs};

use crate::base::id::GroupId;
use crate::base::mutants::{Mutant, active};
use crate::consistent::calls::{self, Request};
use crate::consistent::multi_raft::Groups;
use crate::model::outcome::Outcome;
use crate::site::Site;
use crate::site::local::Origin;

/// The divided pipelines that have a part under way. The bound on a group's calls bounds them too.
#[derive(Debug, Default)]
pub(crate) struct Pipelines {
    running: BTreeMap<u64, Pipeline>,
    last_id: u64,
}

#[derive(Debug)]
struct Pipeline {
    origin: Origin,
    /// For each part, the positions of its operations in the whole pipeline. They move to `ended` with its outcome.
    places: Vec<Vec<usize>>,
    ended: Vec<(Vec<usize>, Outcome)>,
}

impl Groups {
    pub(super) fn begin_parts(&mut self, whole: &Request, parts: Vec<GroupJob>, site: &mut Site) {
        self.pipelines.last_id += 1;
        let id = self.pipelines.last_id;
        let mut pipeline = Pipeline {
            origin: whole.origin,
            places: Vec::with_capacity(parts.len()),
            ended: Vec::with_capacity(parts.len()),
        };
        for (number, GroupJob { group, job, places }) in (0..).zip(parts) {
            pipeline.places.push(places);
            let request = Request {
                origin: Origin::Part(id, number),
                job,
                needs: Needs::default(),
                ..*whole
            };
            self.begin(GroupId(group), request, site);
        }
        self.pipelines.running.insert(id, pipeline);
    }

    /// Takes the outcome of a part, and answers the client once all parts have ended.
    pub(crate) fn on_part(&mut self, id: u64, number: u32, outcome: Outcome, site: &mut Site) {
        let Some(pipeline) = self.pipelines.running.get_mut(&id) else {
            return;
        };
        let places = std::mem::take(&mut pipeline.places[number as usize]);
        pipeline.ended.push((places, outcome));
        if (pipeline.ended.len() == pipeline.places.len() || active(Mutant::PartsUnawaited))
            && let Some(Pipeline { origin, ended, .. }) = self.pipelines.running.remove(&id)
        {
            calls::finish(origin, Outcome::Parts(ended), site);
        }
    }
}
