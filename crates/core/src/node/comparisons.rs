//! The first stages of a quorum read: route it, answer it from the local replica, and add it to the burst's
//! [comparison](crate::available::coordinator::comparison) with its peers. A read that needs no peer is over at once.

use crate::available::coordinator::comparison::{ComparedRead, Comparison, Reader};
use crate::available::coordinator::replica_choice::Confirmers;
use crate::available::coordinator::{Operation, validate};
use crate::available::replica::cached_reads::{NAME_BYTES, Reading};
use crate::base::id::{BucketId, Epoch, OpId};
use crate::base::limits::{PAGE_BYTES_MAX, PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX};
use crate::base::time::Time;
use crate::model::bucket::{Bucket, Mode};
use crate::model::causality::Payload;
use crate::model::command::{Command, Options};
use crate::model::key::RecordKey;
use crate::model::keyspace::{Position, Want};
use crate::model::outcome::Answered;
use crate::model::question::Question;
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::node::turn::WaitingCommand;
use crate::protocol::bundle::names_bytes;
use crate::protocol::message::ReadAnswer;
use crate::site::event::{Agreed, Compared, Event};
use crate::site::memory_budget::Reservation;

/// The choices of so many sets of replicas are kept. A large cluster has more sets than a burst has reads.
const CHOICES_MAX: usize = 32;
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
    is_replica: bool,
    /// The read is to ask all near replicas for their records, if those are short.
    pub is_wide: bool,
    pub answered: Answered,
}

/// What this node knows of a read before it asks its peers.
pub(super) struct LocalAnswer {
    pub agreed: Agreed,
    digest: Option<u128>,
    /// The work for a peer.
    bytes: usize,
    share: Option<Reservation>,
}

impl Node {
    /// What a get or a view asks, and of which quorum. `None` for any other command, and for one that is strict or
    /// invalid, or that only counts fields.
    #[inline]
    pub(super) fn question_of(&self, command: &Command) -> Option<(Question, QuorumSize)> {
        let (target, options, want) = match command {
            Command::Get(get) => (&get.target, &get.options, None),
            Command::View(view) => (&view.target, &view.options, Some(&view.want)),
            _ => return None,
        };
        let (bucket, key, r) = self.checked_read(target.bucket, &target.key, &target.sort, options)?;
        let mut question = match want {
            None => Question::of_record(key),
            Some(Want::AllFields(Position { counts: Some(_), .. })) => return None,
            Some(want) if bucket.conflict.is_lww() && validate::one_step(want).is_ok() => Question::of_view(key, want),
            Some(_) => return None,
        };
        question.needs_no_value = options.needs_no_value;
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
        if !is_legal || options.is_strict_in(bucket) || self.doubts_ring_until.is_some() {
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
        let confirmers = &choices[choice];
        // Only a round asks the fallbacks of a replica that is down.
        if !confirmers.is_possible || (confirmers.lacks_replica && !self.site.routing.fallbacks(place).is_empty()) {
            return None;
        }
        Some(Route {
            choice,
            epoch,
            needs_peers: !confirmers.peers.is_empty(),
            is_replica: confirmers.supplier.is_none(),
            is_wide: confirmers.has_near_spares && self.site.wide_reads.is_due(self.site.now.time),
            answered: confirmers.answered,
        })
    }

    /// Begins a get or a view, by a round unless it can be compared.
    pub(super) fn begin_read(
        &mut self,
        waiting: WaitingCommand,
        (mut question, r): (Question, QuorumSize),
        cache: &mut dyn CachedRecords,
    ) {
        let Some(mut route) = self.route(&question.key, r) else {
            return self.begin_waiting(waiting);
        };
        if route.is_wide && question.needs_no_value {
            // In a wide read every replica sends its value, so that must be known to be short.
            route.is_wide = route.is_replica && self.is_known_short(&question.key, cache);
            if route.is_wide {
                return self.begin_waiting(waiting.with_values());
            }
        }
        let local = if route.is_replica {
            self.read_locally(&mut question, route, cache)
        } else {
            self.leave_to_supplier(&mut question, route)
        };
        match local {
            Some(local) => {
                let reader = Reader::Command(waiting.origin, waiting.command);
                self.confirm((reader, waiting.deadline), question.want, local, route);
            }
            None => self.begin_waiting(waiting),
        }
    }

    fn is_known_short(&self, key: &RecordKey, cache: &mut dyn CachedRecords) -> bool {
        let kept = cache.kept(key, self.site.class_of(key.bucket()));
        kept.is_some_and(|kept| kept.is_none_or(|kept| kept.bytes() <= WIDE_BYTES_MAX))
    }

    /// Compares a read for an operation, which gets `Event::Compared`.
    pub(super) fn compare(
        &mut self,
        op: OpId,
        (mut question, r): (Question, QuorumSize),
        deadline: Time,
        cache: &mut dyn CachedRecords,
    ) {
        if let Some(route) = self.route(&question.key, r).filter(|route| route.is_replica)
            && let Some(local) = self.read_locally(&mut question, route, cache)
        {
            return self.confirm((Reader::Operation(op), deadline), question.want, local, route);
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
        reading.may_load = !route.needs_peers && !route.is_wide;
        reading.needs_no_value = question.needs_no_value;
        question.allow_bytes(short_bytes);
        let mut answer = (self.local_replica).cached_answer(&question.want, &mut reading, site, cache)?;
        if question.is_of_existence && !holds_string(&answer) {
            question.include_first_fields(short_bytes);
            reading.restart();
            answer = (self.local_replica).cached_answer(&question.want, &mut reading, site, cache)?;
        }
        let share = match answer.weight() {
            bytes if bytes <= WIDE_BYTES_MAX && route.is_wide => return None,
            bytes if bytes <= short_bytes => None,
            bytes if bytes <= PAGE_BYTES_MAX => Some(site.memory_budget.take(bytes)?),
            _ => return None,
        };
        Some(LocalAnswer {
            agreed: agreed(answer, question, route),
            digest: reading.digest.map(|digest| digest.0),
            bytes: reading.bytes,
            share,
        })
    }

    /// Prepares a read of which this node is no replica; `None` if it is better left to a round.
    fn leave_to_supplier(&mut self, question: &mut Question, route: Route) -> Option<LocalAnswer> {
        let short_bytes = self.site.memory_budget.short_bytes_max;
        if route.is_wide || question.want.bytes_max() > short_bytes || !self.site.cache_misses.is_worth_comparing() {
            return None;
        }
        question.allow_bytes(short_bytes);
        if question.is_of_existence {
            question.include_first_fields(short_bytes);
        }
        Some(LocalAnswer {
            agreed: agreed(ReadAnswer::default(), question, route),
            digest: None,
            bytes: NAME_BYTES + names_bytes(&question.want),
            share: None,
        })
    }

    /// Adds a read to the open comparison with its peers, if it needs any.
    #[inline]
    fn confirm(&mut self, (reader, deadline): (Reader, Time), want: ReadWant, local: LocalAnswer, route: Route) {
        let site = &mut self.site;
        let Comparisons { choices, open } = &mut self.comparisons;
        let confirmers = &choices[route.choice];
        site.stats.reads_held_back += u64::from(confirmers.avoids_slow_peer);
        let read = ComparedRead {
            reader,
            deadline,
            agreed: local.agreed,
            digest: local.digest,
            _share: local.share,
        };
        if !route.needs_peers {
            return read.confirm(site);
        }
        let fits = |open: &Comparison| open.supplier == confirmers.supplier && open.peers == confirmers.peers;
        let at = match open.iter().position(fits) {
            Some(at) => at,
            None if let Some(id) = self.operations.reserve(usize::MAX) => {
                open.push(Comparison::new(id, confirmers));
                open.len() - 1
            }
            None => return read.give_up(false, site),
        };
        site.stats.remote_reads += 1;
        if open[at].add(read, (route.epoch, want), local.bytes) {
            let full = open.swap_remove(at);
            self.send_comparison(full);
        }
    }

    /// Sends what the burst has gathered: comparisons, bundles and the open commit.
    pub(super) fn flush(&mut self) {
        self.send_open_comparisons();
        self.site.flush();
    }

    pub(super) fn send_open_comparisons(&mut self) {
        self.comparisons.choices.clear();
        while let Some(comparison) = self.comparisons.open.pop() {
            self.send_comparison(comparison);
        }
    }

    fn send_comparison(&mut self, mut comparison: Comparison) {
        let due = comparison.send(&mut self.site);
        let id = comparison.id;
        self.keep_operation(id, Some(Operation::Compare(Box::new(comparison))), due);
    }
}

#[inline]
fn agreed(answer: ReadAnswer, question: &Question, route: Route) -> Agreed {
    Agreed {
        answer,
        is_range: matches!(question.want, ReadWant::Range { .. }),
        answered: route.answered,
    }
}

fn holds_string(answer: &ReadAnswer) -> bool {
    let head = answer.records.first().and_then(|(_, record)| record.as_lww());
    head.is_some_and(|head| matches!(head.payload, Payload::Value(_)) || head.is_counter())
}
