//! Clients of the consistent bucket `strong`. They share a register, a counter, a set and a lock, and note every
//! command in a [`History`]. At the end every key is read once more.

pub mod drills;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;
use serde_json::{Value, json};

use super::history::{BEAT_US, History, Line};
use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::connection::{BUCKET, Connection, REFUSALS};
use crate::chaos::nodes::group;

pub const CLIENTS: u64 = 6;
const LOCK_TTL_MS: i64 = 1_000;
const READ_TIME_MAX: Duration = Duration::from_secs(30);

const SWAP: &str =
    "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('SET', KEYS[1], ARGV[2]) return 1";
const ADD: &str = "local sum = (redis.call('GET', KEYS[1]) or 0) + ARGV[1] redis.call('SET', KEYS[1], sum) return sum";

pub struct Strong<'a> {
    cluster: &'a Cluster,
    notes: Mutex<Notes>,
}

/// What the clients and the drills have seen.
#[derive(Debug, Default, Serialize)]
pub struct Notes {
    #[serde(flatten)]
    pub history: History,
    drills: drills::Results,
}

impl<'a> Strong<'a> {
    /// Uses the bucket for the first time, which founds its group.
    pub fn new(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let strong = Self {
            cluster,
            notes: Mutex::default(),
        };
        strong.insist("register-0", "SET", &[0])?;
        group::await_rest(cluster, BUCKET)?;
        Ok(strong)
    }

    /// One client. It goes to another node after an error, and now and then without one.
    pub fn work(&self, client: u64, seed: u64, is_over: &AtomicBool) {
        let mut draw = Draw::new(seed, u64::MAX - client);
        let mut kept = None;
        let mut seen = 0;
        let mut token = None;
        while !is_over.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_micros(BEAT_US - self.cluster.now_us() % BEAT_US));
            let open = || Connection::open(draw.one_of(&self.cluster.members())).ok();
            let Some(mut connection) = kept.take().or_else(open) else {
                continue;
            };
            let fresh = draw.below(1_000_000) as i64;
            let small = 1 + draw.below(9) as i64;
            let (kind, verb, numbers) = match draw.below(14) {
                0 | 1 => ("register", "GET", vec![]),
                2 => ("register", "SET", vec![fresh]),
                3 => ("register", "SETNX", vec![fresh]),
                4 if small < 4 => ("register", "GETDEL", vec![]),
                4 | 5 => ("register", "swap-script", vec![seen, fresh]),
                6 => ("counter", "GET", vec![]),
                7 | 8 => ("counter", draw.one_of(&["INCRBY", "add-script"]), vec![fresh]),
                9 | 10 => ("set", draw.one_of(&["SADD", "SREM"]), vec![small]),
                11 => ("set", "SMEMBERS", vec![]),
                _ => match token.take() {
                    Some(token) if small > 2 => ("lock", "TORC.UNLOCK", vec![token]),
                    _ => ("lock", "TORC.LOCK", vec![LOCK_TTL_MS, fresh]),
                },
            };
            let Ok(answer) = self.call(client, &mut connection, &self.key(kind), verb, &numbers) else {
                continue;
            };
            match (kind, verb) {
                ("register", "GET") => seen = answer.as_i64().unwrap_or(0),
                (_, "TORC.LOCK") => token = answer.as_i64(),
                _ => {}
            }
            kept = (draw.below(100) > 0).then_some(connection);
        }
    }

    /// Reads every key, so that the judge also sees what was lost long after it was written.
    pub fn read_everything(&self) -> anyhow::Result<()> {
        let last = self.notes().history.generation();
        for generation in 0..=last {
            for (kind, verb) in [
                ("register", "GET"),
                ("counter", "GET"),
                ("drill", "GET"),
                ("set", "SMEMBERS"),
            ] {
                self.insist(&format!("{kind}-{generation}"), verb, &[])?;
            }
        }
        Ok(())
    }

    /// Writes the history into a folder, and has it judged.
    pub fn judge(self, judge: &Path, folder: &Path) -> anyhow::Result<Notes> {
        let mut notes = std::mem::take(&mut *self.notes());
        notes.history.judge(judge, &folder.join("strong.jsonl"))?;
        Ok(notes)
    }

    fn insist(&self, key: &str, verb: &'static str, numbers: &[i64]) -> anyhow::Result<Value> {
        let ask = || {
            self.call(
                CLIENTS,
                &mut Connection::open(self.cluster.contact())?,
                key,
                verb,
                numbers,
            )
        };
        retry_for(READ_TIME_MAX, ask).with_context(|| format!("strong does not answer {verb} {key}"))
    }

    /// Sends a command and notes it.
    fn call(
        &self,
        client: u64,
        connection: &mut Connection,
        key: &str,
        verb: &'static str,
        numbers: &[i64],
    ) -> anyhow::Result<Value> {
        let mut words = match verb {
            "swap-script" => vec!["EVAL", SWAP, "1", key],
            "add-script" => vec!["EVAL", ADD, "1", key],
            _ => vec![verb, key],
        };
        let texts: Vec<String> = numbers.iter().map(i64::to_string).collect();
        words.extend(texts.iter().map(String::as_str));
        let began_us = self.cluster.now_us();
        let answer = connection
            .ask(&words)
            .unwrap_or_else(|error| Err(format!("connection {error}")));
        let mut line = Line {
            key,
            client,
            node: &connection.node,
            verb,
            numbers,
            answer: answer.clone().unwrap_or_default(),
            began_us,
            ended_us: Some(self.cluster.now_us()),
        };
        let history = &mut self.notes().history;
        if let Err(error) = &answer {
            let kind = error.split(' ').next().unwrap_or_default();
            history.count_error(kind);
            match kind {
                _ if REFUSALS.contains(&kind) => anyhow::bail!("{error}"),
                "UNKNOWN" | "connection" if ["GET", "SMEMBERS"].contains(&verb) => anyhow::bail!("{error}"),
                "UNKNOWN" | "connection" => line.ended_us = None,
                // The judge's model never gives this answer, so the judge will object.
                _ => line.answer = json!(error),
            }
        }
        history.add(&line);
        answer.map_err(anyhow::Error::msg)
    }

    fn key(&self, kind: &str) -> String {
        format!("{kind}-{}", self.notes().history.generation())
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().expect("no holder panics")
    }
}

impl Notes {
    /// A summary of a few lines.
    pub fn summary(&self) -> String {
        format!("chaos: strong: {}\n{}", self.history.summary(), self.drills.summary())
    }
}
