//! Where a node listens: the peer port, the client ports, and the admin socket, a Unix socket at which root and the
//! node's own account need no key. Each port but etcd's lies at a fixed offset from the configured base port.

use std::cell::Cell;
use std::fs::Permissions;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::task::{Context, Poll};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::net::{TcpListener, UnixListener, UnixStream};
use torc_core::cluster::Cluster;
use torc_host::config::{Config, DYNAMODB_PORT, HTTP_PORT, MEMCACHED_PORT, PEER_PORT, RESP_PORT, join_host};

use crate::shell::net::neighbours;
use crate::shell::net::stream::Stream;

/// Connections that wait to be accepted.
const BACKLOG: i32 = 4_096;
/// How long accepting pauses after the system ran out of descriptors: an immediate retry would fail too.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(100);
/// What stands for the address of a caller at the admin socket.
const SOCKET_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    /// HTTP/1.1.
    Http,
    /// The Redis protocol.
    Resp,
    /// DynamoDB's API, over HTTP/1.1.
    DynamoDb,
    /// memcached's text and meta protocols.
    Memcached,
    /// etcd's API at this one of `etcd.ports`: gRPC over HTTP/2, and JSON over either version.
    Etcd(u16),
}

/// The client ports without which a node does not start: each one's offset from the base port, and what is spoken
/// there, with TLS or without.
const CLIENT_PORTS: [(u16, Protocol); 2] = [(HTTP_PORT, Protocol::Http), (RESP_PORT, Protocol::Resp)];

pub struct Ports {
    /// The peer port. `None` at a node that is secured only by a password, which can't protect connections between
    /// nodes, so the node stays alone.
    pub peers: Option<TcpListener>,
    pub clients: Listeners,
}

/// The listening sockets for clients.
pub struct Listeners {
    ports: Vec<(TcpListener, Protocol)>,
    admin: Option<AdminSocket>,
    /// The index of the port that is polled first. It rotates, so that a flood at one port starves no other.
    first: Cell<usize>,
}

struct AdminSocket {
    listener: UnixListener,
    path: PathBuf,
}

/// A client that has connected.
pub struct Arrival {
    pub stream: Stream,
    pub address: SocketAddr,
    pub protocol: Protocol,
}

impl Ports {
    /// # Errors
    /// A port is in use.
    pub fn bind(config: &Config) -> anyhow::Result<Self> {
        let peers = (!config.must_be_alone()).then(|| bind(config, PEER_PORT)).transpose()?;
        let mut clients = Listeners {
            ports: Vec::new(),
            admin: None,
            first: Cell::new(0),
        };
        clients.open_ports(config)?;
        Ok(Self { peers, clients })
    }
}

impl Listeners {
    /// Opens the HTTP port and the Redis port.
    ///
    /// # Errors
    /// One is in use; all stay closed.
    pub fn open_ports(&mut self, config: &Config) -> anyhow::Result<()> {
        let open = |(offset, protocol)| Ok((bind(config, offset)?, protocol));
        self.ports = CLIENT_PORTS.into_iter().map(open).collect::<anyhow::Result<_>>()?;
        Ok(())
    }

    /// Opens the DynamoDB, memcached and etcd ports, and returns their addresses. One that is taken is noted in
    /// `closed_ports` and is no error, since it must not keep an upgraded node from serving. They are opened last,
    /// because only the cluster state says which ports other members need.
    pub fn open_later_ports(
        &mut self,
        config: &Config,
        cluster: &Cluster,
        closed_ports: &mut Vec<String>,
    ) -> [Option<String>; 3] {
        closed_ports.clear();
        let mut open = |port: u16, protocol, warning: &str| {
            let address = join_host(&config.host, port);
            let opened = match neighbours::owner_of(port, config, cluster) {
                Some(other) => Err(anyhow::anyhow!(
                    "{address} belongs to the node {other}; choose base ports that are 10 apart"
                )),
                None if matches!(protocol, Protocol::Etcd(_)) => {
                    listen(&address).with_context(|| format!("cannot listen on {address}; free the port"))
                }
                None => bind(config, port - config.base_port),
            };
            let warn = |error: &anyhow::Error| {
                tracing::warn!(why = format!("{error:#}"), "{warning}");
                closed_ports.push(format!("{warning} ({error:#})"));
            };
            self.ports.push((opened.inspect_err(warn).ok()?, protocol));
            Some(address)
        };
        let warning = "DynamoDB is not served; `dynamodb.enabled = false` ends this warning";
        let has_dynamodb = config.dynamodb.enabled;
        let dynamodb = has_dynamodb.then(|| open(config.base_port + DYNAMODB_PORT, Protocol::DynamoDb, warning));
        let warning = "memcached is not served; an empty `memcached.bucket` ends this warning";
        let has_memcached = !config.memcached.bucket.is_empty();
        let memcached = has_memcached.then(|| open(config.base_port + MEMCACHED_PORT, Protocol::Memcached, warning));
        let warning = "a port of `etcd.ports` is not served";
        let etcd = (config.etcd.ports.iter()).filter_map(|it| open(it.port, Protocol::Etcd(it.port), warning));
        let etcd = etcd.reduce(|all, next| format!("{all} {next}"));
        [dynamodb.flatten(), memcached.flatten(), etcd]
    }

    /// Closes the client ports. The admin socket stays open.
    pub fn close_ports(&mut self) {
        self.ports.clear();
    }

    /// Opens the admin socket, if the node is secured.
    ///
    /// # Errors
    /// Why not, and what to do.
    pub fn open_admin_socket(&mut self, config: &Config) -> anyhow::Result<()> {
        let Some(path) = config.admin_socket() else {
            return Ok(());
        };
        let is_full = |error: &anyhow::Error| {
            error.downcast_ref().map(std::io::Error::kind) == Some(std::io::ErrorKind::StorageFull)
        };
        let mut opened = AdminSocket::open(&path);
        while opened.as_ref().is_err_and(is_full) && torc_store::spend_reserve(&config.dir) {
            opened = AdminSocket::open(&path);
        }
        let opened = opened.with_context(|| {
            let path = path.display();
            format!("cannot listen on {path}; set `admin_socket` to a free path of at most 100 bytes")
        });
        self.admin = Some(opened?);
        Ok(())
    }

    /// True if only this machine can reach the client ports.
    pub fn are_local(&self) -> bool {
        (self.ports.iter()).all(|(port, _)| port.local_addr().is_ok_and(|address| address.ip().is_loopback()))
    }

    /// Accepts the next client, at any port or at the admin socket.
    pub async fn accept(&self) -> Arrival {
        use std::io::ErrorKind::{ConnectionAborted, ConnectionReset, Interrupted};
        let mut has_failed = false;
        loop {
            match std::future::poll_fn(|context| self.poll_accept(context)).await {
                Ok(arrival) => return arrival,
                // That client has gone. The next one is not concerned.
                Err(error) if matches!(error.kind(), ConnectionAborted | ConnectionReset | Interrupted) => {}
                Err(error) => {
                    if !std::mem::replace(&mut has_failed, true) {
                        tracing::warn!(%error, "cannot accept clients for now");
                    }
                    tokio::time::sleep(ACCEPT_AGAIN_AFTER).await;
                }
            }
        }
    }

    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<std::io::Result<Arrival>> {
        if let Some(admin) = &self.admin
            && let Poll::Ready(accepted) = admin.listener.poll_accept(context)
        {
            return Poll::Ready(accepted.map(|(socket, _)| Arrival {
                stream: Stream::Unix(socket),
                address: SOCKET_ADDRESS,
                protocol: Protocol::Http,
            }));
        }
        let first = self.first.replace((self.first.get() + 1) % self.ports.len().max(1));
        for (port, protocol) in self.ports.iter().cycle().skip(first).take(self.ports.len()) {
            if let Poll::Ready(accepted) = port.poll_accept(context) {
                return Poll::Ready(accepted.map(|(socket, address)| Arrival {
                    stream: Stream::Tcp(socket),
                    address,
                    protocol: *protocol,
                }));
            }
        }
        Poll::Pending
    }
}

impl AdminSocket {
    fn open(path: &Path) -> anyhow::Result<Self> {
        // A node that was killed has left its socket behind.
        if std::fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
            let is_served = std::os::unix::net::UnixStream::connect(path).is_ok();
            ensure!(!is_served, "another process listens there");
            std::fs::remove_file(path)?;
        }
        let socket = Self {
            listener: UnixListener::bind(path)?,
            path: path.to_owned(),
        };
        std::fs::set_permissions(path, Permissions::from_mode(0o600))?;
        Ok(socket)
    }
}

impl Drop for AdminSocket {
    fn drop(&mut self) {
        // If this fails, the next start removes the socket.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// The uid of a caller at the admin socket, if it is root or the node's own account. The file's mode says the same, but
/// not in the moment after it is made, nor after somebody has changed it.
pub fn administrator(socket: &UnixStream) -> Option<u32> {
    let uid = socket.peer_cred().ok()?.uid();
    (uid == 0 || uid == rustix::process::geteuid().as_raw()).then_some(uid)
}

fn listen(address: &str) -> anyhow::Result<TcpListener> {
    use socket2::{Domain, Socket, Type};
    let address: SocketAddr = std::net::ToSocketAddrs::to_socket_addrs(address)?
        .next()
        .context("the host has no address")?;
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(socket2::Protocol::TCP))?;
    // A node that was killed must not wait for the connections of its previous run to time out.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(TcpListener::from_std(socket.into())?)
}

/// Listens at this offset from the base port.
fn bind(config: &Config, port: u16) -> anyhow::Result<TcpListener> {
    let text = config.address(port);
    listen(&text).with_context(|| {
        let hint = match port {
            PEER_PORT => {
                " (a node whose base port is 3 lower serves DynamoDB there, unless `dynamodb.enabled = false`)"
            }
            _ => "",
        };
        format!("cannot listen on {text}; free the port or choose another --base-port{hint}")
    })
}
