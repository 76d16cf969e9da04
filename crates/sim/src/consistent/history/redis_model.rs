//! The sequential reference model: what a single Redis server does with one key. It shares no code with the commands
//! that it checks.
//!
//! All values are numbers, and an answer is a list of them: nil is the empty list, and OK is 1.

use std::fmt;

use crate::setup::consistent::DRIFT_PPM_MAX;

/// One command on one key.
#[derive(Clone, Debug)]
pub(crate) struct KeyCommand {
    /// The command's words. `K` stands for the key, and `A` and `B` for the numbers.
    pub form: &'static str,
    pub key: String,
    pub numbers: [i64; 2],
}

impl KeyCommand {
    pub(crate) fn new(form: &'static str, key: &str, a: i64, b: i64) -> Self {
        Self {
            form,
            key: key.to_owned(),
            numbers: [a, b],
        }
    }

    pub(crate) fn words(&self) -> Vec<String> {
        let fill = |word| match word {
            "K" => self.key.clone(),
            "A" => self.numbers[0].to_string(),
            "B" => self.numbers[1].to_string(),
            word => word.to_owned(),
        };
        self.form.split(' ').map(fill).collect()
    }
}

impl fmt::Display for KeyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words().join(" "))
    }
}

pub(crate) const LOCK: &str = "TORC.LOCK K B A";
pub(crate) const RENEW: &str = "TORC.RENEW K A B";
pub(crate) const UNLOCK: &str = "TORC.UNLOCK K A";

/// The keys of one data type, and the forms of the commands that clients send for them.
#[derive(Clone, Copy)]
pub(crate) struct KeyType {
    /// The beginning of their names.
    pub prefix: &'static str,
    /// The command that reads all of a key.
    pub read: &'static str,
    pub writes: &'static [&'static str],
}

/// All types of key. In their commands, `A` is a value, a member, an owner or a token, and `B` a ttl in milliseconds.
pub(crate) const KEY_TYPES: [KeyType; 6] = [
    KeyType {
        prefix: "register",
        read: "GET K",
        writes: &[
            "SET K A",
            "SET K A NX",
            "SET K A XX",
            "SET K A NX PX B",
            "GETDEL K",
            "PERSIST K",
        ],
    },
    KeyType {
        prefix: "counter",
        read: "GET K",
        writes: &["INCRBY K A"],
    },
    KeyType {
        prefix: "list",
        read: "LRANGE K 0 -1",
        writes: &["RPUSH K A", "LPUSH K A", "LPOP K"],
    },
    KeyType {
        prefix: "set",
        read: "SMEMBERS K",
        writes: &["SADD K A", "SADD K A", "SADD K A", "SREM K A", "PEXPIRE K B", "DEL K"],
    },
    KeyType {
        prefix: "sorted",
        read: "ZRANGE K 0 -1",
        writes: &[
            "ZADD K A A",
            "ZADD K A A",
            "ZADD K A A",
            "ZREM K A",
            "ZPOPMIN K",
            "DEL K",
        ],
    },
    KeyType {
        prefix: "lock",
        read: "GET K",
        writes: &[LOCK, LOCK, LOCK, LOCK, RENEW, UNLOCK],
    },
];

/// One state of a key.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct KeyState {
    /// The value or the elements; none if the key is absent.
    pub items: Vec<i64>,
    /// The true time from which on the key may have expired, in microseconds.
    pub expires_us: Option<u64>,
    /// The fencing token of a lock, unless the answer that named it was lost.
    token: Option<i64>,
}

impl KeyState {
    /// Runs a command that was sent at `began_us`. The server chooses tokens: `token` is the one that the client was
    /// given.
    pub(crate) fn run(&mut self, command: &KeyCommand, began_us: u64, token: Option<i64>) -> Vec<i64> {
        let [a, ttl_ms] = command.numbers;
        let ttl = Some(began_us + ttl_ms as u64 * 1_000_000_000 / (1_000_000 + DRIFT_PPM_MAX));
        let first = self.items.first().copied();
        let flag = |is_so| vec![i64::from(is_so)];
        let answer = match command.form {
            "GET K" | "LRANGE K 0 -1" | "SMEMBERS K" | "ZRANGE K 0 -1" => self.items.clone(),
            "SET K A NX" | "SET K A NX PX B" if first.is_some() => vec![],
            "SET K A XX" | "LPOP K" | "ZPOPMIN K" if first.is_none() => vec![],
            "SET K A" | "SET K A NX" | "SET K A XX" => self.set(a, None, None),
            "SET K A NX PX B" => self.set(a, ttl, None),
            LOCK if first.is_some_and(|owner| owner != a) => vec![],
            LOCK => self.set(a, ttl, token),
            RENEW | UNLOCK if self.token != Some(a) => flag(false),
            "GETDEL K" => std::mem::take(&mut self.items),
            "DEL K" | UNLOCK => flag(self.items.drain(..).count() > 0),
            "PERSIST K" => flag(self.expires_us.take().is_some()),
            "PEXPIRE K B" | RENEW => {
                self.expires_us = ttl;
                flag(first.is_some())
            }
            "INCRBY K A" => {
                self.items = vec![first.unwrap_or(0) + a];
                self.items.clone()
            }
            "LPUSH K A" => self.push(0, a),
            "RPUSH K A" => self.push(self.items.len(), a),
            "LPOP K" => vec![self.items.remove(0)],
            "ZPOPMIN K" => vec![self.items.remove(0); 2],
            "SADD K A" | "ZADD K A A" => flag(self.items.binary_search(&a).map_err(|at| self.push(at, a)).is_err()),
            "SREM K A" | "ZREM K A" => flag(self.items.binary_search(&a).map(|at| self.items.remove(at)).is_ok()),
            form => unreachable!("no client sends {form}"),
        };
        if self.items.is_empty() {
            *self = Self::default();
        }
        answer
    }

    fn set(&mut self, value: i64, expires_us: Option<u64>, token: Option<i64>) -> Vec<i64> {
        *self = Self {
            items: vec![value],
            expires_us,
            token,
        };
        vec![token.unwrap_or(1)]
    }

    fn push(&mut self, at: usize, element: i64) -> Vec<i64> {
        self.items.insert(at, element);
        vec![self.items.len() as i64]
    }
}
