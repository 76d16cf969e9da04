//! The Redis server that `torc load --from` copies. This program acts as its replica: it gets a snapshot, and then
//! every write.

use std::collections::BTreeMap;
use std::io::{self, BufRead, ErrorKind, Read};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use torc_frontends::http::percent_decode;
use torc_host::escaping::one_line;
use torc_host::http_client::Credentials;
use torc_redis::{Reply, wire};

use super::connection::{Command, Connection, SILENCE_MAX, command, error_in};
use super::spool::{self, spool};
use crate::client::wrong_port;
use crate::failure::Failure;

const DEFAULT_PORT: u16 = 6379;
/// How often the applied offset is reported (`REPLCONF ACK`). A server drops a replica that reports none.
const ACKNOWLEDGE_EVERY: Duration = Duration::from_secs(1);
/// A snapshot whose length is not known begins with `$EOF:` and a random mark of this length, and ends with that mark.
const MARK_BYTES: usize = 40;

pub struct Source {
    /// The server's name for messages, without the password.
    pub name: String,
    address: Address,
    /// The connection for INFO. Replication has one of its own.
    connection: Connection,
}

#[derive(Debug, PartialEq)]
struct Address {
    host_and_port: String,
    is_tls: bool,
    login: Option<Command>,
}

pub struct Replica {
    /// The snapshot, and then the writes.
    pub stream: spool::Reader,
    /// The server's offset up to which all is applied.
    pub applied: Arc<AtomicU64>,
    /// The snapshot is followed by an end mark of `MARK_BYTES`.
    has_mark: bool,
}

impl Address {
    /// No error repeats the text, which may hold a password.
    fn parse(url: &str, usual_password: Option<String>) -> Result<Self, &'static str> {
        const FORM: &str = "write redis://HOST:PORT, or rediss://USER:PASSWORD@HOST:PORT";
        let (scheme @ ("redis" | "rediss" | "valkey" | "valkeys"), rest) = url.trim().split_once("://").ok_or(FORM)?
        else {
            return Err(FORM);
        };
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (place, "") = place.split_once('/').unwrap_or((place, "")) else {
            return Err("leave the database out of the address: all are copied, or the one that --database names");
        };
        let host_and_port = match place.rsplit_once(':').filter(|_| !place.ends_with(']')) {
            Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => place.to_owned(),
            None if !place.is_empty() => format!("{place}:{DEFAULT_PORT}"),
            _ => return Err(FORM),
        };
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

    fn connect(&self) -> io::Result<Connection> {
        let system = Credentials::default();
        let mut connection = Connection::open(&self.host_and_port, self.is_tls.then_some(&system))?;
        if let Some(login) = &self.login {
            accepted(connection.ask(login)?)?;
        }
        Ok(connection)
    }
}

fn accepted(reply: Reply) -> io::Result<Reply> {
    error_in(&reply).map_or(Ok(reply), |error| {
        Err(io::Error::other(format!("it says: {}", one_line(error))))
    })
}

impl Source {
    pub fn open(url: &str) -> Result<Self, Failure> {
        let address = Address::parse(url, std::env::var("REDISCLI_AUTH").ok());
        let address = address.map_err(|why| Failure::local("bad_address", format!("--from: {why}")))?;
        let name = format!("the server at {}", address.host_and_port);
        wrong_port::unless_redis("--from", &address.host_and_port, address.is_tls)?;
        let connection = address.connect().map_err(|error| failure(&name, &error))?;
        Ok(Self {
            name,
            address,
            connection,
        })
    }

    /// The number of keys in each database.
    pub fn key_counts(&mut self) -> Result<BTreeMap<u64, u64>, Failure> {
        let count = |line: &str| {
            let (database, rest) = line.strip_prefix("db")?.split_once(":keys=")?;
            database.parse().ok().zip(rest.split(',').next()?.parse().ok())
        };
        Ok(self.info("keyspace")?.lines().filter_map(count).collect())
    }

    /// How many bytes of writes it has produced for replicas.
    pub fn offset(&mut self) -> Result<u64, Failure> {
        let info = self.info("replication")?;
        let offset = info
            .lines()
            .find_map(|line| line.strip_prefix("master_repl_offset:")?.parse().ok());
        offset.ok_or_else(|| failure(&self.name, &io::Error::other("its INFO has no master_repl_offset")))
    }

    fn info(&mut self, section: &str) -> Result<String, Failure> {
        let question = command([&"INFO", &section]);
        // The server may have closed a connection that was idle during the snapshot.
        let answer = self.connection.ask(&question).or_else(|_| {
            self.connection = self.address.connect()?;
            self.connection.ask(&question)
        });
        match answer.and_then(accepted).map_err(|error| failure(&self.name, &error))? {
            Reply::Bulk(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
            _ => Ok(String::new()),
        }
    }

    /// Asks for a snapshot, and waits until it begins.
    pub fn replicate(&self) -> Result<Replica, Failure> {
        let advice = "copying needs PSYNC; where that is not allowed, load an RDB file";
        self.handshake()
            .map_err(|error| failure(&self.name, &error).with_advice(advice))
    }

    fn handshake(&self) -> io::Result<Replica> {
        let mut connection = self.address.connect()?;
        // Valkey sends the expiry of fields only to a replica that names a Valkey version. Redis refuses that command.
        connection.ask_all(&[
            command([&"REPLCONF", &"capa", &"eof"]),
            command([&"REPLCONF", &"version", &"9.0.0"]),
        ])?;
        let offset = match accepted(connection.ask(&command([&"PSYNC", &"?", &"-1"]))?)? {
            Reply::Status(text) => String::from_utf8_lossy(&text)
                .split(' ')
                .nth(2)
                .and_then(|word| word.parse().ok()),
            _ => None,
        };
        let start = wire::read_line(&mut connection.stream)?;
        let offset = offset
            .filter(|_| start.starts_with(b"$"))
            .ok_or_else(|| io::Error::other("it sends no snapshot"))?;
        let ((mut writer, stream), applied) = (spool(), Arc::new(AtomicU64::new(offset)));
        let acknowledged = Arc::clone(&applied);
        std::thread::spawn(move || {
            let Err(error) = receive(&mut connection, &mut writer, &acknowledged);
            writer.fail(error);
        });
        Ok(Replica {
            stream,
            applied,
            has_mark: start.starts_with(b"$EOF:"),
        })
    }
}

impl Replica {
    /// Passes over what stands between the snapshot and the first write.
    pub fn end_snapshot(&mut self) -> io::Result<()> {
        if self.has_mark {
            self.stream.read_exact(&mut [0; MARK_BYTES])
        } else {
            Ok(())
        }
    }
}

pub fn failure(name: &str, error: &io::Error) -> Failure {
    Failure::local("source", format!("{name}: {error}"))
}

/// Moves all that the server sends into the spool, until either end fails.
fn receive(
    connection: &mut Connection,
    spool: &mut spool::Writer,
    applied: &AtomicU64,
) -> io::Result<std::convert::Infallible> {
    connection.socket.set_read_timeout(Some(ACKNOWLEDGE_EVERY))?;
    let (mut heard_at, mut told_at) = (Instant::now(), Instant::now());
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
            "redis://:100%@h",
        ] {
            assert!(Address::parse(wrong, None).is_err(), "{wrong}");
        }
    }
}
