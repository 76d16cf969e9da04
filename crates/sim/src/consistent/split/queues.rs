//! A producer with `RPUSH`, and consumers that wait in `BLPOP` on one queue or two while the queues' Raft groups split.
//! Each element is taken once, and no consumer sleeps while one of its queues has an element.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::split::clients::TIMEOUT_MS;
use crate::consistent::split::commands::{reply_in, send, words_in};
use crate::coverage::SplitEvent;
use crate::rng::Rng;
use crate::setup::Setup;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The numbers that identify these clients' timers (`Alarm::Client`). The first is the producer.
pub(super) const QUEUE_CLIENTS: RangeInclusive<usize> = usize::MAX - 6..=usize::MAX - 4;
pub(super) const QUEUES: [&str; 3] = ["queue0", "queue1", "queue2"];
/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_048;
/// A consumer waits until so many microseconds after the last fault.
const WAIT_US: u64 = 20_000_000;
/// The groups serve again this many microseconds after the last fault.
const RECOVERY_US: u64 = 10_000_000;

pub(super) struct Queues {
    rng: Rng,
    open: BTreeMap<RequestId, Sent>,
    /// All pushes. The element that a push adds is its index here.
    pushes: Vec<Push>,
    pops: Vec<AnsweredPop>,
    /// The number of failed pops. Each may have taken an element, and so excuses one that is lost.
    unknown: usize,
}

struct Sent {
    client: usize,
    host: usize,
    asked: Asked,
}

struct Push {
    queue: &'static str,
    acknowledged_us: Option<u64>,
}

struct AnsweredPop {
    pop: Pop,
    ended_us: u64,
    /// `None` if the pop has timed out.
    element: Option<usize>,
}

enum Asked {
    Push(usize),
    Pop(Pop),
}

#[derive(Debug)]
struct Pop {
    queues: Vec<&'static str>,
    began_us: u64,
    wait_ms: u64,
}

impl Queues {
    /// Schedules the clients in one run of three, if `may_call`.
    pub(super) fn new(may_call: bool, first_call_us: u64, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        if may_call && rng.percent(33) {
            QUEUE_CLIENTS.for_each(|client| world.schedule(first_call_us, Event::Outside(Alarm::Client(client, 0))));
        }
        Self {
            rng,
            open: BTreeMap::new(),
            pushes: Vec::new(),
            pops: Vec::new(),
            unknown: 0,
        }
    }

    pub(super) fn send_next(&mut self, client: usize, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        if self.open.values().any(|sent| matches!(sent.asked, Asked::Pop(_))) {
            world.split_meets(SplitEvent::Waiter);
        }
        let host = self.rng.index(world.hosts.len());
        let queue = self.rng.pick(&QUEUES);
        let (command, wait_ms, asked) = if client == *QUEUE_CLIENTS.start() {
            let element = self.pushes.len();
            self.pushes.push(Push {
                queue,
                acknowledged_us: None,
            });
            (format!("RPUSH {queue} {element}"), 0, Asked::Push(element))
        } else {
            let mut queues = vec![queue];
            queues.extend(self.rng.percent(30).then(|| self.rng.pick(&QUEUES)));
            let wait_ms = (world.setup.hostile_us + WAIT_US - world.now_us) / 1_000;
            let command = format!("BLPOP {} {}", queues.join(" "), wait_ms as f64 / 1e3);
            let began_us = world.now_us;
            (
                command,
                wait_ms,
                Asked::Pop(Pop {
                    queues,
                    began_us,
                    wait_ms,
                }),
            )
        };
        match send(host, &command, wait_ms, world) {
            Some(request) => drop(self.open.insert(request, Sent { client, host, asked })),
            None => self.rest(client, world),
        }
    }

    fn rest(&mut self, client: usize, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(10_000, 2_000_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(client, 0)));
    }

    /// Judges an outcome. False if the request is another client's.
    pub(super) fn end(
        &mut self,
        id: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<bool, Violation> {
        let Some(Sent { client, host, asked }) = self.open.remove(&id) else {
            return Ok(false);
        };
        self.rest(client, world);
        match (asked, reply_in(outcome, host, world)?) {
            (Asked::Push(element), reply) => self.pushes[element].acknowledged_us = reply.map(|_| world.now_us),
            (Asked::Pop(..), None) => self.unknown += 1,
            (Asked::Pop(pop), Some(reply)) => {
                let element = words_in(&reply).pop().map(|word| element_in(&word));
                if element.is_none() && world.now_us < pop.began_us + pop.wait_ms * 999 {
                    return Violation::new("queues", format!("{pop:?} has given up early"));
                }
                self.pops.push(AnsweredPop {
                    pop,
                    ended_us: world.now_us,
                    element,
                });
            }
        }
        Ok(true)
    }

    /// Judges all pushes and pops. `left` is what the queues have in the end.
    pub(super) fn check(&self, left: &[String], setup: &Setup) -> Result<(), Violation> {
        let left = Vec::from_iter(left.iter().map(|word| element_in(word)));
        let mut seen = BTreeSet::new();
        let taken = self.pops.iter().filter_map(|pop| pop.element.as_ref());
        if let Some(element) = taken.chain(&left).find(|element| !seen.insert(**element)) {
            return Violation::new("queues", format!("element {element} is there twice"));
        }
        let acknowledged = (0..)
            .zip(&self.pushes)
            .filter(|(_, push)| push.acknowledged_us.is_some());
        let lost = Vec::from_iter(acknowledged.map(|(element, _)| element).filter(|it| !seen.contains(it)));
        if lost.len() > self.unknown {
            return Violation::new("queues", format!("{} failed pops have lost {lost:?}", self.unknown));
        }
        let calm_from_us = u64::from(!setup.is_calm()) * (setup.hostile_us + RECOVERY_US);
        for AnsweredPop {
            pop,
            ended_us,
            element: taken,
        } in &self.pops
        {
            let was_due = |element: &&usize| {
                let Push {
                    queue,
                    acknowledged_us: pushed_us,
                } = self.pushes[**element];
                let due_us = pushed_us.map(|us| us.max(pop.began_us).max(calm_from_us) + u64::from(TIMEOUT_MS) * 1_000);
                pop.queues.contains(&queue) && due_us.is_some_and(|due_us| due_us < *ended_us)
            };
            if let Some(element) = taken.iter().chain(&left).find(was_due) {
                return Violation::new("queues", format!("element {element} has not woken {pop:?}"));
            }
        }
        Ok(())
    }
}

fn element_in(word: &str) -> usize {
    word.parse().expect("elements are numbers")
}
