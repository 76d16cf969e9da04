//! The probes of health at an etcd port, over HTTP and gRPC. They need no key, so they give no details.
//!
//! `/readyz` and gRPC's health service say whether clients may be sent here. `/health` also fails on an alarm. No probe
//! of liveness fails on an alarm: a restart repairs nothing, and loses deleted files that are still open.

use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::try_unfold;
use http::{Response, Uri};
use hyper::body::Incoming;
use prost::Message;
use serde_json::json;
use torc_etcd::protocol::messages::health::{HealthCheckRequest, HealthCheckResponse};
use torc_etcd::protocol::methods::{Method, VERSION};
use torc_etcd::{Code, Error, Result};

use super::alarms;
use super::bucket::Bucket;
use super::connection::Connection;
use super::guard::Keyless;
use super::requests::{Codec, Requests};
use super::responses::{Answer, Encoded, Responses};

const GRPC_CHECK: &str = "/grpc.health.v1.Health/Check";
const GRPC_WATCH: &str = "/grpc.health.v1.Health/Watch";
/// The longest request of gRPC's health service: the name of a service.
const REQUEST_BYTES_MAX: usize = 1 << 10;
/// How often a watch of the health looks for a change.
const WATCH_EVERY: Duration = Duration::from_secs(1);

/// Answers a probe over HTTP, or `/version`; `None` for any other path.
pub async fn answer_http(connection: &Rc<Connection>, uri: &Uri) -> Option<Response<Responses>> {
    let reason = match uri.path() {
        "/version" => {
            let versions = json!({"etcdserver": VERSION, "etcdcluster": VERSION});
            return Some(Responses::document(200, &versions));
        }
        "/livez" => return Some(Responses::document(200, &json!({"health": "true"}))),
        "/readyz" => why_unready(connection).await,
        "/health" => why_unhealthy(connection, uri.query().unwrap_or_default()).await,
        _ => return None,
    };
    Some(match reason {
        None => Responses::document(200, &json!({"health": "true", "reason": ""})),
        Some(reason) => Responses::document(503, &json!({"health": "false", "reason": reason})),
    })
}

/// `None` if the node is ready, and the bucket has a leader that a majority follows.
async fn why_unready(connection: &Rc<Connection>) -> Option<String> {
    let read = async {
        let _admitted = Keyless::admit(connection)?;
        Bucket::of(connection)?.summary().await
    };
    let code = if connection.shard.shared.is_ready() {
        read.await.err()?.code
    } else {
        Code::Unavailable
    };
    Some(format!("{code:?}"))
}

/// As in etcd, the query may have `exclude=ALARM`, and `serializable=true` for a probe of liveness.
async fn why_unhealthy(connection: &Rc<Connection>, query: &str) -> Option<String> {
    let has = |name: &str, value: &str| query.split('&').any(|pair| pair.split_once('=') == Some((name, value)));
    let is_liveness = has("serializable", "true");
    let mut alarms = match Bucket::of(connection) {
        Ok(bucket) => alarms::of_health(&bucket),
        Err(error) => return Some(format!("{:?}", error.code)),
    };
    if is_liveness {
        return None;
    }
    alarms.retain(|alarm| !has("exclude", alarm.name()));
    match alarms.first() {
        Some(alarm) => Some(format!("ALARM {}", alarm.name())),
        None => why_unready(connection).await,
    }
}

/// True for the paths of gRPC's health service.
pub fn is_grpc_probe(path: &str) -> bool {
    path == GRPC_CHECK || path == GRPC_WATCH
}

pub async fn answer_grpc(connection: &Rc<Connection>, path: &str, body: Incoming) -> Response<Responses> {
    // These calls are none of etcd's methods. They are framed like any that has one request.
    let framed_as = Method::Status;
    let requests = Requests::new(connection, Codec::Grpc, framed_as, body);
    let answer = match read_service(connection, requests).await {
        Ok(service) if path == GRPC_WATCH => watch(Rc::clone(connection), service),
        Ok(Service::Server) => Answer::One(encoded(serving_status(connection, Service::Server))),
        Ok(Service::Unknown) => return Responses::failure(Codec::Grpc, &Error::new(Code::NotFound, "unknown service")),
        Err(error) => return Responses::failure(Codec::Grpc, &error),
    };
    Responses::of(connection, Codec::Grpc, framed_as, answer)
}

/// What a probe of gRPC asks about. Like etcd, Torc knows only the server as a whole.
#[derive(Clone, Copy)]
enum Service {
    Server,
    Unknown,
}

async fn read_service(connection: &Connection, mut requests: Requests) -> Result<Service> {
    let _admitted = Keyless::admit(connection)?;
    requests.bytes_max = REQUEST_BYTES_MAX;
    let request = HealthCheckRequest::decode(requests.only().await?)?;
    Ok(if request.service.is_empty() {
        Service::Server
    } else {
        Service::Unknown
    })
}

/// Judges by the findings alone, so that the watches of many clients cost the bucket nothing.
fn serving_status(connection: &Rc<Connection>, service: Service) -> HealthCheckResponse {
    let shared = &connection.shard.shared;
    let has_bucket = Bucket::of(connection).is_ok() && !shared.findings().is_stopped(&connection.bucket);
    match service {
        Service::Server if has_bucket && shared.is_ready() => HealthCheckResponse::SERVING,
        Service::Server => HealthCheckResponse::NOT_SERVING,
        Service::Unknown => HealthCheckResponse::SERVICE_UNKNOWN,
    }
}

/// Sends the status, and again whenever it changes, until the node stops.
fn watch(connection: Rc<Connection>, service: Service) -> Answer {
    let changes = try_unfold((connection, service, None), async |(connection, service, sent)| {
        while connection.shard.shared.is_serving() {
            let status = serving_status(&connection, service);
            if sent != Some(status) {
                return Ok(Some((encoded(status), (connection, service, Some(status)))));
            }
            tokio::time::sleep(WATCH_EVERY).await;
        }
        Err(Error::STOPPED)
    });
    Answer::Stream(changes.boxed_local())
}

fn encoded(response: HealthCheckResponse) -> Encoded {
    Encoded {
        front: response.encode_to_vec(),
        ..Encoded::default()
    }
}
