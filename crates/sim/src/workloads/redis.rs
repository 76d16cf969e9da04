//! Redis workload, checked against a model, with one client per key. Each sends one command at a time, so as long as it
//! is told every outcome and no replica has lost anything, each reply must be exactly what one Redis server would give.
//! After an unknown outcome it goes on with a new key. Sometimes one clears the whole bucket: then the other's key is
//! gone as well, unless a command on it was in flight at the same time.

use bytes::Bytes;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::base::time::Wall;
use torc_core::cluster::ring::placement_hash;
use torc_core::model::command::{Clear, Command, Options, Target, UpdateKey, ViewKey};
use torc_core::model::key::RecordKey;
use torc_core::model::keyspace::redis_key::RedisKey;
use torc_core::model::keyspace::{
    ExpireIf, ExpiryChange, KeyKind, KeyView, Position, Steps, Update, UpdateReply, Want,
};
use torc_core::model::outcome::{Cause, Certainty, Outcome};

use crate::checkers::{Violation, bounds, resurrection};
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::puts::{Flush, WriteFate};
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::workloads::closed_loop::ClosedLoop;
use crate::world::World;
use crate::world::clock::EPOCH_MS;
use crate::world::data_centres::answers_of;
use crate::world::events::Alarm;

const CLIENTS: usize = 2;
const TIMEOUT_MS: u32 = 1_000;
const GIVE_UP_AFTER_US: u64 = 2_000_000;
/// A client stops once it has had to give up this many keys.
const KEYS_MAX: u64 = 40;
/// The fields of hashes.
const FIELDS: [&str; 3] = ["f0", "f1", "f2"];
/// An expiry that is decades away.
const FAR: Wall = Wall(EPOCH_MS + 1_000_000_000_000);

/// What a server would answer.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Expected {
    Reply(UpdateReply),
    View(KeyView),
    WrongType,
}

impl Expected {
    /// What `HLEN` answers in place of this view.
    fn length(&self) -> Option<u64> {
        match self {
            Self::View(KeyView::Absent) => Some(0),
            Self::View(KeyView::Hash { fields, .. }) => Some(fields.len() as u64),
            _ => None,
        }
    }
}

#[derive(Debug)]
struct InFlight {
    host: usize,
    sent_us: u64,
    /// The command as text, for the report of a violation.
    asked: String,
    expected: Expected,
    /// The model of the key once the command is applied.
    after: RedisKey,
    /// For a chain, which may end early: the reply and the model after none of its steps, after one, and so on.
    prefixes: Vec<(Expected, RedisKey)>,
    /// This is the first command on the key since a clear was acknowledged, so the key is certainly absent.
    is_cleared: bool,
    /// A string's value in the answer does not count.
    needs_no_value: bool,
    /// If the command is a `DEL`, the head of its key.
    deleted: Option<RecordKey>,
    /// If the command clears the bucket, its index in `History::flushes`.
    flush: Option<usize>,
}

#[derive(Debug, Default)]
struct Client {
    /// The number of its current key.
    key: u64,
    model: RedisKey,
    /// Its commands on that key with their replies, for the report of a violation.
    told: Vec<String>,
    /// The client had a command in flight while another cleared the bucket.
    overlaps: bool,
    /// A reply that the client got meanwhile, and that is wrong unless that clear was applied.
    doubt: Option<String>,
    /// The key is certainly absent: a clear was acknowledged, and no command on the key was sent since.
    is_cleared: bool,
}

#[derive(Debug)]
pub(crate) struct RedisClients {
    clients: Vec<Client>,
    closed_loop: ClosedLoop<InFlight>,
    bucket: BucketId,
    /// Only replicas count for quorums. In the other runs fallbacks count too, and replies are not checked.
    is_strict: bool,
    /// Requests are strict and their quorums overlap. Only then does each read see the write before.
    is_quorate: bool,
    /// Replies must match the model: quorums overlap, and no clear has had an unknown outcome.
    is_exact: bool,
    /// The size of the read quorum, and in `w` that of the write quorum.
    r: u8,
    w: u8,
    rng: Rng,
    flush_rng: Rng,
    until_us: u64,
}

impl RedisClients {
    /// Schedules the clients' first requests. They send none after `until_us`.
    #[must_use]
    pub(crate) fn new(world: &mut World, until_us: u64) -> Self {
        let bucket = world.setup.buckets[1].clone();
        let n = world.setup.copies(&bucket);
        let mut rng = Rng::new(world.setup.seed, 6);
        let mut closed_loop = ClosedLoop::new(CLIENTS, Alarm::Redis);
        for client in 0..CLIENTS {
            let at = 400_000 + rng.below(1_000_000);
            closed_loop.wake_at(client, at, world);
        }
        let is_strict = !world.setup.seed.is_multiple_of(4);
        let is_quorate = is_strict && answers_of(bucket.r, n) + answers_of(bucket.w, n) > n;
        Self {
            is_strict,
            clients: (0..CLIENTS).map(|_| Client::default()).collect(),
            closed_loop,
            bucket: bucket.id,
            is_quorate,
            is_exact: is_quorate,
            r: answers_of(bucket.r, n),
            w: answers_of(bucket.w, n),
            rng,
            flush_rng: Rng::new(world.setup.seed, 12),
            until_us,
        }
    }

    /// True if no client waits for an answer.
    #[must_use]
    pub(crate) fn are_done(&self) -> bool {
        self.closed_loop.are_idle()
    }

    /// A client's pause is over, or it gives up on its request.
    pub(crate) fn on_alarm(
        &mut self,
        client: usize,
        wait: u64,
        history: &mut History,
        world: &mut World,
    ) -> Result<(), Violation> {
        if !self.closed_loop.is_current(client, wait) {
            return Ok(());
        }
        if let Some(in_flight) = self.closed_loop.take(client) {
            bounds::check_time(in_flight.host, in_flight.sent_us, u64::from(TIMEOUT_MS), world)?;
            self.on_silence(client, &in_flight, history, world);
            self.rest(client, world);
        } else if world.now_us < self.until_us && self.clients[client].key < KEYS_MAX {
            self.ask(client, history, world);
        }
        Ok(())
    }

    /// The node that had a request has died.
    pub(crate) fn on_hung_up(&mut self, request: RequestId, history: &mut History, world: &mut World) {
        if let Some(client) = self.closed_loop.client_of(request) {
            if let Some(in_flight) = self.closed_loop.take(client) {
                self.on_silence(client, &in_flight, history, world);
            }
            self.rest(client, world);
        }
    }

    /// A request has got no answer, so its outcome is unknown.
    fn on_silence(&mut self, client: usize, in_flight: &InFlight, history: &mut History, world: &World) {
        match in_flight.flush {
            Some(flush) => self.end_flush(client, flush, WriteFate::Unknown, history, world),
            None => self.start_over(client),
        }
    }

    /// A replica lost something of a record.
    pub(crate) fn on_lost(&mut self, name: &RecordKey, world: &World) {
        for client in 0..self.clients.len() {
            let is_its_own = name.partition_key() == self.key(client).as_bytes();
            if name.bucket() == self.bucket && (is_its_own || name.is_partition_head()) {
                world.coverage.excuse(Excuse::ModelledKeyLost);
                self.start_over(client);
            }
        }
    }

    /// Judges an answer; `None` if the request is another workload's.
    pub(crate) fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        history: &mut History,
        world: &mut World,
    ) -> Option<Result<(), Violation>> {
        let client = self.closed_loop.client_of(request)?;
        let in_flight = self.closed_loop.take(client)?;
        let judged =
            bounds::check_time(in_flight.host, in_flight.sent_us, u64::from(TIMEOUT_MS), world).and_then(|()| {
                match in_flight.flush {
                    Some(flush) => self.judge_flush(client, flush, outcome, history, world),
                    None => self.judge(client, &in_flight, outcome, world),
                }
            });
        self.rest(client, world);
        Some(judged)
    }

    fn judge(
        &mut self,
        client: usize,
        in_flight: &InFlight,
        outcome: &Outcome,
        world: &World,
    ) -> Result<(), Violation> {
        if let (Some(head), Outcome::Updated(..)) = (&in_flight.deleted, outcome) {
            resurrection::check_deleted(head, in_flight.sent_us, world)?;
        }
        let prefix = match outcome {
            Outcome::Updated(UpdateReply::Chain(replies), _) => in_flight.prefixes.get(replies.0.len()),
            _ => None,
        };
        let (expected, after) = prefix.map_or((&in_flight.expected, &in_flight.after), |(reply, key)| (reply, key));
        let got = match outcome {
            Outcome::Updated(reply, _) => Expected::Reply(reply.clone()),
            Outcome::View(view, _) if in_flight.needs_no_value => Expected::View(without_value(*view.clone())),
            Outcome::View(view, _) => Expected::View(*view.clone()),
            Outcome::Keys(page) if in_flight.expected.length() == Some(page.counted) => in_flight.expected.clone(),
            Outcome::Keys(page) => Expected::Reply(UpdateReply::Integer(page.counted as i64)),
            Outcome::Failed(failure) if failure.cause == Cause::WrongType => Expected::WrongType,
            Outcome::Failed(failure) => {
                if failure.certainty == Certainty::Unknown {
                    self.start_over(client);
                }
                return Ok(());
            }
            other => return Violation::new("redis", format!("{} was answered {other:?}", in_flight.asked)),
        };
        let this = &mut self.clients[client];
        this.told.push(format!("{} → {got:?}", in_flight.asked));
        let is_sure = self.is_quorate && in_flight.is_cleared;
        if (self.is_exact || is_sure) && got != *expected {
            let words = format!("expected {expected:?} of\n  {}", this.told.join("\n  "));
            if !this.overlaps || is_sure {
                return Violation::new("redis", words);
            }
            this.doubt.get_or_insert(words);
        }
        this.model = after.clone();
        Ok(())
    }

    fn judge_flush(
        &mut self,
        client: usize,
        flush: usize,
        outcome: &Outcome,
        history: &mut History,
        world: &World,
    ) -> Result<(), Violation> {
        let fate = match outcome {
            Outcome::Written(_) => WriteFate::Acknowledged,
            Outcome::Failed(failure) => WriteFate::of(failure),
            other => return Violation::new("redis", format!("a clear was answered {other:?}")),
        };
        self.end_flush(client, flush, fate, history, world);
        match self
            .clients
            .iter()
            .find(|client| !client.overlaps && client.doubt.is_some())
        {
            Some(client) if self.is_exact => Violation::new(
                "redis",
                format!("a clear was answered as not applied, and {:?}", client.doubt),
            ),
            Some(_) | None => Ok(()),
        }
    }

    fn end_flush(&mut self, client: usize, flush: usize, fate: WriteFate, history: &mut History, world: &World) {
        history.flushes[flush].fate = fate;
        history.flushes[flush].ended_us = world.now_us;
        match fate {
            WriteFate::Acknowledged => {
                for other in 0..self.clients.len() {
                    if self.clients[other].overlaps && other != client {
                        self.start_over(other);
                    } else {
                        let this = &mut self.clients[other];
                        this.told.push("the bucket is cleared".into());
                        this.model = RedisKey::default();
                        this.is_cleared = true;
                    }
                }
            }
            WriteFate::NotApplied => {}
            // The clear may be applied at any later time, and hide whatever got its timestamp from a slower clock.
            WriteFate::Unknown | WriteFate::Pending => self.is_exact = false,
        }
        if !(0..CLIENTS).any(|client| self.is_flushing(client)) {
            self.clients.iter_mut().for_each(|client| client.overlaps = false);
        }
    }

    /// Goes on with a new key, since the value of the old one is unknown.
    fn start_over(&mut self, client: usize) {
        let this = &mut self.clients[client];
        this.key += 1;
        this.model = RedisKey::default();
        this.told.clear();
        this.doubt = None;
        this.is_cleared = false;
        // A command in flight is about the old key, so its answer is ignored. That of a clear still matters.
        if !self.is_flushing(client) {
            self.closed_loop.take(client);
        }
    }

    fn is_flushing(&self, client: usize) -> bool {
        self.closed_loop
            .details_of(client)
            .is_some_and(|in_flight| in_flight.flush.is_some())
    }

    fn key(&self, client: usize) -> String {
        format!("r{client}-{}", self.clients[client].key)
    }

    fn rest(&mut self, client: usize, world: &mut World) {
        let at = world.now_us + 1 + self.rng.log_between(0, world.setup.load.think_us_max);
        self.closed_loop.wake_at(client, at, world);
    }

    fn ask(&mut self, client: usize, history: &mut History, world: &mut World) {
        let clears = world.setup.load.clears;
        if clears > 0 && self.flush_rng.percent(clears) {
            self.flush(client, history, world);
            return;
        }
        let host = self.rng.index(world.hosts.len());
        let has_jumps = world.setup.faults.contains(&FaultKind::ClockJump);
        let key = self.key(client);
        let target = Target {
            bucket: self.bucket,
            key: Bytes::from(key.clone().into_bytes()),
            sort: Bytes::new(),
        };
        let options = Options {
            timeout_ms: Some(TIMEOUT_MS),
            strict: self.is_strict,
            ..Options::default()
        };
        let mut after = self.clients[client].model.clone();
        let mut prefixes = Vec::new();
        let is_view = self.rng.percent(30);
        // Every fourth run asks `EXISTS` in place of half of its other views.
        let needs_no_value = is_view && world.setup.seed % 4 == 3 && self.clients[client].told.len() % 4 < 2;
        let (command, expected) = if needs_no_value {
            let want = Want::Head;
            let view = Expected::View(without_value(after.view(&want)));
            let options = Options {
                needs_no_value,
                ..options
            };
            (Command::View(ViewKey { target, want, options }), view)
        } else if is_view {
            let is_count = self.clients[client].told.len().is_multiple_of(2);
            let want = Want::AllFields(if is_count {
                Position::for_count(KeyKind::Hash)
            } else {
                Position::with_budget()
            });
            let view = Expected::View(after.view(&want));
            (Command::View(ViewKey { target, want, options }), view)
        } else {
            let mut update = self.draw(has_jumps);
            if self.rng.percent(30) {
                update = self.draw_chain(update, has_jumps);
                prefixes = prefixes_of(&update, &after);
            }
            let reply = after.update(&update, Wall(EPOCH_MS), u32::MAX);
            let update = UpdateKey {
                target,
                update,
                options,
            };
            (
                Command::Update(update),
                reply.map_or(Expected::WrongType, Expected::Reply),
            )
        };
        let asked = match &command {
            Command::Update(update) => format!("{key} {:?}", update.update),
            _ => format!("{key} view"),
        };
        let is_del = matches!(&command, Command::Update(key) if key.update == Update::Del);
        let hash = placement_hash(&world.setup.buckets[1].name, key.as_bytes());
        let deleted = is_del.then(|| RecordKey::new(self.bucket, hash, key.as_bytes(), b""));
        let sent_us = world.now_us;
        let Some(request) = world.request(host, command) else {
            self.rest(client, world);
            return;
        };
        let is_cleared = std::mem::take(&mut self.clients[client].is_cleared);
        self.begin(
            client,
            request,
            InFlight {
                host,
                sent_us,
                asked,
                expected,
                after,
                prefixes,
                is_cleared,
                needs_no_value,
                deleted,
                flush: None,
            },
            world,
        );
    }

    /// Clears the bucket.
    fn flush(&mut self, client: usize, history: &mut History, world: &mut World) {
        let host = self.flush_rng.index(world.hosts.len());
        let options = Options {
            timeout_ms: Some(TIMEOUT_MS),
            strict: self.is_strict,
            ..Options::default()
        };
        let bucket = self.bucket;
        let sent_us = world.now_us;
        let Some(request) = world.request(host, Command::Clear(Clear { bucket, options })) else {
            self.rest(client, world);
            return;
        };
        let flush = history.flushes.len();
        history.flushes.push(Flush {
            started_us: sent_us,
            ended_us: sent_us,
            fate: WriteFate::Pending,
            r: self.r,
            w: self.w,
            is_strict: self.is_strict,
            is_void: false,
        });
        for other in (0..self.clients.len()).filter(|&other| other != client) {
            self.clients[other].overlaps |= self.closed_loop.request_of(other).is_some();
        }
        self.begin(
            client,
            request,
            InFlight {
                host,
                sent_us,
                asked: String::new(),
                expected: Expected::WrongType,
                after: RedisKey::default(),
                prefixes: Vec::new(),
                is_cleared: false,
                needs_no_value: false,
                deleted: None,
                flush: Some(flush),
            },
            world,
        );
    }

    fn begin(&mut self, client: usize, request: RequestId, in_flight: InFlight, world: &mut World) {
        let overlaps = (0..CLIENTS).any(|other| other != client && self.is_flushing(other));
        self.clients[client].overlaps |= overlaps;
        let give_up_us = in_flight.sent_us + u64::from(TIMEOUT_MS) * 1_000 + GIVE_UP_AFTER_US;
        self.closed_loop.note_sent(client, Some(request), in_flight);
        self.closed_loop.wake_at(client, give_up_us, world);
    }

    fn draw_chain(&mut self, first: Update, has_jumps: bool) -> Update {
        let mut steps = Vec::from_iter((0..self.rng.between(1, 4)).map(|_| self.draw(has_jumps)));
        steps.retain(|step| step.may_chain(&first));
        steps.insert(0, first);
        Update::Chain(Steps(steps))
    }

    fn draw(&mut self, has_jumps: bool) -> Update {
        let bytes = |rng: &mut Rng| Bytes::from(format!("v{}", rng.below(1_000)));
        let field = |rng: &mut Rng| Bytes::from_static(FIELDS[rng.index(FIELDS.len())].as_bytes());
        match self.rng.below(100) {
            0..12 => Update::Set {
                value: bytes(&mut self.rng),
                expiry: ExpiryChange::Clear,
                return_old: self.rng.percent(40),
            },
            12..18 => Update::Set {
                value: bytes(&mut self.rng),
                expiry: ExpiryChange::At(FAR),
                return_old: false,
            },
            18..30 => Update::Append(bytes(&mut self.rng)),
            30..34 => Update::GetDel,
            34..40 => Update::Del,
            40..48 => {
                let is_past = !has_jumps && self.rng.percent(30);
                Update::Expire {
                    at: if is_past { Wall(1_000) } else { FAR },
                    condition: ExpireIf::Always,
                }
            }
            48..54 => Update::Persist,
            54..86 => {
                let count = self.rng.between(1, 2);
                let mut fields: Vec<(Bytes, Bytes)> = Vec::new();
                for _ in 0..count {
                    let name = field(&mut self.rng);
                    if fields.iter().all(|known| known.0 != name) {
                        fields.push((name, bytes(&mut self.rng)));
                    }
                }
                match &fields[..] {
                    [first, second] if first.0 < second.0 => Update::HashSetEach(fields),
                    _ => Update::HashSet(fields),
                }
            }
            _ => Update::HashDel(vec![field(&mut self.rng)]),
        }
    }
}

fn without_value(mut view: KeyView) -> KeyView {
    if let KeyView::String { value, .. } = &mut view {
        value.clear();
    }
    view
}

fn prefixes_of(chain: &Update, before: &RedisKey) -> Vec<(Expected, RedisKey)> {
    let steps = chain.steps();
    let prefix_of = |length: usize| {
        let mut after = before.clone();
        let reply = after.update(
            &Update::Chain(Steps(steps[..length].to_vec())),
            Wall(EPOCH_MS),
            u32::MAX,
        );
        (reply.map_or(Expected::WrongType, Expected::Reply), after)
    };
    (0..=steps.len()).map(prefix_of).collect()
}
