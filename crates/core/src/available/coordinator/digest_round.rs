//! Digest read of a range: one replica, the *lister*, sends its keys or their count, and the others only a digest. If
//! the lister's digest is that of a quorum, its answer is that quorum's merge. Otherwise the caller merges the records,
//! which also repairs them, and follows a change of the ring.
//!
//! A *summary*, either kind of answer, costs a replica as much as reading the range, so only a quorum is asked at
//! first. The others are *spares*: they are asked if one of those fails, disagrees or is late.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::merged::Merged;
use crate::base::id::NodeId;
use crate::base::limits::{PAGE_BYTES_MAX, RECORD_BYTES_EXPECTED, SHORT_ANSWER_BYTES_MAX, SUMMARY_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time};
use crate::model::outcome::{Answered, Cause};
use crate::model::quorum::{QuorumSize, Replicas, Tally, Verdict};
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
    want: ReadWant,
    lister: NodeId,
    /// Reachable replicas that have not been asked.
    spares: SmallVec<[NodeId; 3]>,
    /// The lister's answer, once it has come.
    listed: Option<(ReadAnswer, Summary)>,
    /// Digests that wait to be compared with the lister's.
    digests: SmallVec<[(NodeId, u128); 3]>,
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
        let mut tally = Tally::new(replicas, r.need_or_all(replicas, site.routing.own_dc()));
        for replica in replicas.iter().filter(|replica| !site.is_reachable(replica.node)) {
            tally.fail(replica.node);
        }
        if tally.verdict() != Verdict::Pending {
            return None;
        }
        let bytes = records_max as usize * RECORD_BYTES_EXPECTED;
        let share = if bytes > site.memory_budget.short_bytes_max {
            Some(site.memory_budget.take(bytes)?)
        } else {
            None
        };
        let mut others = ranked(replicas, range, detail, site);
        let lister = (!others.is_empty()).then(|| others.remove(0))?;
        let mut spares = SmallVec::new();
        if site.now.time >= site.summaries_late_until {
            spares = take_spares(&mut others, &tally);
        }
        if !spares.is_empty() {
            site.looks.insert(site.now.time.plus_ms(SPARES_AFTER_MS), meta.id);
        }
        let want = |detail| ReadWant::Range {
            range: range.clone(),
            records_max,
            bytes_max: if detail == Detail::Fields {
                SHORT_ANSWER_BYTES_MAX
            } else {
                PAGE_BYTES_MAX
            } as u32,
            above: Hlc::ZERO,
            summary: Some(detail),
        };
        let of_lister = want(detail);
        let of_others = want(detail_of_others(detail));
        let attempt = Attempt {
            op: meta.id,
            number: site.next_attempt(),
            epoch: site.routing.epoch_of(&of_lister),
        };
        site.ask_reads(&[lister], attempt, &of_lister);
        site.ask_reads(&others, attempt, &of_others);
        Some(Self {
            attempt,
            asked_at: site.now.time,
            deadline: meta.deadline,
            want: of_lister,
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
            Event::Refused(node, _, Refusal::Busy) if self.is_awaited(node) => {
                self.heard.count(node);
                self.agreed.fail(node);
            }
            Event::Refused(node, ..) | Event::PeerDown(node) => self.on_failed(node),
            Event::Deadline => {
                let needed = self.agreed.needed();
                let answered = self.agreed.answered();
                let n = self.agreed.n();
                return Agreement::Failed(Cause::Deadline { needed, answered, n });
            }
            Event::Read(..)
            | Event::Check
            | Event::Wrote(..)
            | Event::Changed(_)
            | Event::Forwarded(..)
            | Event::Compared(_)
            | Event::CompareReply(..)
            | Event::LockGranted
            | Event::Coalesced(_)
            | Event::Child(..) => {}
        }
        self.agreement(site)
    }

    /// The replicas that agree.
    #[must_use]
    pub(crate) fn answered(&self) -> Answered {
        Answered {
            answered: self.agreed.answered(),
            n: self.agreed.n(),
            sloppy: false,
        }
    }

    fn is_awaited(&self, node: NodeId) -> bool {
        self.heard.waiting().any(|waiting| waiting == node)
    }

    fn on_answer(&mut self, from: NodeId, answer: ReadAnswer) {
        if !self.is_awaited(from) {
            return;
        }
        let is_rebuilding = answer.rebuilding && !active(Mutant::RebuildingCounts);
        if is_rebuilding || !answer.damaged.is_empty() {
            return self.on_failed(from);
        }
        self.heard.count(from);
        let counts_fields = matches!(
            self.want,
            ReadWant::Range {
                summary: Some(Detail::Fields),
                ..
            }
        );
        // Only a peer with a bug counts more keys than a page has.
        let is_possible = |summary: &&Summary| counts_fields || summary.counted <= SUMMARY_RECORDS_MAX;
        // A replica that has not counted a key's fields yet would still answer a read of them.
        let Some(&summary) = answer.summary.as_deref().filter(is_possible) else {
            return self.agreed.fail(from);
        };
        self.digests.push((from, summary.digest));
        // Each replica sends a whole count of fields, so a silent lister need not be waited for.
        if counts_fields && self.listed.is_none() {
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
        if self.is_awaited(node) {
            self.heard.fail(node);
            self.agreed.fail(node);
        }
    }

    fn agreement(&mut self, site: &mut Site) -> Agreement {
        let has_no_lister = self.listed.is_none() && !self.is_awaited(self.lister);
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
        let mut without_spares = self.agreed.clone();
        self.spares.iter().for_each(|spare| without_spares.fail(*spare));
        if site.now.time >= self.asked_at.plus_ms(SPARES_AFTER_MS) {
            site.summaries_late_until = site.now.time.plus_ms(ALL_ASKED_MS);
        } else if without_spares.verdict() != Verdict::Unreachable {
            return;
        }
        let mut want = self.want.clone();
        if let ReadWant::Range { summary, .. } = &mut want {
            *summary = summary.map(detail_of_others);
        }
        site.ask_reads(&std::mem::take(&mut self.spares), self.attempt, &want);
    }
}

/// What is asked of the replicas other than the lister. A count of fields has a digest of its own kind.
fn detail_of_others(of_lister: Detail) -> Detail {
    match of_lister {
        Detail::Fields => Detail::Fields,
        Detail::Nothing | Detail::Keys | Detail::Count(_) => Detail::Nothing,
    }
}

/// The reachable replicas, the best to ask first. That is this node if it is fit, since its keys then cross no link,
/// and otherwise a near replica that is not slow.
fn ranked(replicas: &Replicas, range: &Range, detail: Detail, site: &mut Site) -> SmallVec<[NodeId; 3]> {
    let mut ranked: SmallVec<[_; 3]> = SmallVec::new();
    for (rank, replica) in replicas.iter().enumerate() {
        if !site.is_reachable(replica.node) {
            continue;
        }
        let is_own = replica.node == site.id;
        let is_unfit =
            is_own && (site.health.slow || !site.replica_states.are_complete(range, site.routing.partitions()));
        let is_slow = !is_own && site.circuits.standing(replica.node, site.now.time).is_avoided;
        let is_far = replica.dc != site.routing.own_dc();
        // All counts of fields go to the same peer, and so share bundles.
        let rank = if detail == Detail::Fields {
            replica.node.0.wrapping_sub(site.id.0)
        } else {
            rank as u32
        };
        ranked.push((is_unfit, is_slow, is_far, !is_own, rank, replica.node));
    }
    ranked.sort_unstable();
    ranked.into_iter().map(|(.., node)| node).collect()
}

/// Takes out the worst of some ranked replicas, as many as the quorum can do without.
fn take_spares(ranked: &mut SmallVec<[NodeId; 3]>, tally: &Tally) -> SmallVec<[NodeId; 3]> {
    let mut spares = SmallVec::new();
    let mut rest = tally.clone();
    for at in (0..ranked.len()).rev() {
        let mut without = rest.clone();
        without.fail(ranked[at]);
        if without.verdict() != Verdict::Unreachable {
            spares.push(ranked.remove(at));
            rest = without;
        }
    }
    spares
}
