//! Answers each method, from its requests to its responses.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{iter, try_unfold};
use http::HeaderMap;
use prost::Message;
use torc_core::model::command::LeaderWait;
use torc_etcd::client::{Call, Deleting};
use torc_etcd::protocol::messages::cluster::{AuthStatusResponse, AuthenticateRequest};
use torc_etcd::protocol::messages::lease::LeaseId;
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Error, Reply, Result};

use super::bucket::Bucket;
use super::connection::{Connection, Held, LastingCall, SHORT_BYTES};
use super::guard::{Guard, Keyless};
use super::requests::Requests;
use super::responses::Answer;
use super::{alarms, cluster, election, ranges, snapshot, watch};
use crate::shell::shared::Stage;

/// The longest request of a client that has shown no key: a user's name and a key.
const KEYLESS_BYTES_MAX: usize = 4 << 10;
/// The renewals of one stream that are under way at a time.
const RENEWALS_MAX: usize = 256;

pub async fn answer(connection: &Rc<Connection>, headers: &HeaderMap, requests: Requests) -> Result<Answer> {
    let method = requests.method;
    let guard = Guard::new(connection, requests.method, headers);
    if method == Method::Authenticate {
        return authenticate(connection, &guard, requests).await;
    }
    // Whoever may write may also read, so this is checked before any body is read.
    guard.may_read()?;
    let mut bucket = Bucket::of(connection)?;
    bucket.leader_wait = leader_wait(method, headers);
    if !method.is_lasting() {
        return answer_once(connection, bucket, guard, requests).await;
    }
    let admitted = LastingCall::admit(connection)?;
    let answer = match method {
        Method::Watch => Box::pin(watch::open(connection, bucket, guard, requests)).await,
        Method::LeaseKeepAlive => Box::pin(keep_alive(bucket, guard, requests)).await,
        _ => Box::pin(election::answer(connection, bucket, guard, requests)).await,
    };
    Ok(match answer? {
        Answer::Stream(responses) => Answer::Stream(responses.inspect(move |_| _ = &admitted).boxed_local()),
        other => other,
    })
}

/// A client marks a call with `hasleader` if it would rather try another node than wait at one without a leader.
fn leader_wait(method: Method, headers: &HeaderMap) -> LeaderWait {
    let mut names = ["hasleader", "grpc-metadata-hasleader"].into_iter();
    let is_marked = names.any(|name| headers.get(name).is_some_and(|value| value == "true"));
    match method {
        _ if !is_marked => LeaderWait::Usual,
        // A renewal may be sent again, and its lease may end before this node knows that it is cut off.
        Method::LeaseKeepAlive => LeaderWait::Brief,
        _ => LeaderWait::UnlessCutOff,
    }
}

/// Answers a method that has one request, and waits for no other client.
async fn answer_once(
    connection: &Rc<Connection>,
    bucket: Bucket,
    guard: Guard,
    mut requests: Requests,
) -> Result<Answer> {
    let method = requests.method;
    if matches!(
        method,
        Method::Unlock | Method::Proclaim | Method::Leader | Method::Resign
    ) {
        return Box::pin(election::answer(connection, bucket, guard, requests)).await;
    }
    let request = requests.only().await?;
    let reply = match method {
        Method::Range => return ranges::range(bucket, guard, &request, requests).await,
        Method::RangeStream => return ranges::range_stream(bucket, guard, &request, requests.held),
        Method::Snapshot => return Box::pin(snapshot::answer(bucket, guard, requests.held)).await,
        Method::DeleteRange if let Some(deleting) = Deleting::new(&request)? => {
            guard.may_write()?;
            Box::pin(delete(&bucket, deleting)).await?
        }
        Method::MemberList => cluster::member_list(connection),
        Method::Status => Box::pin(cluster::status(connection, &bucket)).await?,
        Method::Alarm => Box::pin(alarms::answer(&bucket, request)).await?,
        // Torc needs no defragmentation.
        Method::Defragment => Reply::new(bucket.summary().await?.revision, &()),
        Method::AuthStatus => {
            let enabled = connection.shard.shared.security.is_secured();
            Reply::new(0, &AuthStatusResponse { header: None, enabled })
        }
        _ => single_job(&bucket, &guard, method, &request, Some(&requests.held)).await?,
    };
    Ok(Answer::One(bucket.encoded(reply)))
}

async fn authenticate(connection: &Rc<Connection>, guard: &Guard, mut requests: Requests) -> Result<Answer> {
    let _admitted = Keyless::admit(connection)?;
    requests.bytes_max = KEYLESS_BYTES_MAX;
    let response = guard.authenticate(&AuthenticateRequest::decode(requests.only().await?)?)?;
    Ok(Answer::One(Bucket::of(connection)?.encoded(Reply::new(0, &response))))
}

async fn single_job(
    bucket: &Bucket,
    guard: &Guard,
    method: Method,
    request: &Bytes,
    held: Option<&Held>,
) -> Result<Reply> {
    let call = Call::of(method, request)?;
    let may_write = call.job.may_write();
    if may_write {
        guard.may_write()?;
    }
    let reply = bucket.call(call).await?;
    let held = if reply.body.len() > SHORT_BYTES { held } else { None };
    match held.map(|held| held.try_hold(reply.body.len())) {
        // The request has run, and no other error says that it may have.
        Some(Err(_)) if may_write => Err(Error::TIMED_OUT),
        Some(Err(error)) => Err(error),
        Some(Ok(())) | None => Ok(reply),
    }
}

async fn delete(bucket: &Bucket, mut deleting: Deleting) -> Result<Reply> {
    let mut reply = bucket.call(deleting.call()).await;
    loop {
        if let Some(response) = deleting.on_reply(reply)? {
            return Ok(response);
        }
        reply = bucket.call_patiently(deleting.call()).await;
    }
}

/// Renews leases in the order of their requests. Those that have arrived together go to the leader together, or a
/// client with many leases would wait for one commit after another.
async fn keep_alive(bucket: Bucket, guard: Guard, requests: Requests) -> Result<Answer> {
    let shared = Arc::clone(&bucket.shard.shared);
    let is_json = requests.is_json();
    let requests = try_unfold((requests, shared), async |(mut requests, shared)| {
        let request = tokio::select! {
            request = requests.next() => request?,
            () = shared.reached(Stage::Closed) => return Err(Error::STOPPED),
        };
        // Only the id is kept of a request, however long that is.
        let lease = request.map(LeaseId::decode).transpose()?;
        Ok(lease.map(|lease| (lease, (requests, shared))))
    });
    let renewals = requests.map(move |lease: Result<LeaseId>| {
        let bucket = bucket.clone();
        let guard = guard.clone();
        async move {
            let request = lease?.encode_to_vec().into();
            let reply = single_job(&bucket, &guard, Method::LeaseKeepAlive, &request, None).await?;
            Ok(bucket.encoded(reply))
        }
    });
    let mut renewals = renewals.buffered(RENEWALS_MAX).boxed_local();
    // The gateway gives a first renewal that fails its own HTTP status. With 200, Patroni takes its lease for lost.
    let first = if is_json {
        renewals.next().await.transpose()?
    } else {
        None
    };
    Ok(Answer::Stream(iter(first.map(Ok)).chain(renewals).boxed_local()))
}
