//! Clients of a bucket that begins whole, and is split while they work. Each uses a feature that works otherwise in
//! groups: scripts with undeclared keys, fields that expire, the renaming of a list, and eviction.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;
use torc_redis::{RedisReplies, Reply};
use torc_txn::Head;
use torc_txn::names::{Owner, owner_of, split_head};
use torc_txn::slots::{SlotRange, slot_of};

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::{Call, Shape};
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::Workload;
use crate::consistent::split::commands::{send_words, words_in};
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::consistent::GroupPlan;
use crate::setup::releases::ReleasePlan;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_071;
const CLIENTS: usize = 4;
/// The checker's own calls are those of one more client.
const CHECKER: usize = CLIENTS;
/// The names between which the list is renamed. Their slots are far apart.
const LIST_NAMES: [&str; 3] = ["a", "b", "c"];
/// So long an element is a record of its own, under the list's id.
const ELEMENT_BYTES: usize = 300;
/// More elements would make the final read of the list exceed its time limit.
const ELEMENTS_MAX: usize = 24;
const LONG_TTL_MS: &str = "864000000";

/// Moves one unit between two of four counters, which it does not declare, and returns the sum of all.
const TRANSFER: &str = "redis.call('decr', 'n' .. ARGV[1]) redis.call('incr', 'n' .. ARGV[2]) \
    local sum = 0 for n = 0, 3 do sum = sum + (redis.call('get', 'n' .. n) or 0) end return sum";
/// Appends to the list, whichever name it has.
const PUSH: &str = "for _, key in ipairs(KEYS) do if redis.call('rpushx', key, ARGV[1]) > 0 then return 1 end end \
    return redis.call('rpush', KEYS[1], ARGV[1])";

#[derive(Clone, Copy, Debug)]
enum Step {
    Transfer,
    /// Sets a field of the hash of this number, with a long or a short ttl.
    SetField {
        number: usize,
        is_lasting: bool,
    },
    GetField(usize),
    Push(usize),
    Rename,
    /// Writes a key that may be evicted.
    Cache,
    Check,
}

pub(in crate::consistent) struct Growth {
    open: BTreeMap<RequestId, (usize, Step)>,
    /// The numbers of the acknowledged fields with a long ttl, and of all that were sent with a short one.
    lasting: Vec<usize>,
    brief: Vec<usize>,
    pushes: usize,
    pushed: BTreeSet<usize>,
    checked: Option<Reply>,
    calls: Vec<Call>,
    rng: Rng,
}

fn line(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

/// The name of a hash, and of its field.
fn field(number: usize) -> String {
    format!("hash{} FIELDS 1 f{number}", number % 4)
}

impl Workload for Growth {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self {
        (0..CLIENTS).for_each(|client| world.schedule(plan.first_call_us, Event::Outside(Alarm::Client(client, 0))));
        Self {
            open: BTreeMap::new(),
            lasting: Vec::new(),
            brief: Vec::new(),
            pushes: 0,
            pushed: BTreeSet::new(),
            checked: None,
            calls: Vec::new(),
            rng: Rng::new(world.setup.seed, STREAM),
        }
    }

    fn calls(&self) -> &[Call] {
        &self.calls
    }

    fn only_read_at(&mut self, _: Option<usize>) {}

    fn on_alarm(&mut self, client: usize, _: u64, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us < world.setup.hostile_us {
            let (step, words) = self.draw(client);
            let host = self.rng.index(world.hosts.len());
            self.send(client, host, step, &words, world);
        }
    }

    fn on_reply(
        &mut self,
        id: RequestId,
        outcome: &Outcome,
        _: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation> {
        let (client, step) = self.open.remove(&id).expect("only these clients ask");
        self.think(client, world);
        let Outcome::Replies(replies, _) = outcome else {
            return Ok(());
        };
        let Some(reply) = replies.decode().and_then(|mut replies| replies.pop()) else {
            return Ok(());
        };
        match (step, &reply) {
            (_, Reply::Error(text)) if text.starts_with(b"IOERR a record has a form") => {
                return Violation::new("growth", format!("{step:?} gets {reply:?}"));
            }
            (_, Reply::Error(_)) | (Step::Transfer, Reply::Integer(0)) | (Step::Rename | Step::Cache, _) => {}
            (Step::Transfer, _) => return Violation::new("growth", format!("the counters add up to {reply:?}")),
            (Step::SetField { number, is_lasting }, _) => self.lasting.extend(is_lasting.then_some(number)),
            (Step::GetField(number), _) if words_in(&reply).is_empty() => {
                return Violation::new("growth", format!("field {number} has expired early"));
            }
            (Step::GetField(_), _) => {}
            (Step::Push(number), _) => drop(self.pushed.insert(number)),
            (Step::Check, _) => self.checked = Some(reply),
        }
        Ok(())
    }

    fn on_hung_up(&mut self, request: RequestId, _: &RaftChecker, world: &mut World) -> Result<(), Violation> {
        let (client, _) = self.open.remove(&request).expect("only these clients ask");
        self.think(client, world);
        Ok(())
    }

    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation> {
        run.check(host, "GET n0").map(drop)
    }

    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation> {
        run.check_groups(hosts)?;
        run.check_records()?;
        run.world
            .hosts
            .iter_mut()
            .for_each(|host| host.disk.page_records_max = u32::MAX);
        let host = hosts[0];
        let counters = run.check(host, "MGET n0 n1 n2 n3")?;
        if counters.iter().flat_map(|count| count.parse::<i64>()).sum::<i64>() != 0 {
            return Violation::new("growth", format!("the counters are {counters:?}"));
        }
        let mut fields = BTreeSet::new();
        for hash in 0..4 {
            fields.extend(run.check(host, &format!("HKEYS hash{hash}"))?);
        }
        let has = |number: &&usize| fields.contains(&format!("f{number}"));
        // A group of the previous release goes by the wall clock until its nodes agree on the date.
        let setup = &run.world.setup;
        let may_be_late = setup.releases != ReleasePlan::PRESENT && setup.faults.contains(&FaultKind::ClockJump);
        if let Some(number) = run.clients.lasting.iter().find(|number| !has(number)) {
            return Violation::new("growth", format!("field {number} has expired early"));
        } else if let Some(number) = run.clients.brief.iter().find(has)
            && !may_be_late
        {
            return Violation::new("expiry", format!("field {number} has not expired"));
        }
        let mut elements = Vec::new();
        for name in LIST_NAMES {
            elements.extend(run.check(host, &format!("LRANGE {name} 0 -1"))?);
        }
        let found = BTreeSet::<usize>::from_iter(elements.iter().flat_map(|element| element.parse()));
        if found.len() != elements.len() || !found.is_superset(&run.clients.pushed) {
            return Violation::new("growth", format!("the list has {found:?} for {:?}", run.clients.pushed));
        }
        Ok(())
    }
}

impl Growth {
    fn draw(&mut self, client: usize) -> (Step, Vec<String>) {
        let number = self.calls.len();
        let rng = &mut self.rng;
        let script = |text: &str, rest: String| [vec!["EVAL".to_owned(), text.to_owned()], line(&rest)].concat();
        match client {
            0 => (
                Step::Transfer,
                script(TRANSFER, format!("0 {} {}", rng.below(4), rng.below(4))),
            ),
            1 if !self.lasting.is_empty() && rng.percent(40) => {
                let number = rng.pick(&self.lasting);
                (Step::GetField(number), line(&format!("HGETEX {}", field(number))))
            }
            1 => {
                let is_lasting = rng.percent(50);
                self.brief.extend((!is_lasting).then_some(number));
                let ttl = format!(" PX {} ", if is_lasting { LONG_TTL_MS } else { "700" });
                let words = line(&format!("HSETEX {} v", field(number).replacen(' ', &ttl, 1)));
                (Step::SetField { number, is_lasting }, words)
            }
            2 if self.pushes < ELEMENTS_MAX && rng.percent(40) => {
                self.pushes += 1;
                let rest = format!("3 {} {number:0ELEMENT_BYTES$}", LIST_NAMES.join(" "));
                (Step::Push(number), script(PUSH, rest))
            }
            2 => (
                Step::Rename,
                line(&format!("RENAME {} {}", rng.pick(&LIST_NAMES), rng.pick(&LIST_NAMES))),
            ),
            _ => (
                Step::Cache,
                line(&format!("SET cached{number} {number:01000} PX {LONG_TTL_MS}")),
            ),
        }
    }

    fn send(&mut self, client: usize, host: usize, step: Step, words: &[String], world: &mut World) {
        self.calls.push(Call {
            about: format!("{step:?}"),
            ..Call::new(self.calls.len(), host, Shape::Pipeline, world.now_us)
        });
        match send_words(host, words, 0, world) {
            Some(request) => drop(self.open.insert(request, (client, step))),
            None => self.think(client, world),
        }
    }

    fn think(&mut self, client: usize, world: &mut World) {
        if client != CHECKER {
            let at_us = world.now_us + self.rng.log_between(10_000, 300_000);
            world.schedule(at_us, Event::Outside(Alarm::Client(client, 0)));
        }
    }
}

impl ConsistentRun<Growth> {
    /// Runs a command, and gives the strings in its reply.
    fn check(&mut self, host: usize, command: &str) -> Result<Vec<String>, Violation> {
        self.clients
            .send(CHECKER, host, Step::Check, &line(command), &mut self.world);
        while !self.clients.open.is_empty() {
            self.run_for(10_000)?;
        }
        match self.clients.checked.take() {
            Some(reply) => Ok(words_in(&reply)),
            None => Violation::new("rest", format!("host {host} does not serve {command}")),
        }
    }

    /// Checks that each group knows its size, keeps to its share of the limit, and has only elements of its own keys.
    fn check_records(&self) -> Result<(), Violation> {
        let cluster = self.world.ring.cluster();
        let nodes = self.world.hosts.iter().filter_map(|host| host.node.as_ref());
        let views = Vec::from_iter(nodes.flat_map(|node| node.groups()));
        for (group, records) in self.records_at_rest()? {
            let of_keys = records
                .iter()
                .filter(|(name, _)| name[..2] != [0, 0] && b"EH".contains(&name[2]));
            let bytes = of_keys
                .clone()
                .map(|(name, record)| name.len() + record.len())
                .sum::<usize>() as u64;
            let counted = views.iter().filter(|view| view.id == group).find_map(|view| view.bytes);
            if counted.is_some_and(|counted| counted != bytes) {
                return Violation::new("rest", format!("{group:?} counts {counted:?} bytes, and has {bytes}"));
            }
            let slots = cluster.slot_group(group).map_or(SlotRange::ALL, |group| group.slots);
            let limit = self.world.setup.buckets[0].size.bytes_max;
            let share = limit * u64::from(slots.len()) / u64::from(SlotRange::ALL.len());
            let heads = of_keys.clone().filter(|(name, _)| name[2] == b'H');
            let heads = Vec::from_iter(heads.filter_map(|(name, it)| Some((split_head(name)?.1, Head::decode(it)?))));
            if limit > 0 && bytes > share && heads.iter().any(|(_, head)| head.expiry.is_some()) {
                return Violation::new(
                    "rest",
                    format!("{group:?} has {bytes} bytes, and may evict down to {share}"),
                );
            }
            let is_used = |name: &[u8]| {
                let is_owner = |key: &[u8]| owner_of(name) == Owner::Slot(slot_of(key));
                heads.iter().any(|(key, head)| head.id.is_some() && is_owner(key))
            };
            if slots != SlotRange::ALL
                && let Some((name, _)) = of_keys.clone().find(|(name, _)| name[2] == b'E' && !is_used(name))
            {
                return Violation::new(
                    "rest",
                    format!("{group:?} has {name:?}, which belongs to none of its keys"),
                );
            }
        }
        Ok(())
    }
}
