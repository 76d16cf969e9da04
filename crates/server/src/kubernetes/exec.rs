//! Runs a command in another pod, as `kubectl exec` does.
//!
//! The API server passes a WebSocket on to the pod's container runtime. In the subprotocol `v4.channel.k8s.io`, the
//! first byte of each message names its channel. The command's end is a `Status` object in JSON.

use std::time::Duration;

use anyhow::{Context, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::StreamExt;
use http::Method;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use torc_frontends::http::percent_encode;

use super::api::{Api, refusal};

const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
/// The commands that Torc runs print a line, and give up by themselves long before this time.
const RUN_TIME_MAX: Duration = Duration::from_secs(60);
/// The longest line is the status of a cluster, which lists all its Raft groups.
const OUTPUT_BYTES_MAX: usize = 16 << 20;

/// How a command has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Exit {
    /// With what the command wrote to stdout.
    Success(String),
    /// With what the command wrote to stderr, or else with the runtime's words.
    Failure(String),
}

/// # Errors
/// It is unknown whether the command ran, or how it ended.
pub async fn run(api: &Api, pod: &str, container: &str, command: &[&str]) -> anyhow::Result<Exit> {
    let object = format!("pods/{pod}/exec");
    let mut target = format!("{object}?container={container}&stdout=true&stderr=true");
    for word in command {
        target.push_str("&command=");
        target.push_str(&percent_encode(word.as_bytes()));
    }
    let mut nonce = [0; 16];
    getrandom::fill(&mut nonce).context("the system gives no random numbers")?;
    let key = BASE64_STANDARD.encode(nonce);
    let headers = [
        ("connection", "Upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", &key),
        ("sec-websocket-protocol", "v4.channel.k8s.io"),
    ];
    let (answer, connection) = api.send(Method::GET, "api/v1", &target, &headers, Bytes::new()).await?;
    let stream = connection.upgraded().await.ok_or_else(|| refusal(&answer, &object))?;
    let exit = timeout(RUN_TIME_MAX, follow(stream)).await.ok();
    exit.with_context(|| format!("the command has not ended in {RUN_TIME_MAX:?}"))?
}

async fn follow(stream: impl AsyncRead + AsyncWrite + Unpin) -> anyhow::Result<Exit> {
    let limit = Some(OUTPUT_BYTES_MAX);
    let config = WebSocketConfig::default().max_message_size(limit).max_frame_size(limit);
    let mut socket = WebSocketStream::from_raw_socket(stream, Role::Client, Some(config)).await;
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let mut status = Vec::new();
    // Runtimes close the connection in several ways, so only a whole status tells that the command has ended.
    while let Some(Ok(message)) = socket.next().await {
        match message {
            Message::Binary(bytes) => match bytes.split_first() {
                Some((&STDOUT, text)) => stdout.extend_from_slice(text),
                Some((&STDERR, text)) => stderr.extend_from_slice(text),
                Some((&STATUS, text)) => status.extend_from_slice(text),
                _ => {}
            },
            Message::Close(_) => break,
            _ => {}
        }
        ensure!(
            stdout.len() + stderr.len() + status.len() <= OUTPUT_BYTES_MAX,
            "the command has written more than {OUTPUT_BYTES_MAX} bytes"
        );
    }
    let status: Option<Value> = serde_json::from_slice(&status).ok();
    let status = status.context("the connection ended before the command did")?;
    Ok(if status["status"] == "Success" {
        Exit::Success(String::from_utf8_lossy(&stdout).into_owned())
    } else if stderr.is_empty() {
        Exit::Failure(status["message"].as_str().unwrap_or("no reason is given").to_owned())
    } else {
        Exit::Failure(String::from_utf8_lossy(&stderr).trim().to_owned())
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    /// Follows short messages, after which the connection just ends.
    async fn exit_of(messages: &[(u8, &str)]) -> anyhow::Result<Exit> {
        let (client, mut server) = tokio::io::duplex(4096);
        for (channel, text) in messages {
            let frame = [&[0x82, text.len() as u8 + 1, *channel], text.as_bytes()].concat();
            server.write_all(&frame).await.expect("written");
        }
        drop(server);
        follow(client).await
    }

    #[tokio::test]
    async fn only_a_whole_status_counts_as_the_end_of_a_command() {
        let success = [
            (1, ""),
            (1, "yes"),
            (STATUS, r#"{"status":"#),
            (STATUS, r#""Success"}"#),
        ];
        assert_eq!(exit_of(&success).await.expect("ended"), Exit::Success("yes".into()));
        for count in 0..success.len() {
            assert!(exit_of(&success[..count]).await.is_err(), "{count}");
        }
    }

    #[tokio::test]
    async fn a_failure_has_the_words_of_the_command_or_else_of_the_runtime() {
        let failure = (STATUS, r#"{"status":"Failure","message":"no container"}"#);
        let exit = exit_of(&[(STDERR, "not "), (STDERR, "now\n"), failure]).await;
        assert_eq!(exit.expect("ended"), Exit::Failure("not now".into()));
        let exit = exit_of(&[failure]).await;
        assert_eq!(exit.expect("ended"), Exit::Failure("no container".into()));
    }
}
