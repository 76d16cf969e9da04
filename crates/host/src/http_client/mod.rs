//! An HTTP/1.1 client over TCP, TLS or a Unix socket: one connection, one request at a time. The command line, `torc
//! dev` and the autoscaler all use it. Callers set their own deadlines for answers.

mod credentials;
mod endpoint;
mod verifier;

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{HeaderMap, HeaderValue, Method, Request};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use torc_core::access::Secret;

pub use credentials::{Credentials, server_name};
pub use endpoint::Endpoint;

/// The timeout for the connection and its TLS handshake together.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

/// The longest line of an event stream: more than the event of the largest transaction.
const LINE_BYTES_MAX: usize = 1 << 30;

/// An answer, whatever its status.
#[derive(Debug)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    pub headers: HeaderMap,
    /// The body, or as much of it as was asked for.
    pub body: Bytes,
}

/// Why there is no connection. No request was sent, and no key.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("{0}")]
    Socket(io::Error),
    #[error("no answer in {} s", CONNECT_TIME_MAX.as_secs())]
    Timeout,
    #[error("the TLS handshake has failed: {0}")]
    Handshake(io::Error),
    #[error("the system has no root certificates")]
    NoRoots,
    #[error("a key goes to another machine only by TLS")]
    KeyExposed,
    #[error("the key has a control character")]
    BadKey,
}

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// Nothing was sent.
    #[error("{0}")]
    Malformed(#[from] http::Error),
    /// What became of the request is unknown.
    #[error("the connection was lost before the answer came: {0}")]
    Lost(#[from] hyper::Error),
}

/// An open connection. Each of its requests carries the key, if there is one.
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    host: String,
    authorization: Option<HeaderValue>,
    /// The body of the last answer if that is a stream of events, and what has come of its next lines.
    events: Option<(Incoming, BytesMut)>,
    /// The connection itself, if the last answer has switched protocols.
    upgrade: Option<OnUpgrade>,
}

impl Connection {
    /// Connects, and verifies the server if the endpoint is one of TLS.
    ///
    /// # Errors
    /// [`ConnectError`].
    pub async fn open(endpoint: &Endpoint, credentials: &Credentials) -> Result<Self, ConnectError> {
        let opened = timeout(CONNECT_TIME_MAX, Self::connect(endpoint, credentials)).await;
        opened.map_err(|_| ConnectError::Timeout)?
    }

    async fn connect(endpoint: &Endpoint, credentials: &Credentials) -> Result<Self, ConnectError> {
        match endpoint {
            // No key is sent over the Unix socket, which knows its caller by the uid.
            Endpoint::Unix(path) => {
                let stream = UnixStream::connect(path).await.map_err(ConnectError::Socket)?;
                Self::over(stream, "localhost", None).await
            }
            Endpoint::Plain(address) => {
                let stream = tcp(address).await?;
                let peer = stream.peer_addr().map_err(ConnectError::Socket)?;
                Self::over(stream, address, credentials.key_in_plain_text(peer.ip())?).await
            }
            Endpoint::Tls(address) => {
                let connector = TlsConnector::from(credentials.tls()?);
                let name = server_name(address)?;
                let stream = connector.connect(name, tcp(address).await?).await;
                Self::over(stream.map_err(ConnectError::Handshake)?, address, credentials.key()).await
            }
        }
    }

    async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        host: &str,
        key: Option<&Secret>,
    ) -> Result<Self, ConnectError> {
        let authorization = key.map(bearer).transpose()?;
        let parts = handshake(TokioIo::new(stream)).await;
        let (sender, connection) = parts.map_err(|error| ConnectError::Socket(io::Error::other(error)))?;
        tokio::spawn(connection.with_upgrades());
        Ok(Self {
            sender,
            host: host.to_owned(),
            authorization,
            events: None,
            upgrade: None,
        })
    }

    pub fn is_closed(&self) -> bool {
        self.sender.is_closed() || self.events.is_some()
    }

    /// The connection for another protocol; `None` unless the last answer had the status 101.
    pub async fn upgraded(self) -> Option<TokioIo<Upgraded>> {
        self.upgrade?.await.ok().map(TokioIo::new)
    }

    /// The next line of a stream of events; `None` at its end. Waits for each part of it for up to `silence_max`.
    pub async fn next_line(&mut self, silence_max: Duration) -> Option<BytesMut> {
        let (incoming, text) = self.events.as_mut()?;
        let mut searched = 0;
        loop {
            if let Some(length) = memchr::memchr(b'\n', &text[searched..]) {
                return Some(text.split_to(searched + length + 1).split_to(searched + length));
            }
            searched = Some(text.len()).filter(|bytes| *bytes < LINE_BYTES_MAX)?;
            let frame = timeout(silence_max, incoming.frame()).await.ok()??.ok()?;
            text.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    }

    /// Sends a request and reads its answer. A body is cut off after `answer_bytes_max`, which ends the connection. A
    /// stream of events is left for [`Self::next_line`].
    ///
    /// # Errors
    /// [`SendError`].
    pub async fn send(
        &mut self,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: Bytes,
        answer_bytes_max: usize,
    ) -> Result<Answer, SendError> {
        let mut request = Request::builder().method(method).uri(target).header(HOST, &self.host);
        for (name, value) in headers {
            // A content type may have letters outside ASCII, which `http` accepts only as bytes.
            request = request.header(*name, value.as_bytes());
        }
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request.body(Full::new(body))?;
        let (mut parts, mut incoming) = self.sender.send_request(request).await?.into_parts();
        self.upgrade = parts.extensions.remove();
        let is_stream = parts
            .headers
            .get(CONTENT_TYPE)
            .is_some_and(|kind| kind == "text/event-stream");
        let mut body = Vec::new();
        while body.len() < answer_bytes_max
            && !is_stream
            && let Some(frame) = incoming.frame().await
        {
            body.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        body.truncate(answer_bytes_max);
        self.events = is_stream.then(|| (incoming, BytesMut::new()));
        Ok(Answer {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body: body.into(),
        })
    }
}

async fn tcp(address: &str) -> Result<TcpStream, ConnectError> {
    let stream = TcpStream::connect(address).await.map_err(ConnectError::Socket)?;
    let _ = stream.set_nodelay(true);
    Ok(stream)
}

fn bearer(key: &Secret) -> Result<HeaderValue, ConnectError> {
    let text = Secret::new([b"Bearer ", key.expose()].concat());
    let mut value = HeaderValue::from_bytes(text.expose()).map_err(|_| ConnectError::BadKey)?;
    value.set_sensitive(true);
    Ok(value)
}
