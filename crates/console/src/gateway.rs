//! A server on loopback that gives a browser the console's pages, and passes their requests on. It acts with its user's
//! rights, and other users of the machine and foreign web pages reach loopback too. So it passes on only requests with
//! the random key that it has put into the fragment of its URL.

use std::future::Future;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use torc_core::access::Secret;
use torc_frontends::http::{Code, HttpReply, Problem, credentials, refuse_foreign};
use torc_host::files::secrets;
use torc_host::http_response::respond;

use crate::pages::{self, Host};

/// The most connections at a time. A browser opens six.
const CONNECTIONS_MAX: usize = 256;
/// The largest request body: more than any route of a node takes from the console.
const BODY_BYTES_MAX: usize = 16 << 20;
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Answers the requests that carry the gateway's key.
pub trait Backend: Send + Sync + 'static {
    const HOST: Host;

    fn answer(&self, head: &Parts, body: Bytes) -> impl Future<Output = HttpReply> + Send;
}

pub struct Gateway {
    listener: TcpListener,
    key: Secret,
    /// What to open in a browser. Whoever knows it has the user's rights.
    pub url: String,
}

impl Gateway {
    /// Listens on a port of loopback. With port 0 the system chooses one.
    ///
    /// # Errors
    /// The port is taken.
    pub async fn bind(port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let key = secrets::draw().map_err(io::Error::other)?;
        let address = listener.local_addr()?;
        let shown = String::from_utf8_lossy(key.expose());
        let url = format!("http://{address}/console/#key={shown}");
        Ok(Self { listener, key, url })
    }

    /// Serves until it is dropped.
    pub async fn serve<B: Backend>(self, backend: Arc<B>) {
        let seats = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let key = Arc::new(self.key);
        while let Ok(seat) = Arc::clone(&seats).acquire_owned().await {
            let Ok((stream, _)) = self.listener.accept().await else {
                tokio::time::sleep(ACCEPT_AGAIN_AFTER).await;
                continue;
            };
            let _ = stream.set_nodelay(true);
            let backend = Arc::clone(&backend);
            let key = Arc::clone(&key);
            let service = service_fn(move |request| {
                let backend = Arc::clone(&backend);
                let key = Arc::clone(&key);
                async move { Ok::<_, !>(respond(answer(&*backend, &key, request).await)) }
            });
            // With a timer, hyper ends a connection that sends no head for half a minute.
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .serve_connection(TokioIo::new(stream), service);
            tokio::spawn(async move {
                let _ = connection.await;
                drop(seat);
            });
        }
    }
}

async fn answer<B: Backend>(backend: &B, key: &Secret, request: Request<Incoming>) -> HttpReply {
    let (head, body) = request.into_parts();
    if let Some(problem) = refuse_foreign(&head.method, &head.headers, Some(&[])) {
        return problem.reply();
    }
    if let Some(file) = pages::answer(&head.method, head.uri.path(), B::HOST) {
        return file;
    }
    // How long it takes to compare two digests says nothing about the key.
    let given = credentials(&head.headers).ok().flatten();
    if given.is_none_or(|given| secrets::hash(given.key.expose()) != secrets::hash(key.expose())) {
        let text = "this needs the key from the address that torc has printed; open that address, with all after '#'";
        return Problem::new(Code::Unauthenticated, text).reply();
    }
    let Ok(body) = Limited::new(body, BODY_BYTES_MAX).collect().await.map_err(drop) else {
        let text = format!("the body could not be read; it can have {BODY_BYTES_MAX} bytes");
        return Problem::new(Code::BodyTooLarge, text).reply();
    };
    let reply = backend.answer(&head, body.to_bytes()).await;
    if reply.status == StatusCode::UNAUTHORIZED {
        // The page would take the cluster's refusal for a refusal of the gateway's key.
        let text = "the cluster refuses torc's key, or wants one; start `torc console` with a --profile that works";
        return Problem::new(Code::Forbidden, text).reply();
    }
    reply
}
