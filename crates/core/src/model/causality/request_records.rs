//! Request deduplication: a record carries a request record for each client request id that it has answered, and the
//! request records replicate with it. So a retried put is answered rather than applied twice, and versions that one
//! request left at replicas that had not heard from each other are recognized as one write with several dots (its
//! "names").
//!
//! A replica *stamps* a write by giving it a [`Dot`], its unique id. A write is *live* until another one replaces it.

use smallvec::SmallVec;
use twox_hash::XxHash3_64;

use crate::base::id::ClientRequestId;
use crate::base::limits::{REPLACED_REQUESTS_MAX, REQUEST_RECORD_AGE_MS_MAX, REQUEST_RECORDS_MAX};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::Dot;

/// One answered request.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RequestRecord {
    /// The request's rank: above all requests that the record remembered, whatever clocks say, so the last one answered
    /// is forgotten last. It is the first field so that request records sort by it. In an lww record it is the clock of
    /// the write's timestamp, with which a retry is answered.
    pub order: Hlc,
    /// By how much `order` was ahead of the clock of the replica that stamped, in milliseconds.
    pub ahead_ms: u64,
    /// The client's request id.
    pub id: ClientRequestId,
    /// XXH3-64 of everything that the request asked for, to notice an id used for two different requests.
    pub body: u64,
    /// The write that it made.
    pub dot: Dot,
}

impl RequestRecord {
    /// A request record that is made when the wall clock says `wall`. That time is kept too, since one fast clock can
    /// drag `order` ahead by more than a request id stays valid.
    #[must_use]
    pub fn new(order: Hlc, wall: Wall, (id, body): (ClientRequestId, u64), dot: Dot) -> Self {
        Self {
            order,
            ahead_ms: order.wall().0.saturating_sub(wall.0),
            id,
            body,
            dot,
        }
    }

    /// When it was stamped, by the clock of the replica that did.
    #[must_use]
    pub fn at(&self) -> Wall {
        stamped_at(self.order, self.ahead_ms)
    }
}

/// A request whose write was replaced and whose request record was evicted: just enough to recognize a retry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ReplacedRequest {
    /// Copied from its request record. It is the first field, so that the last one answered is forgotten last here too.
    pub order: Hlc,
    /// Copied from its request record.
    pub ahead_ms: u64,
    /// The hash of its id and what it asked for.
    pub hash: u64,
}

impl ReplacedRequest {
    /// When it was stamped, by the clock of the replica that did.
    #[must_use]
    pub fn at(&self) -> Wall {
        stamped_at(self.order, self.ahead_ms)
    }
}

/// What a record knows of an incoming request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Earlier<'a> {
    /// The request was answered. If several replicas stamped it, this is the last request record.
    Answered(&'a RequestRecord),
    /// The request was answered, and what it wrote was replaced long ago.
    Replaced,
    /// Another request had its id.
    OtherRequest,
}

pub(crate) type Dots = SmallVec<Dot, 2>;

/// The write that one request made, at all replicas that stamped it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Stampings {
    /// The names of the write: one for each replica that stamped it.
    pub dots: Dots,
    /// The write was replaced long ago.
    pub is_replaced: bool,
}

/// The last `REQUEST_RECORDS_MAX` request records and those of live writes; older ones shrink to a `ReplacedRequest`.
/// Most records have none and pay one machine word, since the lists are allocated only when not empty.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RequestRecords(Option<Box<Lists>>);

/// The request records and the replaced requests, both oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Lists {
    marks: Vec<RequestRecord>,
    replaced: Vec<ReplacedRequest>,
}

impl RequestRecords {
    /// No request records.
    #[must_use]
    pub const fn new() -> Self {
        Self(None)
    }

    /// Request records and replaced requests that are already sorted and unique, the latter within their bound; `None`
    /// if they are not.
    #[must_use]
    pub(crate) fn from_sorted(marks: Vec<RequestRecord>, replaced: Vec<ReplacedRequest>) -> Option<Self> {
        let fits = replaced.len() <= REPLACED_REQUESTS_MAX;
        if !fits || !marks.is_sorted_by(|a, b| a < b) || !replaced.is_sorted_by(|a, b| a < b) {
            return None;
        }
        let is_empty = marks.is_empty() && replaced.is_empty();
        Some(Self((!is_empty).then(|| Box::new(Lists { marks, replaced }))))
    }

    /// All request records, oldest first.
    #[must_use]
    pub fn as_slice(&self) -> &[RequestRecord] {
        self.0.as_ref().map_or(&[], |lists| &lists.marks)
    }

    /// Requests without a request record, oldest first.
    #[must_use]
    pub fn replaced(&self) -> &[ReplacedRequest] {
        self.0.as_ref().map_or(&[], |lists| &lists.replaced)
    }

    /// Approximate bytes in memory.
    #[must_use]
    pub fn weight(&self) -> usize {
        let id_bytes = ClientRequestId::LENGTH_MAX;
        let marks = self.as_slice().len() * (size_of::<RequestRecord>() + id_bytes);
        marks + size_of_val(self.replaced())
    }

    /// What is known of a request if it was stamped in the last ten minutes.
    #[must_use]
    pub fn find(&self, id: &ClientRequestId, body: u64, wall: Wall) -> Option<Earlier<'_>> {
        let of_id = || {
            let marks = self.as_slice().iter();
            marks.filter(|request| request.id == *id && counts(request.at(), wall))
        };
        if let Some(request) = of_id().rfind(|request| request.body == body) {
            return Some(Earlier::Answered(request));
        }
        let hash = request_hash(id, body);
        let mut replaced = self.replaced().iter().filter(|old| old.hash == hash);
        if replaced.any(|old| counts(old.at(), wall)) {
            return Some(Earlier::Replaced);
        }
        of_id().next().map(|_| Earlier::OtherRequest)
    }

    /// True if a request that is known here may still be repeated.
    #[must_use]
    pub(crate) fn may_be_asked_for(&self, wall: Wall) -> bool {
        let marked = self.as_slice().iter().any(|request| counts(request.at(), wall));
        marked || self.replaced().iter().any(|old| counts(old.at(), wall))
    }

    /// All stampings of the request that was stamped as `dot`. For a write without a request id, that is only `dot`.
    #[must_use]
    pub(crate) fn stampings_of(&self, dot: Dot) -> Stampings {
        let Some(own) = self.as_slice().iter().find(|request| request.dot == dot) else {
            return Stampings {
                dots: SmallVec::inline([dot]),
                is_replaced: false,
            };
        };
        let hash = request_hash(&own.id, own.body);
        let marks = self.as_slice().iter();
        let stamped = marks.filter(|request| request.id == own.id && request.body == own.body);
        let replaced = self.replaced().iter().filter(|old| old.hash == hash);
        let mut uses: SmallVec<(Wall, Option<Dot>), 4> = stamped
            .map(|request| (request.at(), Some(request.dot)))
            .chain(replaced.map(|old| (old.at(), None)))
            .collect();
        uses.sort_unstable();
        // Ten minutes after its last use an id may name another request, even one that asks for the same.
        let mut requests = uses.chunk_by(|one, next| counts(one.0, next.0));
        let is_own = |request: &&[(Wall, Option<Dot>)]| request.iter().any(|stamped| stamped.1 == Some(dot));
        let request = requests.find(is_own).unwrap_or_default();
        Stampings {
            dots: request.iter().filter_map(|stamped| stamped.1).collect(),
            is_replaced: request.iter().any(|stamped| stamped.1.is_none()),
        }
    }

    /// The `order` of a request record that is made now.
    #[must_use]
    pub(crate) fn next_order(&self, wall: Wall) -> Hlc {
        let last = self.as_slice().last().map_or(Hlc::ZERO, |request| request.order.next());
        Hlc::at(wall).max(last)
    }

    /// Drops all request records if one has an impossibly high order: no new request record could be put above it.
    #[must_use]
    pub(crate) fn healed(self) -> Self {
        let last = self.as_slice().last().map(|request| request.order);
        let is_possible = last.max(self.replaced().last().map(|old| old.order)) < Some(Hlc::IMPOSSIBLE);
        if is_possible { self } else { Self::new() }
    }

    pub fn insert(&mut self, request: RequestRecord) {
        insert_sorted(&mut self.0.get_or_insert_default().marks, request);
    }

    /// Adds all that another record knows.
    pub fn merge(&mut self, other: &Self) {
        let Some(theirs) = &other.0 else { return };
        let mine = self.0.get_or_insert_default();
        for request in &theirs.marks {
            insert_sorted(&mut mine.marks, request.clone());
        }
        for &old in &theirs.replaced {
            insert_sorted(&mut mine.replaced, old);
        }
    }

    /// True if there are no more request records than a record keeps, whichever writes are live.
    #[must_use]
    pub(crate) fn fit(&self) -> bool {
        self.as_slice().len() <= REQUEST_RECORDS_MAX && self.replaced().len() <= REPLACED_REQUESTS_MAX
    }

    /// True if [`Self::trim`] would forget something.
    #[must_use]
    pub(crate) fn has_surplus(&self, stands: impl Fn(Dot) -> bool) -> bool {
        let marks = self.as_slice();
        let old = &marks[..marks.len().saturating_sub(REQUEST_RECORDS_MAX)];
        self.replaced().len() > REPLACED_REQUESTS_MAX || old.iter().any(|request| !stands(request.dot))
    }

    /// Trims the excess. `stands` says whether a write is live: the oldest request records shrink to replaced requests
    /// unless their write is live, and the oldest replaced requests are dropped. Whatever a subset of the request
    /// records drops, their union would drop too, so merging stays associative.
    pub fn trim(&mut self, stands: impl Fn(Dot) -> bool) {
        let Some(lists) = &mut self.0 else { return };
        let mut surplus = lists.marks.len().saturating_sub(REQUEST_RECORDS_MAX);
        let Lists { marks, replaced } = &mut **lists;
        marks.retain(|request| {
            let is_old = surplus > 0;
            surplus = surplus.saturating_sub(1);
            let stays = !is_old || stands(request.dot);
            if !stays {
                let replaced_request = ReplacedRequest {
                    order: request.order,
                    ahead_ms: request.ahead_ms,
                    hash: request_hash(&request.id, request.body),
                };
                insert_sorted(replaced, replaced_request);
            }
            stays
        });
        let surplus = replaced.len().saturating_sub(REPLACED_REQUESTS_MAX);
        replaced.drain(..surplus);
    }
}

fn stamped_at(order: Hlc, ahead_ms: u64) -> Wall {
    Wall(order.wall().0.saturating_sub(ahead_ms))
}

/// True if a request that was stamped at `at` may be repeated at `later`.
fn counts(at: Wall, later: Wall) -> bool {
    at.0.saturating_add(REQUEST_RECORD_AGE_MS_MAX) >= later.0
}

/// XXH3-64 of `body u64 LE ‖ id`: stored, so the same for ever.
fn request_hash(id: &ClientRequestId, body: u64) -> u64 {
    let mut bytes: SmallVec<u8, 72> = SmallVec::inline(body.to_le_bytes());
    bytes.extend_from_slice_copy(id.as_str().as_bytes());
    XxHash3_64::oneshot(&bytes)
}

fn insert_sorted<T: Ord>(list: &mut Vec<T>, one: T) {
    if let Err(at) = list.binary_search(&one) {
        list.insert(at, one);
    }
}
