//! The route table: paths, methods, parameters, headers, replies and errors. Requests are matched against it and the
//! OpenAPI document is generated from it, so the two can't disagree.

mod activity;
mod background;
mod backups;
mod cluster;
mod dynamodb;
mod errors;
mod etcd;
mod locks;
mod redis;
mod resources;
mod security;
mod snapshots;
mod watch;

use http::Method;
use torc_core::protocol::work::Work;

use crate::http::reply::problem::Code;
use crate::http::request::query::Parameter;

pub(crate) use resources::RESOURCES;

/// What a request asks for, before its parameters are looked at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Endpoint {
    /// GET of a key.
    GetValue,
    /// PUT of a key.
    PutValue,
    /// DELETE of a key.
    DeleteValue,
    /// Lists the sort keys under one partition key.
    ListSortKeys,
    /// The keys of a bucket.
    ListKeys,
    /// The changes of a bucket, as they happen.
    Watch,
    /// Several operations.
    Batch,
    /// Takes a lock.
    AcquireLock,
    /// Extends a lock.
    RenewLock,
    /// Releases a lock.
    ReleaseLock,
    /// Redis commands.
    Redis,
    /// An operation of DynamoDB's API.
    DynamoDb,
    /// A part of a copy of an etcd.
    LoadEtcd,
    DumpEtcd,
    /// What each replica holds for a key.
    Inspect,
    /// The whole records of a bucket.
    ExportRecords,
    /// A whole record in its stored form.
    ExportRecord,
    /// Merges a whole record into what is stored.
    ImportRecord,
    ImportRecords,
    /// A part of a snapshot of a consistent bucket, or of tables.
    ReadSnapshot,
    /// Raises a consistent bucket's revision.
    RaiseRevision,
    /// A step of a command that follows, switches or converts a bucket.
    Follow,
    /// What a context token says.
    InspectContext,
    /// All buckets.
    ListBuckets,
    /// One bucket.
    ShowBucket,
    /// Creates or changes a bucket.
    PutBucket,
    /// Deletes a bucket.
    DropBucket,
    /// Gives Redis databases other buckets.
    SetDatabases,
    /// The members.
    Cluster,
    /// Which replicas a change of the members would move.
    Plan,
    /// A change of the members.
    Change,
    /// Aborts a change of the members.
    Abort,
    /// Which members a rescue would remove.
    PlanRescue,
    /// A rescue: founds Raft groups anew that have lost their majority for good.
    Rescue,
    /// Keeps the previous release's features in force.
    HoldUpgrade,
    /// Ends the hold on an upgrade.
    FinalizeUpgrade,
    /// Whether this node may stop.
    MayStop,
    /// Whether all nodes of this node's machine may stop.
    MachineMayStop,
    /// All users.
    ListUsers,
    /// A new user.
    CreateUser,
    /// Deletes a user.
    DropUser,
    /// Another key for a user.
    AddKey,
    /// Revokes a user's key.
    RevokeKey,
    /// Gives or revokes grants.
    ChangeGrants,
    /// The certificate authorities for clients.
    ShowAuthorities,
    /// Replaces the certificate authorities.
    Rotate,
    /// Whether the members are ready to be secured.
    PlanSecure,
    /// Secures the cluster.
    Secure,
    /// How this node is protected.
    ShowSecurity,
    /// The last backup, and the job that runs.
    ShowBackup,
    /// Begins a backup.
    BeginBackup,
    /// Cancels the running backup job.
    CancelBackup,
    /// The backups at the target.
    ListBackups,
    /// Begins to verify a backup.
    VerifyBackup,
    /// What a restore would do.
    PlanRestore,
    /// Begins a restore.
    Restore,
    /// Where a key lives.
    Ring,
    /// Where every partition of a bucket lives.
    Partitions,
    /// This node's status.
    Status,
    /// This node's requests, second by second.
    Stats,
    /// This node's last slow requests.
    Slow,
    Accounts,
    Top,
    /// This node's check of its machine.
    Checkup,
    /// The pace of a kind of background work: whether it is paused, and its rate limit.
    ShowPace(Work),
    /// Changes the pace of a kind of background work.
    SetPace(Work),
    /// Removes the records of which no replica has a good copy.
    DropLost,
    /// The faults in force.
    ShowFaults,
    /// Replaces the faults in force.
    SetFaults,
    /// Whether the process answers.
    Healthz,
    /// Whether this node's data can be relied on.
    Readyz,
    /// Prometheus text.
    Metrics,
    /// The OpenAPI document.
    OpenApi,
}

impl Endpoint {
    /// The endpoint's `operationId` in the OpenAPI document.
    #[must_use]
    pub(crate) fn id(self) -> &'static str {
        match self {
            Self::GetValue => "getValue",
            Self::PutValue => "putValue",
            Self::DeleteValue => "deleteValue",
            Self::ListSortKeys => "listSortKeys",
            Self::ListKeys => "listKeys",
            Self::Watch => "watch",
            Self::ShowBackup => "showBackup",
            Self::BeginBackup => "beginBackup",
            Self::CancelBackup => "cancelBackup",
            Self::ListBackups => "listBackups",
            Self::VerifyBackup => "verifyBackup",
            Self::PlanRestore => "planRestore",
            Self::Restore => "restore",
            Self::Batch => "batch",
            Self::AcquireLock => "acquireLock",
            Self::RenewLock => "renewLock",
            Self::ReleaseLock => "releaseLock",
            Self::Redis => "redis",
            Self::DynamoDb => "dynamoDb",
            Self::LoadEtcd => "loadEtcd",
            Self::DumpEtcd => "dumpEtcd",
            Self::Inspect => "inspect",
            Self::ExportRecords => "exportRecords",
            Self::ExportRecord => "exportRecord",
            Self::ImportRecord => "importRecord",
            Self::ImportRecords => "importRecords",
            Self::ReadSnapshot => "readSnapshot",
            Self::RaiseRevision => "raiseRevision",
            Self::Follow => "follow",
            Self::InspectContext => "inspectContext",
            Self::ListBuckets => "listBuckets",
            Self::ShowBucket => "showBucket",
            Self::PutBucket => "putBucket",
            Self::DropBucket => "dropBucket",
            Self::SetDatabases => "setDatabases",
            Self::Cluster => "cluster",
            Self::Plan => "planChange",
            Self::Change => "beginChange",
            Self::Abort => "abortChange",
            Self::PlanRescue => "planRescue",
            Self::Rescue => "rescue",
            Self::HoldUpgrade => "holdUpgrade",
            Self::FinalizeUpgrade => "finalizeUpgrade",
            Self::MayStop => "mayStop",
            Self::MachineMayStop => "machineMayStop",
            Self::ListUsers => "listUsers",
            Self::CreateUser => "createUser",
            Self::DropUser => "dropUser",
            Self::AddKey => "addKey",
            Self::RevokeKey => "revokeKey",
            Self::ChangeGrants => "changeGrants",
            Self::ShowAuthorities => "showAuthorities",
            Self::Rotate => "rotate",
            Self::PlanSecure => "planSecure",
            Self::Secure => "secure",
            Self::ShowSecurity => "showSecurity",
            Self::Ring => "ring",
            Self::Partitions => "partitions",
            Self::Status => "status",
            Self::Stats => "stats",
            Self::Slow => "slow",
            Self::Accounts => "accounts",
            Self::Top => "top",
            Self::Checkup => "checkup",
            Self::ShowPace(Work::Hints) => "showHintsPace",
            Self::ShowPace(Work::AntiEntropy) => "showAntiEntropyPace",
            Self::ShowPace(Work::Scrub) => "showScrubPace",
            Self::ShowPace(Work::TombstoneGc) => "showReapingPace",
            Self::ShowPace(Work::Transfers) => "showTransfersPace",
            Self::SetPace(Work::Hints) => "setHintsPace",
            Self::SetPace(Work::AntiEntropy) => "setAntiEntropyPace",
            Self::SetPace(Work::Scrub) => "setScrubPace",
            Self::SetPace(Work::TombstoneGc) => "setReapingPace",
            Self::SetPace(Work::Transfers) => "setTransfersPace",
            Self::DropLost => "dropLost",
            Self::ShowFaults => "showFaults",
            Self::SetFaults => "setFaults",
            Self::Healthz => "healthz",
            Self::Readyz => "readyz",
            Self::Metrics => "metrics",
            Self::OpenApi => "openapi",
        }
    }
}

/// What follows the fixed part of a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tail {
    Nothing,
    /// A bucket's name.
    Bucket,
    /// A bucket's name, `/`, and a key of any bytes, slashes included.
    BucketAndKey,
    /// A user's name, then this fixed suffix.
    User(&'static str),
    /// A user's name, `/keys/`, and the id of a key.
    UserAndKey,
    /// The name of one of DynamoDB's operations.
    Operation,
}

/// A path and what can be asked of it.
#[derive(Debug)]
pub(crate) struct Resource {
    /// The fixed part of the path.
    pub prefix: &'static str,
    pub tail: Tail,
    /// One operation for each method. HEAD is answered wherever GET is.
    pub operations: &'static [Operation],
}

/// A header that a request may carry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RequestHeader {
    /// The causal context that the client has read.
    Context,
    /// The id that makes a retry safe.
    RequestId,
    /// The value's type, which is stored and returned with it.
    ContentType,
    /// Chooses between the raw value and JSON.
    Accept,
    /// Consistent buckets only.
    IfMatch,
    /// Consistent buckets only.
    IfNoneMatch,
    /// `If-Match: *`: change a bucket, but don't create it.
    IfExists,
    /// `If-None-Match: *`: create a bucket, but don't change it.
    IfNew,
    /// Where a watch resumes.
    LastEventId,
    /// Whether a batch yields to other requests.
    Priority,
}

/// A header that an answer may carry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReplyHeader {
    /// The causal context, which the client sends back with its next write.
    Context,
    /// The key's revision, in a consistent bucket.
    ETag,
    /// The bucket's revision, in a consistent bucket.
    Revision,
    /// How many of the key's replicas answered, such as `2/3`.
    Answered,
    /// Fallback nodes counted towards the quorum.
    Sloppy,
    /// When the value expires.
    Expires,
    /// An import did not use the record.
    Skipped,
    /// The request's id.
    RequestId,
    /// The form depends on `Accept`.
    Vary,
    /// Keeps browsers from caching a reply with siblings.
    CacheControl,
    /// Keeps a browser from running a stored value.
    Sandbox,
    /// Keeps a browser from guessing a content type.
    NoSniff,
    /// The request may not mean what its sender meant.
    Warning,
}

/// What a body is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Content {
    /// No body.
    Nothing,
    /// Raw bytes of any type.
    Raw,
    /// Raw bytes, or JSON of this schema if asked for.
    RawOr(&'static str),
    /// JSON of this schema (`openapi/schemas.rs`).
    Json(&'static str),
    Text,
    /// Server-sent events.
    Events,
}

/// One successful response of an operation.
#[derive(Debug)]
pub(crate) struct Answer {
    pub status: u16,
    pub about: &'static str,
    pub headers: &'static [ReplyHeader],
    pub content: Content,
}

/// One method of a resource.
#[derive(Debug)]
pub(crate) struct Operation {
    pub method: Method,
    pub endpoint: Endpoint,
    /// A one-line description.
    pub summary: &'static str,
    /// Query parameters; all others are refused.
    pub parameters: &'static [Parameter],
    /// The request headers that the operation reads.
    pub headers: &'static [RequestHeader],
    /// The request's body.
    pub body: Content,
    /// The successful responses.
    pub answers: &'static [Answer],
    /// The possible errors.
    pub errors: &'static [Code],
}

impl Resource {
    /// The path as OpenAPI writes it.
    #[must_use]
    pub(crate) fn template(&self) -> String {
        let tail = match self.tail {
            Tail::Nothing => "",
            Tail::Bucket => "{bucket}",
            Tail::BucketAndKey => "{bucket}/{key}",
            Tail::User(end) => &format!("{{user}}{end}"),
            Tail::UserAndKey => "{user}/keys/{id}",
            Tail::Operation => "{operation}",
        };
        format!("{}{tail}", self.prefix)
    }

    /// The operation of `method`.
    #[must_use]
    pub(crate) fn operation(&self, method: &Method) -> Option<&'static Operation> {
        let method = if method == Method::HEAD { &Method::GET } else { method };
        self.operations.iter().find(|operation| operation.method == method)
    }

    /// The `Allow` header.
    #[must_use]
    pub(crate) fn allow(&self) -> String {
        let mut methods = Vec::new();
        for operation in self.operations {
            methods.push(operation.method.as_str());
            if operation.method == Method::GET {
                methods.push("HEAD");
            }
        }
        methods.join(", ")
    }
}

/// The resource that a path names, and the variable parts of the path, still percent-encoded.
pub(crate) struct PathMatch<'a> {
    pub resource: &'static Resource,
    /// Under the paths of users and of DynamoDB, the name of the user or the operation. Empty if the path has none.
    pub bucket: &'a str,
    /// Under the paths of users, the id of a key. Empty if the path has none.
    pub key: &'a str,
}

/// Finds the resource of a path. The bucket ends at the first `/`, and all after it is the key.
#[must_use]
pub(crate) fn find(path: &str) -> Option<PathMatch<'_>> {
    for resource in RESOURCES {
        let Some(rest) = path.strip_prefix(resource.prefix) else {
            continue;
        };
        let found = |bucket, key| Some(PathMatch { resource, bucket, key });
        match (resource.tail, rest.split_once('/')) {
            (Tail::Nothing, _) if rest.is_empty() => return found("", ""),
            (Tail::Bucket | Tail::Operation, None) => return found(rest, ""),
            (Tail::BucketAndKey, Some((bucket, key))) => return found(bucket, key),
            (Tail::User(""), None) => return found(rest, ""),
            (Tail::User(end), Some((user, _))) if rest[user.len()..] == *end => return found(user, ""),
            (Tail::UserAndKey, Some((user, key))) if key.starts_with("keys/") => {
                return found(user, &key["keys/".len()..]);
            }
            _ => {}
        }
    }
    None
}
