//! A closed loop of requests over many connections, from one thread.
//!
//! A request is written out once, and only its numbers change. An answer is not parsed beyond its status and length.
//! So the generator stays cheap though this crate is not optimised, and costs the same for HTTP and for `INCR`.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, bail, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::Value;

use crate::base::draw::Draw;
use crate::bench::measuring::load::Measurement;
use crate::children::{self, cpu_us};
use crate::client::DYNAMODB_HEADERS;

/// A template's placeholder for the number of a key.
pub const KEY: &str = "@@@@@@@@@@@@";
/// A template's placeholder for the request's own number, with which its invocation id ends.
pub const ID: &str = "############";
const ANSWER_TIME_MAX: Timespec = Timespec { tv_sec: 60, tv_nsec: 0 };
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// A request with places for numbers.
#[derive(Clone)]
pub struct Template {
    bytes: Vec<u8>,
    keys_at: Vec<usize>,
    ids_at: Vec<usize>,
    next_id: u64,
    /// A shorter body is not the right answer.
    body_bytes_min: usize,
}

impl Template {
    /// A DynamoDB request with the headers of an SDK: each write has its own invocation id, for which Torc stores a
    /// record.
    pub fn dynamodb(operation: &str, request: &Value, body_bytes_min: usize) -> Self {
        let body = request.to_string();
        let mut text = String::from("POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept-Encoding: identity\r\n");
        text.extend(
            DYNAMODB_HEADERS
                .iter()
                .map(|(name, value)| format!("{name}: {value}\r\n")),
        );
        let nanoseconds = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        text += &format!(
            "X-Amz-Target: DynamoDB_20120810.{operation}\r\nUser-Agent: {}\r\n\
             amz-sdk-invocation-id: {nanoseconds:08x}-0000-4000-8000-{ID}\r\namz-sdk-request: attempt=1\r\n\
             Content-Length: {}\r\n\r\n{body}",
            "as/long as/an SDK's ".repeat(9).trim_end(),
            body.len()
        );
        Self::new(text, body_bytes_min)
    }

    pub fn incr() -> Self {
        Self::new(format!("*2\r\n$4\r\nINCR\r\n${}\r\n{KEY}\r\n", KEY.len()), 0)
    }

    fn new(text: String, body_bytes_min: usize) -> Self {
        Self {
            keys_at: text.match_indices(KEY).map(|(at, _)| at).collect(),
            ids_at: text.match_indices(ID).map(|(at, _)| at).collect(),
            bytes: text.into_bytes(),
            next_id: 0,
            body_bytes_min,
        }
    }

    /// The next request, for this key.
    pub fn with(&mut self, key: u64) -> &[u8] {
        for &at in &self.keys_at {
            write_digits(&mut self.bytes[at..at + KEY.len()], key);
        }
        self.next_id += 1;
        for &at in &self.ids_at {
            write_digits(&mut self.bytes[at..at + ID.len()], self.next_id);
        }
        &self.bytes
    }

    /// Whether `answer` is all there. An answer that is not the expected success is an error.
    fn is_answered(&self, answer: &[u8]) -> anyhow::Result<bool> {
        let refused = || anyhow::anyhow!("the answer is {:?}", String::from_utf8_lossy(answer));
        match answer {
            [b':', .., b'\n'] => return Ok(true),
            [b'H', ..] => {}
            [.., b'\n'] => return Err(refused()),
            _ => return Ok(false),
        }
        let Some((length, body)) = split_http(answer) else {
            return Ok(false);
        };
        if body.len() >= length && (!answer.starts_with(b"HTTP/1.1 200") || length < self.body_bytes_min) {
            return Err(refused());
        }
        Ok(body.len() >= length)
    }
}

fn write_digits(mut place: &mut [u8], mut number: u64) {
    while let [before @ .., last] = place {
        *last = b'0' + (number % 10) as u8;
        (place, number) = (before, number / 10);
    }
}

/// `Content-Length` and what has come of the body. Patterns, unlike iterators, are quick without optimisation.
fn split_http(mut rest: &[u8]) -> Option<(usize, &[u8])> {
    let mut length = 0;
    loop {
        match rest {
            [b'\n', b'\r', b'\n', body @ ..] => return Some((length, body)),
            [b'-', b'L' | b'l', b'e', b'n', b'g', b't', b'h', b':', b' ', value @ ..] => {
                rest = value;
                while let [digit @ b'0'..=b'9', more @ ..] = rest {
                    (length, rest) = (length * 10 + usize::from(digit - b'0'), more);
                }
            }
            [_, more @ ..] => rest = more,
            [] => return None,
        }
    }
}

/// Where the load goes. Connections are spread over the addresses.
pub struct Target {
    pub addresses: Vec<String>,
    pub pids: Vec<u32>,
    pub connections: usize,
}

struct Connection {
    answer: Vec<u8>,
    received: usize,
    sent_at: Instant,
}

impl Target {
    /// Keys below `keys`, drawn evenly, for `seconds` after a third as long to warm up.
    pub fn measure(&self, template: &mut Template, keys: u64, seconds: f64) -> anyhow::Result<Measurement> {
        let mut draw = Draw::new(template.next_id, 0);
        let mut run = |seconds| {
            let end = Instant::now() + Duration::from_secs_f64(seconds);
            self.run(
                template,
                std::iter::from_fn(|| (Instant::now() < end).then(|| draw.below(keys))),
            )
        };
        run(seconds / 3.0)?;
        run(seconds)
    }

    /// One request for each of the keys.
    pub fn run(&self, template: &mut Template, mut keys: impl Iterator<Item = u64>) -> anyhow::Result<Measurement> {
        let addresses = self.addresses.iter().cycle().take(self.connections);
        let streams = addresses.map(TcpStream::connect).collect::<Result<Vec<_>, _>>()?;
        let mut polled = Vec::from_iter(streams.iter().map(|stream| PollFd::new(stream, PollFlags::IN)));
        let own = [std::process::id()];
        let (started, server_cpu, own_cpu) = (Instant::now(), cpu_us(&self.pids)?, cpu_us(&own)?);
        let mut connections = Vec::new();
        for (mut stream, key) in streams.iter().zip(&mut keys) {
            stream.set_nodelay(true)?;
            connections.push(Connection {
                answer: vec![0; ANSWER_BYTES_MAX],
                received: 0,
                sent_at: Instant::now(),
            });
            stream.write_all(template.with(key))?;
        }
        let (mut under_way, mut times) = (connections.len(), Vec::new());
        while under_way > 0 {
            ensure!(
                poll(&mut polled, Some(&ANSWER_TIME_MAX))? > 0,
                "the server does not answer"
            );
            for ((ready, mut stream), connection) in polled.iter().zip(&streams).zip(&mut connections) {
                if ready.revents().is_empty() {
                    continue;
                }
                match stream.read(&mut connection.answer[connection.received..])? {
                    0 => bail!("the server has closed a connection, or its answer is too long"),
                    count => connection.received += count,
                }
                if template.is_answered(&connection.answer[..connection.received])? {
                    let now = Instant::now();
                    times.push((now - connection.sent_at).as_micros() as u32);
                    (connection.received, connection.sent_at) = (0, now);
                    match keys.next() {
                        Some(key) => stream.write_all(template.with(key))?,
                        None => under_way -= 1,
                    }
                }
            }
        }
        let (elapsed, count) = (started.elapsed(), times.len() as f64);
        let (server_cpu, own_cpu) = (cpu_us(&self.pids)? - server_cpu, cpu_us(&own)? - own_cpu);
        times.sort_unstable();
        let rank = |of_1000: usize| times.get(times.len() * of_1000 / 1_000).context("no request was made");
        Ok(Measurement {
            operations_per_second: count / elapsed.as_secs_f64(),
            server_cpu_us: server_cpu / count,
            client_cpu_us: own_cpu / count,
            p50_us: f64::from(*rank(500)?),
            p99_us: f64::from(*rank(990)?),
            p99_9_us: f64::from(*rank(999)?),
            peak_memory_bytes: self.pids.iter().map(|pid| children::memory_bytes(*pid, "VmHWM:")).sum(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{KEY, Template};

    #[test]
    fn each_request_has_its_key_and_another_invocation_id() {
        let mut template = Template::dynamodb("GetItem", &json!([KEY, KEY]), 0);
        let first = String::from_utf8_lossy(template.with(42)).into_owned();
        assert!(first.ends_with(r#"["000000000042","000000000042"]"#), "{first}");
        assert_ne!(template.with(42), first.as_bytes());
    }

    #[test]
    fn only_a_whole_success_that_is_long_enough_counts() {
        let template = Template::dynamodb("GetItem", &json!({}), 3);
        let judge = |answer: &str| template.is_answered(answer.as_bytes()).ok();
        let good = "HTTP/1.1 200 OK\r\ncontent-length: 10\r\na: b\r\n\r\n{\"Item\":1}";
        assert!((1..good.len()).all(|end| judge(&good[..end]) == Some(false)));
        assert_eq!(judge(good), Some(true));
        assert_eq!(judge(&good.replace("200", "400")), None);
        assert_eq!(judge("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"), None);
        assert_eq!([":1", ":1\r\n", "-ERR\r\n"].map(judge), [Some(false), Some(true), None]);
    }
}
