//! Passes a gateway's requests on to a cluster. Connections are kept, since a TLS handshake costs a node more than many
//! requests. A request goes to a second node only if it is a read, or was not sent.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::header::{CONTENT_TYPE, DATE, ETAG};
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode};
use tokio::time::timeout;
use torc_core::model::outcome::Certainty;
use torc_frontends::http::{Code, HttpReply, Problem};
use torc_host::http_client::{Answer, Connection, Credentials, Endpoint};

/// How long to wait for a node's answer: longer than a request's usual deadline, and than a relay between nodes.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(8);
/// A connection that has been idle for longer is not reused: the node may be just closing it.
const IDLE_TIME_MAX: Duration = Duration::from_secs(3);
const IDLE_CONNECTIONS_MAX: usize = 32;
/// The largest answer: enough for the longest value as JSON, with siblings beside it.
const ANSWER_BYTES_MAX: usize = 64 << 20;
const REQUEST_HEADERS: [&str; 7] = [
    "accept",
    "content-encoding",
    "content-type",
    "if-match",
    "if-none-match",
    "torc-context",
    "torc-request-id",
];

/// A request as a node is to get it.
pub struct Call<'a> {
    pub method: &'a Method,
    pub target: &'a str,
    pub headers: &'a HeaderMap,
    pub body: Bytes,
}

impl<'a> Call<'a> {
    pub fn of(head: &'a Parts, target: &'a str, body: Bytes) -> Self {
        let method = &head.method;
        let headers = &head.headers;
        Self {
            method,
            target,
            headers,
            body,
        }
    }
}

#[derive(Default)]
pub struct Upstream {
    credentials: Credentials,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    idle: Vec<(Endpoint, Connection, Instant)>,
    /// The node after the last one that has failed. It is asked first, so one that is down is waited for only once.
    preferred: Option<Endpoint>,
}

impl Upstream {
    pub fn new(credentials: Credentials) -> Self {
        let state = Mutex::default();
        Self { credentials, state }
    }

    /// The answer of the first of these nodes that gives one.
    pub async fn relay(&self, nodes: &[Endpoint], call: &Call<'_>) -> HttpReply {
        let preferred = self.state().preferred.clone();
        let first = nodes
            .iter()
            .position(|node| Some(node) == preferred.as_ref())
            .unwrap_or(0);
        let mut problem = Problem::new(Code::Unavailable, "no node is running");
        for at in (first..nodes.len()).chain(0..first) {
            problem = match self.send(&nodes[at], call).await {
                Ok(answer) => return reply_of(answer),
                Err(problem) => problem,
            };
            // The preference is updated at once: the browser may give up before the last node is asked.
            if nodes.len() > 1 {
                self.state().preferred = Some(nodes[(at + 1) % nodes.len()].clone());
            }
            if problem.certainty == Certainty::Unknown {
                break;
            }
        }
        problem.reply()
    }

    async fn send(&self, node: &Endpoint, call: &Call<'_>) -> Result<Answer, Problem> {
        let mut connection = match self.idle_connection(node) {
            Some(connection) => connection,
            None => (Connection::open(node, &self.credentials).await)
                .map_err(|error| Problem::new(Code::Unavailable, format!("cannot connect to {node}: {error}")))?,
        };
        let header = |name: &'static str| Some((name, std::str::from_utf8(call.headers.get(name)?.as_bytes()).ok()?));
        let headers = Vec::from_iter(REQUEST_HEADERS.into_iter().filter_map(header));
        let method = call.method.clone();
        let body = call.body.clone();
        let sent = connection.send(method, call.target, &headers, body, ANSWER_BYTES_MAX);
        let why = match timeout(ANSWER_TIME_MAX, sent).await {
            Ok(Ok(answer)) if answer.body.len() < ANSWER_BYTES_MAX => {
                let mut state = self.state();
                if state.idle.len() < IDLE_CONNECTIONS_MAX {
                    state.idle.push((node.clone(), connection, Instant::now()));
                }
                return Ok(answer);
            }
            Ok(Ok(_)) => format!("the answer has more than the {ANSWER_BYTES_MAX} bytes that the console takes"),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer in {} s", ANSWER_TIME_MAX.as_secs()),
        };
        let mut problem = Problem::new(Code::Unavailable, format!("{node}: {why}"));
        if !call.method.is_safe() {
            problem.certainty = Certainty::Unknown;
        }
        Err(problem)
    }

    fn idle_connection(&self, node: &Endpoint) -> Option<Connection> {
        let idle = &mut self.state().idle;
        idle.retain(|(_, connection, since)| !connection.is_closed() && since.elapsed() < IDLE_TIME_MAX);
        let at = idle.iter().rposition(|(endpoint, ..)| endpoint == node)?;
        Some(idle.remove(at).1)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whatever answers at a node's address, it sets no cookie at the gateway, redirects nowhere and runs no script.
fn reply_of(answer: Answer) -> HttpReply {
    let headers = answer.headers.iter();
    let passed =
        headers.filter(|(name, _)| [CONTENT_TYPE, DATE, ETAG].contains(name) || name.as_str().starts_with("torc-"));
    let reply = HttpReply {
        status: StatusCode::from_u16(answer.status).unwrap_or(StatusCode::BAD_GATEWAY),
        headers: passed.map(|(name, value)| (name.clone(), value.clone())).collect(),
        body: answer.body,
    };
    reply.sandboxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_that_has_failed_is_passed_over_even_if_the_browser_gives_up_before_another_answers() {
        let folder = tempfile::tempdir().expect("a directory");
        let paths = ["absent", "frozen"].map(|name| folder.path().join(name));
        let _frozen = std::os::unix::net::UnixListener::bind(&paths[1]).expect("a socket");
        let nodes = paths.map(Endpoint::Unix);
        let upstream = Upstream::default();
        let (head, ()) = http::Request::new(()).into_parts();
        let call = Call::of(&head, "/v1/status", Bytes::new());
        let relayed = timeout(Duration::from_millis(200), upstream.relay(&nodes, &call)).await;
        assert!(relayed.is_err(), "{relayed:?}");
        assert_eq!(upstream.state().preferred.as_ref(), Some(&nodes[1]));
    }
}
