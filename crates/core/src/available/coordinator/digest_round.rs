//! Digest read of a range: one replica, the *lister*, sends its keys or their count, and the others only a digest. If
//! the lister's digest is that of a quorum, its answer is that quorum's merge. Otherwise the caller merges the records,
//! which also repairs them, and follows a change of the ring.
//!
//! A *summary*, either kind of answer, costs a replica as much as reading the range, so only a quorum is asked at
//! first. The others are *spares*: they are asked if one of those fails, disagrees or is late.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::replica_choice::{Breadth, reachable, take_spares};
use crate::base::id::NodeId;
use crate::base::limits::{PAGE_BYTES_MAX, RECORD_BYTES_EXPECTED, SHORT_ANSWER_BYTES_MAX, SUMMARY_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time};
use crate::model::outcome::{Answered, Cause};
use crate::model::quorum::{QuorumSize, Replica, Replicas, Tally, Verdict};
use crate::model::read::ReadWant;
use crate::model::storage::Range;
use crate::model::summary::{Detail, Summary};
use crate::protocol::message::{Attempt, ReadAnswer, Refusal};
use crate::site::Site;
use crate::site::event::Event;
use crate::site::memory_budget::Reservation;

/// Once a quorum has answered without agreeing, a round waits for the others twice as long as that took, and this many
/// milliseconds more.
const EXTRA_WAIT_MS: u64 = 20;
/// A round waits no longer than the time until its deadline, divided by this, so that the merge still fits.
const WAIT_PARTS: u64 = 4;
/// The spares are asked after this many milliseconds without an agreement.
const SPARES_AFTER_MS: u64 = 20;
/// For this many milliseconds after the spares were needed, rounds ask all replicas at once. Else a slow one would
/// delay every range.
const ALL_ASKED_MS: u64 = 1_000;

#[derive(Debug)]
pub(crate) enum Agreement {
    Pending,
    /// The lister's records, and how many visible keys it has counted beside those.
    Reached(Merged, u32),
    /// The range must be merged record by record.
    Missed,
    /// The range must be merged record by record, because a replica is slow. That one would hold up the next range too.
    TimedOut,
    Failed(Cause),
}

#[derive(Debug)]
pub(crate) struct DigestRound {
    attempt: Attempt,
    asked_at: Time,
    deadline: Time,
    /// What is asked of the replicas other than the lister.
    want: ReadWant,
    counts_fields: bool,
    lister: NodeId,
    /// Reachable replicas that have not been asked.
    spares: SmallVec<NodeId, 4>,
    /// The lister's answer, once it has come.
    listed: Option<(ReadAnswer, Summary)>,
    /// Digests that wait to be compared with the lister's.
    digests: SmallVec<(NodeId, u128), 3>,
    /// The replicas that have answered, whatever their digest: a record-by-record read would count them.
    heard: Tally,
    /// The replicas whose digest equals the lister's.
    agreed: Tally,
    /// When to stop waiting for an agreement. Set once `heard` is a quorum.
    given_up_at: Time,
    /// The memory for a long answer.
    _share: Option<Reservation>,
}

impl DigestRound {
    /// Asks a quorum. `None` if too few replicas are reachable, or if there is no memory for the lister's answer.
    #[must_use]
    pub(crate) fn start(
        meta: Meta,
        (replicas, r): (&Replicas, QuorumSize),
        (range, records_max): (&Range, u32),
        detail: Detail,
        site: &mut Site,
    ) -> Option<Self> {
        let mut tally = Tally::of_read(replicas, r, site.routing.own_dc());
        let mut asked = reachable(replicas, &mut tally, site);
        if tally.verdict() != Verdict::Pending {
            return None;
        }
        let bytes = records_max as usize * RECORD_BYTES_EXPECTED;
        let share = if bytes > site.memory_budget.short_bytes_max {
            Some(site.memory_budget.take(bytes)?)
        } else {
            None
        };
        let is_late = site.now.time < site.summaries_late_until;
        let breadth = if is_late { Breadth::All } else { Breadth::Quorum };
        let counts_fields = detail == Detail::Fields;
        // Counts of fields take no turns, so that few peers have to keep them.
        let turn = if counts_fields {
            site.id.0 as usize
        } else {
            site.read_rotation()
        };
        let spares = take_unfit_and_spares(&mut asked, tally.clone(), (breadth, turn), range, site);
        let lister = choose_lister(&asked, range, site)?;
        let others = asked.iter().map(|replica| replica.node).filter(|node| *node != lister);
        if !spares.is_empty() {
            site.looks.insert(site.now.time.plus_ms(SPARES_AFTER_MS), meta.id);
        }
        let bytes_max = if counts_fields {
            SHORT_ANSWER_BYTES_MAX
        } else {
            PAGE_BYTES_MAX
        };
        let want = |detail| ReadWant::Range {
            range: range.clone(),
            records_max,
            bytes_max: bytes_max as u32,
            above: Hlc::ZERO,
            summary: Some(detail),
        };
        let of_lister = want(detail);
        let of_others = want(detail.of_digest());
        let attempt = Attempt {
            op: meta.id,
            number: site.next_attempt(),
            epoch: site.routing.epoch_of(&of_lister),
        };
        site.ask_reads(&[lister], attempt, &of_lister);
        site.ask_reads(&SmallVec::<_, 3>::from_iter(others), attempt, &of_others);
        Some(Self {
            attempt,
            asked_at: site.now.time,
            deadline: meta.deadline,
            want: of_others,
            counts_fields,
            lister,
            spares,
            listed: None,
            digests: SmallVec::new(),
            heard: tally.clone(),
            agreed: tally,
            given_up_at: Time::NEVER,
            _share: share,
        })
    }

    /// Handles an event. Unrelated events change nothing.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> Agreement {
        let own = self.attempt.number;
        match event {
            Event::Read(from, attempt, answer) if attempt == own => self.on_answer(from, answer),
            Event::Refused(_, attempt, _) if attempt != 0 && attempt != own => {}
            Event::Refused(_, _, Refusal::WrongEpoch) => return Agreement::Missed,
            // A busy replica refuses summaries sooner than records, so it might still answer a record-by-record read.
            Event::Refused(node, _, Refusal::Busy) if self.heard.awaits(node) => {
                self.heard.count(node);
                self.agreed.fail(node);
            }
            Event::Refused(node, ..) | Event::PeerDown(node) => self.on_failed(node),
            Event::Deadline => return Agreement::Failed(Cause::deadline(&self.agreed)),
            _ => {}
        }
        self.agreement(site)
    }

    /// The replicas that agree.
    #[must_use]
    pub(crate) fn answered(&self) -> Answered {
        Answered::of(&self.agreed)
    }

    fn on_answer(&mut self, from: NodeId, answer: ReadAnswer) {
        if !self.heard.awaits(from) {
            return;
        }
        let is_rebuilding = answer.rebuilding && !active(Mutant::RebuildingCounts);
        if is_rebuilding || !answer.damaged.is_empty() {
            return self.on_failed(from);
        }
        self.heard.count(from);
        // Only the records tell whether a lost range matters.
        if !answer.lost.is_empty() {
            return self.agreed.fail(from);
        }
        // Only a peer with a bug counts more keys than a page has.
        let is_possible = |summary: &&Summary| self.counts_fields || summary.counted <= SUMMARY_RECORDS_MAX;
        // A replica that has not counted a key's fields yet would still answer a read of them.
        let Some(&summary) = answer.summary.as_deref().filter(is_possible) else {
            return self.agreed.fail(from);
        };
        self.digests.push((from, summary.digest));
        // Each replica sends a whole count of fields, so a silent lister need not be waited for.
        if self.counts_fields && self.listed.is_none() {
            self.lister = from;
        }
        if from == self.lister {
            self.listed = Some((answer, summary));
        }
        let Some((_, listed)) = &self.listed else { return };
        for (node, digest) in self.digests.drain(..) {
            if digest == listed.digest || active(Mutant::DigestsUncompared) {
                self.agreed.count(node);
            } else {
                self.agreed.fail(node);
            }
        }
    }

    fn on_failed(&mut self, node: NodeId) {
        if self.heard.awaits(node) {
            self.heard.fail(node);
            self.agreed.fail(node);
        }
    }

    fn agreement(&mut self, site: &mut Site) -> Agreement {
        let has_no_lister = self.listed.is_none() && !self.heard.awaits(self.lister);
        if has_no_lister || site.routing.epoch_of(&self.want) != self.attempt.epoch {
            return Agreement::Missed;
        }
        let verdict = self.agreed.verdict();
        if verdict == Verdict::Reached
            && let Some((answer, summary)) = self.listed.take()
        {
            let merged = Merged::agreed(answer, site.routing.partitions());
            return Agreement::Reached(merged, summary.counted);
        }
        let now = site.now.time;
        if verdict == Verdict::Unreachable {
            return Agreement::Missed;
        } else if now >= self.given_up_at {
            return Agreement::TimedOut;
        }
        self.ask_spares_if_needed(site);
        if self.given_up_at == Time::NEVER && self.heard.verdict() == Verdict::Reached {
            let wait_ms = EXTRA_WAIT_MS + 2 * self.asked_at.ms_until(now);
            self.given_up_at = now.plus_ms(wait_ms.min(now.ms_until(self.deadline) / WAIT_PARTS));
            site.looks.insert(self.given_up_at, self.attempt.op);
        }
        Agreement::Pending
    }

    fn ask_spares_if_needed(&mut self, site: &mut Site) {
        if self.spares.is_empty() || active(Mutant::SummarySparesUnasked) {
            return;
        }
        if site.now.time >= self.asked_at.plus_ms(SPARES_AFTER_MS) {
            site.summaries_late_until = site.now.time.plus_ms(ALL_ASKED_MS);
        } else if self.agreed.verdict_without(&self.spares) != Verdict::Unreachable {
            return;
        }
        site.ask_reads(&std::mem::take(&mut self.spares), self.attempt, &self.want);
    }
}

/// This node is a spare too if it is unfit, and the quorum can do without it.
fn take_unfit_and_spares(
    asked: &mut SmallVec<Replica, 3>,
    mut tally: Tally,
    (breadth, turn): (Breadth, usize),
    range: &Range,
    site: &mut Site,
) -> SmallVec<NodeId, 4> {
    let own = site.id;
    let is_spare = tally.awaits(own) && !is_fit(range, site) && tally.verdict_without(&[own]) == Verdict::Pending;
    if is_spare {
        asked.retain(|replica| replica.node != own);
        tally.fail(own);
    }
    let mut spares = take_spares(asked, &tally, breadth, turn, site).nodes;
    spares.extend(is_spare.then_some(own));
    spares
}

/// The lister is this node if it is fit, since its keys then cross no link, and otherwise a near peer that is not slow.
fn choose_lister(asked: &[Replica], range: &Range, site: &mut Site) -> Option<NodeId> {
    let cost_of = |replica: &&Replica| {
        let is_own = replica.node == site.id;
        let is_slow = !is_own && site.circuits.standing(replica.node, site.now.time).is_avoided;
        (
            is_own && !is_fit(range, site),
            is_slow,
            replica.dc != site.routing.own_dc(),
            !is_own,
        )
    };
    asked.iter().min_by_key(cost_of).map(|replica| replica.node)
}

fn is_fit(range: &Range, site: &Site) -> bool {
    !site.health.slow && site.replica_states.are_complete(range, site.routing.partitions())
}
