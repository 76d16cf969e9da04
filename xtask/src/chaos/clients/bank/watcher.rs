//! Watches the clients' counts, and goes on at another node whenever its connection ends. Each count must rise by one.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::{BUCKET, Bank, PAUSE};
use crate::base::draw::Draw;
use crate::chaos::nodes::node::Node;

const SILENCE_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
struct Seen {
    last_id: String,
    counts: BTreeMap<String, u64>,
}

impl Bank<'_> {
    pub(super) fn watch(&self, seed: u64, is_over: &AtomicBool) {
        let mut draw = Draw::new(seed, u64::MAX / 3);
        let mut seen = Seen::default();
        while !is_over.load(Relaxed) {
            drop(self.follow(draw.one_of(&self.cluster.members()), &mut seen, is_over));
            std::thread::sleep(PAUSE);
        }
    }

    fn follow(&self, node: &Node, seen: &mut Seen, is_over: &AtomicBool) -> anyhow::Result<()> {
        let mut stream = TcpStream::connect(node.url("").trim_start_matches("http://"))?;
        stream.set_read_timeout(Some(SILENCE_MAX))?;
        // HTTP/1.0 has no chunks.
        let head = format!("Host: localhost\r\nLast-Event-ID: {}", seen.last_id);
        write!(
            stream,
            "GET /v1/watch/{BUCKET}?prefix=count- HTTP/1.0\r\n{head}\r\n\r\n"
        )?;
        let mut id = String::new();
        for line in BufReader::new(stream).lines().take_while(|_| !is_over.load(Relaxed)) {
            let line = line?;
            // A full disk empties the feed.
            if line.contains("revision_gone") {
                *seen = Seen::default();
            } else if let Some(text) = line.strip_prefix("id: ") {
                id = text.into();
            } else if let Some(data) = line.strip_prefix("data: ")
                && !id.is_empty()
            {
                let event: Value = serde_json::from_str(data)?;
                for change in event["changes"].as_array().into_iter().flatten() {
                    self.on_count(change, seen)?;
                }
                seen.last_id = std::mem::take(&mut id);
            }
        }
        Ok(())
    }

    fn on_count(&self, change: &Value, seen: &mut Seen) -> anyhow::Result<()> {
        let count = String::from_utf8(STANDARD.decode(change["value"].as_str().unwrap_or_default())?)?.parse()?;
        self.watched.fetch_add(1, Relaxed);
        if let Some(last) = (seen.counts.insert(change["key"].to_string(), count)).filter(|last| last + 1 != count) {
            self.note(format!("the watcher sees {count} after {last} for {}", change["key"]));
        }
        Ok(())
    }
}
