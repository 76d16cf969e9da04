//! Refusals of cluster changes, with messages that say what to do; and the check whether a node or a machine may be
//! stopped without failing requests. The *cluster group* is the Raft group that decides on members and buckets.

use http::StatusCode;
use torc_core::access;
use torc_core::base::id::NodeId;
use torc_core::cluster::group_view::GroupView;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Duty, Flaw, LivenessView, Needed, Objection, Obstacle, Phase, Refusal};
use torc_core::gossip::member::Usage;
use torc_core::model::bucket::{Bucket, Mode};
use torc_core::node::Node;

use crate::http::admin::cluster::{name_of, names_of, partitions};
use crate::http::api::Blocked;
use crate::http::reply::HttpReply;
use crate::http::reply::problem::{Code, Problem};

impl Problem {
    /// 409: the cluster is in no state for this.
    #[must_use]
    pub fn change_refused(message: impl Into<String>) -> Self {
        Self::new(Code::ChangeRefused, message)
    }

    /// 503 if the cluster group can't decide anything now; otherwise `None`.
    #[must_use]
    pub fn of_group(cluster: &Cluster, liveness: &LivenessView) -> Option<Self> {
        let Blocked { message, advice } = group_words(cluster, liveness)?;
        Some(Self::new(Code::Unavailable, format!("{message}; {advice}")))
    }

    /// Why a change request is not proposed.
    #[must_use]
    pub fn of_objection(objection: Objection, cluster: &Cluster) -> Self {
        match objection {
            Objection::NoMember(name) => Self::new(
                Code::NotFound,
                format!("no member is named '{name:.253}'; `torc cluster status` lists them"),
            ),
            Objection::NamedTwice(name) => Self::bad_request(format!("the change names {name} twice; name it once")),
            Objection::Running(name) => Self::change_refused(format!(
                "{name} is running, and removing it could lose writes; `torc cluster leave {name}` hands its data over \
                 first"
            )),
            Objection::Away(name) => Self::change_refused(format!(
                "{name} does not answer, so it can neither give nor take copies; start it, or if it is lost: torc \
                 cluster remove {name}"
            )),
            Objection::InDoubt(name) => Self::change_refused(format!(
                "{name} does not answer this node, but is not known to be dead; ask again later, or ask another node"
            )),
            Objection::Obstacle(obstacle) => {
                let Blocked { message, advice } = obstacle_words(cluster, obstacle);
                Self::change_refused(format!("{message}; {advice}"))
            }
            Objection::Refused(refusal) => refusal.into(),
        }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let (code, advice) = match refusal {
            Refusal::Stale => (Code::RingChanged, "; look at a new plan, and ask again"),
            Refusal::Moving => (Code::ChangeRefused, "; ask again after `torc cluster wait`"),
            Refusal::TooFewNodes => (
                Code::ChangeRefused,
                "; add nodes first (`torc cluster status` shows their data centres)",
            ),
            Refusal::Unknown => (Code::NotFound, "; it was removed in the meantime"),
            Refusal::TooOld | Refusal::Bucket(Flaw::NotUpgraded) => {
                return Self::change_refused(Flaw::NotUpgraded.to_string());
            }
            Refusal::Bucket(Flaw::Fixed(_) | Flaw::WholeOrSplit | Flaw::TooMany | Flaw::TooManyPlacements)
            | Refusal::NameTaken
            | Refusal::NotNext => (Code::ChangeRefused, ""),
            Refusal::Access(refusal) => return refusal.into(),
            Refusal::Bucket(_) | Refusal::Invalid => (Code::BadRequest, ""),
        };
        Self::new(code, format!("{refusal}{advice}"))
    }
}

impl From<access::Refusal> for Problem {
    fn from(refusal: access::Refusal) -> Self {
        let code = match refusal {
            access::Refusal::BadName => Code::BadRequest,
            access::Refusal::NoSuchUser => Code::NoSuchUser,
            access::Refusal::NoSuchKey => Code::NotFound,
            _ => Code::ChangeRefused,
        };
        Self::new(code, refusal.to_string())
    }
}

/// Pairs what is in the way with what to do about it.
fn blocked(message: String, advice: String) -> Blocked {
    Blocked { message, advice }
}

/// Why the cluster group can't decide anything; `None` if it can.
pub(super) fn group_words(cluster: &Cluster, liveness: &LivenessView) -> Option<Blocked> {
    if liveness.reaches_majority() {
        let what = "the cluster group finds no leader, so members and buckets can't change";
        let advice = "start all nodes, or if most voters have lost their disks: torc cluster rescue";
        return liveness.is_leaderless.then(|| blocked(what.into(), advice.into()));
    }
    let names = names_of(cluster, &liveness.missing_voters).join(", ");
    Some(blocked(
        format!("the cluster group has no majority without {names}, so members and buckets can't change"),
        format!("start {names}, or if that is impossible: torc cluster rescue"),
    ))
}

/// Why replicas can't be placed as the buckets want.
pub(super) fn obstacle_words(cluster: &Cluster, obstacle: Obstacle) -> Blocked {
    match obstacle {
        Obstacle::TooFewNodes { wanted, left } => {
            let is_short = |bucket: &Bucket| cluster.copies_possible(bucket.id) == left && left < wanted;
            // A leave that is refused has changed nothing, so no bucket is short yet.
            let is_any_short = cluster.buckets().any(|(bucket, _)| is_short(bucket));
            let name_if_meant = |(bucket, _): &(Bucket, _)| match cluster.wanted_by(bucket.id)? {
                its if its.copies() != wanted || (is_any_short && !is_short(bucket)) => None,
                // Any node could hold this bucket's replicas, so if no node is left, the message does not single it
                // out.
                Wanted::Copies(_) if left == 0 => None,
                Wanted::Copies(_) => Some(bucket.label()),
                Wanted::ByDc(by_dc) => {
                    let dcs = Vec::from_iter(by_dc.keys().map(|dc| &**dc));
                    Some(format!("{} in {}", bucket.label(), dcs.join(" and ")))
                }
            };
            let names = Vec::from_iter(cluster.buckets().filter_map(name_if_meant)).join(", ");
            let copies = if wanted == 1 { "copy" } else { "copies" };
            blocked(
                format!("a bucket wants {wanted} {copies} ({names}), and the nodes that stay can hold {left}"),
                "add nodes that can hold it, let fewer leave, or change its --n or --placement with `torc bucket set`"
                    .into(),
            )
        }
        Obstacle::Full { node, bytes, free } => {
            let name = name_of(cluster, node);
            let bytes = bytes.div_ceil(1 << 20);
            let free = free >> 20;
            blocked(
                format!("{name} would have to take about {bytes} MiB, and its disk has room for {free} MiB"),
                format!("free space on {name}, add nodes, or shift the shares with `torc cluster set-capacity`"),
            )
        }
        Obstacle::Away { node } => {
            let name = name_of(cluster, node);
            blocked(format!("{name} is to get copies, and is away"), bring_back(&name))
        }
    }
}

/// Says that `count` partitions wait for the node `name` to do its part in their moves.
pub(super) fn wait_words(name: &str, duty: Duty, count: u32) -> Blocked {
    let (what, advice) = match duty {
        Duty::Give => ("is to give them, and is away", bring_back(name)),
        Duty::Take => ("is to take them, and is away", bring_back(name)),
        Duty::Stay => ("is one of their replicas, and is away", bring_back(name)),
        Duty::Clear => ("is to clear them out, and is away", bring_back(name)),
        Duty::FreeSpace => (
            "is to take them, and its disk is full",
            format!("free space on {name}, or: torc cluster abort"),
        ),
    };
    blocked(format!("{}: {name} {what}", partitions(count as usize)), advice)
}

/// Says that a leaving node stays a voter of the cluster group because its successor, `name`, is unreachable.
pub(super) fn vote_words(name: &str) -> Blocked {
    blocked(
        format!("a leaver keeps its vote while {name} is away"),
        bring_back(name),
    )
}

fn bring_back(name: &str) -> String {
    format!("start {name}, or if it is lost: torc cluster replace {name} (or remove {name})")
}

/// `GET /v1/cluster/may_stop`: 409 if waiting does not help, 503 if it may.
#[must_use]
pub fn may_stop(node: &Node) -> HttpReply {
    may_stop_together(node, &[node.id()], &name_of(node.ring().cluster(), node.id()))
}

/// `GET /v1/cluster/machine_may_stop`: the same for all nodes on this one's machine at once.
#[must_use]
pub fn machine_may_stop(node: &Node) -> HttpReply {
    let cluster = node.ring().cluster();
    let machine = cluster.member(node.id()).map_or("", |member| member.machine());
    may_stop_together(node, &cluster.nodes_beside(node.id()), &format!("machine {machine}"))
}

/// Answers whether these nodes may stop at once. `name` is what a refusal calls them.
fn may_stop_together(node: &Node, stopping: &[NodeId], name: &str) -> HttpReply {
    let liveness = node.liveness_view();
    let ring = node.ring();
    let groups = node.groups();
    let needed = |liveness: &LivenessView| {
        let verdict = liveness.may_stop(stopping, ring);
        verdict
            .and_then(|()| liveness.groups_may_lose(stopping, &groups, ring))
            .err()
    };
    let cluster = ring.cluster();
    // Waiting does not help if the nodes are needed even with all members ready, and no replica is on its way.
    let lasting = if will_stay(cluster, &groups) {
        needed(&all_ready(cluster))
    } else {
        None
    };
    let is_lasting = lasting.is_some();
    let Some(Needed { bucket, unfit }) = lasting.or_else(|| needed(&liveness)) else {
        return HttpReply::json(StatusCode::OK, "{\"status\":\"may_stop\"}".into());
    };
    let why = if unfit.is_empty() && stopping.len() > 1 {
        "it needs the copies there even while all other nodes run; give it three copies on three machines".into()
    } else if unfit.is_empty() && bucket.mode == Mode::Consistent {
        "its majority needs this copy even while all other nodes run; give it three copies".into()
    } else if unfit.is_empty() {
        "its r or w needs this copy even while all other nodes run; give it more copies or smaller quorums".into()
    } else if unfit.iter().all(|replica| cluster.was_removed(*replica)) {
        let removed = names_of(cluster, &unfit).join(", ");
        format!("the copies of {removed} are not replaced yet; `torc cluster status` shows how far that is")
    } else {
        format!(
            "other replicas are away, full or not ready; wait for {}",
            names_of(cluster, &unfit).join(", ")
        )
    };
    let bucket = &bucket.name;
    let message = format!("requests to bucket '{bucket}' would fail without {name}: {why}");
    if !is_lasting {
        return Problem::new(Code::Unavailable, message).reply();
    }
    let awaited = Vec::from_iter(liveness.worth_waiting_for(stopping, &groups, ring));
    lasting_refusal(message, &awaited, cluster)
}

/// Whoever must stop a node despite this refusal learns from `wait_for` whether that would fail further requests now.
fn lasting_refusal(message: String, awaited: &[NodeId], cluster: &Cluster) -> HttpReply {
    let names = names_of(cluster, awaited);
    let message = if names.is_empty() {
        message
    } else {
        let names = names.join(", ");
        format!("{message}. More would fail now, since other replicas are away, full or not ready; wait for {names}")
    };
    let mut fields = String::new();
    Problem::new(Code::ChangeRefused, message).push_fields(&mut fields);
    let body = format!(r#"{{{fields},"wait_for":{}}}"#, serde_json::json!(names));
    HttpReply::json(StatusCode::CONFLICT, body)
}

/// A liveness view in which all members are ready: the best that waiting for other nodes can bring.
fn all_ready(cluster: &Cluster) -> LivenessView {
    let ready = Usage {
        is_ready: true,
        ..Usage::default()
    };
    LivenessView {
        usage: cluster.members().map(|(id, _)| (id, ready)).collect(),
        ..LivenessView::default()
    }
}

/// True if no bucket is about to get more replicas or voters.
fn will_stay(cluster: &Cluster, groups: &[GroupView]) -> bool {
    let has_its_voters = |group: &GroupView| group.electorate().len() >= group.replicas.len();
    matches!(cluster.phase(), Phase::Settled | Phase::Aborted)
        && cluster.is_at_rest()
        && groups.iter().all(has_its_voters)
}
