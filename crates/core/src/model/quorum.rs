//! Quorums: how many answers an operation needs, and who has given one. A tally counts distinct nodes, never messages,
//! so a duplicate acknowledgement counts once.
//!
//! A *fallback* is a node that answers in place of an unreachable replica. Its copy of a write counts only if no other
//! node of its machine is counted. While one replica of a partition is being replaced, the sets before and after the
//! change are its two *sides*, and a write needs a quorum of each.

use std::ops::Deref;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::id::{Epoch, NodeId};
use crate::base::mutants::{Mutant, active};

/// A quorum by number or by name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QuorumSize {
    /// Exactly this many, 1 to 9.
    Count(u8),
    /// One answer from anywhere.
    One,
    /// More than half of n.
    Quorum,
    /// All n.
    All,
    /// One answer from the coordinator's data centre.
    LocalOne,
    /// More than half of the replicas in the coordinator's data centre.
    LocalQuorum,
    /// More than half of the replicas in every data centre.
    EachQuorum,
    /// [`Self::LocalOne`] of a forwarded request, pinned to the data centre that received it.
    OneIn(DcId),
    /// [`Self::LocalQuorum`] of a forwarded request, pinned in the same way.
    QuorumIn(DcId),
}

impl QuorumSize {
    /// Reads a number from 1 to 9, or `one`, `quorum`, `all`, `local_one` or `local_quorum`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Some(match text {
            "one" => Self::One,
            "quorum" => Self::Quorum,
            "all" => Self::All,
            "local_one" => Self::LocalOne,
            "local_quorum" => Self::LocalQuorum,
            "each_quorum" => Self::EachQuorum,
            _ => match text.as_bytes() {
                [digit @ b'1'..=b'9'] => Self::Count(digit - b'0'),
                _ => return None,
            },
        })
    }

    /// The name or number as clients write it.
    #[must_use]
    pub fn as_text(self) -> String {
        match self {
            Self::Count(count) => count.to_string(),
            Self::One => "one".into(),
            Self::Quorum => "quorum".into(),
            Self::All => "all".into(),
            Self::LocalOne | Self::OneIn(_) => "local_one".into(),
            Self::LocalQuorum | Self::QuorumIn(_) => "local_quorum".into(),
            Self::EachQuorum => "each_quorum".into(),
        }
    }

    /// Pins a local quorum to `asked`, the data centre of the node that the client contacted.
    #[must_use]
    pub fn fixed(self, asked: DcId) -> Self {
        match self {
            Self::LocalOne => Self::OneIn(asked),
            Self::LocalQuorum => Self::QuorumIn(asked),
            other => other,
        }
    }

    /// True if it counts the answers of one data centre alone.
    #[must_use]
    pub fn is_local(self) -> bool {
        matches!(
            self,
            Self::LocalOne | Self::LocalQuorum | Self::OneIn(_) | Self::QuorumIn(_)
        )
    }

    /// Like [`Self::need`], for replicas that have changed since the request was checked. A quorum that is too large
    /// for them needs all of them instead of failing. With no replicas it is never met.
    #[must_use]
    pub(crate) fn need_or_all(self, replicas: &[Replica], local: DcId) -> Need {
        let need = if replicas.is_empty() {
            None
        } else {
            self.need(replicas, local).ok()
        };
        let need = need.unwrap_or(Need::Any(replicas.len().max(1) as u8));
        debug_assert!(
            usize::from(need.count()) <= replicas.len().max(1),
            "a quorum asks for no more answers than there are replicas"
        );
        need
    }

    /// What this asks of these replicas, seen from data centre `local`.
    ///
    /// # Errors
    /// [`QuorumTooLarge`] if it can never be met, whoever answers.
    pub(crate) fn need(self, replicas: &[Replica], local: DcId) -> Result<Need, QuorumTooLarge> {
        let n = replicas.len() as u8;
        let copies_in = |dc: DcId| replicas.iter().filter(|replica| replica.dc == dc).count() as u8;
        let any = |count: u8| {
            if count > n {
                Err(QuorumTooLarge { asked: count, n })
            } else {
                Ok(Need::Any(count))
            }
        };
        let of_dc = |dc: DcId, count: fn(u8) -> u8| match copies_in(dc) {
            0 => Err(QuorumTooLarge { asked: 1, n: 0 }),
            copies => Ok(Need::PerDc(SmallVec::inline([(dc, count(copies))]))),
        };
        match self {
            Self::Count(count) => any(count),
            Self::One => any(1),
            Self::Quorum => any(majority(n)),
            Self::All => any(n),
            Self::LocalOne => of_dc(local, |_| 1),
            Self::OneIn(dc) => of_dc(dc, |_| 1),
            Self::LocalQuorum => of_dc(local, majority),
            Self::QuorumIn(dc) => of_dc(dc, majority),
            Self::EachQuorum => {
                let mut dcs: SmallVec<DcId, 2> = replicas.iter().map(|replica| replica.dc).collect();
                dcs.sort_unstable();
                dcs.dedup();
                Ok(Need::PerDc(
                    dcs.into_iter().map(|dc| (dc, majority(copies_in(dc)))).collect(),
                ))
            }
        }
    }
}

/// More than half of `n`.
#[must_use]
pub(crate) fn majority(n: u8) -> u8 {
    n / 2 + 1
}

/// A data centre, as the ring numbers it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct DcId(pub u16);

impl DcId {
    /// No data centre.
    const NOWHERE: Self = Self(u16::MAX);
}

/// A node that replicates a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Replica {
    pub node: NodeId,
    /// Its data centre.
    pub dc: DcId,
}

/// A quorum that these replicas can never give.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{asked} answers asked of {n} copies")]
pub struct QuorumTooLarge {
    /// Answers asked.
    pub asked: u8,
    /// The number of replicas.
    pub n: u8,
}

/// What a quorum asks of a given set of replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Need {
    /// This many distinct replicas.
    Any(u8),
    /// This many in each of these data centres.
    PerDc(SmallVec<(DcId, u8), 2>),
}

impl Need {
    /// Answers needed in all.
    #[must_use]
    pub fn count(&self) -> u8 {
        match self {
            Self::Any(count) => *count,
            Self::PerDc(needs) => needs.iter().map(|need| need.1).sum(),
        }
    }
}

/// Where a tally stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// More answers are needed and may still come.
    Pending,
    /// Enough answered.
    Reached,
    /// Too many failed: it can't be reached any more.
    Unreachable,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Answer {
    Waiting,
    Counted,
    Failed,
}

/// Who has answered one operation, over its replicas.
#[derive(Clone, Debug)]
pub struct Tally {
    replicas: SmallVec<(Replica, Answer), 3>,
    /// How many entries at the front are replicas; the rest are fallbacks.
    n: u8,
    need: Need,
    /// Pairs of indexes into `replicas`: a fallback of a write, and an earlier entry on the same machine.
    on_one_machine: Vec<(u8, u8)>,
    /// During a change of replicas, those on the other side of the change: they must reach the same quorum.
    other_side: Option<Box<Tally>>,
}

impl Tally {
    /// A tally in which nobody has answered.
    #[must_use]
    pub fn new(replicas: &[Replica], need: Need) -> Self {
        Self {
            replicas: replicas.iter().map(|&replica| (replica, Answer::Waiting)).collect(),
            n: replicas.len() as u8,
            need,
            on_one_machine: Vec::new(),
            other_side: None,
        }
    }

    /// A tally of a read: what `size` asks of the replicas that serve reads.
    #[must_use]
    pub(crate) fn of_read(replicas: &[Replica], size: QuorumSize, local: DcId) -> Self {
        Self::new(replicas, size.need_or_all(replicas, local))
    }

    /// A tally of a write: what `size` asks of the replicas that serve reads and, during a change, of the other side
    /// too.
    #[must_use]
    pub(crate) fn of_write(replicas: &Replicas, size: QuorumSize, local: DcId) -> Self {
        Self::of_sides(replicas, |side| size.need_or_all(side, local))
    }

    /// A tally with a separate need for each side of a change.
    #[must_use]
    pub(crate) fn of_sides(replicas: &Replicas, need: impl Fn(&[Replica]) -> Need) -> Self {
        if active(Mutant::UnionCounts) {
            let all: SmallVec<Replica, 3> = replicas.writers().collect();
            return Self::new(&all, need(replicas));
        }
        let mut tally = Self::new(replicas, need(replicas));
        let others = replicas.others();
        let is_ignored = active(Mutant::OldSideAlone) || (replicas.len() == 1 && active(Mutant::AloneWhileMoving));
        if !others.is_empty() && !is_ignored {
            tally.other_side = Some(Box::new(Self::new(others, need(others))));
        }
        tally
    }

    /// Takes a fallback out of `line` (best first) for each replica that is `away`, assigns it, and returns the pairs.
    /// Where answers count by data centre, a fallback in another one counts nowhere, so replicas first get one from
    /// their own, and the rest get whichever are left. Among those, a fallback on a further machine comes first.
    pub(crate) fn take_fallbacks(
        &mut self,
        line: &mut SmallVec<Replica, 3>,
        away: &[Replica],
        share_machine: &impl Fn(NodeId, NodeId) -> bool,
    ) -> SmallVec<(Replica, Replica), 3> {
        let mut pairs = SmallVec::new();
        let mut without = SmallVec::<Replica, 3>::from(away);
        for takes_any in [false, true] {
            for replica in std::mem::take(&mut without) {
                let is_beside_holder = |node| {
                    let mut holders = self.replicas.iter().filter(|holder| holder.1 != Answer::Failed);
                    holders.any(|holder| share_machine(holder.0.node, node))
                };
                let suitable = (0..line.len()).filter(|&at| takes_any || line[at].dc == replica.dc);
                let Some(at) = suitable.min_by_key(|&at| is_beside_holder(line[at].node)) else {
                    without.push(replica);
                    continue;
                };
                let fallback = line.remove(at);
                self.assign_fallback(fallback, replica, share_machine);
                pairs.push((fallback, replica));
            }
        }
        pairs
    }

    /// Adds a fallback of a write for a replica, on each side that the replica belongs to.
    pub(crate) fn assign_fallback(
        &mut self,
        node: Replica,
        replica: Replica,
        share_machine: &impl Fn(NodeId, NodeId) -> bool,
    ) {
        let at = self.replicas.len();
        if self.replicas().iter().any(|own| own.node == replica.node) {
            self.add_fallback(node, replica.dc);
        }
        if self.replicas.len() > at && !active(Mutant::FallbackBesideHolderCounts) {
            let beside = (0..at).filter(|&earlier| share_machine(self.replicas[earlier].0.node, node.node));
            self.on_one_machine
                .extend(beside.map(|earlier| (at as u8, earlier as u8)));
        }
        if let Some(other) = &mut self.other_side {
            other.assign_fallback(node, replica, share_machine);
        }
    }

    /// True if `node` is one of the replicas.
    #[must_use]
    pub(crate) fn has_replica(&self, node: NodeId) -> bool {
        let replicas = &self.replicas[..usize::from(self.n)];
        let is_on_other_side = self.other_side.as_ref().is_some_and(|other| other.has_replica(node));
        is_on_other_side || replicas.iter().any(|replica| replica.0.node == node)
    }

    /// Adds a fallback, whose answer counts like a replica's. Where answers count by data centre, it counts only for a
    /// replica in its own: `dc` is the replica's.
    pub(crate) fn add_fallback(&mut self, node: Replica, dc: DcId) {
        if self.replicas.iter().all(|replica| replica.0.node != node.node) {
            let counts_in = if node.dc == dc { dc } else { DcId::NOWHERE };
            let node = Replica { dc: counts_in, ..node };
            self.replicas.push((node, Answer::Waiting));
        }
    }

    #[must_use]
    pub(crate) fn is_fallback(&self, node: NodeId) -> bool {
        let fallbacks = &self.replicas[usize::from(self.n)..];
        let is_on_other_side = self.other_side.as_ref().is_some_and(|other| other.is_fallback(node));
        is_on_other_side || fallbacks.iter().any(|replica| replica.0.node == node)
    }

    /// True if a fallback was counted.
    #[must_use]
    pub(crate) fn is_sloppy(&self) -> bool {
        let fallbacks = &self.replicas[usize::from(self.n)..];
        let is_on_other_side = self.other_side.as_ref().is_some_and(|other| other.is_sloppy());
        is_on_other_side || fallbacks.iter().any(|replica| replica.1 == Answer::Counted)
    }

    /// Counts `node`. Counting it again, or a node that is no replica, changes nothing.
    pub fn count(&mut self, node: NodeId) {
        let counts_again = active(Mutant::DuplicateAcksCount) && self.has_counted(node);
        let other = if counts_again { self.waiting().next() } else { None };
        if let Some(other) = other {
            self.set(other, Answer::Counted);
        }
        self.set(node, Answer::Counted);
        debug_assert!(
            self.waiting().all(|other| other != node),
            "an answer counts on both sides of a change"
        );
    }

    /// Records that `node` will not answer. A node that was counted stays counted.
    pub fn fail(&mut self, node: NodeId) {
        self.set(node, Answer::Failed);
    }

    /// The copies counted; no more than there are replicas.
    #[must_use]
    pub fn answered(&self) -> u8 {
        self.copies(|_, answer| answer == Answer::Counted).min(self.n)
    }

    /// How many copies the nodes that `holds` selects make: each one, except a fallback beside an earlier one of them.
    #[inline]
    fn copies(&self, holds: impl Fn(Replica, Answer) -> bool) -> u8 {
        let holds_at = |at: u8| {
            let (replica, answer) = self.replicas[usize::from(at)];
            holds(replica, answer)
        };
        let is_beside_holder = |at| (self.on_one_machine.iter()).any(|pair| pair.0 == at && holds_at(pair.1));
        let holders = (0..self.replicas.len() as u8).filter(|&at| holds_at(at));
        holders.filter(|&at| !is_beside_holder(at)).count() as u8
    }

    /// Answers needed.
    #[must_use]
    pub fn needed(&self) -> u8 {
        self.need.count()
    }

    /// The number of replicas.
    #[must_use]
    pub fn n(&self) -> u8 {
        self.n
    }

    /// The replicas it counts over.
    #[must_use]
    pub fn replicas(&self) -> SmallVec<Replica, 3> {
        let replicas = &self.replicas[..usize::from(self.n)];
        replicas.iter().map(|replica| replica.0).collect()
    }

    /// Replicas and fallbacks that have neither answered nor failed; while a replica changes some of them twice.
    pub fn waiting(&self) -> impl Iterator<Item = NodeId> + '_ {
        let others = self.other_side.iter().flat_map(|other| &other.replicas);
        let waiting = self
            .replicas
            .iter()
            .chain(others)
            .filter(|replica| replica.1 == Answer::Waiting);
        waiting.map(|replica| replica.0.node)
    }

    /// True if `node` has neither answered nor failed.
    #[must_use]
    pub(crate) fn awaits(&self, node: NodeId) -> bool {
        self.waiting().any(|waiting| waiting == node)
    }

    /// True if `node` was counted.
    #[must_use]
    pub(crate) fn has_counted(&self, node: NodeId) -> bool {
        let others = self.other_side.iter().flat_map(|other| &other.replicas);
        let mut replicas = self.replicas.iter().chain(others);
        replicas.any(|replica| replica.0.node == node && replica.1 == Answer::Counted)
    }

    /// True once every replica has answered or failed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.replicas.iter().all(|replica| replica.1 != Answer::Waiting)
    }

    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.verdict_without(&[])
    }

    /// True if an answer from this data centre can count.
    #[must_use]
    pub(crate) fn counts_in(&self, dc: DcId) -> bool {
        match &self.need {
            Need::Any(_) => true,
            Need::PerDc(needs) => needs.iter().any(|need| need.0 == dc),
        }
    }

    /// The verdict if those of these nodes that have not answered never will.
    #[must_use]
    #[inline]
    pub(crate) fn verdict_without(&self, unasked: &[NodeId]) -> Verdict {
        let own = self.own_verdict(unasked);
        let Some(other) = &self.other_side else { return own };
        match (own, other.own_verdict(unasked)) {
            (Verdict::Unreachable, _) | (_, Verdict::Unreachable) => Verdict::Unreachable,
            (Verdict::Reached, Verdict::Reached) => Verdict::Reached,
            (Verdict::Pending, _) | (_, Verdict::Pending) => Verdict::Pending,
        }
    }

    fn own_verdict(&self, unasked: &[NodeId]) -> Verdict {
        let judge = |need: u8, dc: Option<DcId>| {
            let is_there = |replica: Replica| dc.is_none_or(|dc| dc == replica.dc);
            let may_count = |replica: Replica, answer| match answer {
                Answer::Counted => is_there(replica),
                Answer::Waiting => is_there(replica) && !unasked.contains(&replica.node),
                Answer::Failed => false,
            };
            if self.copies(|replica, answer| answer == Answer::Counted && is_there(replica)) >= need {
                Verdict::Reached
            } else if self.copies(may_count) < need {
                Verdict::Unreachable
            } else {
                Verdict::Pending
            }
        };
        match &self.need {
            Need::Any(need) => judge(*need, None),
            Need::PerDc(needs) => {
                let mut worst = Verdict::Reached;
                for &(dc, need) in needs {
                    match judge(need, Some(dc)) {
                        Verdict::Unreachable => return Verdict::Unreachable,
                        Verdict::Pending => worst = Verdict::Pending,
                        Verdict::Reached => {}
                    }
                }
                worst
            }
        }
    }

    fn set(&mut self, node: NodeId, answer: Answer) {
        for replica in &mut self.replicas {
            if replica.0.node == node && replica.1 == Answer::Waiting {
                replica.1 = answer;
            }
        }
        if let Some(other) = &mut self.other_side {
            other.set(node, answer);
        }
    }
}

/// The replicas of a partition that serve reads, in order, and the ring epoch since which they do.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Replicas {
    /// Sent with every request that was planned with these replicas.
    pub epoch: Epoch,
    /// Shared, because every command clones its replicas.
    sides: Arc<Sides>,
}

#[derive(PartialEq, Eq, Debug, Default)]
struct Sides {
    nodes: SmallVec<Replica, 3>,
    others: SmallVec<Replica, 3>,
}

impl Replicas {
    /// `others` is empty unless a replica is changing.
    #[must_use]
    pub fn new(epoch: Epoch, nodes: SmallVec<Replica, 3>, others: SmallVec<Replica, 3>) -> Self {
        let sides = Arc::new(Sides { nodes, others });
        Self { epoch, sides }
    }

    /// During a change: the replicas as they were, or as they will be. A write needs as many of them as of those that
    /// serve reads; the two sets differ by one node.
    #[must_use]
    pub fn others(&self) -> &[Replica] {
        &self.sides.others
    }

    /// All that take writes, each once.
    pub fn writers(&self) -> impl Iterator<Item = Replica> {
        let is_new = |replica: &&Replica| !self.contains(replica);
        self.iter().chain(self.others().iter().filter(is_new)).copied()
    }
}

impl Deref for Replicas {
    type Target = [Replica];

    fn deref(&self) -> &[Replica] {
        &self.sides.nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replicas(dcs: &[u16]) -> Vec<Replica> {
        dcs.iter()
            .enumerate()
            .map(|(i, &dc)| Replica {
                node: NodeId(i as u32),
                dc: DcId(dc),
            })
            .collect()
    }

    #[test]
    fn a_node_that_answers_twice_counts_once() {
        let mut tally = Tally::new(&replicas(&[0, 0, 0]), Need::Any(2));
        tally.count(NodeId(1));
        tally.count(NodeId(1));
        tally.count(NodeId(77));
        assert_eq!((tally.answered(), tally.verdict()), (1, Verdict::Pending));
        tally.count(NodeId(2));
        assert_eq!(tally.verdict(), Verdict::Reached);
    }

    #[test]
    fn a_quorum_is_unreachable_once_too_many_have_failed() {
        let mut tally = Tally::new(&replicas(&[0, 0, 0]), Need::Any(2));
        tally.fail(NodeId(0));
        assert_eq!(tally.verdict(), Verdict::Pending);
        tally.fail(NodeId(1));
        assert_eq!(tally.verdict(), Verdict::Unreachable);
    }

    /// The replicas are the nodes 0 to 2, of which `away` have failed. Node m shares a machine with 10 + m and 20 + m.
    fn with_fallbacks(w: u8, away: &[usize], fallbacks: &[u32]) -> Tally {
        let replicas = replicas(&[0, 0, 0]);
        let mut tally = Tally::new(&replicas, Need::Any(w));
        let away = Vec::from_iter(away.iter().map(|at| replicas[*at]));
        away.iter().for_each(|replica| tally.fail(replica.node));
        let fallback = |&id| Replica {
            node: NodeId(id),
            dc: DcId(0),
        };
        let mut line = fallbacks.iter().map(fallback).collect();
        tally.take_fallbacks(&mut line, &away, &|one, other| one.0 % 10 == other.0 % 10);
        tally
    }

    #[test]
    fn a_fallback_is_no_further_copy_beside_a_node_that_is_counted() {
        for beside in [[0, 10], [10, 0]] {
            let mut tally = with_fallbacks(2, &[1, 2], &[10, 11]);
            beside.into_iter().for_each(|node| tally.count(NodeId(node)));
            assert_eq!((tally.answered(), tally.verdict()), (1, Verdict::Pending));
            tally.count(NodeId(11));
            assert_eq!((tally.answered(), tally.verdict()), (2, Verdict::Reached));
        }
        assert_eq!(with_fallbacks(2, &[1, 2], &[10, 20]).verdict(), Verdict::Unreachable);
        assert_eq!(with_fallbacks(2, &[0, 1, 2], &[11, 21]).verdict(), Verdict::Unreachable);
    }

    #[test]
    fn a_fallback_counts_once_the_replica_beside_it_has_failed() {
        let mut tally = with_fallbacks(2, &[1], &[10]);
        tally.count(NodeId(10));
        tally.fail(NodeId(0));
        tally.count(NodeId(2));
        assert_eq!(tally.verdict(), Verdict::Reached);
    }

    #[test]
    fn a_fallback_on_a_further_machine_is_taken_first() {
        let tally = with_fallbacks(3, &[1], &[10, 12, 11]);
        assert_eq!(Vec::from_iter(tally.waiting()), [0, 2, 11].map(NodeId));
    }

    #[test]
    fn each_quorum_needs_a_majority_in_every_data_centre() {
        let replicas = replicas(&[0, 0, 0, 1, 1, 1]);
        let need = QuorumSize::EachQuorum.need(&replicas, DcId(0)).expect("fits");
        let mut tally = Tally::new(&replicas, need);
        for node in [0, 1, 2, 3] {
            tally.count(NodeId(node));
        }
        assert_eq!(tally.verdict(), Verdict::Pending);
        tally.count(NodeId(5));
        assert_eq!(tally.verdict(), Verdict::Reached);
    }

    #[test]
    fn more_answers_than_copies_are_refused() {
        assert_eq!(
            QuorumSize::Count(4).need(&replicas(&[0, 0, 0]), DcId(0)),
            Err(QuorumTooLarge { asked: 4, n: 3 })
        );
        assert!(QuorumSize::LocalQuorum.need(&replicas(&[1]), DcId(0)).is_err());
    }

    #[test]
    fn names_and_numbers_are_read_and_written_alike() {
        for text in [
            "1",
            "9",
            "one",
            "quorum",
            "all",
            "local_one",
            "local_quorum",
            "each_quorum",
        ] {
            assert_eq!(QuorumSize::parse(text).expect("legal").as_text(), text);
        }
        for text in ["0", "10", "Quorum", ""] {
            assert_eq!(QuorumSize::parse(text), None);
        }
    }
}
