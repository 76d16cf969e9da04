//! Replies to clients during startup, before the node has a cluster: it is alive, serves nothing, and says what it
//! waits for.

use std::cell::RefCell;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt;
use tokio::task::{spawn_local, yield_now};
use torc_core::access::{Need, allows};
use torc_frontends::http::{Code, HttpReply, Problem};
use torc_host::http_response::respond;

use crate::shell::net::ports::{self, Arrival, Listeners, Protocol};
use crate::shell::net::stream::Stream;
use crate::shell::peers::handshake::InboundHandshakes;
use crate::shell::security::Security;

#[derive(Debug, Default)]
pub struct Startup {
    /// What the node is waiting for, by the last round of calls to other nodes.
    pub waits_for: RefCell<String>,
}

impl Startup {
    /// Gives each client one answer. Clients that come within `quiet` wait: the node may serve by then.
    pub async fn answer_clients(&self, listeners: &Listeners, security: &Security, quiet: Duration) -> ! {
        tokio::time::sleep(quiet).await;
        let handshakes = InboundHandshakes::default();
        loop {
            let Arrival {
                mut stream,
                address,
                protocol,
            } = listeners.accept().await;
            let Some(mut client) = handshakes.admit(address) else {
                continue;
            };
            let may_know = match &stream {
                Stream::Unix(socket) => ports::administrator(socket).is_some(),
                Stream::Tcp(_) | Stream::Tls(_) => allows(&security.keyless.rights, Need::Monitor).is_ok(),
            };
            let words = match may_know {
                true => self.words(),
                false => "this node has no cluster yet; its log and its admin socket say for whom it waits".into(),
            };
            let answer = async move {
                match protocol {
                    Protocol::Http | Protocol::DynamoDb | Protocol::Etcd(_) => http(&mut stream, words).await,
                    Protocol::Resp => line(&mut stream, format!("-LOADING {words}\r\n")).await,
                    Protocol::Memcached => line(&mut stream, format!("SERVER_ERROR {words}\r\n")).await,
                }
            };
            spawn_local(async move { client.run_step(answer).await });
            // Pending clients are limited, and a new one evicts an old one. Without this yield, a flood would evict a
            // client before it is answered.
            yield_now().await;
        }
    }

    pub fn words(&self) -> String {
        let waits_for = self.waits_for.borrow();
        let waits_for = if waits_for.is_empty() {
            "the nodes of `join`"
        } else {
            &waits_for
        };
        format!("this node has no cluster yet; it waits for {waits_for}")
    }
}

async fn http(stream: &mut Stream, words: String) -> anyhow::Result<()> {
    let service = service_fn(|request| {
        let reply = match request.uri().path() {
            "/healthz" | "/livez" => HttpReply::healthy(),
            _ => Problem::new(Code::Unavailable, words.clone()).reply(),
        };
        std::future::ready(Ok::<_, !>(respond(reply.for_method(request.method()))))
    });
    let mut server = http1::Builder::new();
    server.header_read_timeout(None).keep_alive(false);
    Ok(server.serve_connection(TokioIo::new(stream), service).await?)
}

async fn line(stream: &mut Stream, line: String) -> anyhow::Result<()> {
    stream.write_all(line.as_bytes()).await?;
    stream.shutdown().await?;
    // A connection that is closed over unread bytes is reset, and the answer may go with it.
    tokio::io::copy(stream, &mut tokio::io::sink()).await?;
    Ok(())
}
