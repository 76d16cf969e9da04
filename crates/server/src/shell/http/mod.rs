//! HTTP connections: hyper reads and writes, the frontend parses and renders, the engine runs the commands. The
//! HTTP port and the DynamoDB port differ only in how a request is answered.

mod body;
mod buckets;
mod dynamodb;
mod guard;
mod redis;
mod watch;

use std::future::Future;
use std::rc::Rc;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use http::header::{CONNECTION, HeaderValue};
use http::request::Parts;
use http::{Request, Response};
use http_body_util::{Either, Full, StreamBody};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use torc_console::pages::{self, Host};
use torc_core::access::{Identity, Rights};
use torc_core::model::outcome::{Cause, Certainty, Failure};
use torc_frontends::dynamodb::Refused;
use torc_frontends::http::watch::Watch;
use torc_frontends::http::{Code, HttpReply, NodeRequest, Order, Planned, Problem, Route};
use torc_frontends::requests::{Operation, Verdict};
use torc_frontends::resp::Ticket;
use torc_frontends::{gzip, http as frontend};
use torc_host::http_response::respond;
use torc_redis::Redis;
use torc_txn::Language;

use crate::shell::clients::{Client, Ending, State, TrackedStream};
use crate::shell::engine::waiters::Waiter;
use crate::shell::net::ports::Protocol;
use crate::shell::net::stream::Stream;
use crate::shell::security::audit::{AuditedAction, Refusal};
use crate::shell::shards::Shard;
use crate::shell::system::random;
use body::{Unread, Why, read, refuse, unpack};

/// The most that hyper reads at once, which also bounds a request's head. Every connection may hold this much.
const READ_BYTES_MAX: usize = 32 << 10;
/// When a client that was refused for lack of memory should retry, in milliseconds.
const RETRY_AFTER_MS: u32 = 100;

/// Serves an HTTP client until its connection ends.
pub async fn serve(shard: &Rc<Shard>, stream: Stream, client: &Rc<Client>, protocol: Protocol) {
    let service = service_fn(|request| {
        let shard = Rc::clone(shard);
        let client = Rc::clone(client);
        async move { Ok::<_, !>(answer(&shard, &client, request, protocol).await) }
    });
    let connection = http1::Builder::new()
        // `Client` enforces the timeouts.
        .header_read_timeout(None)
        // A client may shut its sending side and still wait for its answers.
        .half_close(true)
        .max_headers(64)
        .max_buf_size(READ_BYTES_MAX)
        .serve_connection(TokioIo::new(TrackedStream::new(stream, Rc::clone(client))), service);
    let mut connection = std::pin::pin!(connection);
    let ended = std::future::poll_fn(|context| {
        client.turn(context, |context| {
            if client.ending() == Ending::Answered {
                connection.as_mut().graceful_shutdown();
            }
            let polled = connection.as_mut().poll(context);
            let must_end = match client.ending() {
                Ending::Never => false,
                // A node that stops does not wait for the rest of a request.
                Ending::Answered => client.state() == State::Sending && shard.shared.is_draining(),
                // The poll above has sent the timeout's error, if one could be sent.
                Ending::Late => true,
            };
            if polled.is_pending() && must_end {
                return Poll::Ready(Ok(()));
            }
            polled
        })
    });
    if let Err(error) = ended.await {
        tracing::debug!(%error, "a client's connection ended");
    }
}

/// Refuses a client over the connection limit.
pub async fn turn_away(mut stream: Stream, protocol: Protocol) {
    use tokio::io::AsyncWriteExt;
    let text = "the node has as many connections as it takes (limits.connections_max, open files); try again, or at \
        another node";
    let busy = Problem {
        retry_after_ms: Some(1_000),
        ..Problem::new(Code::Busy, text)
    };
    let HttpReply { status, headers, body } = match protocol {
        Protocol::DynamoDb => {
            let error = torc_dynamodb::Error::from(Refused::TooManyConnections);
            dynamodb::reply(error.into(), random::seed)
        }
        Protocol::Http | Protocol::Resp | Protocol::Memcached | Protocol::Etcd(_) => busy.reply(),
    };
    let mut answer = BytesMut::new();
    let length = body.len();
    answer.extend_from_slice(
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n").as_bytes(),
    );
    for (name, value) in &headers {
        for part in [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
            answer.extend_from_slice(part);
        }
    }
    answer.extend_from_slice(b"\r\n");
    answer.extend_from_slice(&body);
    drop(stream.write_all(&answer).await);
}

async fn answer(
    shard: &Rc<Shard>,
    client: &Rc<Client>,
    request: Request<Incoming>,
    protocol: Protocol,
) -> Response<Either<Full<Bytes>, StreamBody<watch::Events>>> {
    // The stream has not set this state if the request's first bytes came while the client still read the previous
    // answer.
    client.enter(State::Sending);
    let (mut head, body) = request.into_parts();
    let mut response = match protocol {
        // Boxed, or every connection of the HTTP port would keep the memory for it.
        Protocol::DynamoDb => Box::pin(dynamodb::answer(shard, client, &mut head, body)).await,
        Protocol::Http | Protocol::Resp | Protocol::Memcached | Protocol::Etcd(_) => {
            answer_api(shard, client, &head, body).await
        }
    };
    if let Some(wanted) = response.extensions_mut().remove::<Watch>() {
        match Box::pin(watch::open(shard, client, wanted)).await {
            Ok(events) => {
                shard.shared.requests().add(Operation::Call, Verdict::Done, 1);
                return response.map(|_| Either::Right(StreamBody::new(events)));
            }
            Err(problem) => response = respond(counted_refusal(shard, &head, problem.reply())),
        }
        // Close the connection: it has taken the watch's identity, which later requests must not inherit.
        response
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
    }
    client.holds(response.body().size_hint().lower() as usize);
    client.enter(State::Reading);
    response.map(Either::Left)
}

async fn answer_api(shard: &Rc<Shard>, client: &Rc<Client>, head: &Parts, body: Incoming) -> Response<Full<Bytes>> {
    let local_names = shard.shared.local_names.as_deref();
    match frontend::refuse_foreign(&head.method, &head.headers, local_names) {
        Some(problem) => refuse(head, problem.reply().for_method(&head.method), body, false),
        None if shard.shared.config.console
            && let Some(file) = pages::answer(&head.method, head.uri.path(), Host::Node) =>
        {
            // The console's files hold no data and need no key. At a secured node the connection ends after one, as it
            // does after a probe.
            if shard.shared.security.is_secured() || !body.is_end_stream() {
                return refuse(head, file, body, false);
            }
            respond(file)
        }
        None if shard.shared.security.is_secured() => answer_guarded(shard, client, head, body).await,
        None => answer_own(shard, client, head, body, &shard.shared.security.keyless, None).await,
    }
}

fn target_of(head: &Parts) -> &str {
    head.uri.path_and_query().map_or("/", http::uri::PathAndQuery::as_str)
}

/// At a secured node, a body is read only once key and grant are checked.
async fn answer_guarded(shard: &Rc<Shard>, client: &Rc<Client>, head: &Parts, body: Incoming) -> Response<Full<Bytes>> {
    let passed = match guard::check(&shard.shared, client, head, target_of(head)) {
        Ok(passed) => passed,
        Err(problem) => {
            let reply = counted_refusal(shard, head, problem.reply());
            return refuse(head, reply.for_method(&head.method), body, false);
        }
    };
    if passed.is_last {
        // The body of a request without a key is never held in memory.
        let (reply, _) = Box::pin(reply(shard, client, head, Bytes::new(), &passed.who, None)).await;
        return refuse(head, reply, body, false);
    }
    let mut audited =
        (passed.is_audited).then(|| AuditedAction::new(&passed.who, client.address(), guard::action(head)));
    let response = answer_own(shard, client, head, body, &passed.who, audited.as_mut()).await;
    if let Some(audited) = &mut audited {
        audited.status = Some(response.status().as_u16());
    }
    response
}

/// Reads the body of a request that has passed the access checks, and answers it.
async fn answer_own(
    shard: &Rc<Shard>,
    client: &Rc<Client>,
    head: &Parts,
    body: Incoming,
    who: &Identity,
    audited: Option<&mut AuditedAction<'_>>,
) -> Response<Full<Bytes>> {
    let target = target_of(head);
    let limit = frontend::limits_of(&head.method, target, shard.ring().catalog());
    let length = body.size_hint().exact();
    let Unread { why, rest, is_begun } = match read(client, body, limit, None).await {
        Ok(body) => {
            client.enter(State::Waiting);
            let body = match unpack(shard, client, &head.headers, body, limit).await {
                Ok(body) => body,
                Err(error) => return respond(counted_refusal(shard, head, not_unpacked(shard, head, error))),
            };
            let (reply, watch) = reply(shard, client, head, body, who, audited).await;
            let mut response = respond(frontend::with_warning(reply, target));
            if let Some(watch) = watch {
                response.extensions_mut().insert(watch);
            }
            return response;
        }
        Err(unread) => unread,
    };
    let reply = match why {
        Why::TooLarge => frontend::too_large(&head.method, target, shard.ring().catalog(), length),
        Why::NoMemory => {
            shard.shared.clients.memory_budget.refuse();
            no_memory()
        }
        Why::Late => {
            let text = "the request took too long to arrive (limits.transfer_seconds_max); send less at once, or raise \
                the limit";
            Problem::bad_request(text).reply()
        }
        Why::Lost(error) => Problem::bad_request(format!("the body could not be read: {error}")).reply(),
    };
    refuse(head, counted_refusal(shard, head, reply), rest, is_begun)
}

fn not_unpacked(shard: &Shard, head: &Parts, error: gzip::Error) -> HttpReply {
    let reply = match error {
        gzip::Error::OtherCoding => Problem::bad_request(gzip::OTHER_CODING).reply(),
        gzip::Error::Malformed => Problem::bad_request(gzip::MALFORMED).reply(),
        gzip::Error::NoMemory => no_memory(),
        gzip::Error::TooLarge(bytes) => {
            return frontend::too_large(&head.method, target_of(head), shard.ring().catalog(), Some(bytes));
        }
    };
    reply.for_method(&head.method)
}

/// Counts the answer to a request that has not become a command, if it is about data.
fn counted_refusal(shard: &Shard, head: &Parts, reply: HttpReply) -> HttpReply {
    if frontend::is_about_data(&head.method, head.uri.path()) {
        (shard.shared.requests()).add(Operation::Other, Verdict::of_http(&reply), 1);
    }
    reply
}

/// Routes and runs a request. If it opens a watch, also returns that watch, whose events become the reply's body.
async fn reply(
    shard: &Rc<Shard>,
    client: &Rc<Client>,
    head: &Parts,
    body: Bytes,
    who: &Identity,
    audited: Option<&mut AuditedAction<'_>>,
) -> (HttpReply, Option<Watch>) {
    let now = shard.shared.agreed_wall(shard.begin_turn());
    let ring = shard.ring();
    let security = &shard.shared.security;
    let catalog = ring.catalog();
    let seals = &shard.shared.seals;
    // A body can take a minute to arrive, and the key may have been revoked meanwhile.
    let is_revoked = security.is_secured() && security.keyring().renew(who).is_none();
    let rights = if is_revoked {
        &Rights::Unauthenticated
    } else {
        &who.rights
    };
    let reply = match frontend::route(
        &head.method,
        target_of(head),
        &head.headers,
        body,
        catalog,
        seals,
        now,
        rights,
    ) {
        Route::Answer(reply) => counted_refusal(shard, head, reply),
        Route::Watch(watch) => {
            // Giving the connection this identity closes it when the key or one of its grants is revoked.
            security.identify(client, who.clone());
            return (Watch::head(), Some(watch));
        }
        Route::Redis(commands) => match Box::pin(redis::run(shard, client, who, commands)).await {
            reply if reply.body.len() <= client.may_hold() => reply,
            _ => {
                shard.shared.clients.memory_budget.refuse();
                over_budget(true)
            }
        },
        Route::DynamoDb(operation, body) => {
            Box::pin(dynamodb::operations::of_route(
                shard,
                client,
                &head.headers,
                who,
                &operation,
                body,
            ))
            .await
        }
        Route::Buckets => Box::pin(buckets::list(shard, client, rights))
            .await
            .for_method(&head.method),
        Route::Table(name) => Box::pin(buckets::show_table(shard, client, &name))
            .await
            .for_method(&head.method),
        Route::Node(request) => {
            match (&request, audited) {
                (NodeRequest::Security(request), Some(audited)) => audited.action += &request.details(),
                (NodeRequest::Backup(request), Some(audited)) => audited.action += &request.details(),
                (NodeRequest::Order(order), Some(audited)) if let Order::Follow(_, step) = &**order => {
                    match step.audited_as() {
                        Some(action) => audited.action += &format!(" ({action})"),
                        None => audited.action.clear(),
                    }
                }
                _ => {}
            }
            shard.document(request, &head.method, rights).await
        }
        Route::Command(Planned { command, rendering }) => {
            if let Some(problem) = rendering.forbidden() {
                let action = guard::action(head);
                (security.audit).refused(Refusal::Forbidden, who, client.address(), &action, &problem.message);
            }
            let may_change = command.may_write();
            let operation = Operation::of(&command);
            // An HTTP connection has one request at a time, so any ticket will do.
            shard.request(command, Waiter::Client(Rc::clone(client), Ticket(0)));
            let outcome = client.outcome().await;
            // A batch is answered with 200 whatever became of its operations, so their verdict is counted from the
            // outcome.
            let of_parts = match operation {
                Operation::Batch => Verdict::of(&outcome, Redis::ID),
                _ => Verdict::Done,
            };
            let mut reply = rendering.reply(outcome, &*shard.ring());
            if reply.body.len() > client.may_hold() {
                shard.shared.clients.memory_budget.refuse();
                reply = over_budget(may_change);
            }
            (shard.shared.requests()).add(operation, Verdict::of_http(&reply).max(of_parts), 1);
            reply
        }
    };
    (reply, None)
}

/// The reply that replaces a long one that exceeds the memory budget.
fn over_budget(may_have_changed: bool) -> HttpReply {
    if may_have_changed {
        let text = "the request was run, but clients hold as many bytes as they may (limits.in_flight_bytes_max), and \
            the answer is long";
        let cause = Cause::Unavailable(text.into());
        let certainty = Certainty::Unknown;
        return Problem::from(Failure { cause, certainty }).reply();
    }
    Problem::from(Failure::refused(Cause::NoMemory)).reply()
}

fn no_memory() -> HttpReply {
    let text =
        "clients hold as many bytes as they may (limits.in_flight_bytes_max); send the request again in a moment";
    let busy = Problem {
        retry_after_ms: Some(RETRY_AFTER_MS),
        ..Problem::new(Code::Busy, text)
    };
    busy.reply()
}
