//! The first stages of a quorum read: route it, answer it from the local replica, and add it to the burst's
//! [comparison](crate::available::coordinator::comparison) with its peers. A read that needs no peer is over at once.

use crate::available::coordinator::comparison::{Comparison, Confirmers, Reader};
use crate::available::coordinator::visible_values::found;
use crate::available::coordinator::{Operation, validate};
use crate::available::replica::cached_reads::Reading;
use crate::base::id::{BucketId, Epoch, OpId};
use crate::base::limits::{PAGE_BYTES_MAX, PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX};
use crate::base::time::Hlc;
use crate::model::bucket::{Bucket, Mode};
use crate::model::causality::Payload;
use crate::model::command::{Command, Options};
use crate::model::key::RecordKey;
use crate::model::keyspace::{self, Gathered, Position, Want};
use crate::model::outcome::{Answered, Outcome};
use crate::model::question::Question;
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::node::turn::WaitingCommand;
use crate::protocol::comparison::ComparedRead;
use crate::protocol::message::ReadAnswer;
use crate::site::event::{Compared, Event};
use crate::site::memory_budget::Reservation;

/// The choices of so many sets of replicas are kept. A large cluster has more sets than a burst has reads.
const CHOICES_MAX: usize = 16;
/// A longer answer makes no wide read, since each peer would send it.
const WIDE_BYTES_MAX: usize = 4 << 10;

#[derive(Debug, Default)]
pub(super) struct Comparisons {
    /// The choices of this burst.
    choices: Vec<Confirmers>,
    /// The comparisons that are sent when the burst ends.
    open: Vec<Comparison>,
}

impl Comparisons {
    pub(super) fn are_open(&self) -> bool {
        !self.open.is_empty()
    }
}

/// Who confirms a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    choice: usize,
    epoch: Epoch,
    pub needs_peers: bool,
    /// The read is to ask all near replicas for their records, if those are short.
    pub is_wide: bool,
    pub answered: Answered,
}

/// The local replica's answer to a read.
pub(super) struct LocalAnswer {
    answer: ReadAnswer,
    is_range: bool,
    /// The digest, and how many bytes it covers.
    reading: Reading,
    share: Option<Reservation>,
}

impl Node {
    /// What a get or a view asks, and of which quorum. `None` for any other command, and for one that is strict or
    /// invalid, that only counts fields, or of whose key this node is no replica.
    #[inline]
    pub(super) fn question_of(&self, command: &Command) -> Option<(Question, QuorumSize)> {
        let (target, options, want) = match command {
            Command::Get(get) => (&get.target, &get.options, None),
            Command::View(view) => (&view.target, &view.options, Some(&view.want)),
            _ => return None,
        };
        let (bucket, key, r) = self.checked_read(target.bucket, &target.key, &target.sort, options)?;
        if !self.site.routing.is_own(&key) {
            return None;
        }
        let question = match want {
            None => Question::of_record(key),
            Some(Want::AllFields(Position { counts: Some(_), .. })) => return None,
            Some(want) if bucket.conflict.is_lww() && validate::one_step(want).is_ok() => Question::of_view(key, want),
            Some(_) => return None,
        };
        Some((question, r))
    }

    /// The bucket, name and quorum of a read that may be compared.
    #[inline]
    pub(super) fn checked_read(
        &self,
        bucket: BucketId,
        key: &[u8],
        sort: &[u8],
        options: &Options,
    ) -> Option<(&Bucket, RecordKey, QuorumSize)> {
        let bucket = self.site.catalog.bucket(bucket)?;
        let is_legal = bucket.mode == Mode::Available
            && (1..=PARTITION_KEY_BYTES_MAX).contains(&key.len())
            && sort.len() <= SORT_KEY_BYTES_MAX;
        // While the ring is in doubt, `Node::begin` decides which reads must wait.
        if !is_legal || options.strict || self.doubts_ring_until.is_some() {
            return None;
        }
        let r = options.read.unwrap_or(bucket.r);
        Some((bucket, self.site.record_key(bucket, key, sort), r))
    }

    /// `None` if the read needs a round. The route is valid until the next call.
    #[inline]
    pub(super) fn route(&mut self, key: &RecordKey, r: QuorumSize) -> Option<Route> {
        let place = self.site.routing.place_of(key);
        let replicas = self.site.routing.serving(place)?;
        if replicas.iter().all(|replica| replica.node != self.site.id) {
            return None;
        }
        let epoch = replicas.epoch;
        let choices = &mut self.comparisons.choices;
        let fits = |known: &Confirmers| {
            let has = |replica| known.replicas.contains(replica);
            known.r == r && known.replicas.len() == replicas.len() && replicas.iter().all(has)
        };
        let choice = match choices.iter().position(fits) {
            Some(choice) => choice,
            None => {
                choices.truncate(CHOICES_MAX - 1);
                choices.push(Confirmers::choose(replicas.clone(), r, &mut self.site));
                choices.len() - 1
            }
        };
        let peers = choices[choice].peers_for(place, &self.site)?;
        Some(Route {
            choice,
            epoch,
            needs_peers: !peers.is_empty(),
            is_wide: choices[choice].has_near_spares && self.site.wide_reads.is_due(self.site.now.time),
            answered: choices[choice].answered(),
        })
    }

    /// Begins a get or a view, by a round unless it can be compared.
    pub(super) fn begin_read(
        &mut self,
        waiting: WaitingCommand,
        (mut question, r): (Question, QuorumSize),
        cache: &mut dyn CachedRecords,
    ) {
        if let Some(route) = self.route(&question.key, r)
            && let Some(local) = self.read_locally(&mut question, route, cache)
            && let Some(outcome) = self.outcome_of(&waiting.command, &local, route)
        {
            let reader = Reader::Command(waiting.origin, waiting.command, waiting.deadline, outcome);
            return self.confirm(reader, question.want, (local.reading, local.share), route);
        }
        self.begin_waiting(waiting);
    }

    /// Compares a read for an operation, which gets `Event::Compared`.
    pub(super) fn compare(&mut self, op: OpId, r: QuorumSize, mut question: Question, cache: &mut dyn CachedRecords) {
        if let Some(route) = self.route(&question.key, r)
            && let Some(local) = self.read_locally(&mut question, route, cache)
        {
            let agreed = Compared::Agreed {
                answer: local.answer,
                is_range: local.is_range,
                answered: route.answered,
            };
            return self.confirm(
                Reader::Operation(op, agreed),
                question.want,
                (local.reading, local.share),
                route,
            );
        }
        self.site.notify(op, Event::Compared(Compared::Unknown));
    }

    /// Answers from the local replica, and leaves in `question` what was read.
    #[inline]
    pub(super) fn read_locally(
        &self,
        question: &mut Question,
        route: Route,
        cache: &mut dyn CachedRecords,
    ) -> Option<LocalAnswer> {
        let site = &self.site;
        let short_bytes = site.memory_budget.short_bytes_max;
        let mut reading = Reading::of_records(route.needs_peers);
        let answer = loop {
            if let ReadWant::Range { bytes_max, .. } = &mut question.want {
                *bytes_max = (*bytes_max).max(short_bytes as u32);
            }
            let answer = self
                .local_replica
                .cached_answer(&question.want, &mut reading, site, cache)?;
            if !std::mem::take(&mut question.is_of_existence) || holds_string(&answer) {
                break answer;
            }
            question.want = keyspace::records_wanted(&question.key, &Want::Head);
            reading.restart();
        };
        let bytes: usize = answer.records.iter().map(|(_, record)| record.weight()).sum();
        let share = match bytes {
            _ if bytes <= WIDE_BYTES_MAX && route.is_wide => return None,
            _ if bytes <= short_bytes => None,
            _ if bytes <= PAGE_BYTES_MAX => Some(site.memory_budget.take(bytes)?),
            _ => return None,
        };
        Some(LocalAnswer {
            answer,
            is_range: matches!(question.want, ReadWant::Range { .. }),
            reading,
            share,
        })
    }

    /// What a get or a view answers if the quorum agrees; `None` if it needs further fields.
    #[inline]
    pub(super) fn outcome_of(&self, command: &Command, local: &LocalAnswer, route: Route) -> Option<Outcome> {
        let answer = &local.answer;
        let wall = self.site.expiry_wall();
        let cleared_at = answer.cleared.first().map_or(Hlc::ZERO, |clear| clear.2);
        let Command::View(view) = command else {
            let record = answer.records.first().map(|(_, record)| &**record);
            return Some(Outcome::Found(Box::new(found(
                record,
                cleared_at,
                wall,
                route.answered,
            ))));
        };
        let mut gathered = Gathered {
            partition_cleared_at: cleared_at,
            whole: local.is_range && answer.complete_up_to.is_none(),
            next: answer.complete_up_to.clone(),
            ..Gathered::begin(&view.want)
        };
        for (key, record) in &answer.records {
            gathered.absorb(key, record);
        }
        if !keyspace::decides(&gathered, &view.want, wall) {
            return None;
        }
        Some(Outcome::View(
            Box::new(keyspace::view(&gathered, &view.want, wall)),
            route.answered,
        ))
    }

    /// Adds a read to the open comparison with its peers, if it needs any.
    #[inline]
    fn confirm(
        &mut self,
        reader: Reader,
        want: ReadWant,
        (reading, share): (Reading, Option<Reservation>),
        route: Route,
    ) {
        let site = &mut self.site;
        let Comparisons { choices, open } = &mut self.comparisons;
        let confirmers = &choices[route.choice];
        site.stats.reads_held_back += u64::from(confirmers.avoids_slow_peer);
        let Some(digest) = reading.digest else {
            return reader.confirm(site);
        };
        let at = match open.iter().position(|comparison| confirmers.are(&comparison.peers)) {
            Some(at) => at,
            None if let Some(id) = self.operations.reserve(usize::MAX) => {
                open.push(Comparison::new(id, confirmers, site));
                open.len() - 1
            }
            None => return reader.give_up(false, site),
        };
        site.stats.remote_reads += 1;
        let read = ComparedRead {
            epoch: route.epoch,
            want,
            digest: digest.0,
        };
        if open[at].add(read, reader, reading.bytes, share) {
            let full = open.swap_remove(at);
            self.send_comparison(full);
        }
    }

    /// Sends what the burst has gathered: comparisons, bundles and the open commit.
    pub(super) fn flush(&mut self) {
        self.comparisons.choices.clear();
        while let Some(comparison) = self.comparisons.open.pop() {
            self.send_comparison(comparison);
        }
        self.site.flush();
    }

    fn send_comparison(&mut self, mut comparison: Comparison) {
        comparison.send(&mut self.site);
        let id = comparison.id;
        let due = comparison.due;
        self.keep_operation(id, Some(Operation::Compare(Box::new(comparison))), due);
    }
}

fn holds_string(answer: &ReadAnswer) -> bool {
    let head = answer.records.first().and_then(|(_, record)| record.as_lww());
    head.is_some_and(|head| matches!(head.payload, Payload::Value(_)) || !head.shares.is_empty())
}
