//! A shape of the sweep: a request that applications send, with the data that it works on.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

use crate::base::draw::Draw;

/// The length of each value, unless the shape's size is that length.
pub const ITEM_BYTES: u64 = 100;

pub enum Request {
    /// Method and target, a header, and the body.
    Http(String, Option<(&'static str, String)>, String),
    /// The operation, and its JSON.
    DynamoDb(&'static str, String),
    /// The method, and its message in protobuf.
    Etcd(&'static str, Vec<u8>),
    /// Commands of the text protocol.
    Memcached(String),
    /// Commands that are separated by `; `.
    Redis(String),
    /// The arguments of `torc`.
    Command(String),
    /// Opens a watch by a request of HTTP or of etcd, on a connection of its own.
    Watch(Box<Request>),
}

pub struct Shape {
    pub name: &'static str,
    /// The usual [`Call::size`].
    pub size: u64,
    pub work: Work,
    /// Prepares the keys of one connection.
    pub fill: fn(&mut Call) -> Vec<Request>,
    pub request: fn(&mut Call) -> Request,
    /// They are spread over the nodes.
    pub connections: usize,
}

/// What a request does, and so what its size means.
#[derive(Clone, Copy)]
pub enum Work {
    /// It reads one value of so many bytes.
    Get,
    /// It writes one value of so many bytes.
    Put,
    /// It reads so many values.
    Reads,
    /// It goes over so many keys, and need not answer with their values.
    Visits,
    /// It writes so many values, or sends one to so many watchers.
    Writes,
}

/// What the requests of one connection are made of.
pub struct Call {
    /// No other connection's key begins with it.
    pub key: String,
    pub size: u64,
    /// How many requests the connection has begun.
    pub turn: u64,
    /// The context or the `ETag` of the last answer.
    pub version: String,
    draw: Draw,
}

impl Shape {
    pub const fn new(
        name: &'static str,
        (work, size): (Work, u64),
        fill: fn(&mut Call) -> Vec<Request>,
        request: fn(&mut Call) -> Request,
    ) -> Self {
        Self {
            name,
            size,
            work,
            fill,
            request,
            connections: 24,
        }
    }

    pub const fn with_connections(self, connections: usize) -> Self {
        Self { connections, ..self }
    }
}

/// The `fill` of a shape that needs no data.
pub fn nothing(_: &mut Call) -> Vec<Request> {
    Vec::new()
}

impl Work {
    /// Valkey's commands for the same work.
    pub fn of_valkey(self, call: &mut Call) -> Request {
        match self {
            Self::Get => Request::Redis(format!("GET {}", call.key)),
            Self::Reads | Self::Visits => Request::Redis(format!("MGET {}", call.keys().join(" "))),
            Self::Put | Self::Writes => self.write_to_valkey(call),
        }
    }

    pub fn write_to_valkey(self, call: &mut Call) -> Request {
        let pairs = match self {
            Self::Get | Self::Put => vec![format!("{1} {0}", call.value(), call.key)],
            Self::Reads | Self::Visits | Self::Writes => call.items(|key, value| format!("{key} {value}")),
        };
        Request::Redis(format!("MSET {}; WAITAOF 1 1 0", pairs.join(" ")))
    }

    /// The bytes of the values in an answer.
    pub fn bytes_read(self, size: u64) -> u64 {
        match self {
            Self::Get => size,
            Self::Reads => size * ITEM_BYTES,
            Self::Put | Self::Visits | Self::Writes => 0,
        }
    }
}

impl Call {
    pub fn new(shape: &Shape, size: u64, connection: usize) -> Self {
        let mut hasher = DefaultHasher::new();
        (shape.name, size, connection).hash(&mut hasher);
        Self {
            key: format!("{:016x}", hasher.finish()),
            size,
            turn: 0,
            version: String::new(),
            draw: Draw::new(size, hasher.finish()),
        }
    }

    pub fn text(&mut self, bytes: u64) -> String {
        // Drawing each letter would make the client slower than the servers.
        static LETTERS: LazyLock<String> = LazyLock::new(|| {
            let mut draw = Draw::new(0, 0);
            (0..1 << 16).map(|_| format!("{:016x}", draw.below(u64::MAX))).collect()
        });
        let first = self.draw.below(LETTERS.len() as u64 - bytes);
        LETTERS[first as usize..][..bytes as usize].to_owned()
    }

    /// A value as long as the size.
    pub fn value(&mut self) -> String {
        self.text(self.size)
    }

    /// As many keys as the size, which begin with the connection's key.
    pub fn keys(&self) -> Vec<String> {
        (0..self.size)
            .map(|number| format!("{}-{number:05}", self.key))
            .collect()
    }

    /// Makes something of each of [`Self::keys`], with a new value.
    pub fn items<T>(&mut self, make: impl Fn(&str, &str) -> T) -> Vec<T> {
        let keys = self.keys();
        keys.iter().map(|key| make(key, &self.text(ITEM_BYTES))).collect()
    }
}
