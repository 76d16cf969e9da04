//! Raft storage and the apply loop: persists a member's log, and applies committed entries to the bucket's records.
//!
//! Assumes that the store makes writes durable in the order in which they were requested. Entries are applied in
//! batches, each as one store commit. The log's hard state records which entries are applied, and
//! *announces* how far the next batch reaches before that is committed to the store. A restart applies that batch
//! again, which is harmless because entries hold complete records.

mod apply;
mod calendar;
mod clock;
mod compaction;
mod holes;
mod idle_time;
pub(super) mod loader;
mod missing_range;
mod outage;
mod stored_state;
mod superseded;

use std::collections::VecDeque;

use crate::base::id::{BucketId, GroupId, Token};
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::budget::BudgetShare;
use crate::consistent::full_disk;
use crate::consistent::group_messages::send_about_group;
use crate::consistent::placement::bucket_of;
use crate::consistent::raft_log::calendar::Calendar;
use crate::consistent::raft_log::clock::GroupClock;
use crate::consistent::raft_log::holes::Holes;
use crate::consistent::raft_log::missing_range::MissingRange;
use crate::consistent::raft_log::outage::Outage;
use crate::consistent::raft_log::stored_state::{StoredState, read};
use crate::model::storage::{GroupLog, LogChange, StoreOp};
use crate::protocol::consistent::{GroupMessage, GroupTime, Header};
use crate::raft::{self, Ballot, Content, Effect, Entry, HardState, MemberId, Raft, Save, Start, Stored};
use crate::site::Site;

pub(crate) use idle_time::QUIESCENT_TIME_ENTRY_MS;
pub(crate) use stored_state::{applied_in, can_read, is_dated};

/// Committed entries are batched for this many milliseconds before they are applied, so that one commit of the store
/// serves several.
const GATHER_MS: u64 = 10;
/// Committed entries that have waited this many milliseconds are announced by a separate write of the hard state.
/// Usually the hard state that is written with a later entry announces them sooner, at no extra sync.
const APPLY_MS: u64 = 50;

/// What a pending write of the log makes durable.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    MemberId,
    Save(u64),
    Nothing,
}

#[derive(Debug)]
pub(crate) struct RaftLog {
    pub group: GroupId,
    /// Which founding of the group the log belongs to (it is founded anew after losing its majority); 0 before the
    /// group is founded.
    pub era: u64,
    /// The first boot of this node that may have used the member id, its identity in Raft.
    pub member_since_boot: u64,
    pub raft: Raft,
    /// The records that this member still needs from a snapshot transfer.
    pub missing: Option<MissingRange>,
    /// The parts of `missing` in which even a readable record, or its absence, may be wrong.
    holes: Holes,
    /// No entry is applied while a page of a snapshot transfer is in flight.
    pub is_paused: bool,
    /// A stale read runs, or is about to, so no further batch is announced.
    pub is_read: bool,
    /// The disk is fast and has free space, and the node is not about to stop.
    pub is_fit: bool,
    /// No voter is alive but unreachable. If this member led, such a voter's clients would not be served.
    pub reaches_all: bool,
    /// This log's share of the node's memory budget.
    pub share: BudgetShare,
    /// The last entry that could not be read back from the disk.
    pub unreadable: u64,
    /// How many records this member has applied since the node's start.
    pub applied_records: u64,
    /// The last message to the leader said that this member has no memory for more entries.
    reported_over_budget: bool,
    /// When the member last stopped being quiescent.
    pub resumed_at: Time,
    /// Raft effects for the member to handle.
    pub news: Vec<Effect>,
    /// The hard state that was last sent to the disk. The records reflect no entry after `hard_state.committed`.
    hard_state: HardState,
    /// The last entry that was sent to the disk.
    last: u64,
    /// The store was asked to apply all entries up to here.
    applied: u64,
    /// The store has applied all entries up to here.
    stored: u64,
    /// Entries that were dropped when the log restarted for a snapshot transfer: the number of that save, and their
    /// bytes. They may still take memory in the store's queue until the save is answered.
    discarded: VecDeque<(u64, u64)>,
    /// Member id and era are durable, and the log is not superseded. Otherwise the member sends nothing.
    is_member: bool,
    /// A rescue has founded the group anew from another member's log.
    is_superseded: bool,
    clock: GroupClock,
    /// The calendar that was last sent to the disk.
    calendar: Option<Calendar>,
    /// `None` unless the clock lacks the time for which this node was down.
    outage: Option<Outage>,
    /// See [`Self::earliest_election`].
    election_at: Time,
    /// Every member has the log up to here, as the leader last reported in [`Header::shared`].
    shared: u64,
    awaited: FastMap<Token, Awaited>,
    /// The store commits in flight, in order: each one's token until it is answered, and the last entry that it
    /// applies.
    commits: VecDeque<(Option<Token>, u64)>,
    /// When the hard state was last written, other than only to save the time.
    written_at: Time,
    time_saved_at: Time,
    /// Since when committed entries have waited for a hard state that announces their batch.
    unannounced_since: Time,
}

impl RaftLog {
    /// An empty log with a new member id.
    pub(crate) fn create(group: GroupId, era: u64, site: &mut Site) -> Self {
        let hard_state = HardState {
            member_id: draw_member_id(site),
            ballot: Ballot::default(),
            committed: 0,
            start: Start::default(),
        };
        let mut raft_log = Self::of(group, hard_state, Vec::new(), site).expect("it has applied nothing");
        raft_log.era = era;
        raft_log.write(Awaited::MemberId, &[], site);
        raft_log
    }

    /// Opens the log from the disk; `None` if it can't be resumed, as when the replica is being removed.
    pub(crate) fn open(group: GroupId, log: &GroupLog, site: &mut Site) -> Option<Self> {
        let (state, hard_state, entries) = read(log)?;
        let lacking = state.missing.clone().map(|missing| missing.start..missing.end);
        let mut raft_log = Self {
            era: state.era,
            member_since_boot: state.member_since_boot.min(site.incarnation),
            holes: Holes::open(&log.snapshot, lacking, hard_state.member_id, site.incarnation),
            missing: if active(Mutant::LackNotDurable) {
                None
            } else {
                state.missing
            },
            applied: state.applied,
            stored: state.applied,
            is_member: true,
            clock: GroupClock::at(state.time, site.now.time),
            calendar: state.calendar,
            outage: Some(Outage::new(site.now.time)),
            ..Self::of(group, hard_state, entries, site)?
        };
        raft_log.raft.unload(state.applied, raft_log.hard_state.start.at.index);
        raft_log.report_missing_range(site);
        Some(raft_log)
    }

    fn of(group: GroupId, hard_state: HardState, entries: Vec<Entry>, site: &mut Site) -> Option<Self> {
        let raft = raft_of(&hard_state, entries, site)?;
        Some(Self {
            group,
            era: 0,
            member_since_boot: site.incarnation,
            last: raft.last().index,
            raft,
            missing: None,
            holes: Holes::default(),
            is_paused: false,
            is_read: false,
            is_fit: false,
            reaches_all: true,
            share: BudgetShare::default(),
            unreadable: 0,
            applied_records: 0,
            reported_over_budget: false,
            resumed_at: Time(0),
            news: Vec::new(),
            hard_state,
            applied: 0,
            stored: 0,
            discarded: VecDeque::new(),
            is_member: false,
            is_superseded: false,
            clock: GroupClock::at(GroupTime::default(), site.now.time),
            calendar: None,
            outage: None,
            election_at: Time(0),
            shared: 0,
            awaited: FastMap::default(),
            commits: VecDeque::new(),
            written_at: site.now.time,
            time_saved_at: site.now.time,
            unannounced_since: Time::NEVER,
        })
    }

    /// Begins the era of a founding whose first `voters` include this member. The log continues with an entry that
    /// names those voters.
    pub(crate) fn found(&mut self, era: u64, voters: Vec<MemberId>, site: &mut Site) {
        let term = self.hard_state.ballot.term + 1;
        let vote = None;
        self.era = era;
        self.hard_state.ballot = Ballot { term, vote };
        // A rescue (a founding after the loss of a majority) accepts this member's records even if some are lacking.
        self.give_up_missing_range(site);
        self.is_superseded = false;
        let content = Content::Voters(voters);
        self.restart_raft(&[Entry { term, content }], site);
    }

    /// Takes a new member id, because the disk may have forgotten a vote or an entry. Log and records stay, and the new
    /// id has neither voted nor acknowledged anything.
    pub(crate) fn change_member_id(&mut self, site: &mut Site) {
        self.hard_state.member_id = draw_member_id(site);
        self.member_since_boot = site.incarnation;
        self.restart_raft(&[], site);
    }

    fn restart_raft(&mut self, more: &[Entry], site: &mut Site) {
        let entries = (self.hard_state.start.at.index + 1..).map_while(|index| self.raft.entry(index));
        let entries = entries.chain(more).cloned().collect();
        let unloaded = self.raft.unloaded();
        self.raft = raft_of(&self.hard_state, entries, site).expect("the log has all that was applied");
        self.raft.unload(unloaded, self.hard_state.start.at.index);
        // The new Raft member numbers its saves from 1, so replies to the old one's must not reach it.
        self.awaited.clear();
        self.discarded.clear();
        self.is_member = false;
        self.shared = 0;
        self.report_missing_range(site);
        self.write(Awaited::MemberId, more, site);
    }

    /// The bucket whose records the log changes.
    pub(crate) fn bucket(&self) -> BucketId {
        bucket_of(self.group)
    }

    pub(crate) fn member_id(&self) -> MemberId {
        self.hard_state.member_id
    }

    pub(crate) fn is_member(&self) -> bool {
        self.is_member
    }

    pub(crate) fn is_voter(&self) -> bool {
        !self.is_superseded && self.raft.voters().contains(&self.hard_state.member_id)
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.raft.leader() == Some(self.hard_state.member_id)
    }

    /// True if another node has the records too.
    pub(crate) fn has_others(&self) -> bool {
        let voters = self.raft.voters();
        voters.iter().any(|member_id| member_id.node != self.member_id().node)
    }

    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    /// Reads of the store show all entries up to this one.
    pub(crate) fn stored(&self) -> u64 {
        self.stored
    }

    /// Reads of the store show no entry after this one.
    pub(crate) fn touched(&self) -> u64 {
        self.hard_state.committed
    }

    /// The group's time, by which its keys expire. At a follower it is never ahead of the leader's.
    pub(crate) fn time(&self, now: Time) -> GroupTime {
        self.clock.time(now)
    }

    /// Runs an action on the Raft member, and carries out its effects. A quiescent member resumes first.
    pub(crate) fn act<T>(&mut self, site: &mut Site, action: impl FnOnce(&mut Raft, Time, &mut Vec<Effect>) -> T) -> T {
        self.resume(site);
        let mut effects = Vec::new();
        let result = action(&mut self.raft, site.now.time, &mut effects);
        self.perform(effects, site);
        result
    }

    /// Ends quiescence, if the member is quiescent.
    #[inline]
    pub(crate) fn resume(&mut self, site: &mut Site) {
        if self.raft.is_quiescent() {
            let mut effects = Vec::new();
            self.raft.resume(site.now.time, &mut effects);
            self.resumed_at = site.now.time;
            self.perform(effects, site);
        }
    }

    pub(crate) fn on_raft(&mut self, header: Header, mut message: raft::Message, site: &mut Site) {
        self.resume(site);
        if matches!(message.rpc, raft::Rpc::Vote { .. }) && !self.may_count_votes(site) {
            return;
        }
        let from = message.from;
        let term = message.term;
        let mut effects = Vec::new();
        // Without memory for the entries, the append still counts as a heartbeat, so that no election begins.
        if let raft::Rpc::Append(append) = &mut message.rpc
            && self.share.for_entries().is_full(self.held().unstored)
            && !active(Mutant::IgnoresBackpressure)
        {
            append.drop_entries();
        }
        self.raft.on_backpressure(from, header.is_full);
        self.raft.on(site.now.time, message, &mut effects);
        if self.raft.leader() == Some(from) && self.raft.term() == term {
            self.follow_time(header.time, self.raft.last().term == term, site.now.time);
            self.shared = header.shared;
            self.raft.on_held(header.held);
        }
        self.perform(effects, site);
    }

    fn perform(&mut self, effects: Vec<Effect>, site: &mut Site) {
        if self.outage.is_some() && self.is_leading() {
            self.count_outage(site);
        }
        for effect in effects {
            match effect {
                Effect::Save(save) => self.save(save, site),
                // The addressee is a member id that this node had before it lost its disk.
                Effect::Send(message) if message.to.node == site.id => {}
                Effect::Send(message) => {
                    let to = message.to.node;
                    if matches!(message.rpc, raft::Rpc::RequestVote { .. }) {
                        self.request_time(to, site);
                    }
                    let message = GroupMessage::Raft(self.header(site), message);
                    send_about_group(&[to], self.group, message, site);
                }
                Effect::Leader(_) if active(Mutant::CalendarAtTermStart) && self.is_leading() => {
                    let mut time = self.time(site.now.time);
                    time.running_ms = site.now.wall.0;
                    self.clock = GroupClock::at(time, site.now.time);
                }
                Effect::Committed(_) | Effect::Leader(_) => {}
                Effect::Confirmed(_) | Effect::Behind | Effect::Diverged | Effect::Replaced(_) => {
                    self.news.push(effect)
                }
            }
        }
        if self.hard_state.committed < self.raft.committed() {
            self.unannounced_since = self.unannounced_since.min(site.now.time);
        }
    }

    fn header(&mut self, site: &Site) -> Header {
        self.reported_over_budget = self.is_over_budget();
        Header {
            era: self.era,
            time: self.time(site.now.time),
            held: self.raft.held(),
            shared: self.raft.shared().unwrap_or(0),
            is_fit: self.is_fit && self.reaches_all && self.missing.is_none(),
            is_full: full_disk::refuses_replication(site) || self.reported_over_budget,
        }
    }

    fn save(&mut self, save: Save, site: &mut Site) {
        if let Some(start) = save.start {
            self.applied = start.at.index;
            self.hard_state.committed = start.at.index;
            // `stored` jumps to the new start only after the commits of the old log that are still in flight.
            self.commits.push_back((None, start.at.index));
            self.hard_state.start = start;
        }
        debug_assert!(save.after >= self.hard_state.committed, "no applied entry is truncated");
        self.hard_state.ballot = save.ballot;
        self.last = save.after;
        self.write(Awaited::Save(save.number), &save.entries, site);
    }

    /// When `apply_announced` or `advance` is due.
    pub(crate) fn due(&self) -> Time {
        if !self.is_member {
            Time::NEVER
        } else if self.owes_commit() {
            self.written_at
        } else {
            let of_time = self.time_entry_at().min(self.save_time_at());
            let of_raft = self.raft.deadline().max(self.election_at);
            of_raft.min(self.write_at()).min(of_time)
        }
    }

    /// True if the last hard state has announced a batch that has not been sent to the store yet.
    fn owes_commit(&self) -> bool {
        self.applied < self.hard_state.committed && !self.is_paused
    }

    /// Sends the announced batch to the store, if there is one.
    pub(crate) fn apply_announced(&mut self, site: &mut Site) {
        if self.is_member && self.owes_commit() {
            self.apply(self.hard_state.committed, site);
        }
    }

    fn is_held_back(&self) -> bool {
        self.is_paused || (self.is_read && !active(Mutant::StaleReadMeetsCommit))
    }

    /// Freezes the records for a stale read, until `end_read`. Returns false while an announced batch is not stored
    /// yet, in which case the read must wait.
    pub(crate) fn begin_read(&mut self, site: &mut Site) -> bool {
        self.is_read = true;
        self.apply_announced(site);
        self.stored == self.hard_state.committed
    }

    /// True if committed entries have waited too long to be applied, or take too much memory.
    pub(crate) fn is_overdue(&self, now: Time) -> bool {
        now >= self.write_at() || self.is_over_budget()
    }

    /// Ends a stale read. Entries that have waited long enough are applied before the next read begins.
    pub(crate) fn end_read(&mut self, site: &mut Site) {
        self.is_read = false;
        if self.is_member && site.now.time >= self.write_at() {
            self.write(Awaited::Nothing, &[], site);
        }
    }

    fn write_at(&self) -> Time {
        let since = if self.is_held_back() {
            Time::NEVER
        } else {
            self.unannounced_since
        };
        since.plus_ms(APPLY_MS)
    }

    /// Acts on the timers that are due: Raft's own, saving the group's time, and applying entries.
    pub(crate) fn advance(&mut self, site: &mut Site) {
        if site.now.time >= self.save_time_at() {
            self.save_time(site);
        }
        if site.now.time < self.due() {
            return;
        }
        self.election_at = self.earliest_election(site);
        if site.now.time >= self.election_at {
            self.act(site, |raft, now, out| raft.on_time(now, out));
        }
        if site.now.time >= self.time_entry_at() {
            self.append_time_entry(site);
        }
        if site.now.time >= self.write_at() {
            self.write(Awaited::Nothing, &[], site);
        }
    }

    /// Applies the next batch of committed entries without the usual delay, because something waits for it.
    pub(crate) fn apply_now(&mut self, site: &mut Site) {
        self.apply_announced(site);
        if self.applied < self.raft.committed() && !self.is_held_back() {
            self.write(Awaited::Nothing, &[], site);
        }
    }

    /// Writes the hard state, and appends these entries to the log on disk. The hard state announces the next batch to
    /// apply.
    fn write(&mut self, awaited: Awaited, entries: &[Entry], site: &mut Site) -> Token {
        let now = site.now.time;
        let after = self.last;
        self.last += entries.len() as u64;
        let is_save = matches!(awaited, Awaited::Save(_));
        let is_gathering = is_save && now < self.unannounced_since.plus_ms(GATHER_MS);
        let upto = if is_gathering || self.is_held_back() {
            self.applied
        } else {
            self.next_to_apply()
        };
        self.hard_state.committed = self.hard_state.committed.max(upto);
        self.trim();
        self.calendar = self.next_calendar(site);
        let state = StoredState {
            hard_state: self.hard_state.to_bytes(),
            member_since_boot: self.member_since_boot,
            era: self.era,
            applied: if active(Mutant::MarkerBeforeRecords) {
                upto
            } else {
                self.applied
            },
            time: self.time(now),
            missing: self.missing_range_to_store(),
            calendar: self.calendar,
        };
        let holes = self.holes_to_store(site);
        let data_of = |(index, entry): (u64, &Entry)| match &entry.content {
            Content::Data(data) => Some((index, data.clone())),
            Content::Voters(_) => None,
        };
        let token = site.ask_store(StoreOp::ChangeLog(Box::new(LogChange {
            group: self.group,
            head: state.to_bytes(),
            snapshot: holes,
            start: self.hard_state.start.at.index,
            after,
            entries: entries.iter().map(Entry::front).collect(),
            to_apply: (after + 1..).zip(entries.iter()).filter_map(data_of).collect(),
        })));
        self.awaited.insert(token, awaited);
        self.written_at = now;
        // Clients wait for a save of entries, so applying the batch is left to the next tick. The disk works meanwhile.
        if upto > self.applied && !is_save {
            self.apply(upto, site);
        }
        if upto >= self.raft.committed() {
            self.unannounced_since = Time::NEVER;
        }
        token
    }

    /// Handles a reply of the store; true if the request was made here.
    pub(crate) fn on_stored(&mut self, token: Token, is_done: bool, site: &mut Site) -> bool {
        let of_commit = self
            .commits
            .iter_mut()
            .find_map(|commit| commit.0.take_if(|asked| *asked == token));
        let Some(awaited) = self.awaited.remove(&token).or(of_commit.map(|_| Awaited::Nothing)) else {
            return false;
        };
        if !is_done {
            site.on_commit_failed();
            return true;
        }
        // A batch counts as stored only once all earlier batches are answered too.
        while let Some((_, upto)) = self.commits.pop_front_if(|commit| commit.0.is_none()) {
            debug_assert!(upto >= self.stored, "batches count as stored in their order");
            self.stored = upto;
        }
        match awaited {
            Awaited::MemberId => self.is_member = !self.is_superseded,
            Awaited::Save(number) => {
                self.discarded.retain(|(save, _)| *save > number);
                self.act(site, |raft, now, out| raft.on_saved(now, number, out));
            }
            Awaited::Nothing => {}
        }
        true
    }
}

/// A leader addresses member id 0 when it does not know a node's member id, so no member gets that id.
fn draw_member_id(site: &mut Site) -> MemberId {
    let node = site.id;
    let number = site.random.next_u64() | 1;
    let number = if active(Mutant::MemberIdReused) { 1 } else { number };
    MemberId { node, number }
}

fn raft_of(hard_state: &HardState, entries: Vec<Entry>, site: &mut Site) -> Option<Raft> {
    let stored = Stored {
        ballot: hard_state.ballot,
        start: hard_state.start.clone(),
        entries,
        applied: hard_state.committed,
        copying: None,
    };
    Raft::new(hard_state.member_id, stored, site.random.next_u64(), site.now.time)
}
