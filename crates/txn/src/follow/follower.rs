//! The decisions of the commands that follow, switch and convert. A command may die at any step, and its calls may land
//! later. So it keeps no state: it finds in the two buckets what an earlier one has left, and goes on from there.
//!
//! A copy is always a new bucket, which is hidden until it is complete. It then replaces what had its name.

use std::convert::Infallible;

use crate::follow::link::{Event, Found, Link, NewCopy, Publication, Side, Step, Stop};
use crate::follow::stream::{Current, Peer, Stream};
use crate::model::feed::calls::Refusal;
use crate::model::follow::calls::{Call, Denial};
use crate::model::follow::state::{Decision, SourceId, Standby, Status, Switch};
use crate::model::role::Role;
use crate::model::write_fence::WriteFence;
use crate::mutants::{Mutant, active};

/// For how long the source keeps its feed for a standby that is away, and for a copy that is only made once.
const STANDBY_KEPT_MS: u64 = 3_600_000;
const COPY_KEPT_MS: u64 = 300_000;
/// The pause between the rounds of a standby. Each mark locks all slots of a split source.
const PAUSE_MS: u64 = 250;
/// The source is retired once a round is this short, or no shorter than the one before. Its clients wait for about one
/// more round.
const SWITCH_BEHIND_MS: u64 = 200;

/// What a command has achieved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The copy has all of the retired source, and takes writes. The source was closed for so long, if this command
    /// has seen that.
    Switched { closed_ms: Option<u64> },
    /// The copy takes writes, and has all that its source had acknowledged at this date.
    Opened { complete_ms: u64 },
    /// The bucket takes writes, and has followed nothing just before.
    Open,
    /// No switch is pending any more, and the source is open.
    Aborted,
}

pub struct Follower<'a, L> {
    link: &'a mut L,
}

/// A claimed copy.
struct Claimed {
    stream: Stream,
    standby: Standby,
    /// `Some` while the copy is hidden.
    publication: Option<Publication>,
}

type Result<T, L> = std::result::Result<T, Stop<<L as Link>::Error>>;

fn peer(side: Side, found: &Found, bucket: u32) -> Peer {
    let cluster = found.cluster;
    let id = SourceId { cluster, bucket };
    Peer { side, id }
}

impl<E> Stop<E> {
    /// True if the copy can't go on, and a new one could.
    fn needs_new_copy(&self) -> bool {
        let is_gone = matches!(self, Self::Refused(Refusal::TooOld { .. } | Refusal::TooNew { .. }));
        is_gone || matches!(self, Self::Denied(Denial::Rescued | Denial::Split))
    }
}

impl<'a, L: Link> Follower<'a, L> {
    pub fn new(link: &'a mut L) -> Self {
        Self { link }
    }

    /// Keeps the target a standby of the source, until the command is cancelled or another one takes over.
    pub fn follow(&mut self) -> Stop<L::Error> {
        match self.is_switched() {
            Ok(false) => {}
            Ok(true) => return Denial::Fenced.into(),
            Err(stop) => return stop,
        }
        let Err(stop) = self.with_copy::<Infallible>(STANDBY_KEPT_MS, |follower, copy| {
            follower.abort_pending(copy)?;
            loop {
                let behind_ms = follower.catch_up_with_open(copy)?;
                follower.publish_standby(copy)?;
                follower.link.report(Event::Current { behind_ms });
                follower.link.sleep(PAUSE_MS);
            }
        });
        stop
    }

    /// Makes the target an open bucket with the state that the source has had at one moment.
    pub fn copy(&mut self) -> Result<Outcome, L> {
        let found = self.find(Side::Target)?;
        if let Some(named) = found.named
            && self.status(peer(Side::Target, &found, named))?.role.is_following()
        {
            return Err(Denial::InUse.into());
        }
        self.with_copy(COPY_KEPT_MS, |follower, copy| {
            if copy.publication.is_none() {
                return Err(Denial::InUse.into());
            }
            follower.catch_up_with_open(copy)?;
            let session = copy.stream.session;
            copy.stream.copy.call(follower.link, &Call::Detach { session })?;
            follower.publish_standby(copy)?;
            let complete_ms = copy.stream.progress.complete_ms.unwrap_or(0);
            Ok(Outcome::Opened { complete_ms })
        })
    }

    /// Retires the source, and opens the target with all its writes.
    pub fn switch(&mut self) -> Result<Outcome, L> {
        if self.is_switched()? {
            return Ok(Outcome::Switched { closed_ms: None });
        }
        self.with_copy(STANDBY_KEPT_MS, |follower, copy| {
            if copy.standby.switch_if(Decision::Pending).is_none() {
                follower.reopen_aborted(copy)?;
                follower.catch_up_with_open(copy)?;
                follower.publish_standby(copy)?;
            }
            let closed_ms = Some(follower.run_switch(copy, None)?);
            Ok(Outcome::Switched { closed_ms })
        })
    }

    /// Replaces a bucket by a copy under its name. Both sides of the link are that bucket.
    pub fn convert(&mut self) -> Result<Outcome, L> {
        let (source, found) = self.named(Side::Source)?;
        if let Some(copy) = found.copy
            && is_switched(&self.status(peer(Side::Target, &found, copy))?, source.id)
        {
            self.publish(conversion(copy, source))?;
            return Ok(Outcome::Switched { closed_ms: None });
        }
        self.reopen_abandoned(source)?;
        let mut is_first = true;
        loop {
            let mut copy = self.claim(source, COPY_KEPT_MS, true, !is_first)?;
            let id = copy.stream.copy.id.bucket;
            self.reopen_aborted(&copy)?;
            match self.run_switch(&mut copy, Some(id)) {
                Err(stop) if stop.needs_new_copy() && std::mem::take(&mut is_first) => {}
                closed_ms => {
                    let closed_ms = Some(closed_ms?);
                    self.publish(conversion(id, source))?;
                    return Ok(Outcome::Switched { closed_ms });
                }
            }
        }
    }

    /// Takes back an unfinished switch or conversion. It fails if the copy has been opened.
    pub fn abort(&mut self) -> Result<Outcome, L> {
        let source = self.named(Side::Source)?.0;
        let found = self.find(Side::Target)?;
        for bucket in found.copy.into_iter().chain(found.named) {
            let copy = peer(Side::Target, &found, bucket);
            let standby = self.status(copy)?.record.standby;
            if let Some((switch, _)) = standby.filter(|it| it.source == source.id).and_then(|it| it.switch) {
                self.take_back(source, copy, switch)?;
            }
        }
        self.reopen_abandoned(source)?;
        match self.status(source)?.role {
            Role::Converting | Role::Retired => Err(Stop::SourceRetired),
            Role::Standby | Role::Loading => Err(Stop::Reversed),
            Role::Open => Ok(Outcome::Aborted),
        }
    }

    /// Opens the target without asking its source.
    pub fn force(&mut self) -> Result<Outcome, L> {
        let (mut target, found) = self.named(Side::Target)?;
        let mut role = self.status(target)?.role;
        // A late publication of a hidden copy would drop the opened bucket. So that copy takes its place now, or goes.
        if let Some(copy) = found.copy
            && ![Role::Open, Role::Converting].contains(&role)
        {
            let hidden = peer(Side::Target, &found, copy);
            let status = self.status(hidden)?;
            let complete = status.following().filter(|it| it.progress.complete_ms.is_some());
            let give_way = complete.map(|standby| Call::GiveWay {
                source: standby.source,
                opened_by: None,
                is_trial: false,
            });
            if give_way.is_some_and(|give_way| target.call(self.link, &give_way).is_ok()) {
                self.publish(replacement(copy, &found))?;
                target = hidden;
                role = status.role;
            } else if self.ask(Side::Target, &Step::Discard(copy))?.named != found.named {
                return self.force();
            }
        }
        let was_following = role.is_following();
        let standby = target.call(self.link, &Call::Force)?.record.standby;
        let complete_ms = standby.and_then(|standby| standby.progress.complete_ms);
        Ok(match complete_ms {
            Some(complete_ms) if was_following => Outcome::Opened { complete_ms },
            _ => Outcome::Open,
        })
    }

    /// Runs `work` on a claimed copy, and on a new one whenever that can't go on.
    fn with_copy<T>(&mut self, kept_ms: u64, work: impl Fn(&mut Self, &mut Claimed) -> Result<T, L>) -> Result<T, L> {
        let source = self.named(Side::Source)?.0;
        let mut is_new = false;
        loop {
            let mut copy = self.claim(source, kept_ms, false, is_new)?;
            match work(self, &mut copy) {
                // If even a new copy can't become complete, another one would not either.
                Err(stop) if stop.needs_new_copy() && (!is_new || copy.publication.is_none()) => is_new = true,
                result => return result,
            }
            self.link.report(Event::CopiesAgain);
        }
    }

    /// Finds the copy of this source or creates one, and fences the command that has fed it so far.
    fn claim(&mut self, source: Peer, kept_ms: u64, is_conversion: bool, must_be_new: bool) -> Result<Claimed, L> {
        let mut found = self.find(Side::Target)?;
        let named = found.named.map(|named| peer(Side::Target, &found, named));
        match named {
            Some(named) if named.id == source.id && !is_conversion => return Err(Stop::SameBucket),
            _ if is_conversion && named.is_none_or(|named| named.id != source.id) => {
                return Err(Stop::Missing(Side::Source));
            }
            _ => {}
        }
        // A command that only copies may have opened its hidden copy, and died.
        if let Some(copy) = found.copy
            && (must_be_new || (!is_conversion && self.is_detached(peer(Side::Target, &found, copy))?))
        {
            found = self.ask(Side::Target, &Step::Discard(copy))?;
        }
        let mut standby = None;
        if let Some(named) = named
            && !is_conversion
        {
            let is_following = self.status(named)?.role.is_following();
            if !is_following && self.status(source)?.following().is_some_and(|it| it.source == named.id) {
                return Err(Stop::Reversed);
            }
            standby = (is_following && !must_be_new && found.copy.is_none()).then_some(named);
            if standby.is_none() {
                self.give_way(source, named, true)?;
            }
        }
        let mark = source.mark(self.link, kept_ms)?;
        if standby.is_none() && found.copy.is_none() {
            if mark.is_retired() {
                return Err(Stop::SourceRetired);
            }
            let new = NewCopy {
                named: found.named,
                settings: self.find(Side::Source)?.settings,
                groups: mark.groups(),
                revision: mark.moment.revision,
                is_conversion,
            };
            found = self.ask(Side::Target, &Step::Create(new))?;
        }
        let hidden = found.copy.map(|copy| peer(Side::Target, &found, copy));
        let copy = standby.or(hidden).ok_or(Stop::Missing(Side::Target))?;
        let before = self.status(copy)?.record.standby;
        let session = self.link.random().max(1);
        let claim = Call::Claim {
            source: source.id,
            previous: before.map_or(0, |before| before.session),
            session,
            start: mark.start(),
        };
        let claimed = copy.call(self.link, &claim)?.record.standby.ok_or(Denial::Malformed)?;
        Ok(Claimed {
            stream: Stream::new(source, copy, session, claimed.progress.clone(), kept_ms),
            standby: claimed,
            publication: standby.is_none().then(|| replacement(copy.id.bucket, &found)),
        })
    }

    /// Runs rounds until one leaves the copy complete and current.
    fn catch_up(&mut self, copy: &mut Claimed) -> Result<Current, L> {
        loop {
            if self.link.is_cancelled() {
                return Err(Stop::Cancelled);
            } else if let Some(current) = copy.stream.round(self.link)? {
                return Ok(current);
            }
        }
    }

    /// Like [`Self::catch_up`], for a source that must still take writes. Returns how far the copy is behind.
    fn catch_up_with_open(&mut self, copy: &mut Claimed) -> Result<u64, L> {
        let current = self.catch_up(copy)?;
        (!current.is_source_retired)
            .then_some(current.behind_ms)
            .ok_or(Stop::SourceRetired)
    }

    /// Begins a switch, or continues the pending one. Returns for how long the source was closed. After a failure the
    /// switch is taken back, if both sides can be reached.
    fn run_switch(&mut self, copy: &mut Claimed, converted_into: Option<u32>) -> Result<u64, L> {
        let Stream { source, session, .. } = copy.stream;
        let switch = match copy.standby.switch_if(Decision::Pending) {
            Some(pending) => pending,
            None => {
                let mut before_ms = u64::MAX;
                while let behind_ms = self.catch_up(copy)?.behind_ms
                    && (SWITCH_BEHIND_MS..before_ms).contains(&behind_ms)
                {
                    before_ms = behind_ms;
                }
                let switch = Switch {
                    id: self.link.random(),
                    epoch: self.status(source)?.record.epoch,
                    converted_into,
                };
                copy.stream.copy.call(self.link, &Call::Begin { session, switch })?;
                switch
            }
        };
        let began_ms = self.link.now_ms();
        match self.retire_and_open(copy, switch) {
            Ok(()) => {}
            // The command that has fenced this one ends the switch.
            Err(Stop::Denied(Denial::Fenced)) => return Err(Denial::Fenced.into()),
            Err(stop) => match self.take_back(source, copy.stream.copy, switch) {
                Ok(()) => return Err(stop),
                // The opening has landed, although its answer was lost.
                Err(Stop::Denied(Denial::Decided)) if is_switched(&self.status(copy.stream.copy)?, source.id) => {}
                Err(_) => return Err(Stop::Undecided(Box::new(stop))),
            },
        }
        Ok(self.link.now_ms() - began_ms)
    }

    fn retire_and_open(&mut self, copy: &mut Claimed, switch: Switch) -> Result<(), L> {
        copy.stream.source.call(self.link, &Call::Retire(switch))?;
        if !active(Mutant::OpenedBeforeLastWrites) {
            self.catch_up(copy)?;
        }
        let session = copy.stream.session;
        let open = Call::Open { session, id: switch.id };
        copy.stream.copy.call(self.link, &open).map(drop)
    }

    /// The source opens only once the copy has committed that this switch will not open it.
    fn take_back(&mut self, source: Peer, copy: Peer, switch: Switch) -> Result<(), L> {
        if !active(Mutant::ReopenedWithoutAbort) {
            copy.call(self.link, &Call::Abort { id: switch.id })?;
        }
        source.call(self.link, &Call::Reopen(switch)).map(drop)
    }

    fn abort_pending(&mut self, copy: &Claimed) -> Result<(), L> {
        let Some(switch) = copy.standby.switch_if(Decision::Pending) else {
            return self.reopen_aborted(copy);
        };
        self.take_back(copy.stream.source, copy.stream.copy, switch)?;
        self.link.report(Event::Aborted);
        Ok(())
    }

    /// An earlier command may have died between the abort and the reopening.
    fn reopen_aborted(&mut self, copy: &Claimed) -> Result<(), L> {
        match copy.standby.switch_if(Decision::Aborted) {
            Some(switch) => copy.stream.source.call(self.link, &Call::Reopen(switch)).map(drop),
            None => Ok(()),
        }
    }

    /// Opens a source whose conversion can't end, since its copy was dropped before it got the name.
    fn reopen_abandoned(&mut self, source: Peer) -> Result<(), L> {
        let retired_by = self.status(source)?.record.retired_by;
        let Some(switch) = retired_by.filter(|switch| switch.converted_into.is_some()) else {
            return Ok(());
        };
        let found = self.find(Side::Source)?;
        if found.named == Some(source.id.bucket) && found.copy != switch.converted_into {
            source.call(self.link, &Call::Reopen(switch))?;
        }
        Ok(())
    }

    /// True if a switch from the source has opened the target.
    fn is_switched(&mut self) -> Result<bool, L> {
        let source = self.named(Side::Source)?.0;
        let found = self.find(Side::Target)?;
        let status = found.named.map(|named| self.status(peer(Side::Target, &found, named)));
        Ok(status
            .transpose()?
            .is_some_and(|status| is_switched(&status, source.id)))
    }

    fn is_detached(&mut self, copy: Peer) -> Result<bool, L> {
        let Status { role, record, .. } = self.status(copy)?;
        Ok(role == Role::Open && record.standby.is_some_and(|standby| standby.switch.is_none()))
    }

    fn status(&mut self, bucket: Peer) -> Result<Status, L> {
        bucket.call(self.link, &Call::Status)
    }

    /// Gives a complete copy its name, if it is hidden.
    fn publish_standby(&mut self, copy: &mut Claimed) -> Result<(), L> {
        let Some(publication) = copy.publication else {
            return Ok(());
        };
        if let Some(bucket) = publication.replaced {
            let mut replaced = copy.stream.copy;
            replaced.id.bucket = bucket;
            self.give_way(copy.stream.source, replaced, false)?;
        }
        self.publish(publication)?;
        copy.publication = None;
        Ok(())
    }

    fn give_way(&mut self, source: Peer, replaced: Peer, is_trial: bool) -> Result<(), L> {
        let of_source = self.status(source)?.record.standby;
        let opened_by = of_source.and_then(|standby| standby.switch_if(Decision::Opened));
        let give_way = Call::GiveWay {
            source: source.id,
            opened_by: opened_by.map(|switch| switch.id),
            is_trial,
        };
        replaced.call(self.link, &give_way).map(drop)
    }

    fn publish(&mut self, publication: Publication) -> Result<(), L> {
        let found = self.ask(Side::Target, &Step::Publish(publication))?;
        (found.named == Some(publication.copy))
            .then_some(())
            .ok_or(Stop::Missing(Side::Target))
    }

    fn named(&mut self, side: Side) -> Result<(Peer, Found), L> {
        let found = self.find(side)?;
        Ok((peer(side, &found, found.named.ok_or(Stop::Missing(side))?), found))
    }

    fn find(&mut self, side: Side) -> Result<Found, L> {
        self.ask(side, &Step::Find)
    }

    fn ask(&mut self, side: Side, step: &Step) -> Result<Found, L> {
        let answer = self.link.ask(side, step).map_err(Stop::Link)?;
        Found::decode(&answer).ok_or(Denial::Malformed.into())
    }
}

/// True if a switch from this source has opened the bucket.
fn is_switched(status: &Status, source: SourceId) -> bool {
    let is_opened = |standby: &Standby| standby.source == source && standby.switch_if(Decision::Opened).is_some();
    status.role == Role::Open && status.record.standby.as_ref().is_some_and(is_opened)
}

fn conversion(copy: u32, source: Peer) -> Publication {
    Publication {
        copy,
        replaced: Some(source.id.bucket),
        keeps_replaced: true,
        fence: WriteFence::default(),
    }
}

fn replacement(copy: u32, found: &Found) -> Publication {
    Publication {
        copy,
        replaced: found.named,
        keeps_replaced: false,
        fence: found.fence,
    }
}
