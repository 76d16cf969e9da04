//! Clients of a split bucket, which gets another group every few seconds. They move money between accounts, and count
//! each transfer in the same transaction. Every read of all accounts must give the same sum, and each client's count
//! must lie between its acknowledged transfers and those that may have run. They also pass jobs from queue to
//! queue, where none may be lost or doubled, and take locks, whose tokens must rise. Others send pipelines, there
//! and to a second bucket that orders them by key.

mod ordering;
mod pipelines;
mod watcher;

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use self::ordering::Order;
use self::pipelines::Sent;
use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::connection::{Connection, REFUSALS};
use crate::chaos::nodes::group;

const BUCKET: &str = "bank";
const BUCKET_BY_KEY: &str = "by-key";
const CLIENTS: u64 = 4;
const PIPELINERS: [Order; 3] = [Order::Key, Order::Key, Order::Connection];
const ACCOUNTS: u64 = 100;
const BALANCE: i64 = 1_000;
const QUEUES: u64 = 8;
const JOBS: i64 = 12;
const LOCKS: usize = 4;
const GROUPS_MAX: u64 = 32;
const GROW_SECONDS: f64 = 12.0;
const PAUSE: Duration = Duration::from_millis(20);
const READ_TIME_MAX: Duration = Duration::from_secs(30);
const TRANSFER: &str =
    "redis.call('DECRBY', KEYS[1], ARGV[1]) redis.call('INCRBY', KEYS[2], ARGV[1]) return redis.call('INCR', KEYS[3])";
const ALL_JOBS: &str = "local all = {} for _, queue in ipairs(KEYS) do \
    for _, job in ipairs(redis.call('LRANGE', queue, 0, -1)) do all[#all + 1] = job end end return all";

pub struct Bank<'a> {
    cluster: &'a Cluster,
    transfers: AtomicU64,
    sums: AtomicU64,
    moved_jobs: AtomicU64,
    /// The highest token of each lock that a client has been given.
    tokens: [AtomicU64; LOCKS],
    /// The transfers that the watcher has seen.
    watched: AtomicU64,
    failures: AtomicU64,
    groups: AtomicU64,
    /// The tallies of the pipelines, one for each pipeline order.
    pipelines: [PipelineTally; 2],
    unjudged: Mutex<Vec<Sent>>,
    anomalies: Mutex<Vec<String>>,
}

/// The commands of pipelines, and the states that observers saw meanwhile.
#[derive(Default)]
struct PipelineTally {
    done: AtomicU64,
    failed: AtomicU64,
    views: AtomicU64,
}

impl Order {
    fn bucket(self) -> &'static str {
        match self {
            Self::Connection => BUCKET,
            Self::Key => BUCKET_BY_KEY,
        }
    }
}

impl<'a> Bank<'a> {
    pub fn new(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let settings = json!({"mode": "consistent", "groups": 2});
        cluster.order("PUT", &format!("/v1/buckets/{BUCKET}"), Some(&settings))?;
        let settings = json!({"mode": "consistent", "groups": 2, "pipeline_order": "key"});
        cluster.order("PUT", &format!("/v1/buckets/{BUCKET_BY_KEY}"), Some(&settings))?;
        let opening = accounts().flat_map(|account| [account, BALANCE.to_string()]);
        let opening = Vec::from_iter(["MSET".to_owned()].into_iter().chain(opening));
        let filling =
            "redis.call('DEL', KEYS[1]) for job = 1, tonumber(ARGV[1]) do redis.call('RPUSH', KEYS[1], job) end";
        let filling = ["EVAL", filling, "1", "queue-0", &JOBS.to_string()].map(String::from);
        for words in [&opening[..], &filling] {
            let open = || ask(&mut Connection::open_in(cluster.contact(), BUCKET)?, words).map_err(anyhow::Error::msg);
            retry_for(READ_TIME_MAX, open).context("the bank can't be opened")?;
        }
        let bank = Self {
            cluster,
            transfers: 0.into(),
            sums: 0.into(),
            moved_jobs: 0.into(),
            tokens: Default::default(),
            watched: 0.into(),
            failures: 0.into(),
            groups: 2.into(),
            pipelines: Default::default(),
            unjudged: Mutex::default(),
            anomalies: Mutex::default(),
        };
        bank.await_rest().map(|()| bank)
    }

    /// Waits until the groups are at rest: only then may the next disk be lost.
    pub fn await_rest(&self) -> anyhow::Result<()> {
        group::await_all(self.cluster, BUCKET)?;
        group::await_all(self.cluster, BUCKET_BY_KEY)
    }

    pub fn work(&self, seed: u64, is_over: &AtomicBool) {
        std::thread::scope(|scope| {
            for client in 0..CLIENTS {
                scope.spawn(move || self.transfer(client, seed, is_over));
            }
            for (client, order) in (0..).zip(PIPELINERS) {
                scope.spawn(move || self.send_pipelines(client, order, seed, is_over));
            }
            scope.spawn(|| self.watch(seed, is_over));
            let mut grown_s = self.cluster.seconds();
            while !is_over.load(Relaxed) {
                std::thread::sleep(10 * PAUSE);
                let groups = self.groups.load(Relaxed) + 1;
                if groups <= GROUPS_MAX && self.cluster.seconds() > grown_s + GROW_SECONDS {
                    let settings = json!({ "groups": groups });
                    let grow = |bucket: &&str| {
                        let url = self.cluster.contact().url(&format!("/v1/buckets/{bucket}"));
                        self.cluster.client().json("PUT", &url, Some(&settings)).is_ok()
                    };
                    if [BUCKET, BUCKET_BY_KEY].iter().all(grow) {
                        self.groups.store(groups, Relaxed);
                        grown_s = self.cluster.seconds();
                    }
                }
            }
        });
    }

    fn transfer(&self, client: u64, seed: u64, is_over: &AtomicBool) {
        let mut draw = Draw::new(seed, u64::MAX / 2 - client);
        let mut kept = None;
        // The client's count of transfers must lie between `least` and `most`.
        let mut least = 0;
        let mut most = 0;
        while !is_over.load(Relaxed) {
            std::thread::sleep(PAUSE);
            let open = || Connection::open_in(draw.one_of(&self.cluster.members()), BUCKET).ok();
            let Some(mut connection) = kept.take().or_else(open) else {
                continue;
            };
            let kind = draw.below(10);
            let result = if kind == 0 {
                self.check_sum(&mut connection)
            } else if kind < 3 {
                let [from, to] = [(); 2].map(|()| format!("queue-{}", draw.below(QUEUES)));
                let job = ask(&mut connection, &["BLMOVE", &from, &to, "LEFT", "RIGHT", "0.05"]);
                job.map(|job| _ = self.moved_jobs.fetch_add((!job.is_null()).into(), Relaxed))
            } else if kind == 3 {
                self.lock(&mut connection, draw.below(LOCKS as u64) as usize, draw.below(u64::MAX))
            } else {
                let [from, to] = [(); 2].map(|()| format!("account-{}", draw.below(ACCOUNTS)));
                let counter = format!("count-{client}");
                let amount = draw.below(100).to_string();
                let answer = ask(&mut connection, &["EVAL", TRANSFER, "3", &from, &to, &counter, &amount]);
                let is_refusal = |error: &String| REFUSALS.iter().any(|kind| error.starts_with(kind));
                most += i64::from(!answer.as_ref().is_err_and(is_refusal));
                answer.map(|count| {
                    self.transfers.fetch_add(1, Relaxed);
                    match count.as_i64().filter(|count| (least + 1..=most).contains(count)) {
                        Some(count) => least = count,
                        None => self.note(format!("client {client} counts {count} after {least}, of {most} sent")),
                    }
                })
            };
            self.failures.fetch_add(result.is_err().into(), Relaxed);
            kept = (result.is_ok() && draw.below(100) > 0).then_some(connection);
        }
    }

    fn check_sum(&self, connection: &mut Connection) -> Result<(), String> {
        let balances = ask(
            connection,
            &Vec::from_iter(["MGET".to_owned()].into_iter().chain(accounts())),
        )?;
        let sum: Option<i64> = balances.as_array().into_iter().flatten().map(Value::as_i64).sum();
        if sum != Some(BALANCE * ACCOUNTS as i64) {
            self.note(format!("{} reads a sum of {sum:?}", connection.node));
        }
        let queues = (0..QUEUES).map(|number| format!("queue-{number}"));
        let script = ["EVAL_RO", ALL_JOBS, &QUEUES.to_string()].map(String::from);
        let jobs = ask(connection, &Vec::from_iter(script.into_iter().chain(queues)))?;
        if jobs != Value::from_iter(1..=JOBS) {
            self.note(format!("{} finds the jobs {jobs}", connection.node));
        }
        self.sums.fetch_add(1, Relaxed);
        Ok(())
    }

    fn lock(&self, connection: &mut Connection, lock: usize, owner: u64) -> Result<(), String> {
        let name = format!("lock-{lock}");
        let earlier = self.tokens[lock].load(Relaxed);
        if let Some(token) = ask(connection, &["TORC.LOCK", &name, "200", &owner.to_string()])?.as_u64() {
            self.tokens[lock].fetch_max(token, Relaxed);
            if token <= earlier {
                self.note(format!("{name} has the token {token} after {earlier}"));
            }
        }
        Ok(())
    }

    fn note(&self, anomaly: String) {
        let mut anomalies = self.anomalies.lock().expect("no holder panics");
        if anomalies.is_empty() {
            self.cluster.note(format!("the bank's first anomaly: {anomaly}"));
        }
        anomalies.push(anomaly);
    }

    /// Reads once more, prints a line, and fails if there was an anomaly.
    pub fn judge(&self) -> anyhow::Result<()> {
        let read = || {
            let mut connection = Connection::open_in(self.cluster.contact(), BUCKET)?;
            self.check_sum(&mut connection).map_err(anyhow::Error::msg)
        };
        retry_for(READ_TIME_MAX, read).context("the accounts can't be read")?;
        self.judge_last_pipelines()?;
        let [transfers, sums, moved, watched] =
            [&self.transfers, &self.sums, &self.moved_jobs, &self.watched].map(|count| count.load(Relaxed));
        let [failures, groups] = [&self.failures, &self.groups].map(|count| count.load(Relaxed));
        let anomalies = self.anomalies.lock().expect("no holder panics");
        println!(
            "chaos: bank: {transfers} transfers, {watched} watched, {moved} jobs moved, {sums} sums, \
             {failures} failed, {groups} groups, {} anomalies",
            anomalies.len()
        );
        for (tally, order) in self.pipelines.iter().zip(["connection", "key"]) {
            let [done, failed, views] = [&tally.done, &tally.failed, &tally.views].map(|count| count.load(Relaxed));
            println!("chaos: pipelines with the order {order}: {done} commands, {failed} failed, {views} views");
            ensure!(done > 0 && views > 0, "no pipeline with the order {order} has worked");
        }
        let has_locked = self.tokens.iter().any(|token| token.load(Relaxed) > 0);
        ensure!(
            watched > 0 && moved > 0 && has_locked,
            "a part of the bank has never worked"
        );
        ensure!(
            anomalies.is_empty(),
            "the bank: {:?}",
            &anomalies[..anomalies.len().min(5)]
        );
        Ok(())
    }
}

fn accounts() -> impl Iterator<Item = String> {
    (0..ACCOUNTS).map(|number| format!("account-{number}"))
}

fn ask(connection: &mut Connection, words: &[impl AsRef<str>]) -> Result<Value, String> {
    let answer = connection.ask(&Vec::from_iter(words.iter().map(AsRef::as_ref)));
    answer.unwrap_or_else(|error| Err(format!("connection {error}")))
}
