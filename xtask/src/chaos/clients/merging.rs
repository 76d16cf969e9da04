//! Clients of a merging bucket, which share counters, counting fields of hashes, and sets. Once the cluster has healed,
//! each total must lie between its acknowledged increments and all that may have run, each acknowledged member that
//! nobody tried to remove must be there, and all replicas must agree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use serde_json::{Value, json};

use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::connection::{Connection, REFUSALS};

pub const BUCKET: &str = "merging";
const CLIENTS: u64 = 3;
/// Half of the increments go to so many keys of each kind, at which clients meet.
const HOT_KEYS: u64 = 2;
/// The rest go to so many. An increment with an unknown outcome can hide a lost one, and most of these keys have none.
const KEYS: u64 = 200;
const SETS: u64 = 16;
const FIELD: &str = "field";
const PAUSE: Duration = Duration::from_millis(25);
/// A client moves to another node after so many commands.
const COMMANDS_OF_A_CONNECTION: u64 = 40;
const READ_TIME_MAX: Duration = Duration::from_secs(30);

pub struct Merging<'a> {
    cluster: &'a Cluster,
    sent: Mutex<Sent>,
}

#[derive(Default)]
struct Sent {
    counts: BTreeMap<Counter, Bounds>,
    /// The members of each set. Each is added only once, so that no later command repairs a loss.
    sets: BTreeMap<String, BTreeMap<u64, Presence>>,
    acknowledged: u64,
    failed: u64,
}

/// By the name of its key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Counter {
    Key(String),
    Field(String),
}

#[derive(Debug, Default, Clone, Copy)]
struct Bounds {
    least: u64,
    most: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Presence {
    Required,
    Possible,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Acknowledged,
    Refused,
    Unknown,
}

impl<'a> Merging<'a> {
    /// Creates the bucket.
    pub fn new(cluster: &'a Cluster) -> anyhow::Result<Self> {
        Self::with_settings(cluster, &json!({"conflict": "merge"}))
    }

    pub fn with_settings(cluster: &'a Cluster, settings: &Value) -> anyhow::Result<Self> {
        let path = format!("/v1/buckets/{BUCKET}");
        cluster.order("PUT", &path, Some(settings))?;
        cluster.await_rest()?;
        let sent = Mutex::default();
        Ok(Self { cluster, sent })
    }

    pub fn is_unused(&self) -> bool {
        self.sent.lock().expect("no holder panics").counts.is_empty()
    }

    /// How many commands have failed so far.
    pub fn failed(&self) -> u64 {
        self.sent.lock().expect("no holder panics").failed
    }

    pub fn work(&self, seed: u64, is_over: &AtomicBool) {
        std::thread::scope(|scope| {
            for client in 0..CLIENTS {
                scope.spawn(move || self.run_client(client, seed, is_over));
            }
        });
    }

    fn run_client(&self, client: u64, seed: u64, is_over: &AtomicBool) {
        let mut draw = Draw::new(seed, u64::MAX / 4 - client);
        let mut kept = None;
        // A later call of `work` must not add a member again.
        let first_turn = self.cluster.now_us();
        for turn in (first_turn..).take_while(|_| !is_over.load(Relaxed)) {
            std::thread::sleep(PAUSE);
            let open = || Connection::open_in(draw.one_of(&self.cluster.members()), BUCKET).ok();
            let Some(mut connection) = kept.take().or_else(open) else {
                continue;
            };
            let outcome = match draw.below(10) {
                0 => self.add_member(&mut connection, turn * CLIENTS + client, &mut draw),
                _ => self.increment(&mut connection, &mut draw),
            };
            kept = (outcome == Outcome::Acknowledged && turn % COMMANDS_OF_A_CONNECTION > 0).then_some(connection);
        }
    }

    fn increment(&self, connection: &mut Connection, draw: &mut Draw) -> Outcome {
        let among = draw.one_of(&[HOT_KEYS, KEYS]);
        let number = draw.below(among);
        let amount = 1 + draw.below(9);
        let counter = match draw.below(2) {
            0 => Counter::Key(format!("counter-{number}")),
            _ => Counter::Field(format!("hash-{number}")),
        };
        let outcome = match &counter {
            Counter::Key(key) => self.send(connection, &["INCRBY", key, &amount.to_string()]),
            Counter::Field(key) => self.send(connection, &["HINCRBY", key, FIELD, &amount.to_string()]),
        };
        let mut sent = self.sent.lock().expect("no holder panics");
        sent.counts.entry(counter).or_default().add(amount, outcome);
        outcome
    }

    /// Adds a new member, and removes one in four again.
    fn add_member(&self, connection: &mut Connection, member: u64, draw: &mut Draw) -> Outcome {
        let set = format!("set-{}", draw.below(SETS));
        let name = member.to_string();
        let mut outcome = self.send(connection, &["SADD", &set, &name]);
        let presence = match outcome {
            Outcome::Refused => return outcome,
            Outcome::Unknown => Presence::Possible,
            Outcome::Acknowledged if draw.below(4) > 0 => Presence::Required,
            Outcome::Acknowledged => {
                // During a fault even an acknowledged removal may have missed the member.
                outcome = self.send(connection, &["SREM", &set, &name]);
                Presence::Possible
            }
        };
        let mut sent = self.sent.lock().expect("no holder panics");
        sent.sets.entry(set).or_default().insert(member, presence);
        outcome
    }

    fn send(&self, connection: &mut Connection, words: &[&str]) -> Outcome {
        let outcome = match connection.ask(words) {
            Ok(Ok(_)) => Outcome::Acknowledged,
            Ok(Err(error)) if REFUSALS.iter().any(|kind| error.starts_with(kind)) => Outcome::Refused,
            Ok(Err(_)) | Err(_) => Outcome::Unknown,
        };
        let mut sent = self.sent.lock().expect("no holder panics");
        sent.acknowledged += u64::from(outcome == Outcome::Acknowledged);
        sent.failed += u64::from(outcome != Outcome::Acknowledged);
        outcome
    }

    /// Needs a cluster at rest. Prints a line, and fails if there is an anomaly.
    pub fn judge(&self) -> anyhow::Result<()> {
        let sent = self.sent.lock().expect("no holder panics");
        // The replicas are compared first, because the reads would repair them.
        let unequal = self.cluster.await_equal(BUCKET, sent.records())?;
        let mut anomalies = Vec::new();
        for (counter, bounds) in &sent.counts {
            let total = match counter {
                Counter::Key(key) => self.read(&["GET", key])?,
                Counter::Field(key) => self.read(&["HGET", key, FIELD])?,
            };
            anomalies.extend(bounds.anomaly(&total).map(|words| format!("{counter:?} {words}")));
        }
        for (set, members) in &sent.sets {
            let found = serde_json::from_value(self.read(&["SMEMBERS", set])?).with_context(|| set.clone())?;
            anomalies.extend(set_anomalies(members, &found).map(|words| format!("{set} {words}")));
        }
        let exact = sent.counts.values().filter(|bounds| bounds.least == bounds.most);
        let members = sent.sets.values().flat_map(BTreeMap::values);
        let required = members.filter(|presence| **presence == Presence::Required).count();
        println!(
            "chaos: merging: {} commands, {} failed; {} totals, of which {} are known exactly; {required} members; \
             {unequal} records differ between replicas; {} anomalies",
            sent.acknowledged,
            sent.failed,
            sent.counts.len(),
            exact.count(),
            anomalies.len()
        );
        let shown = &anomalies[..anomalies.len().min(5)];
        ensure!(shown.is_empty(), "the merging bucket: {shown:?}");
        ensure!(unequal == 0, "the replicas of the merging bucket differ");
        let has_counted = sent.counts.values().any(|bounds| bounds.least > 0);
        ensure!(has_counted && required > 0, "the merging bucket has never worked");
        Ok(())
    }

    fn read(&self, words: &[&str]) -> anyhow::Result<Value> {
        retry_for(READ_TIME_MAX, || {
            let reply = Connection::open_in(self.cluster.contact(), BUCKET)?.ask(words)?;
            reply.map_err(|error| anyhow!("{words:?} is answered with {error}"))
        })
    }
}

impl Sent {
    /// All records, as `/v1/inspect` names them. The sort key of a field or member is its name after the byte 1.
    fn records(&self) -> Vec<String> {
        let mut records = Vec::new();
        for counter in self.counts.keys() {
            match counter {
                Counter::Key(key) => records.push(key.clone()),
                Counter::Field(key) => records.extend([key.clone(), format!("{key}?sort=%01{FIELD}")]),
            }
        }
        for (set, members) in &self.sets {
            records.push(set.clone());
            records.extend(members.keys().map(|member| format!("{set}?sort=%01{member}")));
        }
        records
    }
}

impl Bounds {
    fn add(&mut self, amount: u64, outcome: Outcome) {
        if outcome == Outcome::Acknowledged {
            self.least += amount;
        }
        if outcome != Outcome::Refused {
            self.most += amount;
        }
    }

    fn anomaly(self, total: &Value) -> Option<String> {
        let Self { least, most } = self;
        let number = if total.is_null() { Some(0) } else { total.as_u64() };
        let is_right = number.is_some_and(|number| (least..=most).contains(&number));
        (!is_right).then(|| format!("is {total}, and must be {least} to {most}"))
    }
}

fn set_anomalies(sent: &BTreeMap<u64, Presence>, found: &BTreeSet<u64>) -> impl Iterator<Item = String> {
    let is_lost = |(member, presence): &(&u64, &Presence)| **presence == Presence::Required && !found.contains(member);
    let lost = sent.iter().filter(is_lost).map(|(member, _)| format!("lacks {member}"));
    let invented = found.iter().filter(|member| !sent.contains_key(member));
    lost.chain(invented.map(|member| format!("has {member}, which was refused or never sent")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_has_all_acknowledged_increments_and_no_refused_one() {
        let mut bounds = Bounds::default();
        assert_eq!(bounds.anomaly(&Value::Null), None);
        bounds.add(5, Outcome::Acknowledged);
        bounds.add(2, Outcome::Unknown);
        bounds.add(1, Outcome::Refused);
        let totals = [Value::Null, json!(4), json!(5), json!(7), json!(8), json!("text")];
        let are_right = totals.map(|total| bounds.anomaly(&total).is_none());
        assert_eq!(are_right, [false, false, true, true, false, false]);
    }

    #[test]
    fn a_set_has_all_required_members_and_no_unknown_one() {
        let sent = BTreeMap::from([(1, Presence::Required), (2, Presence::Possible)]);
        let anomalies = |found: &[u64]| set_anomalies(&sent, &found.iter().copied().collect()).count();
        assert_eq!([&[1][..], &[1, 2], &[2], &[1, 3]].map(anomalies), [0, 0, 1, 1]);
    }
}
