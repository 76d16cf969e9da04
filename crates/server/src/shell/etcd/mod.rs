//! The ports that serve etcd's API. hyper speaks HTTP/2 and HTTP/1.1 there, and the crate `torc-etcd` makes jobs of the
//! requests. A request of the JSON gateway is translated into protobuf, and then goes the way of one of gRPC.

mod alarms;
mod bucket;
mod chunk;
mod cluster;
mod connection;
mod election;
mod filtered;
mod guard;
mod methods;
mod probes;
mod ranges;
mod requests;
mod responses;
mod snapshot;
mod watch;

use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use http::header::{CONTENT_TYPE, HOST};
use http::request::Parts;
use http::{Request, Response, Version};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use tokio::sync::Notify;
use tokio::time::sleep;
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Code, Error, Result};
use torc_frontends::http::refuse_foreign;
use torc_frontends::requests::{Operation, Verdict};

use crate::shell::clients::authentication::AUTHENTICATION_TIME_MAX;
use crate::shell::clients::{Client, Ending};
use crate::shell::net::stream::Stream;
use crate::shell::shards::Shard;
use connection::{Connection, STREAMS_MAX};
use filtered::Filtered;
use requests::{Codec, Requests};
use responses::Responses;

/// The head of a request. A token is the longest thing in it.
const HEAD_BYTES_MAX: u32 = 16 << 10;
/// What a client may send before the node has read it: on one stream, and on all streams of a connection. The latter is
/// larger, so that a watch stream whose client reads no responses, and whose requests therefore wait, holds up no
/// other. The crate `h2` also ends a connection whose unread frames, at about 240 bytes each, take half of it. A client
/// renews all its leases at once, each in a frame of about 15 bytes, and a stream's window of those must fit, as
/// must one frame of each stream.
const STREAM_WINDOW_BYTES: u32 = 128 << 10;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// What HTTP/2 buffers of one response beyond what the client has room for.
const UNSENT_BYTES_MAX: usize = 64 << 10;
/// How long a connection that was told to end may finish its requests. A stream would go on for ever.
const LAST_REQUESTS_TIME: Duration = Duration::from_secs(10);

/// Runs each stream of HTTP/2 as a task of the connection's thread.
#[derive(Clone, Copy)]
struct LocalTasks;

impl<F: Future + 'static> hyper::rt::Executor<F> for LocalTasks {
    fn execute(&self, stream: F) {
        tokio::task::spawn_local(stream);
    }
}

/// Serves a client at one of `etcd.ports` until its connection ends.
pub async fn serve(shard: &Rc<Shard>, stream: Stream, client: &Rc<Client>, port: u16) {
    let connection = Rc::new(Connection::new(shard, client, &stream, port));
    guard::greet(&connection);
    let service = service_fn(|request| {
        let connection = Rc::clone(&connection);
        // The future has kilobytes, and hyper moves it several times on its way into a task.
        Box::pin(async move { Ok::<_, !>(answer(connection, request).await) })
    });
    let mut builder = auto::Builder::new(LocalTasks);
    // `Client` enforces the timeouts.
    (builder.http1().header_read_timeout(None).max_headers(64).writev(true)).max_buf_size(2 * HEAD_BYTES_MAX as usize);
    (builder.http2().max_concurrent_streams(STREAMS_MAX))
        .max_header_list_size(HEAD_BYTES_MAX)
        // A client may cancel every request that it has under way. hyper's default would end its connection for that.
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(UNSENT_BYTES_MAX)
        .auto_date_header(false);
    let mut served = std::pin::pin!(builder.serve_connection(TokioIo::new(Filtered::new(stream)), service));
    let mut is_told = false;
    let told = Notify::new();
    let ended = std::future::poll_fn(|context| {
        client.turn(context, |context| {
            if client.ending() == Ending::Late {
                return Poll::Ready(Ok(()));
            } else if client.ending() == Ending::Answered && !std::mem::replace(&mut is_told, true) {
                served.as_mut().graceful_shutdown();
                told.notify_one();
            }
            served.as_mut().poll(context)
        })
    });
    tokio::select! {
        biased;
        ended = ended => {
            if let Err(error) = ended {
                tracing::debug!(%error, "a client's connection ended");
            }
        }
        () = told.notified().then(|()| sleep(LAST_REQUESTS_TIME)) => {}
        () = end_if_unused(client).then(|()| std::future::pending()) => {}
    }
}

/// etcd's client connects to all nodes, and shows its key only with a request. A connection without a key is soon cut,
/// which would lose a request that is just on its way. So the client is told before that to use another.
async fn end_if_unused(client: &Client) {
    sleep(AUTHENTICATION_TIME_MAX - Duration::from_secs(2)).await;
    if client.caller.is_unauthenticated() {
        client.end();
    }
}

async fn answer(connection: Rc<Connection>, request: Request<Incoming>) -> Response<Responses> {
    let (mut head, body) = request.into_parts();
    let shard = Rc::clone(&connection.shard);
    let content_type = head.headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
    let is_grpc = head.version == Version::HTTP_2 && content_type.is_some_and(|it| it.starts_with(b"application/grpc"));
    if is_grpc && probes::is_grpc_probe(head.uri.path()) {
        return Box::pin(probes::answer_grpc(&connection, head.uri.path(), body)).await;
    }
    let (codec, method) = if is_grpc {
        (Codec::Grpc, Method::of_grpc(head.uri.path()))
    } else if let Err(error) = refuse_pages(&shard, &mut head) {
        (Codec::Json, Err(error))
    } else if let Some(response) = probes::answer_http(&connection, &head.uri).await {
        return response;
    } else if head.method != http::Method::POST && head.uri.path().starts_with("/v3") {
        (
            Codec::Json,
            Err(Error::new(Code::Unimplemented, "the gateway takes only POST")),
        )
    } else {
        (Codec::Json, Method::of_gateway(head.uri.path()))
    };
    let method = match method {
        Ok(method) => method,
        Err(error) => {
            (shard.shared.requests()).add(Operation::Other, Verdict::Refused, 1);
            return Responses::failure(codec, &error);
        }
    };
    let began = shard.begin_turn().time;
    let requests = Requests::new(&connection, codec, method, body);
    let answer = methods::answer(&connection, &head.headers, requests).await;
    let error = answer.as_ref().err();
    let took_us = shard.begin_turn().time.0.saturating_sub(began.0);
    (shard.shared.etcd).answered(&connection.bucket, method, error.map(|error| error.code), took_us);
    (shard.shared.requests()).add(Operation::Call, Verdict::of_etcd(error), 1);
    match answer {
        Ok(answer) => Responses::of(&connection, codec, method, answer),
        Err(error) => Responses::failure(codec, &error),
    }
}

/// Refuses what a web page has made a browser send.
fn refuse_pages(shard: &Shard, head: &mut Parts) -> Result<()> {
    // HTTP/2 has the host in the URI.
    if let Some(host) = head.uri.authority().and_then(|host| host.as_str().parse().ok()) {
        head.headers.insert(HOST, host);
    }
    match refuse_foreign(&head.method, &head.headers, shard.shared.local_names.as_deref()) {
        Some(problem) => Err(Error::new(Code::PermissionDenied, problem.message)),
        None => Ok(()),
    }
}
