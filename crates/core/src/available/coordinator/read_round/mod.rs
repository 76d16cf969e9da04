//! Quorum read with read repair: counts and merges the replies of a partition's replicas, writes back before a strict
//! answer, and finally repairs stale replicas. Reads that no comparison has settled go this way.
//!
//! ```text
//! ask the replicas ──r counted──▶ (strict: too few replicas hold it ──write back──▶) ready ──all answered──▶ repair
//! ```
//!
//! [Spares](super::replica_choice) are asked if others fail or lag. A new ring or room for long replies restarts it.

mod read_repair;
mod salvage;
mod write_back;

use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::long_answers::LongAnswers;
use crate::available::coordinator::merged::{Merged, clears_of, holds};
use crate::available::coordinator::read_round::write_back::WriteBack;
use crate::available::coordinator::replica_choice::{Breadth, Spares, reachable, take_spares};
use crate::available::coordinator::ring_mismatch::{OtherRing, never_comes};
use crate::base::id::{Epoch, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::ring::Partitions;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::outcome::{Answered, Cause};
use crate::model::quorum::{DcId, QuorumSize, Replicas, Tally, Verdict};
use crate::model::read::ReadWant;
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, ReadAnswer, Records, Refusal};
use crate::site::Site;
use crate::site::backlog::{Account, Charge, JOB_BYTES, bytes_of};
use crate::site::event::Event;

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum RoundState {
    /// More answers are needed.
    Pending,
    /// The answer may be given.
    Ready,
    /// The read has failed.
    Failed(Cause),
}

#[derive(Debug)]
pub(crate) struct ReadRound {
    meta: Meta,
    /// The number of the last request, and the partition's epoch (its version in the ring) under which it was sent.
    attempt: Attempt,
    want: ReadWant,
    partitions: Partitions,
    replicas: Replicas,
    /// The read quorum as requested, not as a count, since the count may change with the replicas.
    r: QuorumSize,
    tally: Tally,
    answers: Vec<(NodeId, ReadAnswer)>,
    sources: Sources,
    /// Fallbacks (nodes that keep hints for replicas that are down) may be asked, and were not yet.
    may_ask_fallbacks: bool,
    /// Replicas that have refused because their ring differs from this node's.
    other_ring: OtherRing,
    long_answers: LongAnswers,
    /// The read fails if a replica has more to send. Its client then asks for less.
    pub bytes_max: usize,
    /// Corrupt records fail the read only if a replica that has not answered may have a good copy.
    pub salvages: bool,
    write_back: Option<Box<WriteBack>>,
    spares: Spares,
    /// When the spares are asked after all.
    spares_due: Time,
    /// Accounts for the memory that the round holds after the reply, while it waits to do read repair.
    charge: Option<Charge>,
}

/// Whose answers count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Sources {
    /// The result is written back first if too few replicas hold it.
    pub strict: bool,
    /// Fallbacks are not asked.
    pub replicas_alone: bool,
    pub breadth: Breadth,
    pub patience: Patience,
}

/// Whose answers a read still waits for once it has its quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Patience {
    Nobody,
    /// The replicas that were asked, as long as the quorum rests on a fallback.
    Replicas,
    /// Every node that was asked.
    All,
}

impl Sources {
    /// All replicas, and fallbacks unless it is strict.
    #[must_use]
    pub(crate) fn all(strict: bool) -> Self {
        Self {
            strict,
            replicas_alone: strict,
            breadth: Breadth::All,
            patience: Patience::Nobody,
        }
    }

    /// The fewest replicas that make the quorum. A strict read asks all, since it must find more holders than that.
    #[must_use]
    pub(crate) fn quorum(strict: bool) -> Self {
        let breadth = if strict { Breadth::All } else { Breadth::Quorum };
        Self {
            breadth,
            ..Self::all(strict)
        }
    }
}

impl ReadRound {
    /// Asks the replicas among these sources; the unreachable have failed already.
    #[must_use]
    pub(crate) fn start(
        sources: Sources,
        meta: Meta,
        replicas: &Replicas,
        r: QuorumSize,
        mut want: ReadWant,
        site: &mut Site,
    ) -> Self {
        let long_answers = LongAnswers::expected(&mut want, replicas.len(), site);
        let op = meta.id;
        let number = 0;
        let epoch = Epoch::default();
        let mut round = Self {
            meta,
            attempt: Attempt { op, number, epoch },
            partitions: site.routing.partitions(),
            replicas: replicas.clone(),
            r,
            tally: Tally::of_read(replicas, r, site.routing.own_dc()),
            answers: Vec::new(),
            sources,
            may_ask_fallbacks: false,
            want,
            other_ring: OtherRing::default(),
            long_answers,
            bytes_max: usize::MAX,
            salvages: false,
            write_back: None,
            spares: Spares::default(),
            spares_due: Time::NEVER,
            charge: None,
        };
        round.ask(replicas.epoch, site);
        round
    }

    /// Asks the replicas of the tally, none of which has answered yet.
    fn ask(&mut self, epoch: Epoch, site: &mut Site) {
        self.attempt.number = site.next_attempt();
        self.attempt.epoch = epoch;
        // Fallbacks answer only for named records: range reads don't see hints.
        self.may_ask_fallbacks = !self.sources.replicas_alone && matches!(self.want, ReadWant::Records { .. });
        let mut reachable = reachable(&self.replicas, &mut self.tally, site);
        let is_short = (self.replicas.iter()).any(|replica| !reachable.contains(replica) && self.matters(replica.dc));
        let is_wide = self.sources.breadth == Breadth::Quorum && site.wide_reads.take(site.now.time);
        let breadth = if is_wide { Breadth::Near } else { self.sources.breadth };
        self.spares = take_spares(&mut reachable, &self.tally, breadth, site.read_rotation(), site);
        if !self.spares.nodes.is_empty() {
            self.spares_due = Time(site.now.time.0 + self.spares.after_us);
            site.looks.insert(self.spares_due, self.meta.id);
        }
        let ask: SmallVec<NodeId, 3> = reachable.iter().map(|replica| replica.node).collect();
        site.stats.remote_reads += u64::from(ask.iter().any(|node| *node != site.id));
        site.stats.reads_held_back += u64::from(!self.spares.slow.is_empty());
        site.ask_reads(&ask, self.attempt, &self.want);
        if is_short {
            self.ask_fallbacks(site);
        }
    }

    /// False if the round has no use for answers from this data centre.
    fn matters(&self, dc: DcId) -> bool {
        self.sources.breadth == Breadth::All || self.tally.counts_in(dc)
    }

    /// Restarts the read if the local ring has changed since it was planned; earlier answers no longer count. Otherwise
    /// this node or the replicas have yet to learn of a change, and those that refused are asked again.
    fn advance_with_ring(&mut self, site: &mut Site) {
        if self.other_ring.is_empty() {
            return;
        }
        let epoch = site.routing.epoch_of(&self.want);
        let due = self.other_ring.take_due(site);
        // A replica that refused the write-back has already answered the read.
        if epoch != self.attempt.epoch || (!due.is_empty() && self.write_back.is_some()) {
            self.begin_anew(site);
            self.ask(epoch, site);
        } else {
            site.ask_reads(&due, self.attempt, &self.want);
        }
    }

    /// What is asked, and under which epoch.
    #[must_use]
    pub(crate) fn question(&self) -> (&ReadWant, Epoch) {
        (&self.want, self.attempt.epoch)
    }

    /// Discards all answers.
    fn begin_anew(&mut self, site: &mut Site) {
        let replicas = site.routing.replicas_of_want(&self.want);
        self.other_ring = OtherRing::default();
        self.tally = Tally::of_read(&replicas, self.r, site.routing.own_dc());
        self.replicas = replicas;
        self.answers.clear();
        self.write_back = None;
        self.spares = Spares::default();
        self.may_ask_fallbacks = false;
        self.attempt.number = site.next_attempt();
    }

    /// Asks for long answers once the memory budget allows.
    fn advance_with_budget(&mut self, site: &mut Site) {
        let copies = usize::from(self.tally.n()) + 1;
        if let Some(bytes) = self.long_answers.reserve(copies, self.meta, site) {
            self.want.set_bytes_max(bytes);
            self.begin_anew(site);
            self.ask(site.routing.epoch_of(&self.want), site);
        }
    }

    /// Asks the fallbacks, once, when a replica can't answer. A fallback counts only if it holds a hint.
    fn ask_fallbacks(&mut self, site: &mut Site) {
        let ReadWant::Records { keys, .. } = &self.want else {
            return;
        };
        if !std::mem::take(&mut self.may_ask_fallbacks) {
            return;
        }
        let mut fallbacks = keys.first().map(|key| site.fallbacks(key)).unwrap_or_default();
        fallbacks.retain(|fallback| self.matters(fallback.dc));
        if fallbacks.is_empty() {
            return;
        }
        for fallback in &fallbacks {
            // It may hold hints for any replica, so its answer counts in its own data centre.
            self.tally.add_fallback(*fallback, fallback.dc);
        }
        let ask: SmallVec<NodeId, 3> = fallbacks.iter().map(|fallback| fallback.node).collect();
        site.ask_reads(&ask, self.attempt, &self.want);
    }

    /// Handles an event and returns the round's state. Unrelated events change nothing.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> RoundState {
        match event {
            Event::Read(from, attempt, answer) if attempt == self.attempt.number => self.on_answer(from, answer, site),
            Event::Refused(_, attempt, _) if attempt != 0 && attempt != self.attempt.number => {}
            Event::Refused(from, _, reason) => match never_comes(from, site) {
                Some(cause) if reason == Refusal::WrongEpoch && !self.is_ready() => return RoundState::Failed(cause),
                _ => self.on_refused(from, reason, site),
            },
            Event::PeerDown(node) => self.on_failed(node, site),
            Event::Check if self.long_answers.are_awaited() => self.advance_with_budget(site),
            Event::Check => self.advance_with_ring(site),
            // A write-back has its round's number: an operation of several rounds must not count a late answer.
            Event::Wrote(from, attempt, result) if attempt == self.attempt.number => {
                self.on_written_back(from, &result)
            }
            Event::Deadline => return RoundState::Failed(Cause::deadline(self.last_tally())),
            _ => {}
        }
        self.call_if_needed(site);
        self.state(site)
    }

    /// Asks the spares that can count if the others take long, or if too many of those have failed.
    fn call_if_needed(&mut self, site: &mut Site) {
        let spares = &self.spares;
        if spares.nodes.is_empty() {
            return;
        }
        let is_needed = match self.tally.verdict_without(&spares.nodes) {
            Verdict::Pending => site.now.time >= self.spares_due && !active(Mutant::SparesUnasked),
            Verdict::Reached => false,
            Verdict::Unreachable => true,
        };
        if is_needed {
            let nodes = spares.nodes.iter().copied();
            let useful = SmallVec::<_, 4>::from_iter(nodes.filter(|node| self.matters(site.routing.dc_of(*node))));
            self.call(&useful, site);
        }
    }

    /// A damaged record is repaired only from the answers of all replicas, so this asks all spares but the slow ones.
    fn call_for_repair(&mut self, site: &mut Site) {
        let spares = &self.spares;
        let prompt = spares.nodes.iter().copied().filter(|node| !spares.slow.contains(node));
        self.call(&SmallVec::<_, 4>::from_iter(prompt), site);
    }

    fn call(&mut self, nodes: &[NodeId], site: &mut Site) {
        let spares = &mut self.spares;
        spares.nodes.retain(|node| !nodes.contains(node));
        site.stats.slow_replicas_called += nodes.iter().filter(|node| spares.slow.contains(node)).count() as u64;
        site.ask_reads(nodes, self.attempt, &self.want);
    }

    /// Where the round stands; starts the write-back when a strict answer needs one.
    pub(crate) fn state(&mut self, site: &mut Site) -> RoundState {
        if let LongAnswers::GivenUp(cause) = &self.long_answers {
            return RoundState::Failed(cause.clone());
        }
        let is_spoilt = self.salvages && self.verdict() == Verdict::Unreachable && self.damaged().next().is_some();
        if is_spoilt && !self.count_damaged_answers(site) {
            return RoundState::Pending;
        }
        match self.verdict() {
            Verdict::Pending => return RoundState::Pending,
            Verdict::Unreachable if self.replicas.is_empty() => return RoundState::Failed(Cause::NoSuchBucket),
            Verdict::Unreachable => return RoundState::Failed(self.not_enough()),
            Verdict::Reached => {}
        }
        if self.sources.strict && self.write_back.is_none() {
            self.start_write_back(site);
        }
        match self.write_back.as_ref().map(|back| back.holders.verdict()) {
            Some(Verdict::Unreachable) => RoundState::Failed(self.not_enough()),
            Some(Verdict::Pending) => RoundState::Pending,
            _ if self.awaits_late_answers() => RoundState::Pending,
            Some(Verdict::Reached) | None => RoundState::Ready,
        }
    }

    /// The merged answers. A strict read shows only what was known when its write-back began: later answers may not be
    /// held by enough replicas.
    #[must_use]
    pub(crate) fn merged(&self) -> Merged {
        let shown = self.write_back.as_ref().map_or(self.answers.len(), |back| back.answers);
        self.merge(&self.answers[..shown])
    }

    fn merge(&self, answers: &[(NodeId, ReadAnswer)]) -> Merged {
        let is_range = matches!(self.want, ReadWant::Range { .. });
        Merged::of(answers, self.partitions, |node| {
            is_range && self.tally.has_counted(node)
        })
    }

    /// True if the round ends with its reply. Long answers are not waited for, since they take memory, nor are any
    /// while too many reads wait for slow replicas. Anti-entropy then repairs what those replicas lack.
    pub(crate) fn is_over(&mut self, site: &Site) -> bool {
        if self.is_complete() || (self.long_answers.are_reserved() && self.is_ready()) {
            return true;
        }
        if self.charge.is_none() && !site.backlog.is_full(Account::Repairs) {
            let records = self.answers.iter().flat_map(|(_, answer)| &answer.records);
            let bytes: usize = records.map(|(key, record)| bytes_of(key, Some(record))).sum();
            self.charge = Some(site.backlog.charge(Account::Repairs, JOB_BYTES + bytes));
        }
        self.charge.is_none()
    }

    /// True once every replica that was asked has answered or failed.
    #[must_use]
    pub(crate) fn is_complete(&self) -> bool {
        self.long_answers.are_given_up() || self.tally.waiting().all(|node| self.is_spare(node))
    }

    fn awaits_late_answers(&self) -> bool {
        match self.sources.patience {
            Patience::Nobody => false,
            Patience::Replicas => self.awaits_replicas() && !active(Mutant::RetryTrustsFallback),
            Patience::All => !self.is_complete(),
        }
    }

    /// True while the quorum rests on a fallback, and a replica that was asked may still answer.
    fn awaits_replicas(&self) -> bool {
        let replicas = self.replicas.iter();
        let counted = replicas.filter(|replica| self.tally.has_counted(replica.node)).count();
        let is_asked_replica = |node| !self.tally.is_fallback(node) && !self.is_spare(node);
        counted < usize::from(self.tally.needed()) && self.tally.waiting().any(is_asked_replica)
    }

    fn is_spare(&self, node: NodeId) -> bool {
        self.spares.nodes.contains(&node)
    }

    /// Whose answers count so far.
    #[must_use]
    pub(crate) fn answered(&self) -> Answered {
        Answered::of(&self.tally)
    }

    fn holds(&self, answer: &ReadAnswer, record: &(RecordKey, Arc<Record>)) -> bool {
        holds(answer, record, self.partitions)
    }

    fn clears(&self) -> Records {
        clears_of(&self.want, &self.answers, self.partitions)
    }

    /// True if the reply may be given: further answers serve only read repair.
    fn is_ready(&self) -> bool {
        let is_held = |back: &WriteBack| back.holders.verdict() == Verdict::Reached;
        self.verdict() == Verdict::Reached && (!self.sources.strict || self.write_back.as_deref().is_some_and(is_held))
    }

    fn verdict(&self) -> Verdict {
        if active(Mutant::QuorumOfOne) && self.tally.answered() > 0 {
            return Verdict::Reached;
        }
        self.tally.verdict()
    }

    fn on_answer(&mut self, from: NodeId, answer: ReadAnswer, site: &mut Site) {
        // An answer with a summary (a digest of a range) is a late one to a digest round of the same number. Read
        // repair must never store its records.
        if answer.summary.is_some() || !self.tally.awaits(from) {
            return;
        }
        if answer.withheld_bytes > 0 {
            // The replica has withheld its records as too long. Do without them if the client can be answered already,
            // or if they fit the limit: then that replica will never send them.
            let may_wait = self.sources.patience != Patience::Nobody && !active(Mutant::RetrySkipsLongRecord);
            if (self.is_ready() && !may_wait) || answer.withheld_bytes <= self.want.bytes_max() {
                return self.tally.fail(from);
            }
            if answer.withheld_bytes > self.bytes_max {
                let limit = self.bytes_max as u64;
                self.long_answers = LongAnswers::GivenUp(Cause::ResultTooLarge { limit });
            } else {
                self.long_answers.want(answer.withheld_bytes, self.meta, site);
            }
            self.begin_anew(site);
            return self.advance_with_budget(site);
        }
        let rebuilding = answer.rebuilding && !active(Mutant::RebuildingCounts);
        let keeps_nothing = self.tally.is_fallback(from) && answer.records.is_empty();
        if rebuilding || keeps_nothing || !answer.damaged.is_empty() {
            self.tally.fail(from);
        } else {
            self.tally.count(from);
        }
        let partitions = self.partitions;
        if let Some(back) = &mut self.write_back
            && back.records.iter().all(|record| holds(&answer, record, partitions))
        {
            back.holders.count(from);
        }
        if !answer.damaged.is_empty() {
            self.call_for_repair(site);
        }
        self.answers.push((from, answer));
    }

    fn on_failed(&mut self, node: NodeId, site: &mut Site) {
        let was_awaited = self.tally.awaits(node);
        self.tally.fail(node);
        if was_awaited && self.matters(site.routing.dc_of(node)) {
            // A fallback's hint may be old, so it must not take the place of a replica that was not asked.
            self.call_if_needed(site);
            self.ask_fallbacks(site);
        }
        if let Some(back) = &mut self.write_back {
            back.holders.fail(node);
        }
    }

    fn on_refused(&mut self, from: NodeId, reason: Refusal, site: &mut Site) {
        if reason == Refusal::WrongEpoch && !self.is_ready() {
            self.other_ring.record(from, self.meta, site);
            return self.advance_with_ring(site);
        }
        match (&mut self.write_back, reason) {
            // The replica has rotated its session token, which guards against long-delayed writes. This operation is
            // still live, so the write-back may be sent again.
            (Some(back), Refusal::StaleSession) => {
                let records = back.records.clone();
                site.ask_merge(&[from], Some(self.attempt), records, Space::NotNeeded);
            }
            _ => self.on_failed(from, site),
        }
    }

    /// The read fails as soon as too few can answer. Replicas that still may are counted, as for a put that is refused
    /// before anything is sent.
    fn not_enough(&self) -> Cause {
        let tally = self.last_tally();
        let needed = tally.needed();
        let answered = (tally.answered() + tally.waiting().count() as u8).min(needed.saturating_sub(1));
        let n = tally.n();
        Cause::NotEnoughReplicas { needed, answered, n }
    }

    /// The tally of the write-back once that has begun, and that of the read before.
    fn last_tally(&self) -> &Tally {
        self.write_back.as_ref().map_or(&self.tally, |back| &back.holders)
    }
}
