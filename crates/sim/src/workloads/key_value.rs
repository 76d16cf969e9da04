//! The key-value workload. Each client sends one request at a time to a node of its choice, keeps the causal contexts
//! that it was given (and sometimes another client's), retries by request id elsewhere, and gives up on nodes that stay
//! silent. Some puts *read first*: they bring no context, and replace what a quorum read finds.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::{ClientRequestId, RequestId};
use torc_core::cluster::ring::Ring;
use torc_core::model::causality::{ClientContext, Value};
use torc_core::model::command::{
    self, Command, CommandBatch, Get, Keys, KeysStart, KeysWant, List, Options, PutAction, PutContext, Ttl,
};
use torc_core::model::outcome::{Failure, Found, Listed, Outcome};
use torc_core::model::quorum::QuorumSize;

use crate::checkers::acknowledged::BatchPart;
use crate::checkers::quorums::{self, StrictRead};
use crate::checkers::{
    Violation, acknowledged, bounds, clearing, durable_reads, expiry, outcomes, reading_first, request_ids,
};
use crate::history::History;
use crate::history::keys::KeyHistory;
use crate::history::puts::{KeyId, PutHistory, PutId, WriteFate};
use crate::history::reads::{Shown, value_of};
use crate::rng::Rng;
use crate::workloads::closed_loop::ClosedLoop;
use crate::world::World;
use crate::world::events::Alarm;

/// How long a client waits beyond a request's timeout before it hangs up, in microseconds.
const GIVE_UP_AFTER_US: u64 = 2_000_000;
/// The most puts with a request id on one key. A record remembers sixteen ids, and a retried put may leave two.
const REQUEST_IDS_MAX: usize = 5;
/// In runs with tombstone GC, clients end by deleting what they see, for as long as this, in microseconds.
const CLEANING_US: u64 = 6_000_000;
/// A batch names no timeout: it has the default.
const BATCH_TIMEOUT_MS: u64 = 5_000;
/// The random stream that decides which puts read first.
const READING_STREAM: u64 = 14;
/// The random stream that decides which quorums count by data centre.
const DATA_CENTRES_STREAM: u64 = 19;
/// Ten years, which no run reaches.
const TTL_LONG_MS: u64 = 315_360_000_000;

/// A causal context that a client was given, with the puts that it was shown along with it.
#[derive(Clone, Debug)]
struct HeldContext {
    context: ClientContext,
    saw: Vec<PutId>,
}

/// A request, or one operation of a batch.
#[derive(Clone, Debug)]
enum Part {
    Get(AskedRead),
    Put(PutId),
    List,
    Keys,
}

#[derive(Clone, Copy, Debug)]
struct AskedRead {
    key: KeyId,
    /// How many replicas it waits for.
    r: u8,
    strict: bool,
}

#[derive(Clone, Debug)]
struct InFlight {
    host: usize,
    sent_us: u64,
    timeout_ms: u64,
    is_batch: bool,
    /// The ring on which the host acted when the request came.
    ring: Arc<Ring>,
    parts: Vec<Part>,
}

#[derive(Debug, Default)]
struct Client {
    contexts: BTreeMap<KeyId, HeldContext>,
    retry: Option<PutId>,
}

#[derive(Debug)]
pub(crate) struct KeyValueClients {
    clients: Vec<Client>,
    closed_loop: ClosedLoop<InFlight>,
    /// The last context that any client was given, by key.
    shared: BTreeMap<KeyId, HeldContext>,
    /// By key: the strict reads so far, against which later ones are checked.
    reads: Vec<Vec<StrictRead>>,
    rng: Rng,
    /// Decides who reads first. A separate stream, so that it shifts no other draws.
    reading_rng: Rng,
    /// Decides which quorums count by data centre, where there are several.
    data_centres_rng: Rng,
    until_us: u64,
}

impl KeyValueClients {
    /// Schedules the clients' first requests. They send none after `until_us`.
    #[must_use]
    pub(crate) fn new(world: &mut World, history: &History, until_us: u64) -> Self {
        let mut rng = Rng::new(world.setup.seed, 4);
        let clients: Vec<Client> = (0..world.setup.load.clients).map(|_| Client::default()).collect();
        let mut closed_loop = ClosedLoop::new(clients.len(), Alarm::Client);
        for client in 0..clients.len() {
            let at = 300_000 + rng.below(1_000_000);
            closed_loop.wake_at(client, at, world);
        }
        Self {
            clients,
            closed_loop,
            shared: BTreeMap::new(),
            reads: history.keys.iter().map(|_| Vec::new()).collect(),
            rng,
            reading_rng: Rng::new(world.setup.seed, READING_STREAM),
            data_centres_rng: Rng::new(world.setup.seed, DATA_CENTRES_STREAM),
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
            bounds::check_time(in_flight.host, in_flight.sent_us, in_flight.timeout_ms, world)?;
            self.on_silence(client, &in_flight, history, world);
            self.rest(client, world);
            return Ok(());
        }
        if world.now_us < self.until_us {
            self.ask(client, history, world);
        }
        Ok(())
    }

    /// The node that had a request has died.
    pub(crate) fn on_hung_up(&mut self, request: RequestId, history: &mut History, world: &mut World) {
        let Some(client) = self.closed_loop.client_of(request) else {
            return;
        };
        if let Some(in_flight) = self.closed_loop.take(client) {
            self.on_silence(client, &in_flight, history, world);
            self.rest(client, world);
        }
    }

    /// Judges the answer to a request, if it is one of these clients'.
    pub(crate) fn on_reply(
        &mut self,
        request: RequestId,
        outcome: Outcome,
        history: &mut History,
        world: &mut World,
    ) -> Result<(), Violation> {
        let Some(client) = self.closed_loop.client_of(request) else {
            return Ok(());
        };
        let Some(in_flight) = self.closed_loop.take(client) else {
            return Ok(());
        };
        bounds::check_time(in_flight.host, in_flight.sent_us, in_flight.timeout_ms, world)?;
        let outcomes = match outcome {
            Outcome::Batch(outcomes) if in_flight.is_batch => outcomes,
            Outcome::Failed(failure) if in_flight.is_batch => vec![Outcome::Failed(failure); in_flight.parts.len()],
            outcome => vec![outcome],
        };
        if outcomes.len() != in_flight.parts.len() {
            return Violation::new(
                "outcomes",
                format!("{} items were answered {}", in_flight.parts.len(), outcomes.len()),
            );
        }
        for (part, outcome) in in_flight.parts.iter().zip(outcomes) {
            match (part, outcome) {
                (Part::Get(read), Outcome::Found(found)) => {
                    self.on_found(client, &in_flight, *read, &found, history, world)?;
                }
                (Part::Put(id), Outcome::Written(written)) => {
                    history.end(*id, WriteFate::Acknowledged, Some(written.context.clone()), world);
                    let part = in_flight.is_batch.then_some(BatchPart {
                        n: written.answered.n,
                        first_ring: &in_flight.ring,
                    });
                    acknowledged::check(history, *id, in_flight.host, part, world)?;
                    request_ids::check_answers(history, *id, world)?;
                    reading_first::check_answered(history, *id, world)?;
                    let put = &history.puts[*id];
                    // The answer to a put that read first does not name what the put found.
                    let mut saw = if put.reads_first { Vec::new() } else { put.saw.clone() };
                    saw.push(*id);
                    self.keep(
                        client,
                        put.key,
                        HeldContext {
                            context: written.context,
                            saw,
                        },
                    );
                }
                (Part::Put(id), Outcome::Failed(failure)) => self.on_failed(client, *id, &failure, history, world),
                (Part::List, Outcome::Listed(page)) => self.on_listed(&in_flight, &page, history, world)?,
                (Part::Keys, Outcome::Keys(_)) => {}
                (Part::Get(_) | Part::List | Part::Keys, Outcome::Failed(_)) => {}
                (part, outcome) => {
                    return Violation::new("outcomes", format!("{part:?} was answered {outcome:?}"));
                }
            }
        }
        self.rest(client, world);
        Ok(())
    }

    fn on_found(
        &mut self,
        client: usize,
        in_flight: &InFlight,
        AskedRead { key, r, strict }: AskedRead,
        found: &Found,
        history: &History,
        world: &World,
    ) -> Result<(), Violation> {
        let shown = Shown::of(found);
        outcomes::check(history, key, &shown)?;
        expiry::check(history, key, &shown, world)?;
        durable_reads::check(history, key, &shown, in_flight.sent_us, world)?;
        if strict {
            let read = StrictRead {
                started_us: in_flight.sent_us,
                ended_us: world.now_us,
                r,
                shown: shown.clone(),
            };
            clearing::check_read(history, key, &read, world)?;
            quorums::check(history, key, read, &mut self.reads[key], world)?;
        }
        if let Some(context) = shown.context {
            self.keep(
                client,
                key,
                HeldContext {
                    context,
                    saw: shown.puts,
                },
            );
        }
        Ok(())
    }

    fn on_listed(
        &self,
        in_flight: &InFlight,
        page: &Listed,
        history: &History,
        world: &World,
    ) -> Result<(), Violation> {
        for item in &page.items {
            let is_it =
                |key: &KeyHistory| key.keeps_siblings() && key.target.key == item.key && key.target.sort == item.sort;
            let Some(key) = history.keys.iter().position(is_it) else {
                return Violation::new("listing", format!("{item:?} was never written"));
            };
            let shown = Shown::of(&item.found);
            outcomes::check(history, key, &shown)?;
            expiry::check(history, key, &shown, world)?;
            durable_reads::check(history, key, &shown, in_flight.sent_us, world)?;
        }
        Ok(())
    }

    fn on_failed(&mut self, client: usize, id: PutId, failure: &Failure, history: &mut History, world: &World) {
        history.end(id, WriteFate::of(failure), None, world);
        self.consider_retry(client, id, history);
    }

    /// A request has got no answer, so the outcome of its puts is unknown.
    fn on_silence(&mut self, client: usize, in_flight: &InFlight, history: &mut History, world: &World) {
        for part in &in_flight.parts {
            if let Part::Put(id) = part {
                history.end(*id, WriteFate::Unknown, None, world);
                self.consider_retry(client, *id, history);
            }
        }
    }

    fn consider_retry(&mut self, client: usize, id: PutId, history: &History) {
        let put = &history.puts[id];
        if put.request.is_some() && put.attempts < 3 && self.rng.percent(85) {
            self.clients[client].retry = Some(id);
        }
    }

    fn keep(&mut self, client: usize, key: KeyId, held: HeldContext) {
        self.shared.insert(key, held.clone());
        self.clients[client].contexts.insert(key, held);
    }

    /// Lets a client pause before its next request.
    fn rest(&mut self, client: usize, world: &mut World) {
        let think_us_max = world.setup.load.think_us_max;
        let think_us = self.rng.log_between(0, think_us_max);
        self.closed_loop.wake_on_tick(client, think_us + 1, world);
    }

    fn ask(&mut self, client: usize, history: &mut History, world: &mut World) {
        let host = self.rng.index(world.hosts.len());
        let node = if world.hosts[host].is_closed {
            None
        } else {
            world.hosts[host].node.as_ref()
        };
        let Some(node) = node else {
            self.rest(client, world);
            return;
        };
        let ring = Arc::clone(node.ring());
        let timeout_ms = self.rng.pick(&[300_u64, 1_000, 3_000]);
        let (command, parts) = if let Some(id) = self.clients[client].retry.take() {
            history.puts[id].attempts += 1;
            history.puts[id].fate = WriteFate::Pending;
            (put_command(id, timeout_ms, history), vec![Part::Put(id)])
        } else if self.rng.percent(6) {
            let count = self.rng.between(2, 5);
            let (commands, parts) = (0..count)
                .map(|_| self.draw(client, host, timeout_ms, history, world))
                .unzip();
            (Command::Batch(CommandBatch { commands }), parts)
        } else {
            let (command, part) = self.draw(client, host, timeout_ms, history, world);
            (command, vec![part])
        };
        let is_batch = matches!(command, Command::Batch(_));
        let timeout_ms = if is_batch { BATCH_TIMEOUT_MS } else { timeout_ms };
        let sent_us = world.now_us;
        let Some(request) = world.request(host, command) else {
            self.rest(client, world);
            return;
        };
        let in_flight = InFlight {
            host,
            sent_us,
            timeout_ms,
            is_batch,
            ring,
            parts,
        };
        self.closed_loop.note_sent(client, Some(request), in_flight);
        self.closed_loop
            .wake_at(client, sent_us + timeout_ms * 1_000 + GIVE_UP_AFTER_US, world);
    }

    fn draw(
        &mut self,
        client: usize,
        host: usize,
        timeout_ms: u64,
        history: &mut History,
        world: &World,
    ) -> (Command, Part) {
        let key = self.rng.index(self.reads.len());
        let load = &world.setup.load;
        let strict = self.rng.percent(load.strict);
        let own = self.rng.percent(load.own_quorums);
        let n = history.keys[key].n;
        let own = own.then(|| QuorumSize::Count(self.rng.between(1, u64::from(n)) as u8));
        let own = self.draw_data_centre_quorum(world.setup.dcs).or(own);
        let dcs = world.setup.dcs;
        if self.rng.percent(4) {
            return self.draw_listing(key, timeout_ms, history);
        }
        if self.rng.percent(40) {
            let options = Options {
                read: own,
                write: None,
                strict,
                timeout_ms: Some(timeout_ms as u32),
                ..Options::default()
            };
            let target = history.keys[key].target.clone();
            let size = own.unwrap_or(history.keys[key].bucket.r);
            let r = history.keys[key].answers(size, Some(host), dcs);
            return (
                Command::Get(Get { target, options }),
                Part::Get(AskedRead { key, r, strict }),
            );
        }
        let plan = world.setup.tombstone_gc.as_ref();
        let is_deleted = plan.is_some_and(|plan| !plan.keys_live_on || key.is_multiple_of(2));
        let is_cleaning = is_deleted && world.now_us + CLEANING_US >= self.until_us;
        let held = if is_cleaning {
            self.clients[client].contexts.get(&key).cloned()
        } else {
            self.choose_context(client, key)
        };
        let may_read_first = load.reads_first > 0 && history.keys[key].keeps_siblings();
        let reads_first = may_read_first && self.reading_rng.percent(load.reads_first);
        let held = if reads_first { None } else { held };
        let deletes = if is_cleaning { 100 } else { 15 };
        let may_delete = held.is_some() || reads_first || !history.keys[key].keeps_siblings();
        let is_delete = self.rng.percent(deletes) && may_delete;
        let may_have_id = history.keys[key].request_ids < REQUEST_IDS_MAX;
        let has_id = may_have_id && self.rng.percent(load.request_ids);
        let has_ttl = !is_delete && self.rng.percent(load.ttl);
        let ttl_ms = has_ttl.then(|| {
            if self.rng.percent(70) {
                self.rng.between(200, 4_000)
            } else {
                TTL_LONG_MS
            }
        });
        let id = history.puts.len();
        let size = own.unwrap_or(history.keys[key].bucket.w);
        // A put with a request id may be repeated at any host.
        let w = history.keys[key].answers(size, (!has_id).then_some(host), dcs);
        let (sent, saw) = held.map_or((None, Vec::new()), |held| (Some(held.context), held.saw));
        history.begin(PutHistory {
            is_delete,
            reads_first,
            saw,
            sent,
            request: has_id.then(|| format!("request-{id}")),
            ttl_ms,
            w,
            size,
            strict,
            ..PutHistory::new(key, world.now_us)
        });
        (put_command(id, timeout_ms, history), Part::Put(id))
    }

    /// A quorum that counts by data centre, now and then where there are several.
    fn draw_data_centre_quorum(&mut self, dcs: usize) -> Option<QuorumSize> {
        let is_drawn = dcs > 1 && self.data_centres_rng.percent(50);
        is_drawn.then(|| {
            self.data_centres_rng.pick(&[
                QuorumSize::LocalQuorum,
                QuorumSize::LocalQuorum,
                QuorumSize::LocalOne,
                QuorumSize::EachQuorum,
            ])
        })
    }

    /// Draws a listing of a key's sort keys, or of a page of the bucket.
    fn draw_listing(&mut self, key: KeyId, timeout_ms: u64, history: &History) -> (Command, Part) {
        let bucket = history.keys[0].bucket.id;
        let options = Options {
            timeout_ms: Some(timeout_ms as u32),
            ..Options::default()
        };
        if self.rng.percent(50) {
            let start = KeysStart::Beginning;
            let want = KeysWant::Records(3);
            return (
                Command::Keys(Keys {
                    bucket,
                    start,
                    want,
                    options,
                }),
                Part::Keys,
            );
        }
        let list = List {
            bucket,
            key: history.keys[key].target.key.clone(),
            prefix: Bytes::new(),
            start: Bytes::new(),
            limit: self.rng.between(1, 3) as u32,
            options,
        };
        (Command::List(list), Part::List)
    }

    /// The context that the next put carries: the client's own, another's, or none.
    fn choose_context(&mut self, client: usize, key: KeyId) -> Option<HeldContext> {
        match self.rng.below(100) {
            0..60 => self.clients[client].contexts.get(&key).cloned(),
            60..78 => self.shared.get(&key).cloned(),
            _ => None,
        }
    }
}

/// The command for an attempt of a put.
pub(super) fn put_command(id: PutId, timeout_ms: u64, history: &History) -> Command {
    let put = &history.puts[id];
    let options = Options {
        write: Some(put.size),
        strict: put.strict,
        timeout_ms: Some(timeout_ms as u32),
        ..Options::default()
    };
    let ttl = put.ttl_ms.map_or(Ttl::Never, Ttl::AfterMs);
    let action = if put.is_delete {
        PutAction::Delete
    } else {
        PutAction::Value(Value::plain(value_of(id, id * 7 % 60)), ttl)
    };
    Command::Put(command::Put {
        target: history.keys[put.key].target.clone(),
        action,
        context: match &put.sent {
            Some(sent) => PutContext::Seen(sent.clone()),
            None if put.reads_first => PutContext::ReadFirst,
            None => PutContext::Blind,
        },
        request: put.request.as_deref().and_then(ClientRequestId::parse),
        options,
    })
}
