//! Answers the services `Lock` and `Election`, whose [requests](torc_etcd::client::election) it sends and waits for.

use std::collections::VecDeque;
use std::rc::Rc;

use bytes::Bytes;
use futures_util::stream::{LocalBoxStream, try_unfold};
use futures_util::{StreamExt, TryStreamExt};
use prost::Message;
use tokio::task::spawn_local;
use torc_etcd::client::Call;
use torc_etcd::client::election::{self, Candidate, Standing};
use torc_etcd::protocol::messages::election::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, LockResponse, UnlockRequest,
};
use torc_etcd::protocol::messages::kv::KeyValue;
use torc_etcd::protocol::messages::lease::{LeaseGrantRequest, LeaseResponse};
use torc_etcd::protocol::messages::watch::{Event, WatchCreateRequest, WatchResponse, event_kind};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Error, Reply, Result};

use super::bucket::Bucket;
use super::connection::Connection;
use super::guard::Guard;
use super::requests::Requests;
use super::responses::Answer;
use super::{ranges, watch};

/// Withdraws a candidate when it is dropped: its client has given up, and it would hold up those behind it.
struct Withdrawal {
    bucket: Bucket,
    call: Option<Call>,
}

/// A call of `Observe`.
struct Observer {
    bucket: Bucket,
    name: Bytes,
    responses: LocalBoxStream<'static, Result<WatchResponse>>,
    events: VecDeque<Event>,
    /// The key of the leader that the client knows.
    leader: Option<Bytes>,
}

pub async fn answer(
    connection: &Rc<Connection>,
    bucket: Bucket,
    guard: Guard,
    mut requests: Requests,
) -> Result<Answer> {
    let method = requests.method;
    let request = requests.only().await?;
    if !matches!(method, Method::Leader | Method::Observe) {
        guard.may_write()?;
    }
    let header = None;
    let reply = match method {
        Method::Lock => {
            let mut request = CampaignRequest::decode(request)?;
            request.value.clear();
            let (revision, LeaderKey { key, .. }) = campaign(connection, &bucket, &guard, request).await?;
            Reply::new(revision, &LockResponse { header, key })
        }
        Method::Campaign => {
            let (revision, leader) = campaign(connection, &bucket, &guard, Message::decode(request)?).await?;
            let leader = Some(leader);
            Reply::new(revision, &CampaignResponse { header, leader })
        }
        Method::Unlock => {
            let call = election::unlock(&UnlockRequest::decode(request)?.key)?;
            Reply::new(bucket.call(call).await?.revision, &())
        }
        Method::Resign => Reply::new(
            bucket
                .call(election::resign(&Message::decode(request)?)?)
                .await?
                .revision,
            &(),
        ),
        Method::Proclaim => {
            let reply = bucket.call(election::proclaim(&Message::decode(request)?)?).await?;
            if !election::has_succeeded(&reply)? {
                return Err(Error::NOT_ELECTED);
            }
            Reply::new(reply.revision, &())
        }
        Method::Leader => {
            let (revision, kv) = leader(&bucket, &LeaderRequest::decode(request)?.name, 0).await?;
            leader_reply(revision, kv.ok_or(Error::NOBODY_ELECTED)?)
        }
        _ => return observe(connection, bucket, &guard, LeaderRequest::decode(request)?.name).await,
    };
    Ok(Answer::One(bucket.encoded(reply)))
}

/// Waits until a candidate has won. Returns the revision at which that was seen.
async fn campaign(
    connection: &Rc<Connection>,
    bucket: &Bucket,
    guard: &Guard,
    request: CampaignRequest,
) -> Result<(i64, LeaderKey)> {
    // The task outlasts a call that is cancelled meanwhile, and its result then withdraws the candidate.
    let entered = spawn_local(enter(bucket.clone(), request)).await;
    let (candidate, mut won_at, mut withdrawal) = entered.map_err(|_| Error::STOPPED)??;
    let revision = loop {
        if let Some(revision) = won_at {
            break revision;
        }
        guard.may_write()?;
        let reply = bucket.call_patiently(candidate.check()?).await?;
        match Candidate::standing(&reply)? {
            Standing::Won => won_at = Some(reply.revision),
            Standing::Expired => return Err(Error::LOCK_EXPIRED),
            Standing::Behind(create) => {
                _ = watch::single(connection, bucket, guard, create)
                    .await?
                    .try_next()
                    .await?
            }
        }
    };
    withdrawal.call = None;
    Ok((revision, candidate.key))
}

/// Returns the candidate, with the revision if it has won at once.
async fn enter(bucket: Bucket, mut request: CampaignRequest) -> Result<(Candidate, Option<i64>, Withdrawal)> {
    if request.lease == 0 {
        let ttl = election::LEASE_SECONDS;
        let grant = LeaseGrantRequest { ttl, id: 0 }.encode_to_vec().into();
        let granted: LeaseResponse = bucket.call(Call::of(Method::LeaseGrant, &grant)?).await?.decode()?;
        request.lease = granted.id;
    }
    let reply = bucket.call(Candidate::enter(&request)?).await?;
    let (candidate, has_won) = Candidate::entered(&request, &reply)?;
    let withdrawal = Withdrawal {
        bucket: bucket.for_node(),
        call: candidate.withdrawal(),
    };
    Ok((candidate, has_won.then_some(reply.revision), withdrawal))
}

impl Drop for Withdrawal {
    fn drop(&mut self) {
        // At a node that stops, the key stays. Its client asks another node, and keeps its place.
        if let Some(call) = self.call.take()
            && self.bucket.shard.shared.is_serving()
        {
            let bucket = self.bucket.clone();
            spawn_local(async move { bucket.call_patiently(call).await });
        }
    }
}

/// The bucket's revision, and the leader at the named one, or now for 0.
async fn leader(bucket: &Bucket, name: &[u8], revision: i64) -> Result<(i64, Option<KeyValue>)> {
    let (revision, mut response) = ranges::whole(bucket, &election::winner(name, revision)).await?;
    Ok((revision, response.kvs.pop()))
}

fn leader_reply(revision: i64, kv: KeyValue) -> Reply {
    let kv = Some(kv);
    Reply::new(revision, &LeaderResponse { header: None, kv })
}

/// Sends each leader, and each value that it proclaims.
async fn observe(connection: &Rc<Connection>, bucket: Bucket, guard: &Guard, name: Bytes) -> Result<Answer> {
    let (revision, first) = leader(&bucket, &name, 0).await?;
    let candidates = election::winner(&name, 0);
    let create = WatchCreateRequest {
        key: candidates.key,
        range_end: candidates.range_end,
        start_revision: revision + 1,
        ..WatchCreateRequest::default()
    };
    let first = first.map(|kv| Event {
        kv: Some(kv),
        ..Event::default()
    });
    let observer = Observer {
        responses: watch::single(connection, &bucket, guard, create).await?,
        bucket,
        name,
        events: VecDeque::from_iter(first),
        leader: None,
    };
    let responses = try_unfold(observer, async |mut observer| {
        let reply = observer.next().await?;
        Ok(Some((observer.bucket.encoded(reply), observer)))
    });
    Ok(Answer::Stream(responses.boxed_local()))
}

impl Observer {
    async fn next(&mut self) -> Result<Reply> {
        loop {
            let Some(Event { kind, kv, .. }) = self.events.pop_front() else {
                match self.responses.try_next().await? {
                    Some(response) if !response.canceled => self.events = response.events.into(),
                    _ => return Err(Error::COMPACTED),
                }
                continue;
            };
            let kv = kv.unwrap_or_default();
            let revision = kv.mod_revision;
            let news = match kind {
                _ if self.leader.as_ref().is_some_and(|leader| *leader != kv.key) => continue,
                event_kind::PUT => Some(kv),
                _ => leader(&self.bucket, &self.name, revision).await?.1,
            };
            self.leader = news.as_ref().map(|kv| kv.key.clone());
            if let Some(kv) = news {
                return Ok(leader_reply(revision, kv));
            }
        }
    }
}
