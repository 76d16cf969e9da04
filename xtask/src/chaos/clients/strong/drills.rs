//! Strikes at the group of `strong` while the ring is at rest, and what they cost clients. Times are reported, not
//! judged.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use super::{CLIENTS, Strong};
use crate::base::retry::retry_for;
use crate::chaos::nodes::connection::{BUCKET, Connection};
use crate::chaos::nodes::group;
use crate::chaos::nodes::node::Node;

const RETURN_TIME_MAX: Duration = Duration::from_secs(60);
/// Clients write for this long before the leader is killed, and after.
const MARGIN: Duration = Duration::from_millis(100);

#[derive(Debug, Default, Serialize)]
pub struct Results {
    /// For each killed leader: the slowest write at any other node.
    pauses_ms: Vec<u128>,
    /// What these writes were told.
    errors: Vec<String>,
    /// Commands that a minority was asked for. The run ends if it answers one.
    asked_of_minorities: usize,
    /// From the start of a majority's processes, or the end of a cut, to the first acknowledged write.
    returns_ms: Vec<u128>,
}

impl Strong<'_> {
    /// Kills the leader. After every other round it also leaves a leader without its majority.
    pub fn drill(&self, round: usize) -> anyhow::Result<()> {
        self.kill_leader()?;
        match round % 4 {
            0 => self.kill_majority()?,
            2 => self.cut_voters_apart()?,
            _ => {}
        }
        group::await_rest(self.cluster, BUCKET).map(drop)
    }

    fn kill_leader(&self) -> anyhow::Result<()> {
        let leader = group::await_rest(self.cluster, BUCKET)?[0];
        let others = self
            .cluster
            .members()
            .into_iter()
            .filter(|node| node.name != leader.name);
        let connections = others.map(Connection::open).collect::<Result<Vec<_>, _>>()?;
        let is_over = &AtomicBool::new(false);
        let pause = std::thread::scope(|scope| {
            let spawn = |(connection, client)| scope.spawn(move || self.probe(client, connection, is_over));
            let probes: Vec<_> = connections.into_iter().zip(CLIENTS..).map(spawn).collect();
            std::thread::sleep(MARGIN);
            leader.kill();
            std::thread::sleep(MARGIN);
            is_over.store(true, Ordering::Relaxed);
            probes
                .into_iter()
                .map(|probe| probe.join().expect("no probe panics"))
                .max()
        });
        let ms = pause.context("there are other nodes")?.as_millis();
        self.notes().drills.pauses_ms.push(ms);
        self.cluster.note(format!(
            "{}, the leader of strong, was killed: a pause of {ms} ms",
            leader.name
        ));
        leader.start()
    }

    /// Writes again and again, and says how long the slowest write took.
    fn probe(&self, client: u64, mut connection: Connection, is_over: &AtomicBool) -> Duration {
        let mut slowest = Duration::ZERO;
        loop {
            let began = Instant::now();
            let is_last = is_over.load(Ordering::Relaxed);
            let error = self.write(client, &mut connection).err();
            slowest = slowest.max(began.elapsed());
            if is_last || error.is_some() {
                self.notes().drills.errors.extend(error.map(|error| error.to_string()));
                return slowest;
            }
        }
    }

    fn kill_majority(&self) -> anyhow::Result<()> {
        let voters = group::await_rest(self.cluster, BUCKET)?;
        self.cluster
            .note(format!("all voters of strong but {} are killed", voters[0].name));
        voters[1..].iter().for_each(|node| node.kill());
        self.ask_minority(voters[0])?;
        voters[1..].iter().try_for_each(|node| node.start())?;
        self.await_write(voters[0])
    }

    fn cut_voters_apart(&self) -> anyhow::Result<()> {
        let voters = group::await_rest(self.cluster, BUCKET)?;
        self.cluster
            .note("the voters of strong are cut off from one another".to_owned());
        for node in &voters {
            let others: Vec<_> = voters
                .iter()
                .map(|other| &other.name)
                .filter(|name| **name != node.name)
                .collect();
            node.faults(|| json!({"cut": others}))?;
        }
        self.ask_minority(voters[0])?;
        voters.iter().try_for_each(|node| node.faults(|| json!({})))?;
        self.await_write(voters[0])
    }

    /// A read and a write, both while the leader still believes that it leads.
    fn ask_minority(&self, leader: &Node) -> anyhow::Result<()> {
        let mut reader = Connection::open(leader)?;
        let mut writer = Connection::open(leader)?;
        let answers = std::thread::scope(|scope| {
            let read = scope.spawn(|| self.call(CLIENTS + 1, &mut reader, &self.key("drill"), "GET", &[]));
            [self.write(CLIENTS, &mut writer), read.join().expect("no reader panics")]
        });
        ensure!(
            answers.iter().all(Result::is_err),
            "{} answered without a majority: {answers:?}",
            leader.name
        );
        self.notes().drills.asked_of_minorities += answers.len();
        Ok(())
    }

    fn await_write(&self, node: &Node) -> anyhow::Result<()> {
        let began = Instant::now();
        retry_for(RETURN_TIME_MAX, || self.write(CLIENTS, &mut Connection::open(node)?))
            .context("strong takes no write although its majority is back")?;
        let ms = began.elapsed().as_millis();
        self.notes().drills.returns_ms.push(ms);
        self.cluster
            .note(format!("the majority is back: writes go on after {ms} ms"));
        Ok(())
    }

    fn write(&self, client: u64, connection: &mut Connection) -> anyhow::Result<Value> {
        self.call(client, connection, &self.key("drill"), "INCRBY", &[1])
    }
}

impl Results {
    pub fn summary(&self) -> String {
        if self.pauses_ms.is_empty() {
            return String::new();
        }
        format!(
            "chaos: strong: pause at other nodes when the leader is killed: {} (goal: median under 500 ms); errors: \
             {:?}\nchaos: strong: a minority answered none of {} commands\nchaos: strong: until writes go on when a \
             majority is back: {} (goal: at most 3000 ms)\n",
            spread(&self.pauses_ms),
            self.errors,
            self.asked_of_minorities,
            spread(&self.returns_ms),
        )
    }
}

fn spread(times_ms: &[u128]) -> String {
    let mut sorted = times_ms.to_vec();
    let count = times_ms.len();
    sorted.sort_unstable();
    match sorted.last() {
        Some(longest) => format!("median {} ms, longest {longest} ms of {count}", sorted[count / 2]),
        None => "not measured".to_owned(),
    }
}
