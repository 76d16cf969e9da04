//! Clients that send pipelines to a split bucket, over keys in several of its Raft groups. Each has keys of its own, so
//! it knows every reply in advance: they must be those of a server that runs one command after another.
//!
//! A key's value lists the numbers of the writes to it. After a write with an unknown outcome, its client takes a new
//! key instead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_frontends::resp::EarlyReplies;
use torc_redis::{Job, JobBuilder, RedisJob, Reply};

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::{Call, Shape};
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::Workload;
use crate::consistent::split::clients::TIMEOUT_MS;
use crate::rng::Rng;
use crate::setup::consistent::{BUCKET, GroupPlan};
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_064;
const CLIENTS: usize = 3;
/// One more client has no keys. It reads those of a pipeline that is under way.
const OBSERVER: usize = CLIENTS;
const KEYS_EACH: usize = 6;

#[derive(Clone, Debug)]
enum Step {
    /// `APPEND` of the number of the write to a key.
    Append(String, u64),
    /// `MSET`, of values that end with the number of the write.
    Set(Vec<(String, String)>),
    Get(String),
    /// `MGET`, which shows one moment.
    GetAll(Vec<String>),
}

struct Pipeline {
    host: usize,
    /// The steps whose replies are still missing. `job` has their commands.
    steps: VecDeque<Step>,
    job: Job,
    /// Replies that have come before those of earlier commands.
    early: EarlyReplies,
    request: Option<RequestId>,
    replies_bytes_max: usize,
}

struct Client {
    keys: Vec<String>,
    pipeline: Option<Pipeline>,
    /// How many of its commands were answered without an error.
    served: usize,
}

pub(in crate::consistent) struct Pipelines {
    /// If true, only commands on the same hash slot keep their order. If false, all commands of a connection do.
    by_key: bool,
    clients: Vec<Client>,
    /// The value that each key must have, going by the replies so far.
    values: BTreeMap<String, String>,
    /// The keys of writes with unknown outcomes.
    doubtful: BTreeSet<String>,
    /// The acknowledged appends.
    appends: Vec<(String, u64)>,
    /// The keys and values in each of the observer's `MGET` replies.
    moments: Vec<BTreeMap<String, String>>,
    writes: u64,
    calls: Vec<Call>,
    rng: Rng,
}

impl Step {
    fn words(&self) -> Vec<String> {
        match self {
            Self::Append(key, number) => vec!["APPEND".into(), key.clone(), format!("{number},")],
            Self::Set(pairs) => {
                let words = pairs.iter().flat_map(|(key, value)| [key.clone(), value.clone()]);
                ["MSET".into()].into_iter().chain(words).collect()
            }
            Self::Get(key) => vec!["GET".into(), key.clone()],
            Self::GetAll(keys) => [&["MGET".into()], &keys[..]].concat(),
        }
    }

    fn written_keys(&self) -> Vec<String> {
        match self {
            Self::Append(key, _) => vec![key.clone()],
            Self::Set(pairs) => pairs.iter().map(|(key, _)| key.clone()).collect(),
            Self::Get(_) | Self::GetAll(_) => Vec::new(),
        }
    }
}

impl Workload for Pipelines {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self {
        (0..CLIENTS).for_each(|client| world.schedule(plan.first_call_us, Event::Outside(Alarm::Client(client, 0))));
        let client = |client| Client {
            keys: if client == OBSERVER {
                Vec::new()
            } else {
                Vec::from_iter((0..KEYS_EACH).map(|key| format!("{client}.{key}")))
            },
            pipeline: None,
            served: 0,
        };
        let mut rng = Rng::new(world.setup.seed, STREAM);
        Self {
            by_key: rng.percent(60),
            clients: (0..=OBSERVER).map(client).collect(),
            values: BTreeMap::new(),
            doubtful: BTreeSet::new(),
            appends: Vec::new(),
            moments: Vec::new(),
            writes: 0,
            calls: Vec::new(),
            rng,
        }
    }

    fn calls(&self) -> &[Call] {
        &self.calls
    }

    fn only_read_at(&mut self, _: Option<usize>) {}

    fn on_alarm(&mut self, client: usize, observed: u64, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us || self.clients[client].pipeline.is_some() {
            return;
        }
        let steps = if client == OBSERVER {
            vec![Step::GetAll(self.clients[observed as usize].keys.clone())]
        } else {
            let at_us = world.now_us + self.rng.log_between(10, 20_000);
            world.schedule(at_us, Event::Outside(Alarm::Client(OBSERVER, client as u64)));
            self.draw(client)
        };
        let host = self.rng.index(world.hosts.len());
        self.begin_pipeline(client, host, steps, world);
    }

    fn on_reply(
        &mut self,
        id: RequestId,
        outcome: &Outcome,
        _: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation> {
        let (client, mut pipeline) = self.take_pipeline(id);
        let replies = pipeline.early.take(outcome.clone(), pipeline.steps.len());
        if replies.is_empty() {
            pipeline.replies_bytes_max *= 4;
        }
        pipeline.job = pipeline.job.after(replies.len());
        for (step, reply) in pipeline.steps.drain(..replies.len()).zip(replies) {
            if matches!(reply, Reply::Error(_)) && world.setup.is_calm() && !world.is_removed(pipeline.host) {
                return Violation::new("availability", format!("no fault explains {reply:?} to {step:?}"));
            }
            self.clients[client].served += usize::from(!matches!(reply, Reply::Error(_)));
            self.learn(client, &step, &reply)?;
        }
        self.send_next(client, pipeline, world);
        Ok(())
    }

    fn on_hung_up(&mut self, request: RequestId, _: &RaftChecker, world: &mut World) -> Result<(), Violation> {
        let (client, pipeline) = self.take_pipeline(request);
        self.end_pipeline(client, &pipeline, world);
        Ok(())
    }

    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation> {
        run.read_own(0, host)
    }

    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation> {
        run.check_groups(hosts)?;
        (0..CLIENTS).try_for_each(|client| run.read_own(client, hosts[client % hosts.len()]))?;
        run.clients.check_moments()
    }
}

impl Pipelines {
    fn draw(&mut self, client: usize) -> Vec<Step> {
        for key in &mut self.clients[client].keys {
            if self.doubtful.contains(key) {
                *key = format!("{key}'");
            }
        }
        // What the keys will have, if all writes succeed.
        let mut planned = self.values.clone();
        let mut steps = Vec::new();
        // Pipelines that are long, or only read, run as transactions.
        let length_max = self.rng.pick(&[16, 16, 16, 16, 40, 200]);
        let kinds = if self.rng.percent(15) { (1, 9) } else { (0, 19) };
        for _ in 0..self.rng.log_between(1, length_max) {
            let keys = &self.clients[client].keys;
            let first = self.rng.index(KEYS_EACH);
            let pair = [first, (first + 1 + self.rng.index(KEYS_EACH - 1)) % KEYS_EACH].map(|at| keys[at].clone());
            self.writes += 1;
            let mut extend = |key: &String| {
                let value = planned.entry(key.clone()).or_default();
                *value += &format!("{},", self.writes);
                (key.clone(), value.clone())
            };
            steps.push(match self.rng.between(kinds.0, kinds.1) {
                0 => Step::Set(pair.iter().map(extend).collect()),
                1 | 2 => Step::GetAll(pair.into()),
                3..10 => Step::Get(pair[0].clone()),
                _ => Step::Append(extend(&pair[0]).0, self.writes),
            });
        }
        steps
    }

    fn begin_pipeline(&mut self, client: usize, host: usize, steps: Vec<Step>, world: &mut World) {
        let mut job = JobBuilder::pipeline();
        steps.iter().for_each(|step| job.push(step.words()));
        let pipeline = Pipeline {
            host,
            steps: steps.into(),
            job: job.finish(),
            early: EarlyReplies::default(),
            request: None,
            // With a small limit on replies, some groups end their part early.
            replies_bytes_max: self.rng.pick(&[64, 512, 1 << 16]),
        };
        self.send_next(client, pipeline, world);
    }

    /// Sends the commands that have no reply yet.
    fn send_next(&mut self, client: usize, mut pipeline: Pipeline, world: &mut World) {
        if pipeline.steps.is_empty() {
            return self.end_pipeline(client, &pipeline, world);
        }
        pipeline.job.limit_replies(pipeline.replies_bytes_max);
        let call = command::Call {
            bucket: BUCKET,
            job: pipeline.early.unanswered(&pipeline.job),
            wait_ms: 0,
            options: Options {
                timeout_ms: Some(TIMEOUT_MS),
                by_key: self.by_key,
                ..Options::default()
            },
        };
        self.calls.push(Call {
            about: format!("{:?}", Vec::from_iter(call.job.commands())),
            ..Call::new(self.calls.len(), pipeline.host, Shape::Pipeline, world.now_us)
        });
        pipeline.request = world.request(pipeline.host, Command::Call(call));
        match pipeline.request {
            Some(_) => self.clients[client].pipeline = Some(pipeline),
            None => self.end_pipeline(client, &pipeline, world),
        }
    }

    /// Ends a pipeline. Its unanswered writes may have run, so their keys become doubtful.
    fn end_pipeline(&mut self, client: usize, pipeline: &Pipeline, world: &mut World) {
        self.doubtful.extend(pipeline.steps.iter().flat_map(Step::written_keys));
        if client != OBSERVER {
            let at_us = world.now_us + self.rng.log_between(10_000, world.setup.load.think_us_max.max(500_000));
            world.schedule(at_us, Event::Outside(Alarm::Client(client, 0)));
        }
    }

    fn take_pipeline(&mut self, id: RequestId) -> (usize, Pipeline) {
        let take = |(number, client): (usize, &mut Client)| {
            Some((number, client.pipeline.take_if(|it| it.request == Some(id))?))
        };
        (self.clients.iter_mut().enumerate().find_map(take)).expect("only these clients ask")
    }

    fn learn(&mut self, client: usize, step: &Step, reply: &Reply) -> Result<(), Violation> {
        match (step, reply) {
            (_, Reply::Error(line)) if line.starts_with(b"UNKNOWN") => self.doubtful.extend(step.written_keys()),
            (_, Reply::Error(_)) => {}
            (Step::Append(key, number), Reply::Integer(length)) => {
                let value = self.values.entry(key.clone()).or_default();
                *value += &format!("{number},");
                self.appends.push((key.clone(), *number));
                if value.len() as i64 != *length && !self.doubtful.contains(key) {
                    return Violation::new(
                        "pipeline",
                        format!("{step:?} gives {length} bytes, not those of {value}"),
                    );
                }
            }
            (Step::Set(pairs), Reply::Status(_)) => self.values.extend(pairs.iter().cloned()),
            (Step::Get(key), _) => self.check_value(key, reply)?,
            (Step::GetAll(keys), Reply::Array(values)) if client != OBSERVER => {
                (keys.iter().zip(values)).try_for_each(|(key, value)| self.check_value(key, value))?;
            }
            (Step::GetAll(keys), Reply::Array(values)) => {
                (self.moments).push(keys.iter().cloned().zip(values.iter().map(text_of)).collect());
            }
            _ => return Violation::new("pipeline", format!("{step:?} gets another command's reply, {reply:?}")),
        }
        Ok(())
    }

    fn check_value(&self, key: &str, reply: &Reply) -> Result<(), Violation> {
        let due = self.values.get(key).cloned().unwrap_or_default();
        if text_of(reply) != due && !self.doubtful.contains(key) {
            return Violation::new("pipeline", format!("{key} has {reply:?}, and should have '{due}'"));
        }
        Ok(())
    }

    /// Checks what the observer has seen. If pipelines keep the order of their connection, whoever sees a write sees
    /// all that its client has sent before.
    fn check_moments(&self) -> Result<(), Violation> {
        let numbers_in = |value: &str| BTreeSet::<u64>::from_iter(value.split(',').flat_map(str::parse));
        if !self.by_key {
            for moment in self.moments.iter() {
                let last = moment.values().flat_map(|value| numbers_in(value)).max().unwrap_or(0);
                let mut due =
                    (self.appends.iter()).filter(|(key, number)| *number < last && !self.doubtful.contains(key));
                let lacks = |key, number| moment.get(key).is_some_and(|value| !numbers_in(value).contains(number));
                if let Some((key, number)) = due.find(|(key, number)| lacks(key, number)) {
                    return Violation::new(
                        "pipeline",
                        format!("{moment:?} has write {last}, but {key} lacks {number}"),
                    );
                }
            }
        }
        Ok(())
    }
}

impl ConsistentRun<Pipelines> {
    /// The client reads each of its keys, and the replies are checked as all others are.
    fn read_own(&mut self, client: usize, host: usize) -> Result<(), Violation> {
        self.await_pipeline(client)?;
        let Client { keys, served, .. } = &self.clients.clients[client];
        let steps = keys.iter().cloned().map(Step::Get).collect();
        let served = *served;
        self.clients.begin_pipeline(client, host, steps, &mut self.world);
        self.await_pipeline(client)?;
        if self.clients.clients[client].served < served + KEYS_EACH {
            return Violation::new("rest", format!("host {host} does not serve"));
        }
        Ok(())
    }

    fn await_pipeline(&mut self, client: usize) -> Result<(), Violation> {
        while self.clients.clients[client].pipeline.is_some() {
            self.run_for(10_000)?;
        }
        Ok(())
    }
}

fn text_of(reply: &Reply) -> String {
    match reply {
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into(),
        Reply::Nil => String::new(),
        other => format!("{other:?}"),
    }
}
