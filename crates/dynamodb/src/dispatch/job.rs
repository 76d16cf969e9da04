//! Compiled requests, which travel to the leader as jobs. Their encoding is postcard's: it names no fields, so a later
//! release may add variants at the end of an enum, behind a feature bit, and change nothing else.

use serde::{Deserialize, Serialize};
use torc_txn::groups::Plan;
use torc_txn::{Job, JobWriter, Language};

use crate::dispatch::language::DynamoDb;
use crate::mutants::{Mutant, active};
use crate::protocol::caller::{Attempt, Need};
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::storage::names::Place;

/// What the leader runs. It may come from a faulty peer: whatever decodes must run without a panic, in bounded time.
pub(crate) trait Task {
    fn needs(&self) -> Vec<Need>;

    fn mode(&self) -> Mode;

    /// The place of the first item that it writes, for the record of its reply.
    async fn place(&self, _pool: &Pool) -> Place {
        Place::default()
    }

    /// In a split pool: adds the items that it names. It may stop at one that is invalid.
    async fn plan(&self, _pool: &Pool, _plan: &mut Plan) -> Option<()> {
        None
    }

    /// An error takes all its writes back.
    async fn run(&self, pool: &Pool) -> Result<Reply>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// A follower may answer it.
    EventualRead,
    ConsistentRead,
    Write,
}

/// Declares an enum of tasks, which is a task.
macro_rules! tasks {
    ($(#[$meta:meta])* $name:ident { $($variant:ident($task:ty),)* }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub(crate) enum $name {
            $($variant($task),)*
        }

        impl $crate::dispatch::job::Task for $name {
            fn needs(&self) -> Vec<$crate::protocol::caller::Need> {
                match self { $(Self::$variant(task) => task.needs(),)* }
            }

            fn mode(&self) -> $crate::dispatch::job::Mode {
                match self { $(Self::$variant(task) => task.mode(),)* }
            }

            async fn place(&self, pool: &$crate::storage::bucket::Pool) -> $crate::storage::names::Place {
                match self { $(Self::$variant(task) => task.place(pool).await,)* }
            }

            async fn plan(&self, pool: &$crate::storage::bucket::Pool, plan: &mut torc_txn::groups::Plan) -> Option<()> {
                match self { $(Self::$variant(task) => task.plan(pool, plan).await,)* }
            }

            async fn run(&self, pool: &$crate::storage::bucket::Pool) -> $crate::protocol::error::Result<$crate::protocol::reply::Reply> {
                // Otherwise each job's coroutine would be as large as the largest task's.
                match self { $(Self::$variant(task) => Box::pin(task.run(pool)).await,)* }
            }
        }
    };
}
pub(crate) use tasks;

tasks! {
    Request {
        Tables(crate::tables::Request),
        Items(crate::items::Request),
        Pages(crate::query_scan::Request),
        PartiQl(crate::partiql::Request),
        Streams(crate::streams::Request),
        Sweep(crate::sweep::Request),
    }
}

/// The body of a job.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// Only writes have one.
    pub attempt: Option<Attempt>,
    pub request: Request,
}

impl Envelope {
    pub(crate) fn of(job: &Job) -> Option<Self> {
        let body = job.body().rest();
        let (envelope, rest): (Self, _) = postcard::take_from_bytes(&body).ok()?;
        let is_sound = rest.is_empty() && job.may_write() == (envelope.request.mode() == Mode::Write);
        is_sound.then_some(envelope)
    }
}

/// A request that is ready for the pool.
#[derive(Clone, Debug)]
pub struct Call {
    pub job: Job,
    /// Each once.
    pub needs: Vec<Need>,
    /// It reads without `ConsistentRead`.
    pub may_be_stale: bool,
}

impl Call {
    pub(crate) fn new(request: Request, attempt: Option<Attempt>) -> Self {
        let (mode, mut needs) = (request.mode(), request.needs());
        needs.sort();
        needs.dedup();
        let mut writer = JobWriter::new(DynamoDb::ID);
        if mode == Mode::Write {
            writer.set_may_write();
        }
        let attempt = attempt.filter(|_| mode == Mode::Write);
        let out = std::mem::take(writer.out());
        *writer.out() = postcard::to_extend(&Envelope { attempt, request }, out).expect("its lengths are known");
        let job = writer.finish();
        let may_be_stale = mode == Mode::EventualRead || active(Mutant::ConsistentReadStale);
        Self {
            job,
            needs,
            may_be_stale,
        }
    }
}
