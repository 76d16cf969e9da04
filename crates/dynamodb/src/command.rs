//! The interface of every compiled request, by which the leader authorizes, routes and runs it.

use torc_txn::groups::Plan;

use crate::protocol::caller::{Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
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

        impl $crate::command::Task for $name {
            fn needs(&self) -> Vec<$crate::protocol::caller::Need> {
                match self { $(Self::$variant(task) => task.needs(),)* }
            }

            fn mode(&self) -> $crate::command::Mode {
                match self { $(Self::$variant(task) => task.mode(),)* }
            }

            async fn place(&self, pool: &$crate::storage::bucket::Pool) -> $crate::storage::names::Place {
                match self { $(Self::$variant(task) => task.place(pool).await,)* }
            }

            async fn plan(
                &self,
                pool: &$crate::storage::bucket::Pool,
                plan: &mut torc_txn::groups::Plan,
            ) -> Option<()> {
                match self { $(Self::$variant(task) => task.plan(pool, plan).await,)* }
            }

            async fn run(
                &self,
                pool: &$crate::storage::bucket::Pool,
            ) -> $crate::protocol::error::Result<$crate::protocol::reply::Reply> {
                // Otherwise each job's coroutine would be as large as the largest task's.
                match self { $(Self::$variant(task) => Box::pin(task.run(pool)).await,)* }
            }
        }
    };
}

pub(crate) use tasks;

/// Compiles a request whose JSON has passed validation against the API model. It makes the remaining checks that need
/// no schema, in the order in which AWS makes them.
pub(crate) type Compile<Output> = fn(&Json<'_>, &Caller<'_>) -> Result<Output>;
