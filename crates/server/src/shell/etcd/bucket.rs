//! Sends the jobs of one request to an etcd bucket, and puts the core's failures into etcd's words.

use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use torc_core::base::id::{BucketId, NodeId};
use torc_core::model::bucket::Api;
use torc_core::model::command::{self, Command, LeaderWait, Options};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_etcd::client::Call;
use torc_etcd::protocol::messages::kv::ResponseHeader;
use torc_etcd::{Code, Error, Reply, Result, Summary};
use torc_txn::Job;
use twox_hash::XxHash3_64;

use super::connection::{Connection, Held, JOBS_MAX};
use super::responses::Encoded;
use crate::shell::engine::waiters::Waiter;
use crate::shell::shards::Shard;

/// How long a job may take, in milliseconds. etcd has the same default, which outlasts an election.
const TIMEOUT_MS: u32 = 7_000;
/// How long a job waits for a large deletion to end.
const DELETION_WAIT_MAX: Duration = Duration::from_secs(120);
/// How long a job that may be repeated is tried: longer than a few elections.
const PATIENCE: Duration = Duration::from_secs(10);
pub const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// The error once the bucket of a request is gone. A client tries again, and finds the bucket that now has the name.
pub const REPLACED: Error = Error::fixed(Code::Unavailable, "the bucket was dropped, or replaced by a restore");

/// The bucket that a port's name meant when a request began.
#[derive(Clone)]
pub struct Bucket {
    pub shard: Rc<Shard>,
    pub id: BucketId,
    /// The ids in the headers of its responses.
    pub sender: ResponseHeader,
    /// It is not the usual one if the client has asked to be refused where there is no leader.
    pub leader_wait: LeaderWait,
    /// `None` for the node's own calls.
    connection: Option<Rc<Connection>>,
}

/// The outcome of a client's job. A job goes on if its request is cancelled, so it then stays counted until it ends.
struct Pending<'a> {
    outcome: Option<oneshot::Receiver<Outcome>>,
    connection: Option<&'a Rc<Connection>>,
    job_bytes: usize,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        let Some((outcome, connection)) = self.outcome.take().zip(self.connection.cloned()) else {
            return;
        };
        let held = Held::new(&connection);
        held.hold(self.job_bytes);
        connection.cancelled_jobs.update(|count| count + 1);
        tokio::task::spawn_local(async move {
            drop((outcome.await, held));
            connection.cancelled_jobs.update(|count| count - 1);
        });
    }
}

/// A node's id in etcd's API, where 0 means none.
pub fn member_id(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

impl Bucket {
    pub fn of(connection: &Rc<Connection>) -> Result<Self> {
        let shard = &connection.shard;
        let name = &connection.bucket;
        let ring = shard.ring();
        let Some(bucket) = ring.catalog().named(name).filter(|bucket| bucket.api == Api::Etcd) else {
            let text = match ring.catalog().named(name) {
                None => format!("there is no etcd bucket '{name}'; `torc bucket create {name} --api etcd` makes it"),
                Some(_) => format!("bucket '{name}' was created without `--api etcd`; name another in `etcd.ports`"),
            };
            return Err(Error::new(Code::Unavailable, text));
        };
        let sender = ResponseHeader {
            cluster_id: XxHash3_64::oneshot_with_seed(ring.cluster().id(), name.as_bytes()),
            member_id: member_id(shard.shared.id),
            ..ResponseHeader::default()
        };
        Ok(Self {
            shard: Rc::clone(shard),
            id: bucket.id,
            sender,
            leader_wait: LeaderWait::Usual,
            connection: Some(Rc::clone(connection)),
        })
    }

    /// The same bucket for the node's own calls, which count as no client's.
    pub fn for_node(&self) -> Self {
        let connection = None;
        Self {
            connection,
            ..self.clone()
        }
    }

    pub async fn call(&self, call: Call) -> Result<Reply> {
        let mut give_up_at = None;
        loop {
            let reply = self.send(call.job.clone(), call.is_serializable, 0).await;
            if reply.as_ref().err() != Some(&Error::DELETING)
                || Instant::now() > *give_up_at.get_or_insert_with(|| Instant::now() + DELETION_WAIT_MAX)
            {
                return reply;
            }
            sleep(AGAIN_AFTER).await;
        }
    }

    /// Like [`Self::call`], also across an election, for a call that does no harm if it runs twice. A client that
    /// requires a leader hears at once that this node can't reach one.
    pub async fn call_patiently(&self, call: Call) -> Result<Reply> {
        let give_up_at = Instant::now() + PATIENCE;
        loop {
            match self.call(call.clone()).await {
                Err(error) if error == Error::NO_LEADER && self.requires_leader() => return Err(error),
                Err(error) if is_passing(&error) && Instant::now() < give_up_at => sleep(AGAIN_AFTER).await,
                other => return other,
            }
        }
    }

    pub fn requires_leader(&self) -> bool {
        self.leader_wait != LeaderWait::Usual
    }

    /// Runs a job at the leader, where it may wait for events.
    pub async fn read(&self, job: Job, wait_ms: u64) -> Result<Reply> {
        self.send(job, false, wait_ms).await
    }

    /// The bucket's counters, from its leader.
    pub async fn summary(&self) -> Result<Summary> {
        self.read(Summary::job(), 0).await?.decode()
    }

    /// A reply as the response that a client gets.
    pub fn encoded(&self, reply: Reply) -> Encoded {
        Encoded {
            front: reply.header_field(&self.sender),
            rest: reply.body,
            events: Vec::new(),
        }
    }

    async fn send(&self, job: Job, stale: bool, wait_ms: u64) -> Result<Reply> {
        let connection = self.connection.as_ref();
        if connection.is_some_and(|connection| connection.cancelled_jobs.get() >= JOBS_MAX) {
            return Err(Error::TOO_MANY_REQUESTS);
        }
        let _turn = match connection {
            Some(connection) => connection.jobs.acquire().await.ok(),
            None => None,
        };
        let client = connection.map_or((Ipv4Addr::UNSPECIFIED, 0).into(), |it| it.client.address());
        let may_write = job.may_write();
        let job_bytes = job.as_bytes().len();
        let (sender, outcome) = oneshot::channel();
        let options = Options {
            stale,
            leader_wait: self.leader_wait,
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        };
        let call = command::Call {
            bucket: self.id,
            job,
            wait_ms,
            options,
        };
        self.shard.begin_turn();
        (self.shard).request(Command::Call(call), Waiter::Request(sender, client));
        let mut pending = Pending {
            outcome: None,
            connection,
            job_bytes,
        };
        let outcome = pending.outcome.insert(outcome).await;
        pending.outcome = None;
        match outcome {
            Ok(Outcome::Replies(replies, _)) => Reply::of(&replies),
            Ok(Outcome::Failed(failure)) => Err(error_of(failure, may_write)),
            Ok(_) => unreachable!("a call ends with replies or a failure"),
            Err(_) if may_write => Err(Error::TIMED_OUT),
            Err(_) => Err(Error::STOPPED),
        }
    }
}

/// True for a failure that a new leader, or less load, mends.
pub fn is_passing(error: &Error) -> bool {
    (error.code == Code::Unavailable && *error != REPLACED) || *error == Error::TOO_MANY_REQUESTS
}

fn error_of(Failure { cause, certainty }: Failure, may_write: bool) -> Error {
    match cause {
        _ if may_write && certainty == Certainty::Unknown => Error::TIMED_OUT,
        Cause::Busy { .. } | Cause::NoMemory | Cause::TooManyRequests { .. } => Error::TOO_MANY_REQUESTS,
        Cause::DiskFull => Error::NO_SPACE,
        Cause::NoSuchBucket => REPLACED,
        Cause::Unavailable(why) => Error::new(Code::Unavailable, why),
        Cause::BadRequest(why) | Cause::WrongMode(why) => Error::invalid(why),
        _ => Error::NO_LEADER,
    }
}
