//! One connection at an etcd port. It has many requests under way, whose memory and timeouts count as one client's.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use rustls::pki_types::CertificateDer;
use tokio::sync::Semaphore;
use torc_etcd::{Code, Error, Result};
use torc_host::tls::client_certificates::{ClientAuthorities, common_name};

use crate::shell::clients::timeouts::KEEPALIVE_TIME;
use crate::shell::clients::{Client, State};
use crate::shell::net::stream::Stream;
use crate::shell::shards::Shard;

/// The jobs that one connection may have under way. Further ones wait.
pub const JOBS_MAX: usize = 1_024;
/// The watch streams, locks and other calls without an end that one connection may have. jetcd opens a stream for each
/// watch. Further ones are refused, or they would keep the client's other requests from being sent.
const LASTING_CALLS_MAX: usize = 10_000;
/// The calls that one connection may have under way. gRPC's clients queue further ones.
pub const STREAMS_MAX: u32 = (LASTING_CALLS_MAX + JOBS_MAX) as u32;
/// A response up to this length is never refused for lack of memory: it takes less than its request did.
pub const SHORT_BYTES: usize = 2 << 10;
/// The memory of a request beside its bytes: its task, its head and its state in HTTP/2.
const REQUEST_BYTES: usize = 2 << 10;

pub struct Connection {
    pub shard: Rc<Shard>,
    pub client: Rc<Client>,
    pub port: u16,
    /// The name of the port's bucket. A restore may give that name to another bucket.
    pub bucket: String,
    pub certificate: Option<Certificate>,
    held_bytes: Cell<usize>,
    /// The transfers under way, by the numbers that they got when they began. The oldest has the connection's timeout.
    transfers: RefCell<BTreeMap<u64, Transfer>>,
    pub jobs: Semaphore,
    lasting_calls: Cell<usize>,
    /// How many jobs are under way whose requests the client has cancelled.
    pub cancelled_jobs: Cell<usize>,
    /// How many requests of a client that has shown no key are under way.
    pub keyless_requests: Cell<usize>,
}

/// Counts a call without an end, until it is dropped.
pub struct LastingCall(Rc<Connection>);

/// What a client has shown in its TLS handshake.
pub struct Certificate {
    pub common_name: String,
    chain: Vec<CertificateDer<'static>>,
    /// The authorities that were last seen to vouch for it.
    vouchers: RefCell<Option<ClientAuthorities>>,
}

/// A request or a response that has begun to cross the network. It must get on, or its connection is closed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Transfer {
    Sending,
    Reading,
}

/// One request's part of its connection's memory and state, until it is dropped.
pub struct Held {
    connection: Rc<Connection>,
    bytes: Cell<usize>,
    /// The number of its transfer.
    transfer: Cell<Option<u64>>,
}

impl Connection {
    pub fn new(shard: &Rc<Shard>, client: &Rc<Client>, stream: &Stream, port: u16) -> Self {
        let mut ports = shard.shared.config.etcd.ports.iter();
        let listed = ports.find(|it| it.port == port).expect("only listed ports are open");
        let chain = match stream {
            Stream::Tls(tls) => tls.get_ref().1.peer_certificates().filter(|chain| !chain.is_empty()),
            Stream::Tcp(_) | Stream::Unix(_) => None,
        };
        // gRPC's clients keep their connections for good. TCP's keepalive finds those that are dead.
        client.enter(State::Listening);
        stream.keep_alive(KEEPALIVE_TIME);
        Self {
            shard: Rc::clone(shard),
            client: Rc::clone(client),
            port,
            bucket: listed.bucket.clone(),
            certificate: chain.map(|chain| Certificate {
                common_name: common_name(&chain[0]).unwrap_or_default(),
                chain: chain.to_vec(),
                vouchers: RefCell::default(),
            }),
            held_bytes: Cell::new(0),
            transfers: Default::default(),
            jobs: Semaphore::new(JOBS_MAX),
            lasting_calls: Cell::new(0),
            cancelled_jobs: Cell::new(0),
            keyless_requests: Cell::new(0),
        }
    }
}

impl LastingCall {
    pub fn admit(connection: &Rc<Connection>) -> Result<Self> {
        if connection.lasting_calls.get() >= LASTING_CALLS_MAX {
            let text =
                format!("a connection may have {LASTING_CALLS_MAX} streams and waits for locks; open another one");
            return Err(Error::new(Code::ResourceExhausted, text));
        }
        connection.lasting_calls.update(|calls| calls + 1);
        Ok(Self(Rc::clone(connection)))
    }
}

impl Drop for LastingCall {
    fn drop(&mut self) {
        self.0.lasting_calls.update(|calls| calls - 1);
    }
}

impl Certificate {
    /// True if these authorities vouch for it. They may have changed since the handshake.
    pub fn is_trusted_by(&self, authorities: ClientAuthorities) -> bool {
        let is_known = self.vouchers.borrow().as_ref() == Some(&authorities);
        let is_trusted = is_known || authorities.vouch_for(&self.chain);
        self.vouchers.replace(is_trusted.then_some(authorities));
        is_trusted
    }
}

impl Held {
    pub fn new(connection: &Rc<Connection>) -> Self {
        Self {
            connection: Rc::clone(connection),
            bytes: Cell::new(0),
            transfer: Cell::new(None),
        }
    }

    /// Holds this many bytes, if the clients' budget has them.
    pub fn try_hold(&self, bytes: usize) -> Result<()> {
        let connection = &self.connection;
        let bytes_now = self.bytes.get();
        let all = connection.held_bytes.get() - bytes_now + REQUEST_BYTES + bytes;
        if REQUEST_BYTES + bytes > bytes_now && all > connection.client.may_hold() {
            connection.shard.shared.clients.memory_budget.refuse();
            return Err(Error::TOO_MANY_REQUESTS);
        }
        self.hold(bytes);
        Ok(())
    }

    /// Holds bytes that are in memory already.
    pub fn hold(&self, bytes: usize) {
        self.set(REQUEST_BYTES + bytes);
    }

    fn set(&self, bytes: usize) {
        let all = &self.connection.held_bytes;
        let before = self.bytes.replace(bytes);
        all.update(|all| all - before + bytes);
        self.connection.client.holds(all.get());
    }

    pub fn enter(&self, transfer: Option<Transfer>) {
        let client = &self.connection.client;
        let transfers = &mut *self.connection.transfers.borrow_mut();
        let before = self.transfer.get();
        if before.map(|number| transfers[&number]) == transfer {
            return;
        } else if before.is_some() && before.as_ref() == transfers.keys().next() {
            client.restart_timeout();
        }
        let number = transfers.keys().next_back().map_or(0, |last| last + 1);
        before.and_then(|before| transfers.remove(&before));
        transfers.extend(transfer.map(|transfer| (number, transfer)));
        self.transfer.set(transfer.map(|_| number));
        client.enter(match transfers.values().next() {
            None => State::Listening,
            Some(Transfer::Sending) => State::Sending,
            Some(Transfer::Reading) => State::Reading,
        });
    }

    /// The client has taken so many bytes of the response. That is progress unless an older transfer waits.
    pub fn has_sent(&self, bytes: usize) {
        if self.transfer.get().as_ref() == self.connection.transfers.borrow().keys().next() {
            self.connection.client.has_read(bytes);
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.enter(None);
        self.set(0);
    }
}
