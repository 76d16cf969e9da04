//! Load for etcd over its own protocol, gRPC: as much of HTTP/2 as `Put` and `Range` need.
//!
//! It reads no header. A call that fails ends without a message, and that ends the run.

use std::collections::BTreeMap;
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GO_AWAY: u8 = 7;
const WINDOW: u8 = 8;
const END_STREAM: u8 = 1;
const ACKNOWLEDGED: u8 = 1;
const END_HEADERS: u8 = 4;
/// What etcd may send on one connection: more than any run reads.
const WINDOW_BYTES: u32 = 0x7fff_0000;
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);

/// A connection on which all calls are puts, or all are linearizable reads.
pub struct Channel {
    stream: BufReader<TcpStream>,
    out: Vec<u8>,
    is_put: bool,
    value: Vec<u8>,
    next_id: u32,
    /// By stream: when the call began, and the bytes of its answer.
    calls: BTreeMap<u32, (Instant, usize)>,
}

impl Channel {
    /// `value_bytes` is below 128.
    pub fn open(address: &str, is_put: bool, value_bytes: u64) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
        let mut channel = Self {
            stream: BufReader::new(stream),
            out: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            is_put,
            value: vec![b'v'; value_bytes as usize],
            next_id: 1,
            calls: BTreeMap::new(),
        };
        channel.frame(SETTINGS, 0, 0, &[]);
        channel.frame(WINDOW, 0, 0, &WINDOW_BYTES.to_be_bytes());
        Ok(channel)
    }

    /// Makes one call for each key, `clients` at a time. Says when each began and ended.
    pub fn run(
        mut self,
        clients: usize,
        mut keys: impl Iterator<Item = u64>,
    ) -> anyhow::Result<Vec<(Instant, Instant)>> {
        let mut times = Vec::new();
        loop {
            keys.by_ref()
                .take(clients - self.calls.len())
                .for_each(|key| self.call(key));
            if self.calls.is_empty() {
                return Ok(times);
            }
            times.extend(self.read_frame()?.map(|began| (began, Instant::now())));
        }
    }

    fn call(&mut self, key: u64) {
        let id = self.next_id;
        self.next_id += 2;
        // POST and http are in HPACK's static table. The first call enters the other four headers into the dynamic one.
        let mut headers = vec![0x83, 0x86];
        if id == 1 {
            let path = if self.is_put {
                "/etcdserverpb.KV/Put"
            } else {
                "/etcdserverpb.KV/Range"
            };
            for (name, value) in [
                (":path", path),
                (":authority", "etcd"),
                ("content-type", "application/grpc"),
                ("te", "trailers"),
            ] {
                headers.push(0x40);
                counted(&mut headers, name.as_bytes());
                counted(&mut headers, value.as_bytes());
            }
        } else {
            headers.extend_from_slice(&[0xc1, 0xc0, 0xbf, 0xbe]);
        }
        // Not compressed, four bytes of length, then the protobuf fields 1 (key) and 2 (value).
        let mut message = vec![0, 0, 0, 0, 0, 0x0a];
        counted(&mut message, format!("torc-bench:{key:012}").as_bytes());
        if self.is_put {
            message.push(0x12);
            counted(&mut message, &self.value);
        }
        message[4] = message.len() as u8 - 5;
        self.frame(HEADERS, END_HEADERS, id, &headers);
        self.frame(DATA, END_STREAM, id, &message);
        self.calls.insert(id, (Instant::now(), 0));
    }

    /// If the frame ends a call: when that began.
    fn read_frame(&mut self) -> anyhow::Result<Option<Instant>> {
        if self.stream.buffer().is_empty() {
            self.stream.get_mut().write_all(&self.out)?;
            self.out.clear();
        }
        let mut head = [0; 9];
        self.stream.read_exact(&mut head).context("etcd does not answer")?;
        let [high, middle, low, kind, flags, id @ ..] = head;
        let id = u32::from_be_bytes(id);
        let mut body = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
        self.stream.read_exact(&mut body)?;
        match kind {
            DATA => self.calls.get_mut(&id).context("an answer to no call")?.1 += body.len(),
            HEADERS if flags & END_STREAM != 0 => {
                let (began, bytes) = self.calls.remove(&id).context("the end of no call")?;
                ensure!(bytes > 0, "a call of etcd has failed");
                ensure!(self.is_put || bytes > self.value.len(), "etcd lacks a key");
                return Ok(Some(began));
            }
            SETTINGS if flags & ACKNOWLEDGED == 0 => self.frame(SETTINGS, ACKNOWLEDGED, 0, &[]),
            PING if flags & ACKNOWLEDGED == 0 => self.frame(PING, ACKNOWLEDGED, 0, &body),
            RESET if !self.calls.contains_key(&id) => {}
            RESET | GO_AWAY => bail!("etcd has broken off: {body:?}"),
            _ => {}
        }
        Ok(None)
    }

    fn frame(&mut self, kind: u8, flags: u8, id: u32, body: &[u8]) {
        self.out.extend_from_slice(&[0, 0, body.len() as u8, kind, flags]);
        self.out.extend_from_slice(&id.to_be_bytes());
        self.out.extend_from_slice(body);
    }
}

/// HPACK and protobuf write a short string alike.
fn counted(out: &mut Vec<u8>, bytes: &[u8]) {
    assert!(bytes.len() < 127, "a length takes one byte");
    out.push(bytes.len() as u8);
    out.extend_from_slice(bytes);
}
