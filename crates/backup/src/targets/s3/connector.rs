//! One attempt at an HTTP request, using hyper and rustls, which the server links anyway. Each attempt opens its own
//! connection: most requests carry megabytes, so a pool would save little.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{HOST, PROXY_AUTHORIZATION};
use http::{Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Empty, LengthLimitError, Limited};
use hyper::client::conn::http1::handshake;
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioIo;
use object_store::client::HttpRequest;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::format::sealing::FILE_BYTES_MAX;
use crate::targets::s3::proxy::{Address, Proxies, address_of};
use crate::targets::s3::silence::IdleTimeoutStream;

/// The timeout for connecting to each of a host's addresses.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(10);
/// The advice in errors about a certificate that is not trusted.
const TRUST: &str = "put the certificate of its CA into `backup.ca_file`";

#[derive(Clone, Debug)]
pub(super) struct Connector {
    /// `None` if the system has no root certificates.
    pub tls: Option<Arc<ClientConfig>>,
    pub proxies: Proxies,
}

/// Why an attempt has got no answer.
#[derive(Debug)]
pub(super) enum Fault {
    /// Another attempt may succeed.
    Transient(String),
    Permanent(String),
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Connector {
    /// Sends the request and reads the whole answer. Fails once no byte has moved for `silence_max`.
    pub(super) async fn send(&self, mut request: HttpRequest, silence_max: Duration) -> Result<Response<Bytes>, Fault> {
        let uri = request.uri().clone();
        let authority = uri.authority().ok_or_else(|| permanent("the URL has no host"))?;
        let host = authority.as_str().parse().map_err(permanent)?;
        request.headers_mut().entry(HOST).or_insert(host);
        let proxy = self.proxies.choose(&uri).map_err(Fault::Permanent)?;
        let stream = match &proxy {
            None => self.connect(&uri, silence_max).await?,
            Some(proxy) => {
                let stream = self
                    .connect(proxy.uri(), silence_max)
                    .await
                    .map_err(|fault| fault.of(proxy))?;
                if uri.scheme_str() != Some("https") {
                    let authorization = proxy.basic_auth().cloned().map(|value| (PROXY_AUTHORIZATION, value));
                    request.headers_mut().extend(authorization);
                    return exchange(stream, request).await.map_err(|fault| fault.of(proxy));
                }
                let tunnel = tunnel(stream, proxy, &uri).await.map_err(|fault| fault.of(proxy))?;
                self.secure(tunnel, &uri).await?
            }
        };
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = path.parse().map_err(permanent)?;
        exchange(stream, request).await
    }

    async fn connect(&self, uri: &Uri, silence_max: Duration) -> Result<Box<dyn Stream>, Fault> {
        let Address { host, port } = address_of(uri);
        let mut why = format!("{host} has no address");
        for address in lookup_host((&*host, port)).await.map_err(|error| transient(&error))? {
            match timeout(CONNECT_TIME_MAX.min(silence_max), TcpStream::connect(address)).await {
                Ok(Ok(stream)) => {
                    stream.set_nodelay(true).map_err(|error| transient(&error))?;
                    let stream = Box::new(IdleTimeoutStream::new(stream, silence_max));
                    return match uri.scheme_str() {
                        Some("https") => self.secure(stream, uri).await,
                        _ => Ok(stream),
                    };
                }
                Ok(Err(error)) => why = error.to_string(),
                Err(_) => why = format!("{address} accepts no connection"),
            }
        }
        Err(Fault::Transient(why))
    }

    async fn secure(&self, stream: Box<dyn Stream>, uri: &Uri) -> Result<Box<dyn Stream>, Fault> {
        let no_roots = || permanent(format!("the system has no root certificates; install them, or {TRUST}"));
        let tls = TlsConnector::from(self.tls.clone().ok_or_else(no_roots)?);
        let name = ServerName::try_from(address_of(uri).host).map_err(permanent)?;
        match tls.connect(name, stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(handshake_fault(&error)),
        }
    }
}

impl Fault {
    /// Adds to the message that the fault occurred at this proxy.
    fn of(self, proxy: &Intercept) -> Self {
        let Address { host, port } = address_of(proxy.uri());
        let told = |why| format!("at the proxy {host}:{port}: {why}");
        match self {
            Self::Transient(why) => Self::Transient(told(why)),
            Self::Permanent(why) => Self::Permanent(told(why)),
        }
    }
}

/// Has a proxy connect to the host of `uri` (RFC 9110, 9.3.6).
async fn tunnel(stream: Box<dyn Stream>, proxy: &Intercept, uri: &Uri) -> Result<Box<dyn Stream>, Fault> {
    let authority = format!("{}:{}", uri.host().unwrap_or_default(), address_of(uri).port);
    let mut request = Request::connect(&authority).header(HOST, &authority);
    if let Some(value) = proxy.basic_auth() {
        request = request.header(PROXY_AUTHORIZATION, value);
    }
    let request = request.body(Empty::<Bytes>::new()).map_err(permanent)?;
    let (mut sender, connection) = handshake(TokioIo::new(stream))
        .await
        .map_err(|error| transient(&error))?;
    let opened = async move {
        let answer = sender.send_request(request).await.map_err(|error| transient(&error))?;
        let status = answer.status();
        let refusal = format!("it answers {status} when asked for {authority}");
        if is_transient(status) {
            return Err(Fault::Transient(refusal));
        } else if !status.is_success() {
            return Err(permanent(format!("{refusal}; check HTTPS_PROXY and NO_PROXY")));
        }
        hyper::upgrade::on(answer).await.map_err(|error| transient(&error))
    };
    Ok(Box::new(TokioIo::new(
        driving(connection.with_upgrades(), opened).await?,
    )))
}

async fn exchange(stream: Box<dyn Stream>, request: HttpRequest) -> Result<Response<Bytes>, Fault> {
    let (mut sender, connection) = handshake(TokioIo::new(stream))
        .await
        .map_err(|error| transient(&error))?;
    let answer = async move {
        let answer = sender.send_request(request).await.map_err(|error| transient(&error))?;
        let (head, body) = answer.into_parts();
        match Limited::new(body, FILE_BYTES_MAX).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => {
                Err(permanent(format!("it has more than {} MiB", FILE_BYTES_MAX >> 20)))
            }
            Err(error) => Err(transient(&*error)),
        }
    };
    driving(connection, answer).await
}

/// Drives a connection until the answer is there. An error of the connection shows in the answer.
async fn driving<T>(connection: impl Future, answer: impl Future<Output = T>) -> T {
    let drive = async {
        drop(connection.await);
        std::future::pending().await
    };
    tokio::select! {
        answer = answer => answer,
        never = drive => never,
    }
}

/// True if the same request may get a better answer later.
pub(super) fn is_transient(status: StatusCode) -> bool {
    match status {
        StatusCode::NOT_IMPLEMENTED | StatusCode::INSUFFICIENT_STORAGE => false,
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => true,
        _ => status.is_server_error(),
    }
}

fn handshake_fault(error: &io::Error) -> Fault {
    let remedy = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(flaw)) => match flaw {
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "use one of its names in `backup.endpoint`".into()
            }
            CertificateError::ExpiredContext { .. } | CertificateError::NotValidYetContext { .. } => {
                "renew it, or set this machine's clock".into()
            }
            CertificateError::Other(_) => format!("the server's own certificate needs CA:FALSE; {TRUST}"),
            _ => TRUST.into(),
        },
        Some(rustls::Error::InvalidMessage(_)) => "if the server has no TLS, its URL begins with http://".into(),
        _ => return transient(error),
    };
    Fault::Permanent(format!("{error}; {remedy}"))
}

/// A transient fault whose message includes the error's causes, which hyper leaves out of its own text.
fn transient(error: &(dyn Error + 'static)) -> Fault {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    Fault::Transient(Vec::from_iter(causes.map(ToString::to_string)).join(": "))
}

fn permanent(why: impl ToString) -> Fault {
    Fault::Permanent(why.to_string())
}
