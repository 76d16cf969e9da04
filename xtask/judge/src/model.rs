//! What one server would answer to the commands on one key.

use std::collections::BTreeSet;
use std::fmt;

use porcupine_rs::{Model, Operation};
use serde::Deserialize;
use serde_json::{Value, json};

/// One line of a history.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Call {
    pub key: String,
    client: u32,
    node: String,
    verb: String,
    numbers: Vec<i64>,
    answer: Value,
    pub began_us: i64,
    /// `None`: the outcome is unknown. The command may take effect at any later time, also after all others.
    ended_us: Option<i64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Key {
    value: Option<i64>,
    members: BTreeSet<i64>,
    lock: Option<Lock>,
    last_token: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Lock {
    owner: i64,
    /// `None`: the answer was lost.
    token: Option<i64>,
    /// It does not expire before.
    until_us: i64,
}

impl Call {
    pub fn operation(&self) -> Operation<Key> {
        Operation {
            client_id: Some(self.client),
            call_time: self.began_us,
            return_time: self.ended_us.unwrap_or(i64::MAX),
            op: self.clone(),
            metadata: None,
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            client,
            node,
            verb,
            numbers,
            ..
        } = self;
        write!(
            f,
            "{:.6} s: client {client} at {node}: {verb} {numbers:?}",
            self.began_us as f64 / 1e6
        )?;
        match self.ended_us {
            Some(us) => write!(f, " -> {} at {:.6} s", self.answer, us as f64 / 1e6),
            None => write!(f, " -> unknown"),
        }
    }
}

impl Model for Key {
    type State = Self;
    type Op = Call;
    type Metadata = ();

    fn init() -> Self {
        Self::default()
    }

    fn step(before: &Self, call: &Call) -> (bool, Self) {
        let mut key = before.clone();
        let answer = key.run(call);
        (call.ended_us.is_none() || answer == call.answer, key)
    }

    fn describe_operation(call: &Call) -> String {
        format!("{} {:?} -> {}", call.verb, call.numbers, call.answer)
    }
}

impl Key {
    fn run(&mut self, call: &Call) -> Value {
        match (call.verb.as_str(), &call.numbers[..]) {
            ("GET", []) => json!(self.value),
            ("SET", &[value]) => {
                self.value = Some(value);
                json!("OK")
            }
            ("GETDEL", []) => json!(self.value.take()),
            ("SETNX", &[value]) => self.swap(None, value),
            ("swap" | "swap-script" | "swap-both", &[old, new]) => self.swap(Some(old), new),
            ("INCRBY" | "add-script", &[more]) => json!(self.value.insert(self.value.unwrap_or(0) + more)),
            // Two items that transactions keep equal.
            ("get-both", []) => json!([self.value, self.value]),
            ("add-both", &[more]) => {
                self.value = Some(self.value.unwrap_or(0) + more);
                json!("OK")
            }
            ("SADD", &[member]) => json!(u8::from(self.members.insert(member))),
            ("SREM", &[member]) => json!(u8::from(self.members.remove(&member))),
            ("SMEMBERS", []) => json!(self.members),
            ("TORC.LOCK", &[ttl_ms, owner]) => self.lock(call, ttl_ms, owner),
            ("TORC.UNLOCK", &[token]) => {
                let lock = self.lock.take_if(|lock| lock.token == Some(token));
                let has_expired = |lock: Lock| call.answer == 0 && call.ended_us >= Some(lock.until_us);
                json!(u8::from(!lock.is_none_or(has_expired)))
            }
            _ => panic!("the model lacks this command: {call}"),
        }
    }

    fn swap(&mut self, old: Option<i64>, new: i64) -> Value {
        let fits = self.value == old;
        if fits {
            self.value = Some(new);
        }
        json!(u8::from(fits))
    }

    /// A lock may expire late, but never early. Its ttl counts from the moment at which the client asked.
    fn lock(&mut self, call: &Call, ttl_ms: i64, owner: i64) -> Value {
        let token = call.answer.as_i64();
        let mut until_us = call.began_us + ttl_ms * 1_000;
        if let Some(other) = self.lock.filter(|lock| lock.owner != owner) {
            if call
                .ended_us
                .is_some_and(|ended_us| token.is_none() || ended_us < other.until_us)
            {
                return Value::Null;
            }
            until_us = until_us.max(other.until_us);
        }
        self.lock = Some(Lock { owner, token, until_us });
        self.last_token = token.unwrap_or(0).max(self.last_token + 1);
        json!(self.last_token)
    }
}

#[cfg(test)]
mod tests {
    use super::Call;

    /// One command a second. The answer `?` is an unknown outcome.
    fn is_linearizable(story: &[(&str, &[i64], &str)]) -> bool {
        let calls = story.iter().zip(0..).map(|(&(verb, numbers, answer), second)| Call {
            verb: verb.to_owned(),
            numbers: numbers.to_vec(),
            answer: answer.parse().unwrap_or_default(),
            began_us: second * 1_000_000,
            ended_us: (answer != "?").then_some(second * 1_000_000 + 1),
            ..Call::default()
        });
        porcupine_rs::check_operations(&calls.map(|call| call.operation()).collect::<Vec<_>>())
    }

    #[test]
    fn a_command_with_an_unknown_outcome_runs_once_or_never() {
        let ends_with = |sum| is_linearizable(&[("INCRBY", &[1], "1"), ("INCRBY", &[1], "?"), ("GET", &[], sum)]);
        assert_eq!(["null", "1", "2", "3"].map(ends_with), [false, true, true, false]);
    }

    #[test]
    fn a_transaction_is_seen_whole_and_counts_once() {
        let reads = |both| is_linearizable(&[("add-both", &[2], r#""OK""#), ("get-both", &[], both)]);
        assert_eq!(["[2,2]", "[2,null]", "[4,4]"].map(reads), [true, false, false]);
    }

    #[test]
    fn a_lock_passes_on_only_after_its_ttl_and_with_a_higher_token() {
        let passes = |ttl, token| is_linearizable(&[("TORC.LOCK", &[ttl, 1], "5"), ("TORC.LOCK", &[ttl, 2], token)]);
        assert!(passes(900, "6") && passes(1_100, "null"));
        assert!(!passes(1_100, "6") && !passes(900, "5"));
    }
}
