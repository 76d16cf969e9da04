//! Long values beside the clients' load, in both modes of bucket. Nothing is promised of them: they are there to fill
//! memory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::base::draw::Draw;
use crate::chaos::nodes::connection::Connection;
use crate::chaos::nodes::node::Node;

/// What each bucket is given, at most.
const BYTES_PER_SECOND: f64 = 20e6;
const BUCKETS: [&str; 2] = ["redis", "strong"];
/// Clients of each bucket.
const CLIENTS: usize = 4;
const VALUE_BYTES_MAX: usize = 500_000;

/// What is written.
#[derive(Clone, Copy)]
pub enum Flood {
    /// Writes a few keys again and again, so that there is little data.
    Overwrites,
    /// The same keys, with values that are four times as long each time round.
    Growth,
}

impl Flood {
    /// Writes through a node until `meanwhile` returns, and deletes the keys then.
    pub fn run(self, node: &Node, meanwhile: &dyn Fn()) {
        let mut draw = Draw::new(0, 0);
        // This value does not compress much.
        let noise: String = (0..VALUE_BYTES_MAX)
            .map(|_| char::from(b'0' + draw.below(64) as u8))
            .collect();
        let is_over = &AtomicBool::new(false);
        let noise = &noise;
        std::thread::scope(|scope| {
            for bucket in BUCKETS {
                for client in 0..CLIENTS {
                    // A node that leaves closes its connections. The other clients see whether one fails.
                    scope.spawn(move || drop(self.write(node, bucket, client, noise, is_over)));
                }
            }
            meanwhile();
            is_over.store(true, Ordering::Relaxed);
        });
    }

    fn write(self, node: &Node, bucket: &str, client: usize, noise: &str, is_over: &AtomicBool) -> std::io::Result<()> {
        let (keys, mut length) = match self {
            Self::Overwrites => (5, VALUE_BYTES_MAX),
            Self::Growth => (100, 2_000),
        };
        let keys: Vec<String> = (0..keys).map(|key| format!("flood-{client}-{key}")).collect();
        let mut connection = Connection::open_in(node, bucket)?;
        let began = Instant::now();
        let mut written = 0;
        while !is_over.load(Ordering::Relaxed) {
            for key in keys.iter().take_while(|_| !is_over.load(Ordering::Relaxed)) {
                drop(connection.ask(&["SET", key, &noise[..length]])?);
                written += length;
                let due = Duration::from_secs_f64((written * CLIENTS) as f64 / BYTES_PER_SECOND);
                std::thread::sleep(due.saturating_sub(began.elapsed()));
            }
            length = VALUE_BYTES_MAX.min(4 * length);
        }
        let delete: Vec<&str> = ["DEL"].into_iter().chain(keys.iter().map(String::as_str)).collect();
        connection.ask(&delete).map(drop)
    }
}
