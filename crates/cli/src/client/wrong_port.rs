//! Wrong-port diagnosis: says which of a node's ports an address seems to be, if it is not the one that a command
//! needs. Only that address is contacted.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use torc_host::config::{DYNAMODB_PORT, HTTP_PORT, MEMCACHED_PORT, PEER_PORT, RESP_PORT};
use torc_host::http_client::{Answer, Endpoint};

use crate::failure::{CallError, Failure};

/// The code of the failure. Nothing was applied, and waiting does not help.
pub(crate) const ERROR: &str = "wrong_port";

const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// The words for a port that closes the connection unanswered. A node that dies does that too, so this is only a
/// suspicion.
const HANGS_UP: &str = "hangs up without an answer, as a node's peer port does";

/// What a port has answered to a request in plain text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Speaks {
    Http,
    Redis,
    Memcached,
    Peer,
    /// It has hung up.
    Nothing,
    Other,
}

/// Sends a request, and tells the protocol by the answer. `None` if the port is closed or silent.
async fn listen_to(address: &str, request: &str) -> Option<Speaks> {
    let first_bytes = async {
        let mut stream = TcpStream::connect(address).await.ok()?;
        let mut start = Vec::new();
        stream.write_all(request.as_bytes()).await.ok()?;
        // A reset ends the answer as a close does.
        let _ = stream.take(4).read_to_end(&mut start).await;
        Some(start)
    };
    Some(match &timeout(ANSWER_TIME_MAX, first_bytes).await.ok()??[..] {
        // A secured node refuses plain text with a frame, which begins with its length.
        [_, _, 0, 0] => Speaks::Peer,
        b"HTTP" => Speaks::Http,
        [b'-' | b'+', ..] => Speaks::Redis,
        b"ERRO" | b"END\r" | b"CLIE" | b"SERV" => Speaks::Memcached,
        [] => Speaks::Nothing,
        _ => Speaks::Other,
    })
}

async fn listen_to_http(address: &str) -> Option<Speaks> {
    listen_to(address, &format!("GET /healthz HTTP/1.1\r\nhost: {address}\r\n\r\n")).await
}

/// The error for a TLS handshake that has failed, if that was at the peer port of a secured node.
pub(crate) async fn of_handshake(address: &str) -> Option<CallError> {
    (listen_to_http(address).await == Some(Speaks::Peer)).then(|| not_http(address, "a peer port", PEER_PORT))
}

/// Advice for a refused connection: the address may be a node's base port, at which nothing listens.
pub(crate) fn of_refusal(address: &str) -> Option<String> {
    // Base ports are usually round, so a port that ends in 2 was meant as an HTTP port.
    let is_usual = address.ends_with('2');
    let http = other_port(address, 0, HTTP_PORT)?;
    if is_usual {
        return None;
    }
    Some(format!("if that is a node's base port, use --addr {http}"))
}

/// The error for a new connection that brought no answer. The port is probed, and if it speaks another protocol, the
/// error says so instead of `why`.
pub(crate) async fn of_loss(endpoint: &Endpoint, why: String) -> CallError {
    let Some(address) = endpoint.address() else {
        return CallError::Lost(why);
    };
    match listen_to_http(address).await {
        Some(Speaks::Peer) => not_http(address, "a peer port", PEER_PORT),
        Some(Speaks::Redis) => not_http(address, "a Redis port", RESP_PORT),
        Some(Speaks::Memcached) => not_http(address, "a memcached port", MEMCACHED_PORT),
        _ if matches!(endpoint, Endpoint::Tls(_)) => CallError::Lost(why),
        Some(Speaks::Nothing) => CallError::Lost(format!("{address} {HANGS_UP}: {}", to_http(address, PEER_PORT))),
        Some(Speaks::Other) => CallError::Barred {
            error: ERROR,
            why: format!("{address} does not speak HTTP; --addr takes a node's base port + {HTTP_PORT}"),
        },
        Some(Speaks::Http) | None => CallError::Lost(why),
    }
}

/// The error for an answer of the DynamoDB port. The HTTP port has DynamoDB's headers too, but only for its operations,
/// and never with 404.
pub(crate) fn of_answer(endpoint: &Endpoint, target: &str, answer: &Answer) -> Option<CallError> {
    let is_foreign = answer.status == 404 || !target.starts_with("/v1/dynamodb/");
    let address = endpoint.address()?;
    (is_foreign && answer.headers.contains_key("x-amzn-requestid"))
        .then(|| not_http(address, "a DynamoDB port", DYNAMODB_PORT))
}

/// True if the failure says, or suspects, that the address is not a node's HTTP port.
pub(crate) fn is_suspected(failure: &Failure) -> bool {
    failure.error["error"] == ERROR || failure.message().contains(HANGS_UP)
}

fn not_http(address: &str, what: &str, offset: u16) -> CallError {
    let why = format!("{address} is {what}: {}", to_http(address, offset));
    CallError::Barred { error: ERROR, why }
}

fn to_http(address: &str, offset: u16) -> String {
    let http = other_port(address, offset, HTTP_PORT).unwrap_or_default();
    format!("torc needs the node's HTTP port, so use --addr {http}")
}

/// The failure for an address that `flag` has named as a Redis port, if it answers as none does. A port that hangs up
/// may want TLS, so that counts only if `is_tls` is false.
pub(crate) fn unless_redis(flag: &str, address: &str, is_tls: bool) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ping = |runtime: tokio::runtime::Runtime| runtime.block_on(listen_to(address, "*1\r\n$4\r\nPING\r\n"));
    let what = match runtime.ok().and_then(ping) {
        Some(Speaks::Http) => "speaks HTTP",
        Some(Speaks::Peer) => "is a peer port",
        Some(Speaks::Memcached) => "is a memcached port",
        Some(Speaks::Nothing) if !is_tls => "hangs up without an answer, as a peer port or a port with TLS does",
        Some(Speaks::Nothing | Speaks::Redis | Speaks::Other) | None => return Ok(()),
    };
    let why = format!("{address} {what}; {flag} takes a Redis port, which at a node is its base port + {RESP_PORT}");
    Err(Failure::local(ERROR, why))
}

/// The address of another port of the same node. `offset` is the distance of `address` from the node's base port, and
/// `wanted` is that of the result.
pub(crate) fn other_port(address: &str, offset: u16, wanted: u16) -> Option<String> {
    let (host, port) = address.rsplit_once(':')?;
    let base = port.parse::<u16>().ok()?.checked_sub(offset)?;
    Some(format!("{host}:{}", base.checked_add(wanted)?))
}
