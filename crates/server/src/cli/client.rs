//! A small HTTP/1.1 client: one connection, one request at a time.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, Request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

use super::wrong_port;

const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// Longer than any deadline a request may ask for.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(70);
/// The timeout of a liveness probe.
const LOOK_TIME_MAX: Duration = Duration::from_secs(5);

/// An answer, whatever its status.
#[derive(Debug)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

#[derive(Debug)]
pub enum CallError {
    /// Nothing was sent.
    NotSent(String),
    /// The request, or a part of it, was sent: what became of it is unknown.
    Lost(String),
}

/// A connection to one node, made when it is first needed.
pub struct Client {
    address: String,
    runtime: Runtime,
    sender: Option<SendRequest<Full<Bytes>>>,
    /// Other nodes could be asked, so one that hangs is not waited for.
    has_others: bool,
}

impl Client {
    /// A client of the node whose HTTP port is at `address`.
    ///
    /// # Errors
    /// If the system lacks the resources.
    pub fn new(address: &str) -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Self {
            address: address.to_owned(),
            runtime,
            sender: None,
            has_others: false,
        })
    }

    /// The node's HTTP address.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The next requests go to this node.
    pub fn turn_to(&mut self, address: &str, has_others: bool) {
        if self.address != address {
            (self.address, self.sender) = (address.to_owned(), None);
        }
        self.has_others = has_others;
    }

    /// Sends a request and waits for its answer.
    ///
    /// # Errors
    /// [`CallError`].
    pub fn call(
        &mut self,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Answer, CallError> {
        let request = request(&self.address, method, target, headers, body)?;
        let Self {
            address,
            runtime,
            sender,
            has_others,
        } = self;
        runtime.block_on(async {
            let kept = sender.take().filter(|open| !open.is_closed());
            let is_new = kept.is_none();
            let mut open = match kept {
                Some(open) => open,
                None => {
                    // A frozen node accepts connections, and a write sent to it could not be retried on another node.
                    if *has_others {
                        look_at(address).await.map_err(CallError::NotSent)?;
                    }
                    connect(address).await?
                }
            };
            let answer = tokio::select! {
                answer = exchange(&mut open, request) => answer,
                why = until_silent(address), if *has_others => return Err(CallError::Lost(why)),
            };
            match answer {
                Err(CallError::Lost(why)) if is_new => Err(CallError::Lost(wrong_port::of_loss(address, why).await)),
                Err(error) => Err(error),
                Ok(answer) => {
                    *sender = Some(open);
                    Ok(answer)
                }
            }
        })
    }

    /// One GET on a connection of its own, inside a running program.
    ///
    /// # Errors
    /// [`CallError`].
    pub async fn ask(address: &str, target: &str) -> Result<Answer, CallError> {
        Self::send(address, Method::GET, target, Bytes::new()).await
    }

    /// The same for any request.
    ///
    /// # Errors
    /// [`CallError`].
    pub async fn send(address: &str, method: Method, target: &str, body: Bytes) -> Result<Answer, CallError> {
        let request = request(address, method, target, &[], body)?;
        exchange(&mut connect(address).await?, request).await
    }

    /// One GET of a node that `/v1/cluster` lists, which need not be the one that commands talk to.
    ///
    /// # Errors
    /// [`CallError`].
    pub fn ask_member(node: &Value, target: &str) -> Result<Answer, CallError> {
        let host = node["host"].as_str().unwrap_or_default();
        let address = format!("{host}:{}", node["base_port"].as_u64().unwrap_or(0) + 2);
        let client = Self::new(&address).map_err(|error| CallError::NotSent(error.to_string()))?;
        let answer = async { timeout(LOOK_TIME_MAX, Self::ask(&address, target)).await };
        client.runtime.block_on(answer).unwrap_or_else(|_| {
            let seconds = LOOK_TIME_MAX.as_secs();
            Err(CallError::Lost(format!("{address} gave no answer in {seconds} s")))
        })
    }
}

/// Fails unless the node answers at all.
async fn look_at(address: &str) -> Result<(), String> {
    match timeout(LOOK_TIME_MAX, Client::ask(address, "/healthz")).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(CallError::NotSent(why))) => Err(why),
        Ok(Err(CallError::Lost(why))) => Err(wrong_port::of_loss(address, why).await),
        Err(_) => Err(format!("{address} gave no answer in {} s", LOOK_TIME_MAX.as_secs())),
    }
}

/// Tells a node that hangs from one that works on a long request.
async fn until_silent(address: &str) -> String {
    loop {
        sleep(LOOK_TIME_MAX).await;
        if let Err(why) = look_at(address).await {
            return why;
        }
    }
}

fn request(
    address: &str,
    method: Method,
    target: &str,
    headers: &[(&str, &str)],
    body: Bytes,
) -> Result<Request<Full<Bytes>>, CallError> {
    let mut request = Request::builder().method(method).uri(target).header("host", address);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request
        .body(Full::new(body))
        .map_err(|error| CallError::NotSent(error.to_string()))
}

async fn connect(address: &str) -> Result<SendRequest<Full<Bytes>>, CallError> {
    let not_sent = |why: String| CallError::NotSent(format!("cannot connect to {address}: {why}"));
    let stream = match timeout(CONNECT_TIME_MAX, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Err(not_sent(error.to_string())),
        Err(_) => return Err(not_sent(format!("no answer in {} s", CONNECT_TIME_MAX.as_secs()))),
    };
    let _ = stream.set_nodelay(true);
    let (sender, connection) = handshake(TokioIo::new(stream))
        .await
        .map_err(|error| not_sent(error.to_string()))?;
    tokio::spawn(connection);
    Ok(sender)
}

async fn exchange(sender: &mut SendRequest<Full<Bytes>>, request: Request<Full<Bytes>>) -> Result<Answer, CallError> {
    let lost = |why: String| CallError::Lost(format!("the connection was lost before the answer came: {why}"));
    let work = async {
        let response = sender
            .send_request(request)
            .await
            .map_err(|error| lost(error.to_string()))?;
        let (parts, body) = response.into_parts();
        let body = body
            .collect()
            .await
            .map_err(|error| lost(error.to_string()))?
            .to_bytes();
        Ok(Answer {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body,
        })
    };
    match timeout(ANSWER_TIME_MAX, work).await {
        Ok(result) => result,
        Err(_) => Err(CallError::Lost(format!("no answer in {} s", ANSWER_TIME_MAX.as_secs()))),
    }
}
