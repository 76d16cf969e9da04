//! A client that goes through a split bucket with `SCAN`, again and again. A scan shows no key twice, and shows each of
//! the other clients' lists that was there when it began.

use std::collections::BTreeSet;

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::history::call::Call;
use crate::consistent::split::commands::{reply_in, send, words_in};
use crate::consistent::split::history::{ListEntry, Versions};
use crate::coverage::SplitEvent;
use crate::languages::lists::list_key;
use crate::rng::Rng;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number that identifies this client's timers (`Alarm::Client`).
pub(super) const SCANNER: usize = usize::MAX - 3;
/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_047;

pub(super) struct Scans {
    rng: Rng,
    /// The request in flight, with its host.
    request: Option<(RequestId, usize)>,
    cursor: String,
    current: Scan,
    done: Vec<Scan>,
}

#[derive(Default)]
struct Scan {
    began_us: u64,
    keys: BTreeSet<String>,
}

impl Scans {
    /// Schedules the client, in one run of three.
    pub(super) fn new(first_call_us: u64, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        if rng.percent(33) {
            world.schedule(first_call_us, Event::Outside(Alarm::Client(SCANNER, 0)));
        }
        Self {
            rng,
            request: None,
            cursor: "0".into(),
            current: Scan::default(),
            done: Vec::new(),
        }
    }

    pub(super) fn send_next(&mut self, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        let host = self.rng.index(world.hosts.len());
        let count = self.rng.pick(&[1, 3, 100]);
        let request = send(host, &format!("SCAN {} COUNT {count}", self.cursor), 0, world);
        self.request = request.map(|request| (request, host));
        if request.is_none() {
            self.rest(world);
        }
    }

    fn rest(&mut self, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(1_000, 300_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(SCANNER, 0)));
    }

    /// Judges an outcome. False if the request is another client's.
    pub(super) fn end(
        &mut self,
        id: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<bool, Violation> {
        let Some((_, host)) = self.request.take_if(|(request, _)| *request == id) else {
            return Ok(false);
        };
        self.rest(world);
        let Some(reply) = reply_in(outcome, host, world)? else {
            return Ok(true);
        };
        world.split_meets(SplitEvent::Scan);
        let mut words = words_in(&reply).into_iter();
        self.cursor = words.next().expect("a page has a cursor");
        if let Some(key) = words.find(|key| !self.current.keys.insert(key.clone())) {
            return Violation::new("scan", format!("it shows {key} twice"));
        }
        if self.cursor == "0" {
            self.done.push(std::mem::take(&mut self.current));
            self.current.began_us = world.now_us;
        }
        Ok(true)
    }

    pub(super) fn check(&self, versions: &Versions, calls: &[Call]) -> Result<(), Violation> {
        for Scan { began_us, keys } in &self.done {
            let was_there = |entries: &[ListEntry]| entries.iter().any(|entry| calls[entry.call].ended_us < *began_us);
            let mut due = (0..).zip(versions).filter(|(_, entries)| was_there(entries));
            if let Some((list, _)) = due.find(|(list, _)| !keys.contains(&list_key(*list))) {
                return Violation::new(
                    "scan",
                    format!("the one from {began_us} µs lacks list {list}: {keys:?}"),
                );
            }
        }
        Ok(())
    }
}
