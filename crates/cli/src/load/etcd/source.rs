//! The etcd that `torc load --from` copies. It is asked by gRPC, since its JSON gateway may be turned off, and does not
//! take users from certificates.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderValue, Request};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use torc_etcd::Error as Status;
use torc_etcd::protocol::grpc;
use torc_etcd::protocol::keys::{NO_END, successor};
use torc_etcd::protocol::messages::cluster::{AuthenticateRequest, AuthenticateResponse};
use torc_etcd::protocol::messages::kv::{KeyValue, RangeRequest, RangeResponse};
use torc_etcd::protocol::messages::lease::{LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use torc_etcd::protocol::methods::Method;
use torc_frontends::http::percent_decode;
use torc_host::escaping::one_line;
use torc_host::http_client::server_name;

use super::address::Address;
use crate::etcd_copy::Source;
use crate::failure::Failure;
use crate::load::{LoadArgs, tls};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(60);
/// Pages are sized to have about this many bytes. etcd counts all keys that are left for each, so few pages are better.
const PAGE_BYTES: usize = 16 << 20;
const PAGE_KEYS_MAX: i64 = 20_000;
/// A longer response is dropped, and a page is then asked for again with fewer keys.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

pub(crate) struct Server {
    address: Address,
    runtime: Runtime,
    sender: SendRequest<Full<Bytes>>,
    token: Option<HeaderValue>,
    page_keys: i64,
    /// The revision that is copied.
    revision: i64,
    /// What is left of the last page, and where the next one begins.
    page: std::vec::IntoIter<KeyValue>,
    next_page: Option<Bytes>,
}

/// Why a call has no response.
enum Failed {
    /// etcd has answered with an error of this text.
    Refused(String),
    TooLong,
    Lost(io::Error),
}

impl Server {
    pub(crate) fn open(args: &LoadArgs) -> Result<Self, Failure> {
        let url = args.redis.from.as_deref().unwrap_or_default();
        let address = Address::parse(url, std::env::var("ETCDCTL_PASSWORD").ok());
        let address = address.map_err(|why| Failure::local("bad_address", format!("--from: {why}")))?;
        let tls = args.redis.tls.config(address.is_tls, "etcds")?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failure::local("no_connection", error.to_string()))?;
        let connected = runtime.block_on(in_time(connect(&address.host_and_port, tls)));
        let sender = connected.map_err(|why| why.at(&address))?;
        let mut source = Self {
            address,
            runtime,
            sender,
            token: None,
            page_keys: 16,
            revision: 0,
            page: Vec::new().into_iter(),
            next_page: Some(Bytes::from_static(b"\0")),
        };
        source.authenticate().map_err(|why| why.at(&source.address))?;
        Ok(source)
    }

    /// Like [`Self::revision_and_count`]. All keys are then read at that revision.
    pub(crate) fn begin(&mut self) -> Result<(i64, u64), Failure> {
        let (revision, count) = self.revision_and_count()?;
        self.revision = revision;
        Ok((revision, count))
    }

    /// The present revision, and how many keys there are.
    pub(crate) fn revision_and_count(&mut self) -> Result<(i64, u64), Failure> {
        let request = RangeRequest {
            count_only: true,
            ..keys_from(Bytes::from_static(b"\0"))
        };
        let response: RangeResponse = self.ask(Method::Range, &request)?;
        Ok((response.header.unwrap_or_default().revision, response.count as u64))
    }

    /// The next keys from `start` on, as they were at a revision.
    fn read_page(&mut self, start: Bytes, revision: i64) -> Result<RangeResponse, Failure> {
        loop {
            let request = RangeRequest {
                limit: self.page_keys,
                revision,
                ..keys_from(start.clone())
            };
            match self.call::<RangeResponse>(Method::Range, &request) {
                Err(Failed::TooLong) if self.page_keys > 1 => self.page_keys = (self.page_keys / 16).max(1),
                Err(why) => return Err(why.at(&self.address)),
                Ok(page) if page.kvs.iter().any(|kv| kv.key < start) || (page.more && page.kvs.is_empty()) => {
                    return Err(unreadable("its keys are not those that were asked for").at(&self.address));
                }
                Ok(page) => {
                    let fitting = PAGE_BYTES * page.kvs.len() / page.encoded_len().max(1);
                    self.page_keys = (fitting as i64).clamp(1, PAGE_KEYS_MAX.min(4 * self.page_keys));
                    return Ok(page);
                }
            }
        }
    }

    fn ask<T: Message + Default>(&mut self, method: Method, request: &impl Message) -> Result<T, Failure> {
        self.call(method, request).map_err(|why| why.at(&self.address))
    }

    /// Makes a call, with a new token if the last one has expired.
    fn call<T: Message + Default>(&mut self, method: Method, request: &impl Message) -> Result<T, Failed> {
        match self.call_once(method, request) {
            Err(Failed::Refused(text)) if text == Status::INVALID_TOKEN.message => self.authenticate()?,
            other => return other,
        }
        self.call_once(method, request)
    }

    fn authenticate(&mut self) -> Result<(), Failed> {
        let Some((name, password)) = &self.address.login else {
            return Ok(());
        };
        let request = AuthenticateRequest {
            name: name.clone(),
            password: String::from_utf8_lossy(password.expose()).into_owned(),
        };
        self.token = None;
        let response: AuthenticateResponse = self.call_once(Method::Authenticate, &request)?;
        let token = HeaderValue::try_from(response.token).map_err(|_| unreadable("its token is no text"))?;
        self.token.insert(token).set_sensitive(true);
        Ok(())
    }

    fn call_once<T: Message + Default>(&mut self, method: Method, message: &impl Message) -> Result<T, Failed> {
        let prefix = grpc::prefix(message.encoded_len()).expect("requests are short");
        let scheme = if self.address.is_tls { "https" } else { "http" };
        let uri = format!("{scheme}://{}{}", self.address.host_and_port, method.grpc_path());
        let mut request = (Request::post(uri).header(CONTENT_TYPE, "application/grpc")).header(TE, "trailers");
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        let body = Full::from([&prefix[..], &message.encode_to_vec()].concat());
        let request = request.body(body).map_err(|error| lost(error.into()))?;
        let body = (self.runtime).block_on(in_time(exchange(&mut self.sender, request)))?;
        let message = body.get(grpc::PREFIX_BYTES..).map(|message| body.slice_ref(message));
        (message.and_then(|message| T::decode(message).ok())).ok_or_else(|| unreadable("its response can't be read"))
    }
}

impl Source for Server {
    fn next_key(&mut self) -> Result<Option<KeyValue>, Failure> {
        if self.page.len() == 0
            && let Some(start) = self.next_page.take()
        {
            let page = self.read_page(start, self.revision)?;
            let last = if page.more { page.kvs.last() } else { None };
            self.next_page = last.map(|last| successor(&last.key));
            self.page = page.kvs.into_iter();
        }
        Ok(self.page.next())
    }

    fn leases(&mut self) -> Result<Vec<i64>, Failure> {
        let response: LeaseLeasesResponse = self.ask(Method::LeaseLeases, &())?;
        Ok(response.leases.iter().map(|lease| lease.id).collect())
    }

    fn granted_ttl(&mut self, id: i64) -> Result<Option<i64>, Failure> {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        let response: LeaseTimeToLiveResponse = self.ask(Method::LeaseTimeToLive, &request)?;
        Ok((response.ttl >= 0).then_some(response.granted_ttl))
    }
}

fn keys_from(key: Bytes) -> RangeRequest {
    RangeRequest {
        key,
        range_end: Bytes::from_static(NO_END),
        ..RangeRequest::default()
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T, Failed>>) -> Result<T, Failed> {
    let late = |_| unreadable(&format!("no answer in {} s", ANSWER_TIME_MAX.as_secs()));
    timeout(ANSWER_TIME_MAX, work).await.map_err(late)?
}

async fn connect(address: &str, tls: Option<Arc<ClientConfig>>) -> Result<SendRequest<Full<Bytes>>, Failed> {
    let stream = TcpStream::connect(address).await.map_err(Failed::Lost)?;
    stream.set_nodelay(true).map_err(Failed::Lost)?;
    let Some(mut config) = tls.map(Arc::unwrap_or_clone) else {
        return handshake(stream).await;
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let name = server_name(address).map_err(|error| lost(error.into()))?;
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    handshake(stream.map_err(Failed::Lost)?).await
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<Full<Bytes>>, Failed> {
    let builder = Builder::new(TokioExecutor::new());
    let parts = builder.handshake(TokioIo::new(stream)).await;
    let (sender, connection) = parts.map_err(|error| lost(error.into()))?;
    tokio::spawn(connection);
    Ok(sender)
}

/// Sends a request, and returns the body of its response if its status says that it has succeeded.
async fn exchange(sender: &mut SendRequest<Full<Bytes>>, request: Request<Full<Bytes>>) -> Result<Bytes, Failed> {
    let response = sender.send_request(request).await;
    let (head, body) = response.map_err(|error| lost(error.into()))?.into_parts();
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    let body = body.map_err(|error| {
        if error.is::<LengthLimitError>() {
            Failed::TooLong
        } else {
            lost(error)
        }
    })?;
    let status: &HeaderMap = body.trailers().unwrap_or(&head.headers);
    let text = |name| status.get(name).and_then(|value| value.to_str().ok());
    match text("grpc-status") {
        Some("0") => Ok(body.to_bytes()),
        Some(_) => {
            let message = percent_decode(text("grpc-message").unwrap_or_default()).unwrap_or_default();
            Err(Failed::Refused(String::from_utf8_lossy(&message).into_owned()))
        }
        None => Err(unreadable("it does not speak gRPC")),
    }
}

fn lost(error: Box<dyn std::error::Error + Send + Sync>) -> Failed {
    // hyper's own text says only that there was an error.
    let cause = std::iter::successors(Some(&*error as &dyn std::error::Error), |error| error.source());
    unreadable(&Vec::from_iter(cause.map(ToString::to_string)).join(": "))
}

fn unreadable(why: &str) -> Failed {
    Failed::Lost(io::Error::other(why.to_owned()))
}

impl Failed {
    fn at(self, address: &Address) -> Failure {
        let (why, advice) = match &self {
            Self::TooLong => (format!("a response has more than {RESPONSE_BYTES_MAX} bytes"), None),
            Self::Refused(text) if *text == Status::COMPACTED.message => (
                "it has compacted the revision that is copied".to_owned(),
                Some("stop its clients during the load, or at least their compactions"),
            ),
            Self::Refused(text) => {
                let needs_user = [Status::NO_USER, Status::PERMISSION_DENIED].map(|error| error.message == *text);
                let advice = needs_user
                    .contains(&true)
                    .then_some("name a user that may read all keys");
                (format!("it says: {}", one_line(text)), advice)
            }
            Self::Lost(error) => {
                let usual = match address.is_tls {
                    true => "--from-ca and --from-cert name its CA, and a client certificate that it accepts",
                    false => "name its port for clients, and begin with etcds:// if it has TLS",
                };
                (error.to_string(), tls::advice(error).or(Some(usual)))
            }
        };
        let failure = Failure::local("source", format!("the etcd at {}: {why}", address.host_and_port));
        advice.into_iter().fold(failure, Failure::with_advice)
    }
}
