//! The interface of every compiled request, by which the leader authorizes, routes and runs it.

use torc_txn::groups::Plan;

use crate::protocol::caller::{Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;

/// What the leader runs. It may come from a faulty peer: whatever decodes must run without a panic, in bounded time.
pub(crate) trait Command {
    fn needs(&self) -> Vec<Need>;

    fn mode(&self) -> Mode;

    /// The place of the first item that it writes, for the record of its reply.
    async fn hash_prefix(&self, _pool: &Bucket) -> HashPrefix {
        HashPrefix::default()
    }

    /// In a split pool: adds the items that it names. It may stop at one that is invalid.
    async fn plan(&self, _pool: &Bucket, _plan: &mut Plan) -> Option<()> {
        None
    }

    /// An error takes all its writes back.
    async fn run(&self, bucket: &Bucket) -> Result<Reply>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// A follower may answer it.
    EventualRead,
    ConsistentRead,
    Write,
}

/// Declares an enum of tasks, which is a task.
macro_rules! commands {
    ($(#[$meta:meta])* $name:ident { $($variant:ident($command:ty),)* }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub(crate) enum $name {
            $($variant($command),)*
        }

        impl $crate::command::Command for $name {
            fn needs(&self) -> Vec<$crate::protocol::caller::Need> {
                match self { $(Self::$variant(command) => command.needs(),)* }
            }

            fn mode(&self) -> $crate::command::Mode {
                match self { $(Self::$variant(command) => command.mode(),)* }
            }

            async fn hash_prefix(&self, bucket: &$crate::storage::bucket::Bucket) -> $crate::storage::names::HashPrefix {
                match self { $(Self::$variant(command) => command.hash_prefix(bucket).await,)* }
            }

            async fn plan(
                &self,
                bucket: &$crate::storage::bucket::Bucket,
                plan: &mut torc_txn::groups::Plan,
            ) -> Option<()> {
                match self { $(Self::$variant(command) => command.plan(bucket, plan).await,)* }
            }

            async fn run(
                &self,
                bucket: &$crate::storage::bucket::Bucket,
            ) -> $crate::protocol::error::Result<$crate::protocol::reply::Reply> {
                // Otherwise each job's coroutine would be as large as the largest task's.
                match self { $(Self::$variant(command) => Box::pin(command.run(bucket)).await,)* }
            }
        }
    };
}

pub(crate) use commands;

/// Compiles a request whose JSON has passed validation against the API model. It makes the remaining checks that need
/// no schema, in the order in which AWS makes them.
pub(crate) type Compile<Output> = fn(&Json<'_>, &Caller<'_>) -> Result<Output>;
