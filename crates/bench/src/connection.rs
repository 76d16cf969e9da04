//! One non-blocking client connection: writes a batch of requests at once, parses replies in its read buffer, and
//! reconnects with exponential backoff. Its *greeting* is the setup commands, such as `AUTH` and `SELECT`.
//!
//! ```text
//! Down ──retry──▶ Connecting ──writable──▶ Greeting ──replies──▶ Ready
//!   ▲                 │ refused, timeout       │                   │ lost, malformed, timeout, closed by the server
//!   └─────────────────┴────────────────────────┴───────────────────┘
//! ```

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use torc_core::base::Backoff;

use super::mix::Kind;
use super::protocol::{Protocol, Reply, Verdict};
use super::recorder::Recorder;
use super::socket::{Socket, Tls};
use super::source::Source;
use super::value::Values;

/// The pauses before reconnecting.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// The read buffer's first size; it grows to the largest reply.
const READ_BYTES: usize = 16 << 10;

/// The state of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    /// Not connected; to be tried again at this time.
    Down { retry_ns: u64 },
    /// The handshake of TCP is under way since this time.
    Connecting {
        /// When the handshake began.
        since_ns: u64,
    },
    /// The greeting was sent, and `missing` of its replies are still awaited.
    Greeting { missing: usize },
    /// Operations may be sent.
    Ready,
}

/// An operation that was sent and awaits its reply.
#[derive(Debug, Clone, Copy)]
struct Flight {
    kind: Kind,
    key: u64,
    intended_ns: u64,
    /// For a read-modify-write: true once its write is in flight, false during its read.
    writing_back: bool,
}

/// The write of a read-modify-write whose read was answered.
#[derive(Debug)]
struct WriteBack {
    key: u64,
    intended_ns: u64,
    context: Vec<u8>,
}

/// The state that a worker shares among its connections.
pub(crate) struct Workbench<'a, P> {
    pub protocol: &'a P,
    pub tls: Option<&'a Tls>,
    /// Supplies the operations to send.
    pub source: Source<'a>,
    /// Records latencies and errors.
    pub recorder: Recorder,
    pub values: &'a Values,
    /// A reused buffer for the name of an HTTP or RESP error.
    pub error_name: String,
}

/// One connection.
pub(crate) struct Connection {
    /// The nodes to connect to. After a loss the connection moves on to the next one.
    nodes: Vec<SocketAddr>,
    stream: Option<Socket>,
    /// The state of the connection.
    pub link: Link,
    out: Vec<u8>,
    written: usize,
    input: Vec<u8>,
    input_start: usize,
    input_end: usize,
    flight: VecDeque<Flight>,
    write_backs: Vec<WriteBack>,
    /// Since when a reply has been awaited without any bytes arriving.
    waiting_since_ns: u64,
    backoff: Backoff,
    connected_before: bool,
    /// In an open loop (a run at a fixed rate): how many operations have come due for this connection.
    pub arrived: u64,
    /// How many of the `arrived` operations have been sent.
    pub taken: u64,
}

impl Connection {
    /// A connection to the first of these nodes, to be made at once.
    pub(crate) fn new(nodes: Vec<SocketAddr>) -> Connection {
        Connection {
            nodes,
            stream: None,
            link: Link::Down { retry_ns: 0 },
            out: Vec::new(),
            written: 0,
            input: vec![0; READ_BYTES],
            input_start: 0,
            input_end: 0,
            flight: VecDeque::new(),
            write_backs: Vec::new(),
            waiting_since_ns: 0,
            backoff: BACKOFF,
            connected_before: false,
            arrived: 0,
            taken: 0,
        }
    }

    /// How many replies are awaited.
    pub(crate) fn in_flight(&self) -> usize {
        self.flight.len()
    }

    /// True if no reply is awaited, and no read-modify-write has yet to send its write.
    pub(crate) fn is_idle(&self) -> bool {
        self.flight.is_empty() && self.write_backs.is_empty()
    }

    /// A read-modify-write waits to send its write.
    pub(crate) fn has_write_backs(&self) -> bool {
        !self.write_backs.is_empty()
    }

    /// Something is encoded and not yet written.
    pub(crate) fn has_output(&self) -> bool {
        !self.out.is_empty()
    }

    /// Starts connecting; the caller registers the stream. An immediate failure is recorded as an error, and retried
    /// later.
    pub(crate) fn connect<P>(&mut self, now_ns: u64, bench: &mut Workbench<'_, P>) -> Option<&TcpStream> {
        match start_connecting(self.nodes[0]).and_then(|stream| Socket::new(stream, self.nodes[0], bench.tls)) {
            Ok(stream) => {
                self.link = Link::Connecting { since_ns: now_ns };
                if self.connected_before {
                    bench.recorder.reconnects += 1;
                }
                Some(&self.stream.insert(stream).tcp)
            }
            Err(error) => {
                self.lose("cannot connect", &error.to_string(), now_ns, bench);
                None
            }
        }
    }

    /// Handles a writable socket: completes the connecting and sends the greeting, or writes pending output.
    pub(crate) fn on_writable<P: Protocol>(&mut self, now_ns: u64, bench: &mut Workbench<'_, P>) {
        let Some(stream) = &self.stream else { return };
        match self.link {
            Link::Connecting { .. } => match stream.tcp.take_error() {
                Ok(None) => {
                    self.connected_before = true;
                    self.waiting_since_ns = now_ns;
                    let missing = bench.protocol.append_greeting(&mut self.out);
                    self.link = if missing == 0 {
                        Link::Ready
                    } else {
                        Link::Greeting { missing }
                    };
                    self.flush(now_ns, bench);
                }
                Ok(Some(error)) | Err(error) => self.lose("cannot connect", &error.to_string(), now_ns, bench),
            },
            Link::Greeting { .. } | Link::Ready => self.flush(now_ns, bench),
            Link::Down { .. } => {}
        }
    }

    /// Reads the available bytes, and records the outcome of each complete reply. `clock` gives the time after the
    /// bytes came; `hung_up` says that the server closed its side, which raises no second event: then everything is
    /// read up to the end.
    pub(crate) fn on_readable<P: Protocol>(
        &mut self,
        hung_up: bool,
        clock: impl Fn() -> u64,
        bench: &mut Workbench<'_, P>,
    ) {
        loop {
            let Some(stream) = &mut self.stream else { return };
            if self.input_end == self.input.len() {
                if self.input_start > 0 {
                    self.input.copy_within(self.input_start..self.input_end, 0);
                    self.input_end -= self.input_start;
                    self.input_start = 0;
                } else {
                    self.input.resize(self.input.len() * 2, 0);
                }
            }
            let space = self.input.len() - self.input_end;
            match stream.read(&mut self.input[self.input_end..]) {
                Ok(0) => return self.lose("connection lost", "closed by the server", clock(), bench),
                Ok(count) => {
                    let now_ns = clock();
                    self.input_end += count;
                    self.waiting_since_ns = now_ns;
                    self.judge(now_ns, bench);
                    // A short read emptied the socket: the next bytes raise a new event.
                    if count < space && !hung_up {
                        break;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return self.lose("connection lost", &error.to_string(), clock(), bench),
            }
        }
    }

    fn judge<P: Protocol>(&mut self, now_ns: u64, bench: &mut Workbench<'_, P>) {
        // The buffer is moved out of `self`, so that replies can borrow it while other fields change.
        let input = std::mem::take(&mut self.input);
        while self.input_start < self.input_end {
            match bench.protocol.parse(&input[self.input_start..self.input_end]) {
                Ok(Some(reply)) => {
                    self.input_start += reply.length;
                    let closes = reply.closes;
                    if !self.on_reply(reply, now_ns, bench) {
                        break;
                    }
                    if closes {
                        self.lose("connection lost", "the server asked to close", now_ns, bench);
                        break;
                    }
                }
                Ok(None) => break,
                Err(_) => {
                    let text = &input[self.input_start..self.input_end.min(self.input_start + 80)];
                    self.lose("malformed reply", &text.escape_ascii().to_string(), now_ns, bench);
                    break;
                }
            }
        }
        self.input = input;
        if self.input_start >= self.input_end {
            self.input_start = 0;
            self.input_end = 0;
        }
    }

    /// Takes one reply; false if the connection is given up.
    fn on_reply<P>(&mut self, reply: Reply<'_>, now_ns: u64, bench: &mut Workbench<'_, P>) -> bool {
        if let Link::Greeting { missing } = self.link {
            if let Verdict::Refused(refusal) = reply.verdict {
                self.lose(
                    "greeting refused",
                    &String::from_utf8_lossy(refusal.text),
                    now_ns,
                    bench,
                );
                return false;
            }
            self.link = if missing == 1 {
                Link::Ready
            } else {
                Link::Greeting { missing: missing - 1 }
            };
            return true;
        }
        let Some(flight) = self.flight.pop_front() else {
            self.lose("malformed reply", "a reply to nothing", now_ns, bench);
            return false;
        };
        self.backoff = BACKOFF;
        let Flight {
            kind,
            key,
            intended_ns,
            writing_back,
        } = flight;
        let reads = match kind {
            Kind::Get => true,
            Kind::Rmw => !writing_back,
            Kind::Set | Kind::Insert => false,
        };
        match reply.verdict {
            Verdict::Missing if reads => bench.recorder.miss(now_ns),
            Verdict::Missing => {
                bench.recorder.fail("write answered nil", &[], intended_ns, now_ns);
                return true;
            }
            Verdict::Refused(refusal) => {
                bench.error_name.clear();
                if refusal.status != 0 {
                    bench.error_name.push_str(&refusal.status.to_string());
                }
                if refusal.status != 0 && !refusal.code.is_empty() {
                    bench.error_name.push(' ');
                }
                bench.error_name.push_str(&String::from_utf8_lossy(refusal.code));
                bench
                    .recorder
                    .fail(&bench.error_name, refusal.text, intended_ns, now_ns);
                return true;
            }
            Verdict::Done => {}
        }
        if kind == Kind::Rmw && !writing_back {
            self.write_backs.push(WriteBack {
                key,
                intended_ns,
                context: reply.context.to_vec(),
            });
            return true;
        }
        if kind == Kind::Insert {
            bench.source.acknowledge(key);
        }
        bench.recorder.complete(kind, intended_ns, now_ns);
        true
    }

    /// Encodes one operation; it leaves with the next flush.
    pub(crate) fn append<P: Protocol>(
        &mut self,
        kind: Kind,
        key: u64,
        intended_ns: u64,
        now_ns: u64,
        bench: &mut Workbench<'_, P>,
    ) {
        if self.flight.is_empty() {
            self.waiting_since_ns = now_ns;
        }
        match kind {
            Kind::Get | Kind::Rmw => bench.protocol.append_get(&mut self.out, key),
            Kind::Set | Kind::Insert => {
                let value = bench.values.draw(&mut bench.source.random);
                bench.protocol.append_set(&mut self.out, key, value, &[]);
            }
        }
        self.flight.push_back(Flight {
            kind,
            key,
            intended_ns,
            writing_back: false,
        });
    }

    /// Encodes the writes of the read-modify-writes whose reads were answered.
    pub(crate) fn append_write_backs<P: Protocol>(&mut self, now_ns: u64, bench: &mut Workbench<'_, P>) {
        if self.flight.is_empty() {
            self.waiting_since_ns = now_ns;
        }
        for write in self.write_backs.drain(..) {
            let value = bench.values.draw(&mut bench.source.random);
            bench
                .protocol
                .append_set(&mut self.out, write.key, value, &write.context);
            let WriteBack { key, intended_ns, .. } = write;
            self.flight.push_back(Flight {
                kind: Kind::Rmw,
                key,
                intended_ns,
                writing_back: true,
            });
        }
    }

    /// Writes all that is encoded, as far as the socket takes it.
    pub(crate) fn flush<P>(&mut self, now_ns: u64, bench: &mut Workbench<'_, P>) {
        while self.written < self.out.len() {
            let Some(stream) = &mut self.stream else { return };
            match stream.write(&self.out[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return self.lose("connection lost", &error.to_string(), now_ns, bench),
            }
        }
        self.out.clear();
        self.written = 0;
        if let Some(Err(error)) = self.stream.as_mut().map(Socket::flush) {
            self.lose("connection lost", &error.to_string(), now_ns, bench);
        }
    }

    /// Gives up on an answer, or a connection attempt, that takes longer than the timeout; tries again when a pause is
    /// over. Returns true if it is time to connect.
    pub(crate) fn on_tick<P>(&mut self, now_ns: u64, timeout_ns: u64, bench: &mut Workbench<'_, P>) -> bool {
        match self.link {
            Link::Down { retry_ns } => return now_ns >= retry_ns,
            Link::Connecting { since_ns } => {
                if now_ns.saturating_sub(since_ns) > timeout_ns {
                    self.lose("cannot connect", "timeout", now_ns, bench);
                }
            }
            Link::Greeting { .. } => {
                if now_ns.saturating_sub(self.waiting_since_ns) > timeout_ns {
                    self.lose("timeout", "no answer to the greeting", now_ns, bench);
                }
            }
            Link::Ready => {
                if !self.flight.is_empty() && now_ns.saturating_sub(self.waiting_since_ns) > timeout_ns {
                    self.lose("timeout", "no answer", now_ns, bench);
                }
            }
        }
        false
    }

    /// Gives the connection up: records its operations in flight as failed, closes it, and schedules an attempt at the
    /// next node.
    pub(crate) fn lose<P>(&mut self, error: &str, text: &str, now_ns: u64, bench: &mut Workbench<'_, P>) {
        if self.is_idle() {
            bench.recorder.count_error(error, text.as_bytes(), now_ns);
        }
        for flight in self.flight.drain(..) {
            bench.recorder.fail(error, text.as_bytes(), flight.intended_ns, now_ns);
            bench.source.give_back(flight.kind, flight.key);
        }
        for write in self.write_backs.drain(..) {
            bench.recorder.fail(error, text.as_bytes(), write.intended_ns, now_ns);
        }
        self.stream = None;
        self.nodes.rotate_left(1);
        self.out.clear();
        self.written = 0;
        self.input_start = 0;
        self.input_end = 0;
        self.link = Link::Down {
            retry_ns: now_ns + self.backoff.next_pause().as_nanos() as u64,
        };
    }
}

fn start_connecting(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = socket2::Socket::new(
        socket2::Domain::for_address(address),
        socket2::Type::STREAM.nonblocking(),
        None,
    )?;
    socket.set_tcp_nodelay(true)?;
    match socket.connect(&address.into()) {
        Ok(()) => {}
        Err(error) if error.raw_os_error() == Some(libc::EINPROGRESS) => {}
        Err(error) => return Err(error),
    }
    Ok(socket.into())
}
