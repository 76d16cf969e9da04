//! The upkeep of a StatefulSet that the autoscaler owns. Every founding node and member gets a pod, a cluster above
//! `scaling.max` drains down to it, and the volume of a node that has handed all its data over is deleted. A node that
//! was removed without handing over keeps its volume, which may hold the last copy of a record.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use torc_core::base::id::NodeId;
use torc_core::cluster::scaling::{ScalingMode, State, ordinal};
use torc_core::cluster::{ChangeRequest, Cluster};
use torc_host::config::{Config, ScalingConfig};

use super::kubernetes::StatefulSet;
use crate::shell::state::Shell;

const CALL_EVERY: Duration = Duration::from_secs(5);
/// How often leaving nodes are checked. A node is removed one second after it has handed over its data. If no check
/// falls in that second, its volume is not known to be empty, and stays.
const WATCH_EVERY: Duration = Duration::from_millis(100);

/// The name of the StatefulSet, if Torc is to change it.
pub(super) fn stateful_set(config: &ScalingConfig) -> Option<&str> {
    if config.mode() == Some(ScalingMode::Apply) {
        config.stateful_set()
    } else {
        None
    }
}

/// Starts a pod for each node in `join`, while this node has no cluster yet. A StatefulSet without `replicas` begins
/// with one pod, which would wait for ever for the others.
pub(crate) fn start_founders(config: &Config) {
    let Some(name) = stateful_set(&config.scaling) else {
        return;
    };
    let name = name.to_owned();
    let founders = config.join.len();
    tokio::task::spawn_local(async move {
        let mut failure = Failure::default();
        while !failure.record(raise(&name, founders).await) {
            sleep(CALL_EVERY).await;
        }
    });
}

/// Keeps a pod for every member, and deletes the volume claims of nodes that have left, until the node stops.
pub(super) async fn tend(shell: Rc<Shell>, name: String) {
    let leavers = RefCell::new(Leavers::default());
    let mut failure = Failure::default();
    let watch = async {
        while !shell.shared.is_draining() {
            let ring = shell.shared.ring();
            leavers
                .borrow_mut()
                .record(ring.cluster(), handed_over(&shell, ring.cluster()));
            sleep(WATCH_EVERY).await;
        }
    };
    let call = async {
        loop {
            sleep(CALL_EVERY).await;
            failure.record(round(&shell, &name, &leavers).await);
        }
    };
    tokio::select! {
        () = watch => {}
        () = call => {}
    }
}

async fn round(shell: &Shell, name: &str, leavers: &RefCell<Leavers>) -> anyhow::Result<()> {
    let is_leading = shell.engine.borrow().node().group().is_leading();
    let ring = shell.shared.ring();
    // A follower may not have heard yet that a leaving node is gone, and would bring its pod back.
    let members = ring
        .cluster()
        .living()
        .filter(|(_, member)| is_leading || member.may_hold());
    let highest = members.filter_map(|(_, member)| ordinal(&member.name)).max();
    raise(name, highest.map_or(0, |number| number + 1)).await?;
    let spare = leavers.borrow().spare.clone();
    if is_leading {
        for pod in spare {
            if StatefulSet::of_this_pod(name)?.delete_claim(&pod).await? {
                tracing::info!("autoscaler: {pod} has handed everything over, and has no volume claim any more");
                leavers.borrow_mut().spare.remove(&pod);
            }
        }
    }
    Ok(())
}

async fn raise(name: &str, least: usize) -> anyhow::Result<()> {
    if StatefulSet::of_this_pod(name)?.raise(least).await? {
        tracing::info!("autoscaler: the StatefulSet had too few pods, and has {least} now");
    }
    Ok(())
}

/// The members that run, hold nothing, and are about to be removed.
fn handed_over(shell: &Shell, cluster: &Cluster) -> Vec<NodeId> {
    if !cluster.living().any(|(_, member)| member.is_leaving()) {
        return Vec::new();
    }
    let liveness = shell.engine.borrow().node().liveness_view();
    let mut nodes = cluster.dismissible(&liveness);
    nodes.retain(|node| !liveness.dead.contains(node));
    nodes
}

/// What this node has observed of leaving members. A restart loses it, and their volumes then stay.
#[derive(Debug, Default)]
struct Leavers {
    /// Members that had handed over all their data at the last check.
    empty: BTreeMap<NodeId, Arc<str>>,
    /// Former members whose volumes hold nothing.
    spare: BTreeSet<Arc<str>>,
    /// How many nodes have ever joined.
    joined: u32,
}

impl Leavers {
    fn record(&mut self, cluster: &Cluster, handed_over: Vec<NodeId>) {
        let gone = std::mem::take(&mut self.empty)
            .into_iter()
            .filter(|(id, _)| cluster.was_removed(*id));
        self.spare.extend(gone.map(|(_, name)| name));
        // A newcomer may have the name, and so the claim, of a node that has left.
        let has_joined = |id| cluster.member(id).is_some() || cluster.was_removed(id);
        while has_joined(NodeId(self.joined + 1)) {
            self.joined += 1;
            self.spare.clear();
        }
        let named = |id| Some((id, Arc::clone(&cluster.member(id)?.name)));
        self.empty = handed_over.into_iter().filter_map(named).collect();
    }
}

/// Since when the leader has seen more nodes than `scaling.max`, while no node was missing and no change was under way.
#[derive(Debug, Default)]
pub(super) struct Excess(Option<Instant>);

impl Excess {
    /// The request that drains the pods with the highest ordinals, once the excess has lasted `scaling.rest_seconds`.
    pub(super) fn check(&mut self, shell: &Shell, state: State) -> Option<ChangeRequest> {
        let config = &shell.shared.config.scaling;
        let ring = shell.shared.ring();
        let copies = ring
            .cluster()
            .placements()
            .map(|(_, placement)| placement.wanted.copies());
        let staying = config.max.max(copies.max().map_or(0, usize::from));
        let mut members = Vec::from_iter(ring.cluster().living().map(|(_, member)| member));
        let has_one_dc = members.iter().all(|member| member.dc == members[0].dc);
        if !matches!(state, State::Watching | State::Hot(_)) || members.len() <= staying || !has_one_dc {
            self.0 = None;
            return None;
        }
        if self.0.get_or_insert_with(Instant::now).elapsed() < Duration::from_secs(config.rest_seconds) {
            return None;
        }
        self.0 = None;
        members.sort_by_key(|member| ordinal(&member.name));
        Some(ChangeRequest {
            leave: members[staying..]
                .iter()
                .map(|member| member.name.to_string())
                .collect(),
            ..ChangeRequest::default()
        })
    }
}

/// The last failure of a call that is repeated, so that the log has it once.
#[derive(Debug, Default)]
struct Failure(Option<String>);

impl Failure {
    /// Logs a failure unless it equals the previous one. Returns true for a success.
    fn record(&mut self, result: anyhow::Result<()>) -> bool {
        let failure = result.err().map(|error| format!("{error:#}"));
        if let Some(news) = failure.as_ref()
            && failure != self.0
        {
            tracing::warn!("autoscaler: a call to Kubernetes failed, and will be repeated: {news}");
        }
        self.0 = failure;
        self.0.is_none()
    }
}

#[cfg(test)]
mod tests {
    use torc_core::cluster::{Command, Member};

    use super::*;

    fn apply(cluster: &mut Cluster, command: Command) {
        cluster.apply(cluster.epoch() + 1, command).expect("taken");
    }

    #[test]
    fn only_the_volume_of_a_node_that_has_handed_over_is_spare_and_only_until_another_joins() {
        let mut cluster = Cluster::new(8);
        let mut leavers = Leavers::default();
        for id in 1..=5 {
            apply(
                &mut cluster,
                Command::Join(NodeId(id), Member::named(&format!("t-{}", id - 1))),
            );
        }
        // The change is called off for t-3, which takes records again, and is then lost.
        leavers.record(&cluster, vec![NodeId(4), NodeId(5)]);
        leavers.record(&cluster, vec![NodeId(5)]);
        assert!(leavers.spare.is_empty());
        apply(&mut cluster, Command::Remove(NodeId(4)));
        apply(&mut cluster, Command::Remove(NodeId(5)));
        leavers.record(&cluster, Vec::new());
        assert_eq!(leavers.spare, ["t-4".into()].into());
        apply(&mut cluster, Command::Join(NodeId(6), Member::named("t-4")));
        leavers.record(&cluster, Vec::new());
        assert!(leavers.spare.is_empty());
    }
}
