//! A wide-area link between two data centres on one machine. `POST /v1/faults` can neither delay the messages to some
//! peers alone, nor touch a connection. So each node advertises a relay of this process, which can.
//!
//! A relay learns its caller's data centre from the caller's hello, so the cluster must not be secured.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Result, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

/// The first half of the nodes is in the first.
pub const DATA_CENTRES: [&str; 2] = ["east", "west"];

/// From a node's base port: its port for peers, and the base port that it advertises.
const PEER_PORT: u16 = 1;
const ADVERTISED_PORT: u16 = 5;
/// How often a connection that is held looks whether the link is back.
const HELD_POLL_INTERVAL: Duration = Duration::from_millis(20);
const CHUNK_BYTES: usize = 64 << 10;

/// The state of the link. Connections within a data centre are always up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Link {
    Up,
    /// All connections together carry so many bytes a second in each direction. The rest waits in buffers.
    Narrow(u32),
    /// A black hole: nothing arrives, and nobody is told. What TCP would send again arrives once the link is up.
    Held,
    /// Whoever sends anything loses the connection, as at a firewall that rejects.
    Reset,
}

/// The relays of all nodes. Each ends with its connections, and no new one is taken after a drop.
pub struct Wan {
    base_ports: Vec<u16>,
    shared: Arc<Shared>,
}

struct Shared {
    one_way: Duration,
    link: Mutex<Link>,
    /// For each direction, when a narrow link has sent what it was given.
    busy_until: Mutex<[Instant; 2]>,
    is_over: AtomicBool,
}

impl Wan {
    /// Listens for the nodes with these base ports, each of which leaves the ports up to its base port + 9 free.
    pub fn start(base_ports: Vec<u16>, round_trip: Duration) -> Result<Self> {
        let shared = Arc::new(Shared {
            one_way: round_trip / 2,
            link: Mutex::new(Link::Up),
            busy_until: Mutex::new([Instant::now(); 2]),
            is_over: AtomicBool::new(false),
        });
        let wan = Self { base_ports, shared };
        for (at, &base_port) in wan.base_ports.iter().enumerate() {
            let listener = TcpListener::bind(relay_address(base_port))?;
            let shared = Arc::clone(&wan.shared);
            let own = wan.data_centre(at);
            std::thread::spawn(move || shared.accept(&listener, own, base_port + PEER_PORT));
        }
        Ok(wan)
    }

    pub fn data_centre(&self, node: usize) -> &'static str {
        DATA_CENTRES[2 * node / self.base_ports.len()]
    }

    /// The lines of a node's `torc.toml` that set `dc`, `advertise` and `join`.
    pub fn settings(&self, node: usize) -> String {
        let dc = self.data_centre(node);
        let advertised = self.base_ports[node] + ADVERTISED_PORT;
        let join = Vec::from_iter(self.base_ports.iter().copied().map(relay_address));
        format!("dc = {dc:?}\nadvertise = \"127.0.0.1:{advertised}\"\njoin = {join:?}\n")
    }

    pub fn set(&self, link: Link) {
        *self.shared.link.lock().expect("no holder panics") = link;
    }
}

impl Drop for Wan {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        self.set(Link::Reset);
        for &base_port in &self.base_ports {
            // A caller makes the listener's thread look at the flag.
            let _ = TcpStream::connect(relay_address(base_port));
        }
    }
}

fn relay_address(base_port: u16) -> String {
    format!("127.0.0.1:{}", base_port + ADVERTISED_PORT + PEER_PORT)
}

impl Shared {
    fn accept(self: Arc<Self>, listener: &TcpListener, own: &'static str, peer_port: u16) {
        for caller in listener.incoming().flatten() {
            if self.is_over.load(Ordering::Relaxed) {
                return;
            }
            let shared = Arc::clone(&self);
            // An error closes both ends, and the nodes call again.
            std::thread::spawn(move || shared.relay(caller, own, peer_port));
        }
    }

    /// How long a link takes to send these bytes, and all that it was given before.
    fn queue_time(&self, link: Link, sender: &str, bytes: usize) -> Duration {
        let Link::Narrow(bytes_per_second) = link else {
            return Duration::ZERO;
        };
        let now = Instant::now();
        let mut busy_until = self.busy_until.lock().expect("no holder panics");
        let until = &mut busy_until[usize::from(sender == DATA_CENTRES[0])];
        *until = now.max(*until) + Duration::from_secs(bytes as u64) / bytes_per_second;
        *until - now
    }

    fn relay(&self, mut caller: TcpStream, own: &str, peer_port: u16) -> Result<()> {
        let (hello, data_centre) = read_hello(&mut caller)?;
        let is_remote = data_centre != own;
        let link = || match is_remote {
            true => *self.link.lock().expect("no holder panics"),
            false => Link::Up,
        };
        while matches!(link(), Link::Held | Link::Reset) {
            // Nothing follows a hello until it is answered, so a caller that is readable has given up.
            if link() == Link::Reset || readable([&caller], Some(HELD_POLL_INTERVAL))? == [true] {
                return Ok(());
            }
        }
        let callee = TcpStream::connect(("127.0.0.1", peer_port))?;
        let delay = if is_remote { self.one_way } else { Duration::ZERO };
        let mut directions = [Direction::new(&caller, &callee)?, Direction::new(&callee, &caller)?];
        directions[0].chunks.push_back((Instant::now() + delay, hello));
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let due = directions.iter().filter_map(Direction::due).min();
            let wait = due.map(|due| due.saturating_duration_since(Instant::now()));
            let are_readable = readable([&caller, &callee], wait)?;
            match link() {
                Link::Up | Link::Narrow(_) => {}
                Link::Held => {
                    std::thread::sleep(HELD_POLL_INTERVAL);
                    continue;
                }
                // The kernel answers with RST if a socket is closed with unread bytes.
                Link::Reset => return Ok(()),
            }
            let senders = [data_centre, own];
            for ((direction, is_readable), sender) in directions.iter_mut().zip(are_readable).zip(senders) {
                if is_readable {
                    direction.receive(&mut buffer, |bytes| delay + self.queue_time(link(), sender, bytes))?;
                }
                direction.deliver()?;
            }
        }
    }
}

/// What is on its way from one end of a connection to the other.
struct Direction<'a> {
    from: &'a TcpStream,
    to: &'a TcpStream,
    /// Each with the time of its arrival.
    chunks: VecDeque<(Instant, Vec<u8>)>,
}

impl<'a> Direction<'a> {
    fn new(from: &'a TcpStream, to: &'a TcpStream) -> Result<Self> {
        to.set_nodelay(true)?;
        let chunks = VecDeque::new();
        Ok(Self { from, to, chunks })
    }

    fn due(&self) -> Option<Instant> {
        self.chunks.front().map(|(due, _)| *due)
    }

    /// At the end of the stream, what was sent before it still arrives, and then this fails.
    fn receive(&mut self, buffer: &mut [u8], delay_of: impl Fn(usize) -> Duration) -> Result<()> {
        let count = self.from.read(buffer)?;
        let delay = delay_of(count);
        if count == 0 {
            std::thread::sleep(delay);
            self.deliver()?;
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let chunk = buffer[..count].to_vec();
        self.chunks.push_back((Instant::now() + delay, chunk));
        Ok(())
    }

    fn deliver(&mut self) -> Result<()> {
        while self.due().is_some_and(|due| due <= Instant::now()) {
            let (_, chunk) = self.chunks.pop_front().expect("one is due");
            self.to.write_all(&chunk)?;
        }
        Ok(())
    }
}

/// Reads until the caller has named its data centre. Returns all that was read, and that name.
fn read_hello(caller: &mut TcpStream) -> Result<(Vec<u8>, &'static str)> {
    let mut hello = Vec::new();
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let count = caller.read(&mut buffer)?;
        if count == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        hello.extend_from_slice(&buffer[..count]);
        let is_named = |name: &&str| hello.windows(name.len()).any(|bytes| bytes == name.as_bytes());
        if let Some(name) = DATA_CENTRES.into_iter().find(is_named) {
            return Ok((hello, name));
        }
    }
}

/// Waits until one of the streams has bytes or has ended, or the time is over.
fn readable<const N: usize>(streams: [&TcpStream; N], time_max: Option<Duration>) -> Result<[bool; N]> {
    let mut polled = streams.map(|stream| PollFd::new(stream, PollFlags::IN));
    let time_max = time_max.map(|time| Timespec::try_from(time).expect("a short time"));
    match poll(&mut polled, time_max.as_ref()) {
        Ok(_) | Err(Errno::INTR) => Ok(polled.map(|stream| !stream.revents().is_empty())),
        Err(error) => Err(error.into()),
    }
}
