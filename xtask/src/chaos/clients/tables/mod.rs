//! Clients of DynamoDB's tables. They share a register, a counter and a pair of items that only transactions touch,
//! and note every request in a [`History`]. Meanwhile an index is built and dropped again and again.

mod index;
mod requests;
mod sdk;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;
use serde_json::{Value, json};

use self::index::Indexed;
use self::sdk::Sdk;
use super::history::{BEAT_US, History, Line};
use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::group;

/// The bucket that holds all tables.
const BUCKET: &str = "ddb.";
const CLIENTS: u64 = 4;
const READ_TIME_MAX: Duration = Duration::from_secs(30);
const INDEX_PAUSE: Duration = Duration::from_secs(1);

pub struct Tables<'a> {
    cluster: &'a Cluster,
    seed: u64,
    indexed: Indexed,
    notes: Mutex<Notes>,
}

#[derive(Debug, Default, Serialize)]
pub struct Notes {
    #[serde(flatten)]
    history: History,
    /// How many indexes were found equal to their table.
    indexes: u64,
    index_error: Option<String>,
}

impl<'a> Tables<'a> {
    /// Creates the tables.
    pub fn new(cluster: &'a Cluster, seed: u64) -> anyhow::Result<Self> {
        let mut sdk = sdk(cluster, seed, CLIENTS);
        for name in requests::TABLES.into_iter().chain([index::TABLE]) {
            let table = json!({
                "TableName": name, "BillingMode": "PAY_PER_REQUEST",
                "KeySchema": [{"AttributeName": "k", "KeyType": "HASH"}],
                "AttributeDefinitions": [{"AttributeName": "k", "AttributeType": "S"}],
            });
            sdk.ask("CreateTable", &table)?;
        }
        group::await_rest(cluster, BUCKET)?;
        Ok(Self {
            cluster,
            seed,
            indexed: Indexed::fill(&mut sdk)?,
            notes: Mutex::default(),
        })
    }

    /// Runs all clients until `is_over` is set.
    pub fn work(&self, is_over: &AtomicBool) {
        std::thread::scope(|scope| {
            for client in 0..CLIENTS {
                scope.spawn(move || self.client(client, is_over));
            }
            let mut sdk = sdk(self.cluster, self.seed, CLIENTS + 1);
            while !is_over.load(Ordering::Relaxed) {
                if let Err(error) = self.indexed.create_compare_and_drop(&mut sdk) {
                    return self.note_index_error(&error);
                }
                self.notes().indexes += 1;
                std::thread::sleep(INDEX_PAUSE);
            }
        });
    }

    /// Kills the leader, starts it again, and waits until every replica has caught up.
    pub fn drill(&self) -> anyhow::Result<()> {
        let leader = group::await_rest(self.cluster, BUCKET)?[0];
        leader.kill();
        (self.cluster).note(format!("{}, the leader of the tables, was killed", leader.name));
        leader.start()?;
        group::await_rest(self.cluster, BUCKET).map(drop)
    }

    /// Reads every item, so that the judge also sees what was lost long after it was written.
    pub fn read_everything(&self) -> anyhow::Result<()> {
        let mut sdk = sdk(self.cluster, self.seed, CLIENTS + 2);
        let last = self.notes().history.generation();
        for generation in 0..=last {
            for (kind, verb) in [("item", "GET"), ("count", "GET"), ("pair", "get-both")] {
                let key = format!("{kind}-{generation}");
                let read = || self.call(CLIENTS, &mut sdk, &key, verb, &[]).context("no answer");
                retry_for(READ_TIME_MAX, read).with_context(|| format!("the item {key} can't be read"))?;
            }
        }
        Ok(())
    }

    /// Writes the history into a folder, and has it judged.
    pub fn judge(self, judge: &Path, folder: &Path) -> anyhow::Result<Notes> {
        let mut notes = std::mem::take(&mut *self.notes());
        notes.history.judge(judge, &folder.join("tables.jsonl"))?;
        Ok(notes)
    }

    fn client(&self, client: u64, is_over: &AtomicBool) {
        let mut sdk = sdk(self.cluster, self.seed, client);
        let mut item_seen = 0;
        let mut pair_seen = 0;
        while !is_over.load(Ordering::Relaxed) {
            if let Err(error) = self.indexed.write(&mut sdk) {
                return self.note_index_error(&error);
            }
            std::thread::sleep(Duration::from_micros(BEAT_US - self.cluster.now_us() % BEAT_US));
            let fresh = sdk.draw.below(1_000_000) as i64;
            let (kind, verb, numbers) = match sdk.draw.below(14) {
                0 | 1 => ("item", "GET", vec![]),
                2 => ("item", "SET", vec![fresh]),
                3 => ("item", "SETNX", vec![fresh]),
                4 => ("item", "GETDEL", vec![]),
                5 | 6 => ("item", "swap", vec![item_seen, fresh]),
                7 => ("count", "GET", vec![]),
                8 | 9 => ("count", "INCRBY", vec![fresh]),
                10 | 11 => ("pair", "get-both", vec![]),
                12 => ("pair", "add-both", vec![fresh]),
                _ => ("pair", "swap-both", vec![pair_seen, fresh]),
            };
            let key = format!("{kind}-{}", self.notes().history.generation());
            let answer = self.call(client, &mut sdk, &key, verb, &numbers).unwrap_or_default();
            match (kind, verb) {
                ("item", "GET") => item_seen = answer.as_i64().unwrap_or(0),
                (_, "get-both") => pair_seen = answer[0].as_i64().unwrap_or(0),
                _ => {}
            }
        }
    }

    /// Sends a request and notes it.
    fn call(&self, client: u64, sdk: &mut Sdk, key: &str, verb: &'static str, numbers: &[i64]) -> Option<Value> {
        let (operation, request) = requests::request(verb, key, numbers);
        let began_us = self.cluster.now_us();
        let reply = sdk.call(operation, &request);
        let ended_us = Some(self.cluster.now_us());
        let history = &mut self.notes().history;
        let (answer, ended_us) = match reply {
            Ok(reply) => (requests::answer(verb, &reply), ended_us),
            Err(failure) if requests::is_condition_false(&failure) && !failure.is_unknown => (json!(0), ended_us),
            Err(failure) => {
                history.count_error(&failure.kind);
                if failure.is_unknown && !["GET", "get-both"].contains(&verb) {
                    (Value::Null, None)
                } else if failure.is_temporary {
                    return None;
                } else {
                    // The judge's model never gives this answer, so the judge will object.
                    (failure.body, ended_us)
                }
            }
        };
        let line = Line {
            key,
            client,
            node: sdk.node,
            verb,
            numbers,
            answer,
            began_us,
            ended_us,
        };
        history.add(&line);
        Some(line.answer)
    }

    fn note_index_error(&self, error: &anyhow::Error) {
        self.cluster.note(format!("BROKEN: {error:#}"));
        self.notes().index_error = Some(format!("{error:#}"));
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().expect("no holder panics")
    }
}

fn sdk(cluster: &Cluster, seed: u64, number: u64) -> Sdk<'_> {
    Sdk::new(
        cluster,
        Draw::new(Draw::new(seed, u64::MAX / 2).below(u64::MAX), number),
    )
}

impl Notes {
    pub fn is_clean(&self) -> bool {
        self.history.is_linearizable && self.index_error.is_none() && self.never_answered().is_empty()
    }

    /// A cluster that refused a kind of request would break no promise about it.
    fn never_answered(&self) -> Vec<&str> {
        let verbs = requests::VERBS.into_iter();
        verbs.filter(|verb| !self.history.has_answered(verb)).collect()
    }

    /// A summary of one line.
    pub fn summary(&self) -> String {
        let broken = self.index_error.as_ref().map(|error| format!(", then {error}"));
        format!(
            "chaos: tables: {}; never answered: {:?}; {} indexes were equal to their table{}\n",
            self.history.summary(),
            self.never_answered(),
            self.indexes,
            broken.unwrap_or_default()
        )
    }
}
