//! Redis commands that run in a task of their own, not in the core: changes of the cluster (`SWAPDB`, keyspace
//! notifications), and `MIGRATE`'s connection to another server.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;
use torc_core::access::Rights;
use torc_core::model::outcome::{Answered, Outcome};
use torc_frontends::http::{NodeRequest, Order};
use torc_frontends::resp::{HostRequest, RemoteCommands};
use torc_redis::{RedisReplies, Replies, Reply, wire};

use crate::shell::shards::Shard;

/// The longest reply line that is read from `MIGRATE`'s target.
const LINE_BYTES_MAX: u64 = 1 << 10;
/// The upper bound on `MIGRATE`'s timeout, so that its connection can't outlive a client or hold up a stopping node for
/// long.
const SILENCE_MAX: Duration = Duration::from_secs(60);

pub async fn run(shard: &Shard, request: HostRequest, rights: &Rights) -> Outcome {
    let replies = match request {
        HostRequest::SwapDatabases(first, second) => {
            vec![order(shard, Order::SwapDatabases(first, second), rights).await]
        }
        HostRequest::SetEvents(events) => vec![order(shard, Order::SetEvents(events), rights).await],
        HostRequest::Send(sending) => send(&sending).await.unwrap_or_else(|error| {
            vec![Reply::error(format!(
                "IOERR error or timeout with the target instance, which may have got some keys: {error}"
            ))]
        }),
    };
    shard.begin_turn();
    Outcome::Replies(Replies::of(&replies), Answered::default())
}

async fn order(shard: &Shard, order: Order, rights: &Rights) -> Reply {
    let answer = shard
        .document(NodeRequest::Order(Box::new(order)), &Method::POST, rights)
        .await;
    if answer.status.is_success() {
        return Reply::OK;
    }
    let problem: serde_json::Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    Reply::error(format!(
        "ERR {}",
        problem["message"].as_str().unwrap_or("the cluster refused the change")
    ))
}

async fn send(sending: &RemoteCommands) -> io::Result<Vec<Reply>> {
    let time_max = Duration::from_millis(sending.timeout_ms).min(SILENCE_MAX);
    let mut stream = timeout(time_max, TcpStream::connect((&*sending.host, sending.port))).await??;
    stream.set_nodelay(true)?;
    let (reader, mut writer) = stream.split();
    let mut reader = BufReader::new(reader);
    let mut lines = Vec::new();
    // Commands go one at a time, so that the two sides can't deadlock on full socket buffers.
    for batch in &sending.batches {
        for words in batch {
            let mut command = Vec::new();
            wire::write_command(&mut command, words);
            for piece in command.chunks(64 << 10) {
                timeout(time_max, writer.write_all(piece)).await??;
            }
            let mut line = Vec::new();
            timeout(
                time_max,
                (&mut reader).take(LINE_BYTES_MAX).read_until(b'\n', &mut line),
            )
            .await??;
            lines.push(match &line[..] {
                b"+OK\r\n" => Reply::OK,
                [b'-', error @ .., b'\r', b'\n'] => Reply::Error(Bytes::copy_from_slice(error)),
                _ => return Err(io::Error::other("it does not answer as Redis does")),
            });
        }
        if lines.iter().any(|line| *line != Reply::OK) {
            break;
        }
    }
    Ok(lines)
}
