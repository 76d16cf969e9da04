//! Answers each method, from its requests to its responses.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{iter, try_unfold};
use http::HeaderMap;
use prost::Message;
use torc_etcd::client::{Call, Ranging, RangingStep};
use torc_etcd::protocol::messages::cluster::{AuthStatusResponse, AuthenticateRequest};
use torc_etcd::protocol::messages::kv::{RangeResponse, RangeStreamResponse, ResponseHeader};
use torc_etcd::protocol::messages::lease::LeaseId;
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Code, Error, Reply, Result};

use super::bucket::Bucket;
use super::connection::{Connection, Held};
use super::guard::{Guard, Keyless};
use super::requests::Requests;
use super::responses::{Answer, Encoded};
use super::{alarms, cluster, watch};
use crate::shell::shared::Stage;

/// The longest request of a client that has shown no key: a user's name and a key.
const KEYLESS_BYTES_MAX: usize = 4 << 10;
/// A response up to this length is never refused for lack of memory: it takes less than its request did.
const SHORT_BYTES: usize = 2 << 10;
/// The renewals of one stream that are under way at a time.
const RENEWALS_MAX: usize = 256;

pub async fn answer(connection: &Rc<Connection>, headers: &HeaderMap, mut requests: Requests) -> Result<Answer> {
    let method = requests.method;
    let guard = Guard::new(connection, requests.method, headers);
    if method == Method::Authenticate {
        return authenticate(connection, &guard, requests).await;
    }
    // Whoever may write may also read, so this is checked before any body is read.
    guard.may_read()?;
    let bucket = Bucket::of(connection)?;
    match method {
        Method::Watch => return Box::pin(watch::open(connection, bucket, guard, headers, requests)).await,
        Method::LeaseKeepAlive => return Box::pin(keep_alive(bucket, guard, requests)).await,
        _ => {}
    }
    let request = requests.only().await?;
    let reply = match method {
        Method::Range => range(&bucket, &request, &requests.held).await?,
        Method::RangeStream => return Ok(range_stream(bucket, Ranging::streamed(&request)?, guard, requests.held)),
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

async fn range(bucket: &Bucket, request: &Bytes, held: &Held) -> Result<Reply> {
    let mut ranging = Ranging::new(request)?;
    loop {
        let reply = bucket.call(ranging.call()).await;
        if let RangingStep::Done { revision, response } = counted_step(&mut ranging, reply, held)? {
            return Ok(Reply::new(revision, &response));
        }
    }
}

/// Takes a reply of a range, if the clients' budget has room for it beside the earlier ones.
fn counted_step(ranging: &mut Ranging, reply: Result<Reply>, held: &Held) -> Result<RangingStep> {
    // The response will be a copy of the keys.
    let bytes = 2 * (ranging.held_bytes() + reply.as_ref().map_or(0, |reply| reply.body.len()));
    if bytes > SHORT_BYTES && held.try_hold(bytes).is_err() {
        let text = "the node has no memory for this range now (limits.in_flight_bytes_max); try again, or read it in \
            pages, with a limit";
        return Err(Error::new(Code::ResourceExhausted, text));
    }
    ranging.on_reply(reply)
}

/// Sends the keys of each job at once, and asks for the next job when the client has read them.
fn range_stream(bucket: Bucket, ranging: Ranging, guard: Guard, held: Held) -> Answer {
    let parts = try_unfold(Some((bucket, ranging, guard, held)), async |state| {
        let Some((bucket, mut ranging, guard, held)) = state else {
            return Ok(None);
        };
        let encoded = |part: RangeResponse| {
            let range_response = Some(part);
            let rest = RangeStreamResponse { range_response }.encode_to_vec().into();
            Encoded {
                rest,
                ..Encoded::default()
            }
        };
        loop {
            guard.may_read()?;
            let reply = bucket.call(ranging.call()).await;
            if let RangingStep::Done { revision, response } = counted_step(&mut ranging, reply, &held)? {
                let header = Some(ResponseHeader {
                    revision,
                    ..bucket.sender
                });
                return Ok(Some((encoded(RangeResponse { header, ..response }), None)));
            } else if let Some(part) = ranging.take_part() {
                held.hold(0);
                return Ok(Some((encoded(part), Some((bucket, ranging, guard, held)))));
            }
        }
    });
    Answer::Stream(parts.boxed_local())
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
