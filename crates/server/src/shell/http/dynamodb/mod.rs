//! Requests at the DynamoDB port. The connection, its limits and the reading of bodies are those of the HTTP port.

mod backups;
mod guard;
pub mod operations;

use std::rc::Rc;

use bytes::Bytes;
use http::request::Parts;
use http::{StatusCode, header};
use http_body_util::Full;
use hyper::body::{Body, Incoming};
use torc_core::access::Rights;
use torc_core::model::bucket::TABLES_BUCKET;
use torc_dynamodb::limits::REQUEST_BYTES_MAX;
use torc_dynamodb::{Error, ErrorKind, Response};
use torc_frontends::dynamodb as frontend;
use torc_frontends::dynamodb::signature::Claim;
use torc_frontends::dynamodb::{Asked, Refused};
use torc_frontends::http::{HttpReply, refuse_foreign};
use torc_host::http_response::{respond, respond_in};

use crate::shell::clients::{Client, State};
use crate::shell::http::body::{Unread, Why, read, refuse, unpack};
use crate::shell::shards::Shard;
use operations::Request;

/// A response, and what is left of the body if the connection ends with it.
struct Answer {
    response: Response,
    ending: Option<Ending>,
}

/// Why the connection ends with a response: the request's body was left unread, or it was read and its signature is
/// wrong.
enum Ending {
    Unread { rest: Incoming, is_begun: bool },
    Read,
}

impl Answer {
    fn unread(response: impl Into<Response>, rest: Incoming, is_begun: bool) -> Self {
        Self {
            response: response.into(),
            ending: Some(Ending::Unread { rest, is_begun }),
        }
    }
}

/// Answers a request. The response may take over the map of the request's headers, and leave an empty one.
pub(super) async fn answer(
    shard: &Shard,
    client: &Rc<Client>,
    head: &mut Parts,
    body: Incoming,
) -> http::Response<Full<Bytes>> {
    let shared = &shard.shared;
    let headers = &head.headers;
    // A browser adds no signature by itself. So if every request needs one, any origin is allowed: a page can do only
    // what its own key may.
    let needs_key = shared.security.keyless.rights == Rights::Unauthenticated;
    let is_open = needs_key || frontend::is_named(headers, &shared.config.dynamodb.cors_origins);
    let foreign = (!is_open).then(|| refuse_foreign(&head.method, headers, shared.local_names.as_deref()));
    let asked = frontend::asked(&head.method, head.uri.path(), headers);
    let Answer { response, ending } = match (foreign.flatten(), asked) {
        (Some(problem), _) => {
            let text = format!("{}; `dynamodb.cors_origins` lets pages in", problem.message);
            Answer::unread(with_status(Error::new(ErrorKind::AccessDenied, text), 403), body, false)
        }
        (None, Asked::Operation) => operation(shard, client, head, body).await,
        (None, Asked::Nothing) => Answer::unread(with_status(Refused::NoSuchPath.into(), 404), body, false),
        (None, Asked::Health) => probe(health(shard, host(head)), body, needs_key),
        (None, Asked::Preflight) => {
            let empty = Response {
                status: 200,
                body: Vec::new(),
            };
            probe(empty, body, needs_key)
        }
    };
    let mut reply = reply(response, || shard.random()).for_method(&head.method);
    if is_open {
        frontend::push_cors(headers, &mut reply.headers);
        if asked == Asked::Preflight {
            frontend::push_preflight(headers, &mut reply.headers);
        }
    }
    match ending {
        None => respond_in(std::mem::take(&mut head.headers), reply),
        Some(Ending::Unread { rest, is_begun }) => refuse(head, reply, rest, is_begun),
        Some(Ending::Read) => {
            (reply.headers).push((header::CONNECTION, header::HeaderValue::from_static("close")));
            respond(reply)
        }
    }
}

/// Adds the headers that every DynamoDB response has.
pub fn reply(response: Response, random: impl FnMut() -> u64) -> HttpReply {
    HttpReply {
        status: StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
        headers: frontend::response_headers(&response.body, random),
        body: response.body.into(),
    }
}

fn with_status(error: Error, status: u16) -> Response {
    Response { status, ..error.into() }
}

fn host(head: &Parts) -> &str {
    (head.headers.get(header::HOST)).map_or("", |host| host.to_str().unwrap_or_default())
}

/// The answer to `GET /`. A load balancer must keep a node that still serves some requests.
fn health(shard: &Shard, host: &str) -> Response {
    let findings = shard.shared.findings();
    let ring = shard.ring();
    let tables = ring.catalog().named(TABLES_BUCKET);
    let groups = tables.map_or(1, |bucket| ring.cluster().all_groups_of(bucket.id).len());
    let stopped = findings.stopped_groups(TABLES_BUCKET);
    let (status, word) = if !shard.shared.is_ready() || stopped >= groups {
        (503, "unavailable")
    } else if stopped > 0 || findings.do_writes_fail() || findings.is_store_damaged() {
        (200, "degraded")
    } else {
        (200, "healthy")
    };
    let body = format!("{word}: {host}").into_bytes();
    Response { status, body }
}

/// Answers a health check or a CORS preflight, which need no key. An unauthenticated connection is then closed, before
/// its timer for authentication cuts it.
fn probe(response: Response, rest: Incoming, is_unauthenticated: bool) -> Answer {
    let is_last = is_unauthenticated || !rest.is_end_stream();
    Answer {
        response,
        ending: is_last.then_some(Ending::Unread { rest, is_begun: false }),
    }
}

async fn operation(shard: &Shard, client: &Rc<Client>, head: &Parts, body: Incoming) -> Answer {
    let shared = &shard.shared;
    let target = frontend::target(&head.headers);
    let refused = |error: Error| {
        let response = Response::from(error);
        operations::count_refusal(shard, target, &response);
        response
    };
    let signature = match guard::check(shard, client, head) {
        Ok(signature) => signature,
        Err(error) => return Answer::unread(refused(error), body, false),
    };
    let unverified = signature.as_ref().map(|_| shared.clients.memory_budget.unverified());
    let body = match read(client, body, REQUEST_BYTES_MAX, unverified.as_ref()).await {
        Ok(body) => body,
        Err(Unread { why, rest, is_begun }) => {
            let why = match why {
                Why::TooLarge => Refused::TooLarge,
                Why::Late => Refused::Late,
                Why::Lost(_) => Refused::Lost,
                Why::NoMemory => {
                    shared.clients.memory_budget.refuse();
                    Refused::NoMemory
                }
            };
            return Answer::unread(refused(why.into()), rest, is_begun);
        }
    };
    let verified = signature.map(|signature| guard::verify(&shared.security, client, head, &signature, &body));
    let verified = match verified.transpose() {
        Ok(verified) => verified,
        Err(error) => {
            let response = refused(error);
            let ending = Some(Ending::Read);
            return Answer { response, ending };
        }
    };
    drop(unverified);
    client.enter(State::Waiting);
    let request = Request {
        target,
        headers: &head.headers,
        claim: Claim::of(&head.headers),
        host: host(head),
        who: verified.as_ref().unwrap_or(&shared.security.keyless),
        audits_scans: false,
    };
    let body = unpack(shard, client, &head.headers, body, REQUEST_BYTES_MAX).await;
    let response = operations::run(shard, client, &request, body.map_err(frontend::not_unpacked)).await;
    Answer { response, ending: None }
}
