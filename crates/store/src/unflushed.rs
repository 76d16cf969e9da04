//! What the log holds and no table does yet, as the node's thread knows it: the names of the segment that is being written, and
//! of those that wait for their flush. A name is shown once its commit is answered, so nobody reads what may yet fail. Used by the
//! node's thread alone: it needs no lock.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use bytes::Bytes;
use itertools::Itertools;
use torc_core::id::Token;
use torc_core::storage::StoreError;

use crate::groups::{self, Groups, PREFIX, is_of_group};
use crate::log::{Segment, Spot};
use crate::names::{Name, Names};
use crate::shared::Shared;

/// The token of the store's own commits. The core never uses it.
const NOBODY: Token = Token(0);
/// An answer that nobody has asked for. It wakes the node's thread, which alone can hand a segment to the flusher.
pub(crate) const ROOM_IS_SHORT: Token = Token(u64::MAX);

/// The names of one segment.
#[derive(Debug)]
pub(crate) struct Part {
    pub segment: Arc<Segment>,
    pub names: Names,
}

impl Part {
    fn begun(shared: &Shared, number: u32) -> Self {
        let segment = shared.log.segment(number);
        let segment = segment.expect("it is written before a commit in it is answered");
        let names = Names::default();
        Self { segment, names }
    }

    fn found(&self, place: Spot) -> Found {
        let segment = Arc::clone(&self.segment);
        Found { segment, place }
    }
}

/// A stored form in the log, or that a name was removed.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub segment: Arc<Segment>,
    pub place: Spot,
}

impl Found {
    /// Reads it; `None` if the name was removed.
    pub fn read(&self) -> Result<Option<Bytes>, StoreError> {
        self.segment.read(self.place).map_err(|error| {
            tracing::error!(%error, at = ?self.place.at, "the log can't be read");
            StoreError::Unreadable
        })
    }
}

/// See the module.
pub(crate) struct Unflushed {
    shared: Arc<Shared>,
    flusher: Sender<Arc<Part>>,
    names_bytes_max: usize,
    active: Part,
    /// Those that wait, the oldest first.
    sealed: VecDeque<Arc<Part>>,
    /// What commits wrote that are not answered, in order.
    written: VecDeque<(Token, (Name, Spot))>,
    /// What is never in tables.
    pub groups: Groups,
}

impl Unflushed {
    /// The names that a start has found, oldest segment first, wait for their flush. The segment after them is written now. Also
    /// gives what the flusher listens to.
    pub fn new(shared: &Arc<Shared>, names_bytes_max: usize, found: Vec<Part>) -> (Self, Receiver<Arc<Part>>) {
        let next = found.last().map_or(0, |part| part.segment.number) + 1;
        let (flusher, parts) = channel();
        let mut unflushed = Self {
            shared: Arc::clone(shared),
            flusher,
            names_bytes_max,
            active: Part::begun(shared, next),
            sealed: VecDeque::new(),
            written: VecDeque::new(),
            groups: Groups::default(),
        };
        for mut part in found {
            for (name, place) in part.names.take_under(PREFIX) {
                unflushed.groups.insert(name, part.found(place));
            }
            unflushed.flush(part);
        }
        (unflushed, parts)
    }

    /// A commit is on its way that writes this name.
    pub fn committing(&mut self, commit: Token, written: (Name, Spot)) {
        self.written.push_back((commit, written));
    }

    /// If the answer is that of the next commit, reads see its names from now on.
    pub fn answered(&mut self, token: Token, is_done: bool) {
        while let Some((_, written)) = self.written.pop_front_if(|(commit, _)| *commit == token) {
            if is_done {
                self.insert(written);
            }
        }
        if token == ROOM_IS_SHORT {
            self.tidy();
            self.end_early();
            self.shared.queue.write_out();
        }
    }

    /// Ends a segment that holds names, though it is not full. That takes two calls: the first one's commit ends it, and the second
    /// one's is answered in the next segment, which hands it to the flusher. They remove a name that no group has.
    fn end_early(&mut self) {
        if self.active.names.bytes() > 0 && self.sealed.is_empty() && !self.is_committing() {
            self.shared.queue.end_segment(self.active.segment.number);
            let written = self.shared.queue.push(NOBODY, true, |batch| batch.remove(&PREFIX));
            self.committing(NOBODY, written);
        }
    }

    /// True while a commit of the store's own is on its way. There is one at a time, since they have the same token.
    fn is_committing(&self) -> bool {
        self.written.iter().any(|(commit, _)| *commit == NOBODY)
    }

    /// Notes what is stored.
    pub fn insert(&mut self, (name, place): (Name, Spot)) {
        let number = place.at.segment();
        if number != self.active.segment.number {
            let written = std::mem::replace(&mut self.active, Part::begun(&self.shared, number));
            self.flush(written);
        }
        if is_of_group(&name) {
            return self.groups.insert(name, self.active.found(place));
        }
        self.active.names.insert(name, place);
        if self.active.names.bytes() > self.names_bytes_max {
            self.shared.queue.end_segment(number);
        }
    }

    fn flush(&mut self, part: Part) {
        let part = Arc::new(part);
        // A flusher that has ended leaves it in the log.
        let _ = self.flusher.send(Arc::clone(&part));
        self.sealed.push_back(part);
    }

    /// Hangs up, so the flusher ends.
    pub fn close(&mut self) {
        self.flusher = channel().0;
    }

    /// Forgets what is in tables by now. Writes again what groups need of flushed segments, so that these can go.
    pub fn tidy(&mut self) {
        while self.sealed.pop_front_if(|part| part.segment.is_flushed()).is_some() {
            self.groups.look_for_left();
        }
        if !self.groups.has_left() || self.is_committing() {
            return;
        }
        let is_on_its_way = |name: &Name| self.written.iter().any(|(_, (written, _))| written == name);
        let copies = self.groups.next_copies(is_on_its_way);
        if !copies.is_empty() {
            Arc::clone(&self.shared).queue.push(NOBODY, true, |batch| {
                for (name, body) in copies {
                    self.committing(NOBODY, groups::store(batch, &name, &[&body]));
                }
            });
        }
    }

    /// What the log holds of a name; `None`: the tables say.
    pub fn find(&self, name: &[u8]) -> Option<Found> {
        self.parts().find_map(|part| Some(part.found(part.names.get(name)?)))
    }

    /// Everything from a name on, in order, each name once.
    pub fn from<'a>(&'a self, name: &'a [u8]) -> impl Iterator<Item = (&'a Name, Found)> + use<'a> {
        let of_part = |part: &'a Part| part.names.from(name).map(|(name, place)| (name, part.found(place)));
        // Of equal names the newest comes first, and stays.
        let all = self
            .parts()
            .map(of_part)
            .kmerge_by(|a, b| (a.0, b.1.place.at) < (b.0, a.1.place.at));
        all.dedup_by(|a, b| a.0 == b.0)
    }

    /// What the names take in memory, about.
    pub fn bytes(&self) -> usize {
        self.parts().map(|part| part.names.bytes()).sum()
    }

    /// The newest first.
    fn parts(&self) -> impl Iterator<Item = &Part> {
        std::iter::once(&self.active).chain(self.sealed.iter().rev().map(Arc::as_ref))
    }
}
