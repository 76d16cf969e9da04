//! A blocking connection to a Redis port, over TCP or TLS.

use std::collections::BTreeMap;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use torc_host::http_client::server_name;
use torc_redis::{Reply, wire};

const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// As long as a replica of Redis waits for its primary.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(60);
/// More than a node gives for DUMP, which has the longest reply that a load asks for.
const REPLY_BYTES_MAX: u64 = 128 << 20;

/// A name and its arguments.
pub(crate) type Command = Vec<Bytes>;

pub(crate) trait Stream: Read + Write + Send {}

impl<T: Read + Write + Send> Stream for T {}

pub(crate) struct Connection {
    pub stream: BufReader<Box<dyn Stream>>,
    /// The same socket, for its timeouts and its address.
    pub socket: TcpStream,
}

pub(crate) fn command<const N: usize>(words: [&(dyn AsRef<[u8]> + '_); N]) -> Command {
    words.map(|word| Bytes::copy_from_slice(word.as_ref())).into()
}

/// The text of an error reply.
pub(crate) fn error_in(reply: &Reply) -> Option<String> {
    let Reply::Error(text) = reply else { return None };
    Some(String::from_utf8_lossy(text).into_owned())
}

/// The number of keys in each database, as `INFO keyspace` gives it.
pub(crate) fn key_counts_in(info: &str) -> BTreeMap<u64, u64> {
    let count = |line: &str| {
        let (database, rest) = line.strip_prefix("db")?.split_once(":keys=")?;
        database.parse().ok().zip(rest.split(',').next()?.parse().ok())
    };
    info.lines().filter_map(count).collect()
}

/// True if a command that Torc has refused with this error may succeed in a moment, at this node or at another.
pub(crate) fn is_temporary(error: &str) -> bool {
    ["UNKNOWN", "NOREPLICAS", "BUSY ", "TRYAGAIN", "LOADING"]
        .iter()
        .any(|code| error.starts_with(code))
}

/// Torc's reply to a command, unless it is a temporary error.
pub(crate) fn ask(connection: &mut Connection, command: &Command) -> io::Result<Reply> {
    let reply = connection.ask(command)?;
    error_in(&reply)
        .filter(|error| is_temporary(error))
        .map_or(Ok(reply), |error| Err(io::Error::other(error)))
}

impl Connection {
    /// With `tls`, the server's certificate must name the host.
    pub(crate) fn open(address: &str, tls: Option<Arc<ClientConfig>>) -> io::Result<Self> {
        let connect = |socket: SocketAddr| TcpStream::connect_timeout(&socket, CONNECT_TIME_MAX);
        let nowhere = Err(ErrorKind::AddrNotAvailable.into());
        let socket = address
            .to_socket_addrs()?
            .fold(nowhere, |tried, socket| tried.or_else(|_| connect(socket)))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(SILENCE_MAX))?;
        socket.set_write_timeout(Some(SILENCE_MAX))?;
        let stream: Box<dyn Stream> = match tls {
            None => Box::new(socket.try_clone()?),
            Some(config) => {
                let client = ClientConnection::new(config, server_name(address).map_err(io::Error::other)?);
                Box::new(StreamOwned::new(client.map_err(io::Error::other)?, socket.try_clone()?))
            }
        };
        Ok(Self {
            stream: BufReader::with_capacity(64 << 10, stream),
            socket,
        })
    }

    pub(crate) fn send<'a>(&mut self, commands: impl IntoIterator<Item = &'a Command>) -> io::Result<()> {
        let mut out = Vec::new();
        commands
            .into_iter()
            .for_each(|command| wire::write_command(&mut out, command));
        self.stream.get_mut().write_all(&out)?;
        self.stream.get_mut().flush()
    }

    /// Sends a pipeline, and reads a reply for each of its commands.
    pub(crate) fn ask_all(&mut self, commands: &[Command]) -> io::Result<Vec<Reply>> {
        self.send(commands)?;
        commands
            .iter()
            .map(|_| wire::read_reply_within(&mut self.stream, REPLY_BYTES_MAX))
            .collect()
    }

    pub(crate) fn ask(&mut self, command: &Command) -> io::Result<Reply> {
        self.send([command])?;
        wire::read_reply_within(&mut self.stream, REPLY_BYTES_MAX)
    }
}
