//! Routing: finds a request in the route table, reads its parameters and looks up its bucket. A request that is invalid
//! in itself is answered here; the core decides the rest.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_RANGE, TRANSFER_ENCODING};
use http::{HeaderMap, Method};
use torc_core::access::{Permit, Rights};
use torc_core::base::limits::{BATCH_BYTES_MAX, IMPORT_BYTES_MAX, PARTITION_KEY_BYTES_MAX};
use torc_core::base::time::Wall;
use torc_core::cluster::has_upgrade_marker_form;
use torc_core::model::bucket::{Bucket, Catalog, Mode, Standing};
use torc_core::model::causality::ClientContext;
use torc_core::model::command::KeysWant;
use torc_core::model::outcome::{Cause, Failure};
use torc_core::model::seal::Seals;
use torc_core::protocol::work::{PaceChange, Work};
use torc_txn::follow::Step;

use crate::http::admin::backups::{self, BackupRequest};
use crate::http::admin::cluster::{BucketChange, Order, parse_change_request, parse_databases, parse_rescue};
use crate::http::admin::pace::parse_pace;
use crate::http::admin::security::SecurityRequest;
use crate::http::api::{FaultSet, SAMPLES_MAX};
use crate::http::data::redis::{self, RedisCommands};
use crate::http::data::rendering::Planned;
use crate::http::data::{available, batch, consistent, import, snapshot};
use crate::http::encoding::names::is_of_table;
use crate::http::encoding::percent;
use crate::http::reply::problem::{Code, Problem, needs_agreement, value_too_large};
use crate::http::reply::{HttpReply, names};
use crate::http::request::headers::request_id;
use crate::http::request::query::Query;
use crate::http::request::{Request, bucket_of, object};
use crate::http::table::{Content, Endpoint, Operation, PathMatch, Resource, Tail, find};
use crate::http::watch::Watch;
use crate::http::{access, openapi};

/// The most bytes of a body that has no other limit. An unexpected body is read and ignored, so that the connection
/// stays usable.
const UNUSED_BODY_BYTES_MAX: usize = 64 << 10;

/// What a request asks for.
#[derive(Debug)]
pub enum Route {
    /// A command for the core.
    Command(Planned),
    /// Something that this node answers by itself. Its reply goes through [`HttpReply::for_method`].
    Node(NodeRequest),
    /// Commands for a Redis connection.
    Redis(RedisCommands),
    /// An operation of DynamoDB's API, by its name and its body.
    DynamoDb(String, Bytes),
    /// The list of buckets (`BucketsView::of`), to which the server adds DynamoDB's tables.
    Buckets,
    /// The `BucketView` of a table or a global index, by its name as a bucket.
    Table(String),
    /// A stream of changes.
    Watch(Watch),
    /// A reply that is complete already.
    Answer(HttpReply),
}

/// A request that the server answers without a command for the core. Most variants name what builds their reply.
#[derive(Clone, PartialEq, Debug)]
pub enum NodeRequest {
    /// `BucketView::of`.
    Bucket(Arc<Bucket>),
    /// `ClusterView`.
    Cluster,
    /// `may_stop`.
    MayStop,
    /// `machine_may_stop`.
    MachineMayStop,
    /// A change of buckets or members, or a preview of one.
    Order(Box<Order>),
    /// Something about users, certificate authorities or securing the cluster.
    Security(Box<SecurityRequest>),
    /// Something about backups.
    Backup(Box<BackupRequest>),
    /// Relays a GET of `target` to the member named `node`.
    Relay { node: String, target: String },
    /// `RingView::of`.
    Ring {
        bucket: Arc<Bucket>,
        /// The partition key, of legal length.
        key: Bytes,
    },
    /// `PartitionsView::of`.
    Partitions(Arc<Bucket>),
    /// `StatusView`.
    Status,
    /// `StatsView`, with at most so many samples.
    Stats(usize),
    /// `SlowView`.
    Slow,
    /// This node's `AccountsView`.
    Accounts,
    /// The `AccountsView` of all nodes.
    Top,
    /// `CheckupView`.
    Checkup,
    /// `HttpReply::healthy`.
    Healthz,
    /// `HttpReply::readiness`.
    Readyz,
    /// `HttpReply::text`.
    Metrics,
    /// `inspect_context`.
    InspectContext(ClientContext),
    /// Shows whether a kind of background work is paused, and its rate limit: `PaceView`.
    ShowPace(Work),
    /// Changes the pace of a kind of background work, and shows it: `PaceView`.
    SetPace(Work, PaceChange),
    /// Removes the records of this node of which no replica has a good copy: `PaceView` of the scrub.
    DropLost,
    /// The faults in force; `Problem::no_such_path` without `--allow-faults`.
    ShowFaults,
    /// Replaces the faults in force; `Problem::no_such_path` without `--allow-faults`, whatever the body is.
    SetFaults(Result<FaultSet, Problem>),
}

/// Routes a request. `target` is the raw path and query from the request line. `seals` verifies the checksums by which
/// the cluster recognises its own contexts and cursors. `now` fixes the expiry of what is written, so that every
/// replica and every retry stores the same.
#[must_use]
pub fn route(
    method: &Method,
    target: &str,
    headers: &HeaderMap,
    body: Bytes,
    catalog: &Arc<Catalog>,
    seals: &Seals,
    now: Wall,
    rights: &Rights,
) -> Route {
    let request = Request {
        rights,
        headers,
        body,
        catalog,
        seals,
        now,
        is_head: method == Method::HEAD,
        reaches: &[],
    };
    match try_route(method, target, request) {
        Ok(Route::Answer(reply)) => Route::Answer(reply.for_method(method)),
        Ok(route) => route,
        Err(problem) => {
            let mut reply = problem.reply();
            if let Ok((_, Some(id))) = request_id(headers) {
                reply.headers.push((names::TORC_REQUEST_ID.clone(), id));
            }
            Route::Answer(reply.for_method(method))
        }
    }
}

/// The most bytes of body that the server reads for a request. Beyond it the answer is [`too_large`], without reading
/// on.
#[must_use]
pub fn limits_of(method: &Method, target: &str, catalog: &Catalog) -> usize {
    match operation_of(method, target) {
        // For a bucket that does not exist, at most the default length is read before the request is refused.
        Some((Endpoint::PutValue, bucket)) => {
            bucket_of(bucket, catalog).map_or(UNUSED_BODY_BYTES_MAX, |bucket| bucket.value_bytes_max as usize)
        }
        Some((Endpoint::Follow, _)) => torc_redis::JobLimits::SMALL.job_bytes,
        Some((Endpoint::Redis, _)) => redis::BYTES_MAX,
        Some((Endpoint::DynamoDb, _)) => torc_dynamodb::limits::REQUEST_BYTES_MAX,
        Some((Endpoint::LoadEtcd, _)) => torc_etcd::limits::JSON_BYTES_MAX,
        Some((Endpoint::Batch | Endpoint::ImportRecords, _)) => BATCH_BYTES_MAX,
        Some((Endpoint::ImportRecord, bucket)) => match bucket_of(bucket, catalog).map(|bucket| bucket.mode) {
            // The request to the leader is limited in size, and holds the key and the command's name too.
            Ok(Mode::Consistent) => torc_redis::JobLimits::SMALL.job_bytes - UNUSED_BODY_BYTES_MAX,
            Ok(Mode::Available) | Err(_) => IMPORT_BYTES_MAX,
        },
        Some(_) | None => UNUSED_BODY_BYTES_MAX,
    }
}

/// The answer to a request whose body is longer than [`limits_of`] allows: 413, or what is wrong with the request
/// whatever its body is. `actual` is the body's length if the client said it.
#[must_use]
pub fn too_large(method: &Method, target: &str, catalog: &Catalog, actual: Option<u64>) -> HttpReply {
    body_refused(method, target, catalog, actual).reply().for_method(method)
}

fn body_refused(method: &Method, target: &str, catalog: &Catalog, actual: Option<u64>) -> Problem {
    let path = target.split_once('?').map_or(target, |parts| parts.0);
    let Some(PathMatch { resource, bucket, .. }) = find(path) else {
        return Problem::no_such_path();
    };
    let Some(operation) = resource.operation(method) else {
        return no_such_method(method, resource);
    };
    let limit = limits_of(method, target, catalog) as u64;
    if operation.endpoint == Endpoint::PutValue {
        return match bucket_of(bucket, catalog) {
            Ok(_) => value_too_large(limit, actual),
            Err(problem) => problem,
        };
    }
    Problem::new(
        Code::BodyTooLarge,
        format!("the body of this request can have {limit} bytes; send it in several requests"),
    )
    .with_size(limit, actual)
}

/// A percent-encoded name, decoded, if it is that of a table or a global index.
fn table_of(bucket: &str) -> Option<String> {
    let name = String::from_utf8_lossy(&percent::decode(bucket).ok()?).into_owned();
    is_of_table(&name).then_some(name)
}

fn try_route(method: &Method, target: &str, mut request: Request<'_>) -> Result<Route, Problem> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let PathMatch { resource, bucket, key } = find(path).ok_or_else(Problem::no_such_path)?;
    let operation = resource
        .operation(method)
        .ok_or_else(|| no_such_method(method, resource))?;
    let permit = access::permit(operation.endpoint, bucket, query, request.rights)?;
    let query = Query::read(query, operation.parameters)?;
    request.reaches = match operation.endpoint {
        Endpoint::ShowBucket | Endpoint::DropBucket => &[Standing::Copy, Standing::Retired],
        Endpoint::ImportRecord | Endpoint::ImportRecords | Endpoint::RaiseRevision => &[Standing::Copy],
        Endpoint::ExportRecords | Endpoint::ReadSnapshot => &[Standing::Retired],
        _ => &[],
    };
    if operation.body != Content::Nothing {
        check_whole(request.headers)?;
    }
    dispatch(resource, operation, bucket, key, query, request, permit)
}

/// A partial or transfer-coded body would be taken for the whole value (RFC 9110 §14.5, RFC 9112 §6.1).
fn check_whole(headers: &HeaderMap) -> Result<(), Problem> {
    let mut codings = headers.get_all(TRANSFER_ENCODING).iter();
    if headers.contains_key(CONTENT_RANGE) {
        Err(Problem::bad_request(
            "a part of a value can't be written; send all of it without Content-Range, or use SETRANGE at the Redis \
             port",
        ))
    } else if codings.any(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"chunked")) {
        Err(Problem::bad_request(
            "Transfer-Encoding can be 'chunked', and nothing else",
        ))
    } else {
        Ok(())
    }
}

fn dispatch(
    resource: &Resource,
    operation: &Operation,
    bucket: &str,
    key: &str,
    query: Query,
    request: Request<'_>,
    _: Permit,
) -> Result<Route, Problem> {
    if let Some(node) = query.node {
        let target = match query.samples {
            Some(samples) => format!("{}?samples={samples}", resource.prefix),
            None => resource.prefix.to_owned(),
        };
        return Ok(Route::Node(NodeRequest::Relay { node, target }));
    }
    if matches!(operation.endpoint, Endpoint::ImportRecord | Endpoint::ImportRecords)
        && let Ok(bucket) = request.bucket(bucket)
        && has_upgrade_marker_form(&bucket.name, bucket.value_bytes_max.into())
    {
        return Err(Problem::bad_request(format!(
            "the bucket '{}' is reserved for the hold on the upgrade; name another bucket",
            bucket.name
        )));
    }
    if matches!(resource.tail, Tail::Bucket | Tail::BucketAndKey)
        && let Ok(bucket) = request.bucket(bucket)
        && bucket.mode == Mode::Consistent
        && let Some(planned) = consistent::plan(operation.endpoint, &bucket, key, &query, &request)?
    {
        return Ok(Route::Command(planned));
    }
    let user = bucket;
    let body = &request.body[..];
    let security = |request| Route::Node(NodeRequest::Security(Box::new(request)));
    let order = |order| Route::Node(NodeRequest::Order(Box::new(order)));
    let backup = |request| Route::Node(NodeRequest::Backup(Box::new(request)));
    Ok(match operation.endpoint {
        Endpoint::GetValue => Route::Command(available::get(bucket, key, query, &request)?),
        Endpoint::PutValue => Route::Command(available::put(bucket, key, query, &request)?),
        Endpoint::DeleteValue => Route::Command(available::delete(bucket, key, query, &request)?),
        Endpoint::ListSortKeys => Route::Command(available::list(bucket, query, &request)?),
        Endpoint::ListKeys => Route::Command(available::keys(bucket, KeysWant::Records, query, &request)?),
        Endpoint::ExportRecords => Route::Command(available::keys(bucket, KeysWant::Whole, query, &request)?),
        Endpoint::Inspect => Route::Command(available::inspect(bucket, key, query, &request)?),
        Endpoint::ExportRecord => Route::Command(available::export(bucket, key, query, &request)?),
        Endpoint::ImportRecord => Route::Command(available::import(bucket, key, query, &request)?),
        Endpoint::ImportRecords => Route::Command(import::plan(bucket, &query, &request)?),
        Endpoint::ReadSnapshot => Route::Command(snapshot::read(bucket, &query, &request)?),
        Endpoint::RaiseRevision => Route::Command(snapshot::raise(bucket, &query, &request)?),
        Endpoint::Follow => {
            let name = String::from_utf8_lossy(&percent::decode(bucket).unwrap_or_default()).into_owned();
            let step = Step::decode(body).ok_or_else(|| Problem::bad_request("the body is no step of a follower"))?;
            order(Order::Follow(name, step))
        }
        Endpoint::AcquireLock | Endpoint::RenewLock | Endpoint::ReleaseLock => {
            return Err(needs_agreement("a lock", &*request.bucket(bucket)?));
        }
        Endpoint::Watch => match Watch::parse(bucket, query, &request)? {
            _ if request.is_head => Route::Answer(Watch::head()),
            watch => Route::Watch(watch),
        },
        Endpoint::Redis => Route::Redis(RedisCommands::parse(&*request.bucket(bucket)?, body)?),
        Endpoint::DynamoDb => Route::DynamoDb(bucket.to_owned(), request.body.clone()),
        Endpoint::LoadEtcd | Endpoint::DumpEtcd => {
            return Err(consistent::is_no_etcd_bucket(&*request.bucket(bucket)?));
        }
        Endpoint::Batch => Route::Command(batch::plan(&request)?),
        Endpoint::InspectContext => match query.context {
            Some(context) => Route::Node(NodeRequest::InspectContext(context)),
            None => return Err(Problem::bad_request("the query parameter 'context' is missing")),
        },
        Endpoint::ListBuckets => Route::Buckets,
        Endpoint::ShowBucket if let Some(table) = table_of(bucket) => Route::Table(table),
        Endpoint::ShowBucket => Route::Node(NodeRequest::Bucket(request.bucket(bucket)?)),
        Endpoint::PutBucket => {
            let change = BucketChange::parse(bucket, query.from, &request)?;
            order(Order::PutBucket(Box::new(change)))
        }
        Endpoint::DropBucket => order(Order::DropBucket(request.bucket(bucket)?.id)),
        Endpoint::SetDatabases => order(Order::SetDatabases(parse_databases(&request)?)),
        Endpoint::Plan => order(Order::Plan(parse_change_request(&request.body)?.0)),
        Endpoint::Change => order(
            parse_change_request(&request.body).map(|(change_request, epoch)| Order::Change(change_request, epoch))?,
        ),
        Endpoint::Abort => order(Order::Abort),
        Endpoint::PlanRescue => order(Order::PlanRescue),
        Endpoint::Rescue => order(Order::Rescue(parse_rescue(&request.body)?)),
        Endpoint::HoldUpgrade => order(Order::HoldUpgrade),
        Endpoint::FinalizeUpgrade => order(Order::FinalizeUpgrade),
        Endpoint::ListUsers => security(SecurityRequest::ListUsers),
        Endpoint::CreateUser => security(SecurityRequest::create_user(body)?),
        Endpoint::DropUser => security(SecurityRequest::drop_user(user)?),
        Endpoint::AddKey => security(SecurityRequest::add_key(user, body)?),
        Endpoint::RevokeKey => security(SecurityRequest::revoke_key(user, key)?),
        Endpoint::ChangeGrants => security(SecurityRequest::change_grants(user, body)?),
        Endpoint::ShowAuthorities => security(SecurityRequest::ShowAuthorities),
        Endpoint::Rotate => security(SecurityRequest::Rotate(object::read(body, "a rotation")?)),
        Endpoint::PlanSecure => security(SecurityRequest::PlanSecure),
        Endpoint::Secure => security(SecurityRequest::Secure(object::read(body, "a request to secure")?)),
        Endpoint::ShowSecurity => security(SecurityRequest::ShowNode),
        Endpoint::ShowBackup => backup(BackupRequest::Show),
        Endpoint::BeginBackup => backup(BackupRequest::Begin(object::read(body, "a request for a backup")?)),
        Endpoint::CancelBackup => backup(BackupRequest::Cancel),
        Endpoint::ListBackups => backup(BackupRequest::List),
        Endpoint::VerifyBackup => backup(BackupRequest::Verify(object::read(body, "a request to verify")?)),
        Endpoint::PlanRestore => backup(BackupRequest::PlanRestore(backups::restore(&request)?)),
        Endpoint::Restore => backup(BackupRequest::Restore(backups::restore(&request)?)),
        Endpoint::MayStop => Route::Node(NodeRequest::MayStop),
        Endpoint::MachineMayStop => Route::Node(NodeRequest::MachineMayStop),
        Endpoint::Cluster => Route::Node(NodeRequest::Cluster),
        Endpoint::Ring => {
            let bucket = request.bucket(query.bucket())?;
            if query.key.len() > PARTITION_KEY_BYTES_MAX {
                return Err(Problem::from(Failure::refused(Cause::KeyTooLarge {
                    limit: PARTITION_KEY_BYTES_MAX as u64,
                    actual: query.key.len() as u64,
                })));
            }
            Route::Node(NodeRequest::Ring { bucket, key: query.key })
        }
        Endpoint::Partitions => Route::Node(NodeRequest::Partitions(request.bucket(query.bucket())?)),
        Endpoint::Status => Route::Node(NodeRequest::Status),
        Endpoint::Stats => Route::Node(NodeRequest::Stats(query.samples.unwrap_or(SAMPLES_MAX))),
        Endpoint::Slow => Route::Node(NodeRequest::Slow),
        Endpoint::Accounts => Route::Node(NodeRequest::Accounts),
        Endpoint::Top => Route::Node(NodeRequest::Top),
        Endpoint::Checkup => Route::Node(NodeRequest::Checkup),
        Endpoint::ShowPace(work) => Route::Node(NodeRequest::ShowPace(work)),
        Endpoint::SetPace(work) => Route::Node(NodeRequest::SetPace(work, parse_pace(&request.body)?)),
        Endpoint::DropLost => Route::Node(NodeRequest::DropLost),
        Endpoint::ShowFaults => Route::Node(NodeRequest::ShowFaults),
        Endpoint::SetFaults => Route::Node(NodeRequest::SetFaults(FaultSet::parse(&request.body))),
        Endpoint::Healthz => Route::Node(NodeRequest::Healthz),
        Endpoint::Readyz => Route::Node(NodeRequest::Readyz),
        Endpoint::Metrics => Route::Node(NodeRequest::Metrics),
        Endpoint::OpenApi => Route::Answer(openapi::reply()),
    })
}

fn operation_of<'a>(method: &Method, target: &'a str) -> Option<(Endpoint, &'a str)> {
    let path = target.split_once('?').map_or(target, |parts| parts.0);
    let PathMatch { resource, bucket, .. } = find(path)?;
    let operation = resource.operation(method)?;
    Some((operation.endpoint, bucket))
}

fn no_such_method(method: &Method, resource: &Resource) -> Problem {
    let allow = resource.allow();
    let method: String = method.as_str().chars().take(32).collect();
    Problem {
        allow: Some(allow.clone()),
        ..Problem::new(
            Code::MethodNotAllowed,
            format!("{} does not take {method}; it takes {allow}", resource.template()),
        )
    }
}
