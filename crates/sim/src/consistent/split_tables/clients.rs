//! The clients of DynamoDB tables whose bucket is split into several Raft groups. Each has one request in flight, and
//! repeats it as an SDK does, at any node.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torc_core::base::id::RequestId;
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_txn::feed::{self, BackupPoint};
use torc_txn::{Job, Replies};

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, Shape};
use crate::consistent::split_tables::Items;
use crate::consistent::split_tables::backup::KEPT_MS;
use crate::consistent::split_tables::requests::{EXPIRED_FROM, FILLED, Request, answer_in, job_of, key_of, number_in};
use crate::coverage::SplitEvent;
use crate::excuses::Excuse;
use crate::rng::Rng;
use crate::setup::consistent::GroupPlan;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_050;
/// The timeout of all requests. The server gives a change of a table more time, which here would hide that such a
/// change is aborted again and again.
const TIMEOUT_MS: u32 = 5_000;
const ATTEMPTS_MAX: u32 = 4;

pub(crate) struct SplitTableClients {
    /// The calls, which are kept only for the trace.
    pub(super) calls: Vec<Call>,
    /// The checker's own request, and its answer once it has ended.
    pub(super) asked: Option<(RequestId, Option<Option<Replies>>)>,
    /// The revision at which the change feed was turned on. Nobody writes before that.
    pub(super) first_mark: Option<u64>,
    /// When each request that has succeeded was answered.
    done_us: BTreeMap<u64, u64>,
    /// All requests by number, each with whether it has succeeded; `None` if that is not known.
    requests: Vec<(Request, Option<bool>)>,
    /// By client: the number of its current request, and how many attempts it has made.
    current: BTreeMap<usize, (usize, u32)>,
    /// The requests in flight, each with its client and the number of its call.
    open: BTreeMap<RequestId, (usize, usize)>,
    /// The steady items (those that never change) that were written before anybody asked for the index.
    older_than_index: BTreeSet<u64>,
    is_index_requested: bool,
    rng: Rng,
}

impl SplitTableClients {
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        for client in 0..world.setup.load.clients {
            world.schedule(plan.first_call_us, Event::Outside(Alarm::Client(client, 0)));
        }
        Self {
            calls: Vec::new(),
            asked: None,
            first_mark: None,
            done_us: BTreeMap::new(),
            requests: Vec::new(),
            current: BTreeMap::new(),
            open: BTreeMap::new(),
            older_than_index: BTreeSet::new(),
            is_index_requested: false,
            rng: Rng::new(world.setup.seed, STREAM),
        }
    }

    pub(super) fn send_next(&mut self, client: usize, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        let (job, about) = if self.first_mark.is_none() {
            (feed::Call::Mark { kept_ms: KEPT_MS }.job(), "mark".into())
        } else {
            let last = self
                .current
                .remove(&client)
                .filter(|(_, attempts)| *attempts < ATTEMPTS_MAX);
            let (number, attempts) = last.unwrap_or_else(|| (self.draw(world), 0));
            self.current.insert(client, (number, attempts + 1));
            let (operation, body) = self.requests[number].0.json(number as u64);
            (
                job_of(operation, &body, Some((number, attempts + 1))),
                format!("{number}: {operation} {body}"),
            )
        };
        let host = self.rng.index(world.hosts.len());
        match self.send(host, job, about, world) {
            Some(request) => drop(self.open.insert(request, (client, self.calls.len() - 1))),
            None => self.rest(client, world),
        }
    }

    /// Draws a request, and returns its number. The index is added only once there are items to backfill.
    fn draw(&mut self, world: &World) -> usize {
        let has_table = (self.requests.iter()).any(|it| matches!(it, (Request::Create, Some(_))));
        let request = match Request::draw(3 * world.setup.load.keys as u64, &mut self.rng) {
            _ if !has_table => Request::Create,
            Request::AddIndex if self.older_than_index.is_empty() => Request::Query,
            request => request,
        };
        self.is_index_requested |= matches!(request, Request::AddIndex);
        self.requests.push((request, None));
        self.requests.len() - 1
    }

    fn rest(&mut self, client: usize, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(1_000, world.setup.load.think_us_max);
        world.schedule(at_us, Event::Outside(Alarm::Client(client, 0)));
    }

    /// Sends a job; `None` if nobody listens at that host.
    pub(super) fn send(&mut self, host: usize, job: Job, about: String, world: &mut World) -> Option<RequestId> {
        let options = Options {
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        };
        let request = world.request(
            host,
            Command::Call(command::Call {
                bucket: TABLES_BUCKET_ID,
                job,
                wait_ms: 0,
                options,
            }),
        )?;
        self.calls.push(Call {
            about: format!("{about:.200}"),
            ..Call::new(self.calls.len(), host, Shape::Transaction(None), world.now_us)
        });
        Some(request)
    }

    /// Judges an outcome, which is `None` if the node has died.
    pub(super) fn end(
        &mut self,
        request: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<(), Violation> {
        let replies = if let Some(Outcome::Replies(replies, _)) = outcome {
            Some(replies)
        } else {
            None
        };
        let Some((client, call)) = self.open.remove(&request) else {
            self.asked = Some((request, Some(replies.cloned())));
            return Ok(());
        };
        self.rest(client, world);
        if !self.current.contains_key(&client) {
            let mark = replies.and_then(|replies| BackupPoint::of(replies).ok());
            self.first_mark = self.first_mark.or(mark.map(|mark| mark.revision));
            return Ok(());
        }
        let answer = replies.and_then(answer_in);
        let call = &mut self.calls[call];
        call.about += &format!(
            " => {:.200}",
            answer.as_ref().map_or(format!("{outcome:?}"), Value::to_string)
        );
        let Some(answer) = answer else {
            let is_explained = !world.setup.is_calm() || world.is_removed(call.host);
            return if is_explained {
                Ok(())
            } else {
                Violation::new("availability", format!("no fault explains {call}"))
            };
        };
        // Some answers are lost on their way, so that the request is repeated.
        if self.rng.percent(10) {
            return Ok(());
        }
        let (number, attempts) = self.current.remove(&client).expect("it has a request");
        let is_done = answer.get("__type").is_none();
        let (request, known) = &mut self.requests[number];
        // A failed retry proves nothing: an attempt that finds no table is remembered in another record than one that
        // does.
        *known = (is_done || attempts == 1 || matches!(request, Request::Create)).then_some(is_done);
        self.done_us.extend(is_done.then_some((number as u64, world.now_us)));
        let older = &mut self.older_than_index;
        match request {
            Request::Fill(first @ ..EXPIRED_FROM) if is_done && !self.is_index_requested => {
                // A full disk leaves puts unprocessed.
                let is_whole = answer["UnprocessedItems"]
                    .as_object()
                    .is_some_and(|left| left.is_empty());
                if is_whole {
                    older.extend(*first..*first + FILLED);
                }
            }
            Request::DropOther if is_done => world.split_meets(SplitEvent::DroppedTable),
            // A paused node may answer only after a rescue, which founds groups again from their surviving members and
            // may have lost the older items. So the answer is not checked.
            Request::Query if world.setup.kind.has_rescue() && world.has_lost_disk => {
                world.coverage.excuse(Excuse::QueryAfterRescue);
            }
            Request::Query if is_done && answer.get("LastEvaluatedKey").is_none() => {
                let found = BTreeSet::from_iter(answer["Items"].as_array().into_iter().flatten().map(key_of));
                if let Some(key) = older.difference(&found).next() {
                    return Violation::new("index", format!("it is active, and lacks the older item {key}: {call}"));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that each append is in all its items once, or in none. With `until_us`, only the appends count that had
    /// succeeded before then.
    pub(super) fn check_items(&self, items: &Items, until_us: Option<u64>) -> Result<(), Violation> {
        for (number, (request, is_done)) in (0..).zip(&self.requests) {
            let Request::Append(keys, _) = request else { continue };
            if until_us.is_some_and(|until_us| self.done_us.get(&number).is_none_or(|at_us| *at_us >= until_us)) {
                continue;
            }
            let count = |key: &u64| {
                let log = items.get(key).and_then(|item| item["log"]["L"].as_array());
                log.into_iter().flatten().filter(|own| number_in(own) == number).count()
            };
            let counts = Vec::from_iter(keys.iter().map(count));
            let property = match (counts[0], is_done) {
                _ if counts.iter().any(|count| *count != counts[0]) => "atomicity",
                (2.., _) => "once",
                (1, Some(false)) => "outcomes",
                (0, Some(true)) => "durability",
                _ => continue,
            };
            return Violation::new(
                property,
                format!("request {number}, {request:?}, is {counts:?} times in its items"),
            );
        }
        Ok(())
    }
}
