//! Draws the random requests of the simulated DynamoDB clients. Most requests go to a few hot items; batches add
//! others, so that a backfill or the deletion of a table takes several pages.

use crate::consistent::tables::model::NOT_FOUND;
use crate::consistent::tables::request::{
    Action, Answer, Condition, Index, Key, Query, Request, Source, TABLES, Write,
};
use crate::rng::Rng;
use crate::setup::Setup;
use crate::setup::consistent::GroupPlan;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 51;
/// The number of partition keys of a table, and of its global index.
pub(super) const PARTITIONS: i64 = 2;
const SORT_KEYS: i64 = 8;

pub(super) struct Draw {
    rng: Rng,
    /// Requests that only read, in percent.
    reads: u64,
    /// Most requests use one of so many sort keys.
    hot_keys: u64,
    /// Writes that drop a table, in percent.
    drops: u64,
    /// Writes that add or drop an index, in percent.
    index_changes: u64,
    last_value: i64,
}

impl Draw {
    pub(super) fn new(plan: &GroupPlan, setup: &Setup) -> Self {
        let mut rng = Rng::new(setup.seed, STREAM);
        Self {
            reads: plan.reads,
            hot_keys: setup.load.keys as u64,
            drops: rng.pick(&[0, 2, 6]),
            index_changes: rng.pick(&[2, 10, 25]),
            last_value: 0,
            rng,
        }
    }

    /// The request that follows from an answer. A client creates a table after a "not found" error, fills one that it
    /// has created, and pages through a query.
    pub(super) fn sequel(&mut self, last: &Request, answer: &Answer) -> Option<Request> {
        match last {
            _ if *answer == Answer::error(NOT_FOUND) => Some(Request::Create {
                table: self.rng.pick(&TABLES),
                has_index: self.rng.percent(50),
            }),
            Request::Create { table, .. } if answer.error.is_empty() => Some(self.batch(table)),
            Request::Query(query) if answer.last_key.is_some() => {
                let after = answer.last_key.clone();
                Some(Request::Query(Query { after, ..query.clone() }))
            }
            _ => None,
        }
    }

    /// Draws a request. `token` is unique in the run.
    pub(super) fn request(&mut self, token: usize) -> Request {
        let table = self.rng.pick(&TABLES);
        if self.rng.percent(self.reads) {
            return self.read();
        }
        if self.rng.percent(self.drops) {
            return Request::Drop(table);
        }
        if self.rng.percent(self.index_changes) {
            return self
                .rng
                .pick(&[Request::AddIndex as fn(_) -> _, Request::AddIndex, Request::DropIndex])(
                table
            );
        }
        match self.rng.below(100) {
            0..8 => self.batch(table),
            8..40 => Request::Transact {
                writes: self.keys().into_iter().map(|key| self.write(key, true)).collect(),
                token: self.rng.percent(60).then_some(token),
            },
            _ => {
                let key = self.key();
                Request::Write(self.write(key, false))
            }
        }
    }

    pub(super) fn read(&mut self) -> Request {
        let table = self.rng.pick(&TABLES);
        let index = self.rng.pick(&Index::ALL);
        let is_consistent = self.rng.percent(60);
        let source = Source {
            table,
            index,
            is_consistent: is_consistent && index != Index::Global,
        };
        match self.rng.below(100) {
            0..30 => Request::Get {
                key: self.key(),
                is_consistent,
            },
            30..40 => Request::TransactGet(self.keys()),
            40..60 => Request::Scan(source),
            _ => Request::Query(Query {
                source,
                partition: self.partition(),
                is_forwards: self.rng.percent(50),
                limit: self.rng.pick(&[2, 5, 100]),
                after: None,
            }),
        }
    }

    fn partition(&mut self) -> i64 {
        self.rng.below(PARTITIONS as u64) as i64
    }

    fn key(&mut self) -> Key {
        let keys = self.rng.pick(&[self.hot_keys, self.hot_keys, SORT_KEYS as u64]);
        Key {
            table: self.rng.pick(&TABLES),
            p: self.partition(),
            s: self.rng.below(keys) as i64,
        }
    }

    /// Draws up to four different keys.
    fn keys(&mut self) -> Vec<Key> {
        let mut keys = Vec::new();
        for _ in 0..self.rng.between(2, 4) {
            let key = self.key();
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        keys
    }

    fn value(&mut self) -> i64 {
        self.last_value += 1;
        // Values have both signs, so that new entries fall at either end of an index.
        self.last_value * self.rng.pick(&[-1, 1])
    }

    fn put(&mut self) -> Action {
        Action::Put {
            v: self.value(),
            g: self.rng.percent(80).then(|| self.partition()),
        }
    }

    fn batch(&mut self, table: &'static str) -> Request {
        let keys = (0..PARTITIONS).flat_map(|p| (0..SORT_KEYS).map(move |s| Key { table, p, s }));
        let put = |key| Write {
            key,
            action: self.put(),
            condition: None,
        };
        Request::Batch(keys.map(put).collect())
    }

    fn write(&mut self, key: Key, may_check: bool) -> Write {
        let action = match self.rng.below(8 + u64::from(may_check)) {
            0 | 1 => self.put(),
            2 => Action::Update("v", Some(self.value())),
            3 | 4 => Action::Update("g", Some(self.partition())),
            5 => Action::Update("g", None),
            6 | 7 => Action::Delete,
            _ => Action::Check,
        };
        let conditions = [
            Condition::Exists,
            Condition::IsAbsent,
            Condition::InGroup(self.partition()),
        ];
        let has_condition = matches!(action, Action::Check) || self.rng.percent(if may_check { 25 } else { 60 });
        let condition = has_condition.then(|| self.rng.pick(&conditions));
        Write { key, action, condition }
    }
}
