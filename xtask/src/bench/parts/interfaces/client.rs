//! A client of one node that speaks every protocol of the sweep. It sends a request without waiting for the answer.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::runtime::Runtime;
use torc_testkit::http::Http;
use torc_testkit::resp::{self, Reply};
use torc_testkit::wire;

use super::shape::{ITEM_BYTES, Request};
use crate::base::retry::retry_for;
use crate::server::{DYNAMODB_PORT, ETCD_PORT, HTTP_PORT, MEMCACHED_PORT, Server};

const WAIT_TIME_MAX: Duration = Duration::from_secs(30);

type GrpcResponse = Pin<Box<dyn Future<Output = hyper::Result<hyper::Response<Incoming>>>>>;

/// It opens each connection when it first needs it.
pub struct Client<'a> {
    server: &'a Server,
    node: usize,
    runtime: &'a Runtime,
    http: Option<Http>,
    dynamodb: Option<Http>,
    etcd: Option<SendRequest<Full<Bytes>>>,
    memcached: Option<BufReader<TcpStream>>,
    redis: Option<resp::Client>,
    awaited: Awaited,
    /// How many bytes each watch has brought.
    watchers: Vec<Arc<AtomicU64>>,
    /// The watches end with these connections and tasks.
    watch_sockets: Vec<TcpStream>,
    watch_tasks: tokio::task::JoinSet<()>,
}

#[derive(Default)]
enum Awaited {
    #[default]
    Nothing,
    Http,
    DynamoDb,
    Etcd(GrpcResponse),
    Memcached,
    /// So many replies.
    Redis(usize),
}

#[derive(Default)]
pub struct Answer {
    pub bytes: usize,
    /// Its context or its `ETag`.
    pub version: String,
}

/// The connection in `slot`, which is opened if there is none.
fn opened<T>(slot: &mut Option<T>, open: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<&mut T> {
    match slot {
        Some(connection) => Ok(connection),
        None => Ok(slot.insert(open()?)),
    }
}

impl<'a> Client<'a> {
    pub fn new(server: &'a Server, node: usize, runtime: &'a Runtime) -> Self {
        Self {
            server,
            node,
            runtime,
            http: None,
            dynamodb: None,
            etcd: None,
            memcached: None,
            redis: None,
            awaited: Awaited::Nothing,
            watchers: Vec::new(),
            watch_sockets: Vec::new(),
            watch_tasks: tokio::task::JoinSet::new(),
        }
    }

    pub fn ask(&mut self, request: Request) -> anyhow::Result<Answer> {
        self.send(request)?;
        self.receive()
    }

    pub fn send(&mut self, request: Request) -> anyhow::Result<()> {
        let server = self.server;
        let node = self.node;
        let socket = |offset| anyhow::Ok(wire::socket(&server.at_offset(offset)[node], WAIT_TIME_MAX)?);
        let http = |offset| Ok(Http::over(Box::new(socket(offset)?)));
        self.awaited = match request {
            Request::Http(line, header, body) => {
                let (method, target) = line.split_once(' ').context("a method and a target")?;
                let header = header.as_ref().map(|(name, value)| (*name, value.as_str()));
                opened(&mut self.http, || http(HTTP_PORT))?.request(
                    method,
                    target,
                    header.as_slice(),
                    body.as_bytes(),
                )?;
                Awaited::Http
            }
            Request::DynamoDb(operation, body) => {
                let target = format!("DynamoDB_20120810.{operation}");
                let id = format!("00000000-0000-4000-8000-{:012x}", next_invocation());
                let headers = [
                    ("x-amz-target", &*target),
                    ("amz-sdk-invocation-id", &id),
                    ("amz-sdk-request", "attempt=1"),
                ];
                let connection = opened(&mut self.dynamodb, || http(DYNAMODB_PORT))?;
                connection.request("POST", "/", &headers, body.as_bytes())?;
                Awaited::DynamoDb
            }
            Request::Etcd(method, message) => Awaited::Etcd(self.call_etcd(method, &message)?),
            Request::Memcached(text) => {
                let connection = opened(&mut self.memcached, || socket(MEMCACHED_PORT).map(BufReader::new))?;
                // The reply to this command marks the end.
                connection.get_mut().write_all((text + "mn\r\n").as_bytes())?;
                Awaited::Memcached
            }
            Request::Redis(text) => {
                let commands = Vec::from_iter(text.split("; ").map(|command| Vec::from_iter(command.split(' '))));
                let open = || Ok(resp::Client::over(wire::tcp(&server.addresses[node])?));
                opened(&mut self.redis, open)?.send_all(&commands)?;
                Awaited::Redis(commands.len())
            }
            Request::Command(words) => server.order(&words).map(|()| Awaited::Nothing)?,
            Request::Watch(request) => self.watch(*request).map(|()| Awaited::Nothing)?,
        };
        Ok(())
    }

    /// Fails unless the request has succeeded.
    pub fn receive(&mut self) -> anyhow::Result<Answer> {
        let mut bytes = 0;
        match std::mem::take(&mut self.awaited) {
            Awaited::Nothing => {}
            Awaited::Http => return http_answer(self.http.as_mut()),
            Awaited::DynamoDb => return http_answer(self.dynamodb.as_mut()),
            Awaited::Etcd(response) => {
                let (head, body) = self.runtime.block_on(response)?.into_parts();
                let body = self.runtime.block_on(body.collect())?;
                let status = body.trailers().unwrap_or(&head.headers);
                ensure!(status.get("grpc-status").is_some_and(|it| it == "0"), "{status:?}");
                bytes = body.to_bytes().len();
            }
            Awaited::Memcached => {
                let lines = self.memcached.as_mut().context("no connection")?.lines();
                for line in lines.take_while(|line| !line.as_ref().is_ok_and(|line| line == "MN")) {
                    let line = line?;
                    ensure!(!line.contains("ERROR") && !line.starts_with("NOT_"), "{line}");
                    bytes += line.len();
                }
            }
            Awaited::Redis(replies) => {
                for _ in 0..replies {
                    if let Reply::Error(text) = self.redis.as_mut().context("no connection")?.reply()? {
                        bail!(text);
                    }
                }
            }
        }
        Ok(Answer {
            bytes,
            ..Answer::default()
        })
    }

    /// Fails unless each watch brings the values of so many writes.
    pub fn await_watchers(&self, writes: u64) -> anyhow::Result<()> {
        retry_for(WAIT_TIME_MAX, || {
            self.runtime.block_on(tokio::task::yield_now());
            let is_behind = |bytes: &Arc<AtomicU64>| bytes.load(Relaxed) < writes * ITEM_BYTES;
            ensure!(!self.watchers.iter().any(is_behind), "a watch has missed writes");
            Ok(())
        })
    }

    fn call_etcd(&mut self, method: &str, message: &[u8]) -> anyhow::Result<GrpcResponse> {
        let address = &self.server.at_offset(ETCD_PORT)[self.node];
        let sender = opened(&mut self.etcd, || {
            self.runtime.block_on(async {
                let stream = tokio::net::TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
                tokio::spawn(connection);
                Ok(sender)
            })
        })?;
        let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
        let request = hyper::Request::post(format!("http://{address}/etcdserverpb.{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        Ok(Box::pin(sender.send_request(request.body(Full::from(frame))?)))
    }

    /// Opens a watch, waits for its first bytes, and leaves it to be read in the background.
    fn watch(&mut self, request: Request) -> anyhow::Result<()> {
        let count = Arc::<AtomicU64>::default();
        self.watchers.push(Arc::clone(&count));
        match request {
            Request::Http(line, ..) => {
                let mut socket = wire::socket(&self.server.http[self.node], WAIT_TIME_MAX)?;
                socket.write_all(format!("{line} HTTP/1.1\r\nhost: localhost\r\n\r\n").as_bytes())?;
                self.watch_sockets.push(socket.try_clone()?);
                let mut lines = BufReader::new(socket).lines().map_while(Result::ok);
                ensure!(lines.any(|line| line == "event: start"), "the watch does not start");
                let add = move |line: String| _ = count.fetch_add(line.len() as u64, Relaxed);
                std::thread::spawn(move || lines.for_each(add));
            }
            Request::Etcd(method, message) => {
                let mut body = self.runtime.block_on(self.call_etcd(method, &message)?)?.into_body();
                self.runtime
                    .block_on(body.frame())
                    .context("the watch does not start")??;
                let read = async move {
                    while let Some(Ok(frame)) = body.frame().await {
                        count.fetch_add(frame.data_ref().map_or(0, Bytes::len) as u64, Relaxed);
                    }
                };
                self.watch_tasks.spawn_on(read, self.runtime.handle());
            }
            _ => bail!("this protocol has no watches"),
        }
        Ok(())
    }
}

impl Drop for Client<'_> {
    fn drop(&mut self) {
        for socket in &self.watch_sockets {
            drop(socket.shutdown(std::net::Shutdown::Both));
        }
    }
}

/// AWS's SDKs give each request an id of its own.
fn next_invocation() -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    LAST.fetch_add(1, Relaxed)
}

fn http_answer(connection: Option<&mut Http>) -> anyhow::Result<Answer> {
    let answer = connection.context("no connection")?.answer(false)?;
    // 300 is the status of a key with siblings. The other failures are those of a batch's operations.
    let has_failed = answer.status > 300 || answer.body.windows(8).any(|word| word == br#""error":"#);
    ensure!(!has_failed, "{} {}", answer.status, answer.text());
    let version = answer.header("torc-context").or(answer.header("etag"));
    Ok(Answer {
        bytes: answer.body.len(),
        version: version.unwrap_or_default().to_owned(),
    })
}
