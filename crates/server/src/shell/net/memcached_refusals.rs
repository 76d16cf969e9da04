//! Refusals at the memcached port before any request is served. Only a client's first bytes tell whether it understands
//! a line of text or a binary response, so a refusal waits briefly for them.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use torc_frontends::memcached::{REFUSAL_LOOKS_AT_BYTES, refusal};

use crate::shell::net::stream::Stream;

/// How long a refusal waits for the client to begin, and afterwards for it to hang up.
const WAIT_MAX: Duration = Duration::from_millis(250);
/// Clients over the connection limit that are waited for at once. Each holds a file descriptor beyond that limit.
static WAITING: Semaphore = Semaphore::const_new(8);

/// Sends the error `line`, which has no line ending, and ends the connection.
pub async fn refuse(stream: &mut Stream, line: &str) -> std::io::Result<()> {
    let mut first = [0; REFUSAL_LOOKS_AT_BYTES];
    let count = timeout(WAIT_MAX, stream.read(&mut first)).await.unwrap_or(Ok(0))?;
    stream.write_all(&refusal(&first[..count], line)).await?;
    stream.linger(WAIT_MAX).await;
    Ok(())
}

/// Refuses a client over the connection limit. In a flood it sends text at once, as memcached always does.
pub async fn turn_away(mut stream: Stream) {
    let line = "ERROR Too many open connections";
    match WAITING.try_acquire() {
        Ok(_permit) => drop(refuse(&mut stream, line).await),
        Err(_) => drop(stream.write_all(&refusal(&[], line)).await),
    }
}
