//! A Redis server that `torc load --from` copies. This program acts as its replica: it gets a snapshot, and then
//! every write.

use std::collections::BTreeMap;
use std::io::{self, BufRead, ErrorKind, Read};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustls::ClientConfig;
use torc_core::base::limits::DATABASES_MAX;
use torc_frontends::http::percent_decode;
use torc_host::escaping::one_line;
use torc_redis::{Reply, wire};

use super::connection::{Command, Connection, SILENCE_MAX, command, error_in, key_counts_in};
use super::snapshot::now_ms;
use super::spool::{self, spool};
use super::topology::{Primary, Topology};
use super::{RedisArgs, tls};
use crate::client::address::host_and_port;
use crate::client::wrong_port;
use crate::failure::Failure;

const DEFAULT_PORT: u16 = 6379;
/// How often the applied offset is reported (`REPLCONF ACK`). A server drops a replica that reports none.
const ACKNOWLEDGE_EVERY: Duration = Duration::from_secs(1);
/// A snapshot whose length is not known begins with `$EOF:` and a random mark of this length, and ends with that mark.
const MARK_BYTES: usize = 40;

pub(crate) struct Source {
    /// The server's name for messages, without the password.
    pub name: String,
    origin: Origin,
    /// The connection for questions. Replication has one of its own.
    connection: Connection,
}

/// All that it takes to connect to a server.
#[derive(Clone)]
pub(crate) struct Origin {
    address: Address,
    tls: Option<Arc<ClientConfig>>,
}

/// How far a server has come.
pub(crate) struct Position {
    /// How many bytes of writes it has produced for replicas.
    pub offset: u64,
    /// It is a replica, and has no link to its primary.
    pub is_cut_off: bool,
}

/// What a key held at one point of a server's stream.
pub(crate) struct KeyState {
    pub offset: u64,
    pub database: u64,
    pub key: Bytes,
    /// Its DUMP, if it existed.
    pub payload: Option<Bytes>,
    /// In milliseconds since 1970; 0 for never.
    pub expires_ms: u64,
}

#[derive(Clone, Debug, PartialEq)]
struct Address {
    host_and_port: String,
    is_tls: bool,
    login: Option<Command>,
}

pub(crate) struct Replica {
    /// The snapshot, and then the writes.
    pub stream: spool::Reader,
    /// The server's replication id, which changes when its history does.
    id: String,
    /// The server's offset at the snapshot.
    first_offset: u64,
    /// The position in `stream` of the first write.
    start: u64,
    /// The server's offset up to which all is applied.
    applied: Arc<AtomicU64>,
    /// The snapshot is followed by an end mark of `MARK_BYTES`.
    has_mark: bool,
}

impl Address {
    /// No error repeats the text, which may hold a password.
    fn parse(url: &str, usual_password: Option<String>) -> Result<Self, &'static str> {
        const FORM: &str = "write redis://HOST:PORT or rediss://USER:PASSWORD@HOST:PORT, or else etcd:// or torc://";
        let (scheme @ ("redis" | "rediss" | "valkey" | "valkeys"), rest) = url.trim().split_once("://").ok_or(FORM)?
        else {
            return Err(FORM);
        };
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (place, "") = place.split_once('/').unwrap_or((place, "")) else {
            return Err("leave the database out of the address: all are copied, or the one that --database names");
        };
        let host_and_port = host_and_port(place, Some(DEFAULT_PORT)).ok_or(FORM)?;
        let decode = |text| percent_decode(text).map_err(|_| "write a % in a user or a password as %25");
        let (user, password) = match (login.split_once(':'), usual_password) {
            (Some((user, password)), _) => (decode(user)?, decode(password)?),
            (None, Some(password)) => (decode(login)?, password.into()),
            (None, None) => (Default::default(), decode(login)?),
        };
        let words = ["AUTH".into(), user, password.clone()]
            .into_iter()
            .filter(|word| !word.is_empty());
        let login = (!password.is_empty()).then(|| words.collect());
        Ok(Self {
            host_and_port,
            is_tls: matches!(scheme, "rediss" | "valkeys"),
            login,
        })
    }
}

fn accepted(reply: Reply) -> io::Result<Reply> {
    error_in(&reply).map_or(Ok(reply), |error| {
        Err(io::Error::other(format!("it says: {}", one_line(error))))
    })
}

fn offset_in(info: &str) -> Option<u64> {
    info.lines()
        .find_map(|line| line.strip_prefix("master_repl_offset:"))?
        .parse()
        .ok()
}

impl Source {
    pub(crate) fn open(args: &RedisArgs) -> Result<Self, Failure> {
        let url = args.from.as_deref().unwrap_or_default();
        let address = Address::parse(url, std::env::var("REDISCLI_AUTH").ok());
        let address = address.map_err(|why| Failure::local("bad_address", format!("--from: {why}")))?;
        let tls = args.tls.config(address.is_tls, "rediss")?;
        wrong_port::unless_redis("--from", &address.host_and_port, address.is_tls)?;
        Self::at(Origin { address, tls })
    }

    /// A primary of this server's cluster, which takes the same password and certificates.
    pub(crate) fn beside(&self, primary: &Primary) -> Result<Self, Failure> {
        let mut origin = self.origin.clone();
        if !primary.is_myself {
            origin.address.host_and_port = primary.address.host_and_port(origin.address.is_tls);
        }
        Self::at(origin)
    }

    /// True if this server takes no connection at the address that it announces, as when it is reached by a tunnel.
    pub(crate) fn is_tunnelled(&self, topology: &Topology) -> bool {
        let Some(own) = &topology.own_address else { return false };
        Connection::open(&own.host_and_port(self.origin.address.is_tls), None).is_err()
    }

    fn at(origin: Origin) -> Result<Self, Failure> {
        let name = origin.name();
        let connection = origin.connect().map_err(|error| failure(&name, &error))?;
        Ok(Self {
            name,
            origin,
            connection,
        })
    }

    pub(crate) fn origin(&self) -> &Origin {
        &self.origin
    }

    pub(crate) fn is_cluster(&mut self) -> Result<bool, Failure> {
        Ok(self.info("cluster")?.lines().any(|line| line == "cluster_enabled:1"))
    }

    pub(crate) fn topology(&mut self) -> Result<Topology, Failure> {
        let text = self.text(&command([&"CLUSTER", &"NODES"]))?;
        Topology::parse(&String::from_utf8_lossy(&text)).ok_or_else(|| self.strange("its CLUSTER NODES is malformed"))
    }

    /// Its FUNCTION DUMP.
    pub(crate) fn libraries(&mut self) -> Result<Bytes, Failure> {
        self.text(&command([&"FUNCTION", &"DUMP"]))
    }

    /// How many databases it has, at most as many as Torc. A server that does not tell counts as having them all.
    pub(crate) fn database_count(&mut self) -> Result<u64, Failure> {
        let selects = Vec::from_iter((1..DATABASES_MAX).map(|number| command([&"SELECT", &number.to_string()])));
        let replies = self
            .connection
            .ask_all(&selects)
            .map_err(|error| failure(&self.name, &error))?;
        let is_missing = |error: &String| error.contains("out of range") || error.contains("cluster mode");
        Ok(u64::from(DATABASES_MAX) - replies.iter().filter_map(error_in).filter(is_missing).count() as u64)
    }

    /// The number of keys in each database.
    pub(crate) fn key_counts(&mut self) -> Result<BTreeMap<u64, u64>, Failure> {
        Ok(key_counts_in(&self.info("keyspace")?))
    }

    /// Fails if the server is no longer the one that `replica` follows.
    pub(crate) fn position(&mut self, replica: &Replica) -> Result<Position, Failure> {
        let info = self.info("replication")?;
        let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name));
        if field("master_replid:").is_some_and(|id| id != replica.id) {
            return Err(self.strange("it has restarted or failed over, so its writes can't be followed further"));
        }
        Ok(Position {
            offset: offset_in(&info).ok_or_else(|| self.strange("its INFO has no master_repl_offset"))?,
            is_cut_off: field("master_link_status:").is_some_and(|status| status != "up"),
        })
    }

    /// Reads a key and the server's offset in one transaction. The inner error is the server's refusal.
    pub(crate) fn key_state(&mut self, database: u64, key: &Bytes) -> Result<Result<KeyState, String>, Failure> {
        match self.key_state_by("PEXPIRETIME", 0, database, key)? {
            // Redis 6 tells only the time that is left.
            Err(_) => self.key_state_by("PTTL", now_ms(), database, key),
            state => Ok(state),
        }
    }

    /// The command `expiry` gives the key's expiry as the time after `since_ms`.
    fn key_state_by(
        &mut self,
        expiry: &str,
        since_ms: u64,
        database: u64,
        key: &Bytes,
    ) -> Result<Result<KeyState, String>, Failure> {
        let questions = [
            // A replica in a cluster serves reads only after this, and any other server refuses it.
            command([&"READONLY"]),
            command([&"SELECT", &database.to_string()]),
            command([&"MULTI"]),
            command([&"INFO", &"replication"]),
            command([&"DUMP", key]),
            command([&expiry, key]),
            command([&"EXEC"]),
        ];
        let replies = self.ask_all(&questions).map_err(|error| failure(&self.name, &error))?;
        // Database 0 is the only one of a server that refuses SELECT.
        let refusal = replies[if database == 0 { 2 } else { 1 }..].iter().find_map(error_in);
        if refusal.is_none()
            && let Some(Reply::Array(answers)) = replies.last()
            && let [
                Reply::Bulk(info),
                dump @ (Reply::Bulk(_) | Reply::Nil),
                Reply::Integer(ms),
            ] = &answers[..]
            && let Some(offset) = offset_in(&String::from_utf8_lossy(info))
        {
            return Ok(Ok(KeyState {
                offset,
                database,
                key: key.clone(),
                payload: if let Reply::Bulk(payload) = dump {
                    Some(payload.clone())
                } else {
                    None
                },
                expires_ms: u64::try_from(*ms).map_or(0, |ms| since_ms + ms),
            }));
        }
        Ok(Err(refusal.unwrap_or("its reply is malformed".into())))
    }

    fn ask_all(&mut self, questions: &[Command]) -> io::Result<Vec<Reply>> {
        // The server may have closed a connection that was idle during the snapshot.
        self.connection.ask_all(questions).or_else(|_| {
            self.connection = self.origin.connect()?;
            self.connection.ask_all(questions)
        })
    }

    fn info(&mut self, section: &str) -> Result<String, Failure> {
        Ok(String::from_utf8_lossy(&self.text(&command([&"INFO", &section]))?).into_owned())
    }

    fn text(&mut self, question: &Command) -> Result<Bytes, Failure> {
        let answer = self
            .ask_all(std::slice::from_ref(question))
            .map(|mut replies| replies.remove(0));
        match answer.and_then(accepted).map_err(|error| failure(&self.name, &error))? {
            Reply::Bulk(text) => Ok(text),
            _ => Ok(Bytes::new()),
        }
    }

    fn strange(&self, what: &str) -> Failure {
        failure(&self.name, &io::Error::other(what))
    }
}

impl Origin {
    fn name(&self) -> String {
        format!("the server at {}", one_line(&self.address.host_and_port))
    }

    fn connect(&self) -> io::Result<Connection> {
        let mut connection = Connection::open(&self.address.host_and_port, self.tls.clone())?;
        if let Some(login) = &self.address.login {
            accepted(connection.ask(login)?)?;
        }
        Ok(connection)
    }

    /// Asks for a snapshot, and waits until it begins. `servers` is how many are copied at once.
    pub(crate) fn replicate(&self, servers: usize) -> Result<Replica, Failure> {
        let advice = "copying needs PSYNC; where that is not allowed, load an RDB file";
        self.handshake(servers)
            .map_err(|error| failure(&self.name(), &error).with_advice(advice))
    }

    fn handshake(&self, servers: usize) -> io::Result<Replica> {
        let mut connection = self.connect()?;
        // Valkey sends the expiry of fields only to a replica that names a Valkey version. Redis refuses that command.
        connection.ask_all(&[
            command([&"REPLCONF", &"capa", &"eof"]),
            command([&"REPLCONF", &"version", &"9.0.0"]),
        ])?;
        let answer = match accepted(connection.ask(&command([&"PSYNC", &"?", &"-1"]))?)? {
            Reply::Status(text) => String::from_utf8_lossy(&text).into_owned(),
            _ => String::new(),
        };
        let mut words = answer.split(' ').skip(1);
        let start = wire::read_line(&mut connection.stream)?;
        let id = words.next();
        let offset = words.next().and_then(|word| word.parse::<u64>().ok());
        let position = if start.starts_with(b"$") { id.zip(offset) } else { None };
        let (id, offset) = position.ok_or_else(|| io::Error::other("it sends no snapshot"))?;
        let (mut writer, stream) = spool(servers);
        let applied = Arc::new(AtomicU64::new(offset));
        let acknowledged = Arc::clone(&applied);
        std::thread::spawn(move || {
            let Err(error) = receive(&mut connection, &mut writer, &acknowledged);
            writer.fail(error);
        });
        Ok(Replica {
            stream,
            id: id.to_owned(),
            first_offset: offset,
            start: 0,
            applied,
            has_mark: start.starts_with(b"$EOF:"),
        })
    }
}

impl Replica {
    /// Passes over what stands between the snapshot and the first write.
    pub(crate) fn end_snapshot(&mut self) -> io::Result<()> {
        if self.has_mark {
            self.stream.read_exact(&mut [0; MARK_BYTES])?;
        }
        self.start = self.stream.position;
        Ok(())
    }

    /// The server's offset up to which its writes have been read.
    pub(crate) fn offset(&self) -> u64 {
        self.first_offset.saturating_add(self.stream.position - self.start)
    }

    /// Lets the server know that all that has been read is applied.
    pub(crate) fn acknowledge(&self) {
        self.applied.store(self.offset(), Relaxed);
    }
}

pub(crate) fn failure(name: &str, error: &io::Error) -> Failure {
    let advice = tls::advice(error).map(|advice| format!("; {advice}"));
    Failure::local("source", format!("{name}: {error}{}", advice.unwrap_or_default()))
}

/// Moves all that the server sends into the spool, until either end fails.
fn receive(connection: &mut Connection, spool: &mut spool::Writer, applied: &AtomicU64) -> io::Result<!> {
    connection.socket.set_read_timeout(Some(ACKNOWLEDGE_EVERY))?;
    let mut heard_at = Instant::now();
    let mut told_at = Instant::now();
    loop {
        match connection.stream.fill_buf() {
            Ok([]) => return Err(io::Error::other("it has closed the connection; its log says why")),
            Ok(bytes) => {
                let count = spool.write(bytes).map(|()| bytes.len())?;
                connection.stream.consume(count);
                heard_at = Instant::now();
            }
            Err(error) if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => return Err(error),
            Err(_) if heard_at.elapsed() > SILENCE_MAX => {
                return Err(io::Error::other(format!(
                    "it has been silent for {} s",
                    SILENCE_MAX.as_secs()
                )));
            }
            Err(_) => {}
        }
        if told_at.elapsed() >= ACKNOWLEDGE_EVERY {
            connection.send([&command([&"REPLCONF", &"ACK", &applied.load(Relaxed).to_string()])])?;
            told_at = Instant::now();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_have_a_user_a_password_and_a_port() {
        let parsed = |url, usual: Option<&str>| {
            let address = Address::parse(url, usual.map(str::to_owned)).unwrap();
            let login = address.login.unwrap_or_default().join(&b' ');
            format!("{} {} {}", address.host_and_port, address.is_tls, login.escape_ascii())
        };
        assert_eq!(parsed("redis://cache", None), "cache:6379 false ");
        assert_eq!(parsed(" rediss://[::1]/", Some("pw")), "[::1]:6379 true AUTH pw");
        assert_eq!(
            parsed("redis://:p%40s:s@[::1]:7", Some("pw")),
            "[::1]:7 false AUTH p@s:s"
        );
        assert_eq!(parsed("redis://ann:a@b/c@h:1", None), "h:1 false AUTH ann a@b/c");
        assert_eq!(parsed("redis://ann@h:1", Some("pw")), "h:1 false AUTH ann pw");
        for wrong in [
            "h:1",
            "http://h:1",
            "redis://",
            "redis://h:port",
            "redis://h/3",
            "redis://h?password=pw",
            "redis://:100%@h",
        ] {
            assert!(Address::parse(wrong, None).is_err(), "{wrong}");
        }
    }
}
