//! Wrong-port diagnosis: when HTTP fails at an address, says which of a node's ports it seems to be. Only that address
//! is contacted.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::config::{HTTP_PORT, PEER_PORT, RESP_PORT};
use crate::http_client::Endpoint;

const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// Nothing listens at a base port.
pub fn of_refusal(address: &str) -> Option<String> {
    // Base ports are usually round, so this one was meant as an HTTP port.
    let is_usual = address.ends_with('2');
    let http = other_port(address, 0, HTTP_PORT).filter(|_| !is_usual)?;
    Some(format!("if that is a node's base port, use --addr {http}"))
}

/// A better reason than `why` for a new connection that brought no answer, if the port tells one.
pub async fn of_loss(endpoint: &Endpoint, why: String) -> String {
    let Some(address) = endpoint.address() else { return why };
    let first_byte = async {
        let mut stream = TcpStream::connect(address).await.ok()?;
        let request = format!("GET /healthz HTTP/1.1\r\nhost: {address}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;
        Some(stream.read_u8().await.ok())
    };
    let first_byte = timeout(ANSWER_TIME_MAX, first_byte).await.ok().flatten();
    let http = |port| other_port(address, port, HTTP_PORT).unwrap_or_default();
    match first_byte {
        Some(Some(b'-')) => format!(
            "{address} is a Redis port, and torc speaks HTTP: a node's HTTP port is one lower, so use --addr {}",
            http(RESP_PORT)
        ),
        Some(_) if matches!(endpoint, Endpoint::Tls(_)) => why,
        Some(None) => format!(
            "{address} hangs up without an answer, as a node's peer port does: its HTTP port is one higher, so use \
             --addr {}",
            http(PEER_PORT)
        ),
        Some(Some(b'H')) | None => why,
        Some(Some(_)) => format!("{address} does not speak HTTP; a node's HTTP port is its base port + {HTTP_PORT}"),
    }
}

/// The address `wanted` above a node's base port, if `address` lies `offset` above it.
pub fn other_port(address: &str, offset: u16, wanted: u16) -> Option<String> {
    let (host, port) = address.rsplit_once(':')?;
    let base = port.parse::<u16>().ok()?.checked_sub(offset)?;
    Some(format!("{host}:{}", base.checked_add(wanted)?))
}
