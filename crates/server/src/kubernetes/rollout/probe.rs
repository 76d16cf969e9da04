//! The readiness probe of the rollout's pod. `helm upgrade --wait` ignores a StatefulSet with the strategy `OnDelete`,
//! but waits for this pod, which is ready while the rollout is complete.

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Context;
use futures_util::{StreamExt, stream};
use http::{Response, StatusCode};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// Only the kubelet has a reason to connect, and it sends one short request.
const CONNECTIONS_MAX: usize = 16;
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(2);

/// Listens on the same addresses as a node of the image.
pub async fn listen(port: u16) -> anyhow::Result<TcpListener> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await;
    listener.with_context(|| format!("cannot listen on port {port}"))
}

/// Answers every request, for ever.
pub async fn serve(listener: TcpListener, is_complete: &Cell<bool>) {
    let accepted = stream::repeat(()).then(|()| listener.accept());
    let each = accepted.for_each_concurrent(CONNECTIONS_MAX, |accepted| async {
        match accepted {
            Ok((connection, _)) => answer(connection, is_complete.get()).await,
            Err(_) => sleep(CONNECTION_TIME_MAX).await,
        }
    });
    each.await;
}

async fn answer(connection: TcpStream, is_complete: bool) {
    let status = if is_complete {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let service = service_fn(|_| async move { Response::builder().status(status).body(String::new()) });
    let mut builder = http1::Builder::new();
    let served = builder
        .keep_alive(false)
        .serve_connection(TokioIo::new(connection), service);
    let _ = timeout(CONNECTION_TIME_MAX, served).await;
}
