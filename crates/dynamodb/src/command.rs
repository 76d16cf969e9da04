//! The interface of every compiled request, by which the leader authorizes, routes and runs it.

use torc_txn::groups::AccessPlan;

use crate::protocol::caller::{Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;

/// A compiled request, which the leader runs. It may come from a faulty peer, so every value that decodes must run
/// without a panic, in bounded time.
pub(crate) trait Command {
    /// The grants that the caller must have.
    fn needs(&self) -> Vec<Need>;

    fn mode(&self) -> Mode;

    /// True if the command may add data to this table, which a full one refuses.
    fn adds_to(&self, _table: &str) -> bool {
        false
    }

    /// The hash prefix of the first item that the command writes. Its stored reply gets the same prefix, and so lies in
    /// the same slot (range of key hashes) and Raft group as the item.
    async fn hash_prefix(&self, _bucket: &Bucket) -> HashPrefix {
        HashPrefix::default()
    }

    /// If the bucket is split over several Raft groups, adds the items that the command names to the plan by which its
    /// job is routed. It may stop at an invalid item.
    async fn plan(&self, _bucket: &Bucket, _plan: &mut AccessPlan) -> Option<()> {
        None
    }

    /// Runs the command. If it fails, all its writes are rolled back.
    async fn run(&self, bucket: &Bucket) -> Result<Reply>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// An eventually consistent read, which a follower may answer.
    EventualRead,
    ConsistentRead,
    Write,
}

impl Mode {
    /// The mode of a read with this value of `ConsistentRead`.
    pub(crate) fn of_read(is_consistent: bool) -> Self {
        if is_consistent {
            Self::ConsistentRead
        } else {
            Self::EventualRead
        }
    }
}

/// Declares an enum of commands, and implements [`Command`] for it by delegating to the variants.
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

            fn adds_to(&self, table: &str) -> bool {
                match self { $(Self::$variant(command) => command.adds_to(table),)* }
            }

            async fn hash_prefix(
                &self,
                bucket: &$crate::storage::bucket::Bucket,
            ) -> $crate::storage::names::HashPrefix {
                match self { $(Self::$variant(command) => command.hash_prefix(bucket).await,)* }
            }

            async fn plan(
                &self,
                bucket: &$crate::storage::bucket::Bucket,
                plan: &mut torc_txn::groups::AccessPlan,
            ) -> Option<()> {
                match self { $(Self::$variant(command) => command.plan(bucket, plan).await,)* }
            }

            async fn run(
                &self,
                bucket: &$crate::storage::bucket::Bucket,
            ) -> $crate::protocol::error::Result<$crate::protocol::reply::Reply> {
                // Without the box, every job's future would be as large as that of the largest command.
                match self { $(Self::$variant(command) => Box::pin(command.run(bucket)).await,)* }
            }
        }
    };
}

pub(crate) use commands;

/// Compiles a request whose JSON has passed validation against the API model. It makes the remaining checks that need
/// no schema, in the order in which AWS makes them.
pub(crate) type Compile<Output> = fn(&Json<'_>, &Caller<'_>) -> Result<Output>;
