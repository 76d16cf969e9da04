//! Loading rows as Redis hashes, which only the Redis port can write: a pipeline of DEL, HSET and EXPIRE for each
//! batch. A row replaces its whole key, so a batch may be retried.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use rustls::{ClientConnection, StreamOwned};
use serde_json::json;
use torc_host::config::{HTTP_PORT, RESP_PORT};
use torc_host::http_client::{Credentials, Endpoint, server_name};

use super::rows::{Row, Value};
use super::{Bucket, at_row};
use crate::client::wrong_port::other_port;
use crate::failure::{Failure, Intent};
use crate::session::Session;

const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// Several times the deadline of a command.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// Each reply to these commands is an integer, a status or an error.
const REPLY_BYTES_MAX: u64 = 64 << 10;

pub(super) trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}
type Connection = BufReader<Box<dyn Stream>>;

/// Writes the rows, and leaves in `rows` those that are not known to be written.
pub(crate) fn write(rows: &mut Vec<Row>, bucket: &Bucket, session: &mut Session) -> Result<(), Failure> {
    let (address, mut connection) = connect(bucket, session)?;
    let errors = exchange(&mut connection, rows, bucket).map_err(|error| {
        let message = format!("the connection to {address} was lost: {error}");
        Failure::told(json!({"error": "connection_lost", "message": message, "outcome": "unknown"}))
    })?;
    let failure = errors
        .iter()
        .zip(&*rows)
        .find_map(|(error, row)| Some(at_row(Failure::of_redis(error.as_ref()?), row)));
    let mut errors = errors.iter();
    rows.retain(|_| errors.next().is_none_or(Option::is_some));
    failure.map_or(Ok(()), Err)
}

/// Connects to the Redis port of a node that answers.
pub(super) fn connect(bucket: &Bucket, session: &mut Session) -> Result<(Endpoint, Connection), Failure> {
    // This request fails over to a node that answers, whose Redis port is then used.
    session.call(Intent::Read, Method::GET, "/healthz", &[], Bytes::new(), &[200])?;
    let address = redis_port(session).ok_or_else(|| {
        let text = "--hash needs the node's Redis port, which the admin socket does not lead to; use --profile";
        Failure::local("bad_request", text)
    })?;
    let connection = open(&address, session.nodes.credentials(), bucket).map_err(|error| {
        let text = format!("--hash needs the node's Redis port, and {address} does not serve as that: {error}");
        // If the node has just died, the next attempt goes to another.
        let is_gone = session
            .call(Intent::Read, Method::GET, "/healthz", &[], Bytes::new(), &[200])
            .is_err()
            || redis_port(session).as_ref() != Some(&address);
        Failure::local(if is_gone { "unavailable" } else { "unreachable" }, text)
    })?;
    Ok((address, connection))
}

/// The Redis port of the node that was asked last.
fn redis_port(session: &Session) -> Option<Endpoint> {
    let http = session.nodes.endpoint();
    http.at(other_port(http.address()?, HTTP_PORT, RESP_PORT)?)
}

/// Connects, and selects the write quorum and the bucket. Only Torc knows those commands, so no row goes to another
/// server by mistake.
fn open(endpoint: &Endpoint, credentials: &Credentials, bucket: &Bucket) -> anyhow::Result<Connection> {
    let address = endpoint.address().unwrap_or_default();
    let mut stream = Err(io::ErrorKind::AddrNotAvailable.into());
    for socket in address.to_socket_addrs()? {
        stream = stream.or_else(|_| TcpStream::connect_timeout(&socket, CONNECT_TIME_MAX));
    }
    let stream = stream?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(SILENCE_MAX))?;
    stream.set_write_timeout(Some(SILENCE_MAX))?;
    let (key, mut stream): (_, Box<dyn Stream>) = if matches!(endpoint, Endpoint::Tls(_)) {
        let tls = ClientConnection::new(credentials.tls()?, server_name(address)?)?;
        (credentials.key(), Box::new(StreamOwned::new(tls, stream)))
    } else {
        (
            credentials.key_in_plain_text(stream.peer_addr()?.ip())?,
            Box::new(stream),
        )
    };
    let mut commands = Vec::new();
    if let Some(key) = key {
        push(&mut commands, &["AUTH", &String::from_utf8_lossy(key.expose())]);
    }
    push(
        &mut commands,
        &["TORC.QUORUM", "default", bucket.w.as_deref().unwrap_or("default")],
    );
    push(&mut commands, &["TORC.USE", &bucket.name]);
    stream.write_all(&commands)?;
    stream.flush()?;
    let mut connection = BufReader::new(stream);
    match first_error(&mut connection, 2 + usize::from(key.is_some()))? {
        Some(error) => Err(anyhow::Error::msg(error)),
        None => Ok(connection),
    }
}

/// Returns the first error of each row, if it has one.
fn exchange(connection: &mut Connection, rows: &[Row], bucket: &Bucket) -> io::Result<Vec<Option<String>>> {
    let mut commands = Vec::new();
    let count = |row: &Row| 2 + usize::from(row.ttl.is_some());
    // In a consistent bucket nobody sees a key between its DEL and its HSET.
    if bucket.is_consistent {
        push(&mut commands, &["MULTI"]);
    }
    for row in rows {
        let Value::Hash(fields) = &row.value else {
            unreachable!("a load writes only hashes, or none")
        };
        let mut words = vec!["HSET", &row.key];
        words.extend(fields.iter().flat_map(|(field, value)| [field.as_str(), value]));
        push(&mut commands, &["DEL", &row.key]);
        push(&mut commands, &words);
        if let Some(ttl) = row.ttl {
            push(&mut commands, &["EXPIRE", &row.key, &ttl.to_string()]);
        }
    }
    if bucket.is_consistent {
        push(&mut commands, &["EXEC"]);
    }
    connection.get_mut().write_all(&commands)?;
    connection.get_mut().flush()?;
    // The replies to MULTI and to each command that is queued, and the head of EXEC's array.
    if bucket.is_consistent
        && let Some(error) = first_error(connection, rows.iter().map(count).sum::<usize>() + 2)?
    {
        return Ok(vec![Some(error); rows.len()]);
    }
    rows.iter().map(|row| first_error(connection, count(row))).collect()
}

fn push(commands: &mut Vec<u8>, words: &[&str]) {
    let _ = write!(commands, "*{}\r\n", words.len());
    for word in words {
        let _ = write!(commands, "${}\r\n{word}\r\n", word.len());
    }
}

/// Reads this many one-line replies.
fn first_error(connection: &mut impl BufRead, replies: usize) -> io::Result<Option<String>> {
    let mut line = String::new();
    let mut error = None;
    for _ in 0..replies {
        line.clear();
        connection.take(REPLY_BYTES_MAX).read_line(&mut line)?;
        match line.strip_suffix("\r\n").and_then(|line| line.split_at_checked(1)) {
            Some(("+" | ":" | "*", _)) => {}
            Some(("-", text)) => error = error.or_else(|| Some(text.to_owned())),
            _ => return Err(io::Error::other("no reply of the Redis protocol came")),
        }
    }
    Ok(error)
}
