//! `?node=NAME`: a GET about one node, such as its status, can be sent to any member. That member relays it over the
//! connection between the two nodes, with the rights of the client that has asked, and relays the answer back.

use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method, StatusCode};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use torc_core::access::Rights;
use torc_core::base::id::NodeId;
use torc_core::protocol::relay::Relay;
use torc_core::protocol::wire::encode_relay_frame;
use torc_frontends::http as frontend;
use torc_frontends::http::{Code, HttpReply, Problem, Route};

use crate::shell::node_api;
use crate::shell::state::Shell;

const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
/// Limits how many requests of other nodes are answered at a time. Further ones are refused.
static ANSWERING: Semaphore = Semaphore::const_new(64);

/// Asks the member of this name, and returns its answer.
///
/// # Errors
/// Why it can't be asked.
pub async fn ask(shell: &Shell, name: &str, path: &str, rights: &Rights) -> Result<HttpReply, Problem> {
    let ring = shell.shared.ring();
    let Some(node) = ring.cluster().named(name) else {
        let text = format!("no member is named '{name}'; GET /v1/cluster lists them");
        return Err(Problem::new(Code::NotFound, text));
    };
    if node == shell.shared.id {
        return Ok(answer(shell, path, rights).await);
    }
    let relays = &shell.relays;
    relays.last.update(|last| last.wrapping_add(1));
    let id = relays.last.get();
    let path = path.into();
    let rights = rights.clone();
    let unavailable = |why| Problem::new(Code::Unavailable, format!("'{name}' {why}"));
    if !send(shell, node, &Relay::Request { id, path, rights }) {
        return Err(unavailable(
            "can't be asked: this node has no link to it, or a congested one",
        ));
    }
    let (sender, reply) = oneshot::channel();
    relays.waiting.borrow_mut().retain(|_, sender| !sender.is_closed());
    relays.waiting.borrow_mut().insert((node, id), sender);
    let reply = timeout(ANSWER_TIME_MAX, reply).await.ok().and_then(Result::ok);
    reply.ok_or_else(|| unavailable("gave no answer in time"))
}

/// Handles a peer's relayed request or response. The caller has borrowed the engine, so requests are answered in a
/// task.
pub fn on_frame(shell: &Rc<Shell>, from: NodeId, relay: Relay) {
    match relay {
        Relay::Request { id, path, rights } => {
            let shell = Rc::clone(shell);
            let turn = ANSWERING.try_acquire();
            tokio::task::spawn_local(async move {
                let reply = match turn {
                    Ok(_turn) => answer(&shell, &path, &rights).await,
                    Err(_) => Problem::new(Code::Unavailable, "the node answers too many relayed requests").reply(),
                };
                let content_type = reply.header("content-type").and_then(|value| value.to_str().ok());
                let response = Relay::Response {
                    id,
                    status: reply.status.as_u16(),
                    content_type: content_type.unwrap_or_default().into(),
                    body: reply.body.clone(),
                };
                send(&shell, from, &response);
            });
        }
        Relay::Response {
            id,
            status,
            content_type,
            body,
        } => {
            let waiting = shell.relays.waiting.borrow_mut().remove(&(from, id));
            let status = StatusCode::from_u16(status)
                .ok()
                .filter(|status| !status.is_informational());
            if let (Some(waiting), Some(status), Ok(content_type)) = (waiting, status, content_type.parse()) {
                let headers = vec![(CONTENT_TYPE, content_type)];
                // The client may have hung up.
                let _ = waiting.send(HttpReply { status, headers, body }.sandboxed());
            }
        }
    }
}

async fn answer(shell: &Shell, path: &str, rights: &Rights) -> HttpReply {
    if !frontend::is_about_one_node(path) {
        return Problem::no_such_path().reply();
    }
    let shared = &shell.shared;
    let ring = shell.shared.ring();
    let headers = HeaderMap::new();
    let now = shared.clock.now().wall;
    match frontend::route(
        &Method::GET,
        path,
        &headers,
        Bytes::new(),
        ring.catalog(),
        &shared.seals,
        now,
        rights,
    ) {
        Route::Node(request) => Box::pin(node_api::answer(shell, request, &Method::GET, rights)).await,
        Route::Answer(reply) => reply,
        Route::Command(_)
        | Route::Redis(_)
        | Route::DynamoDb(..)
        | Route::Watch(_)
        | Route::Buckets
        | Route::Table(_) => Problem::no_such_path().reply(),
    }
}

fn send(shell: &Shell, to: NodeId, relay: &Relay) -> bool {
    let mut frame = BytesMut::new();
    encode_relay_frame(relay, &mut frame).is_ok() && shell.engine.borrow_mut().links.send_frame(to, &frame)
}
