//! HTTP for `object_store`, on the hyper and rustls that the server has anyway. Each request has a connection of its
//! own: most carry megabytes.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use http::header::HOST;
use http_body_util::{BodyExt, Limited};
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::sealing::FILE_BYTES_MAX;

const CONNECT_TIME_MAX: Duration = Duration::from_secs(10);

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Clone, Debug)]
pub(crate) struct Connector {
    /// `None` if the system has no root certificates.
    pub tls: Option<Arc<ClientConfig>>,
    pub request_time_max: Duration,
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let late = format!("no answer in {} s", self.request_time_max.as_secs());
        match timeout(self.request_time_max, self.send(request)).await {
            // Every request that a backup makes may be repeated.
            Ok(answer) => answer.map_err(|error| HttpError::new_boxed(HttpErrorKind::Request, error)),
            Err(_) => Err(HttpError::new_boxed(HttpErrorKind::Timeout, late.into())),
        }
    }
}

impl Connector {
    async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, Failure> {
        let uri = request.uri().clone();
        let (authority, is_tls) = (uri.authority().ok_or("no host")?, uri.scheme_str() == Some("https"));
        let host = authority.host().trim_matches(['[', ']']);
        let port = authority.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        *request.uri_mut() = uri.path_and_query().map_or("/", |path| path.as_str()).parse()?;
        request.headers_mut().entry(HOST).or_insert(authority.as_str().parse()?);
        let connected = timeout(CONNECT_TIME_MAX, TcpStream::connect((host, port))).await;
        let stream = connected.map_err(|_| format!("{authority} accepts no connection"))??;
        stream.set_nodelay(true)?;
        if !is_tls {
            return exchange(stream, request).await;
        }
        let tls = TlsConnector::from(self.tls.clone().ok_or("the system has no root certificates")?);
        exchange(
            tls.connect(ServerName::try_from(host.to_owned())?, stream).await?,
            request,
        )
        .await
    }
}

async fn exchange(stream: impl AsyncRead + AsyncWrite + Unpin, request: HttpRequest) -> Result<HttpResponse, Failure> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let answer = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, FILE_BYTES_MAX).collect().await?.to_bytes();
        Ok(HttpResponse::from_parts(head, body.into()))
    };
    // An error of the connection shows in the answer.
    let drive = async {
        drop(connection.await);
        std::future::pending().await
    };
    tokio::select! {
        answer = answer => answer,
        never = drive => never,
    }
}
