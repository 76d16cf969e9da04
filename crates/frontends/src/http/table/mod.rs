//! The route table: paths, methods, parameters, headers, replies and errors. Requests are matched against it and the
//! OpenAPI document is generated from it, so the two can't disagree.

mod activity;
mod backups;
mod cluster;
mod dynamodb;
mod errors;
mod locks;
mod resources;
mod security;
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
    /// The sort keys of a key.
    ListSortKeys,
    /// The keys of a bucket.
    ListKeys,
    /// The changes of a bucket, as they happen.
    Watch,
    /// Several operations.
    Batch,
    /// Takes a lock.
    AcquireLock,
    /// Keeps it for longer.
    RenewLock,
    /// Gives it back.
    ReleaseLock,
    /// An operation of DynamoDB's API.
    DynamoDb,
    /// What each replica holds for a key.
    Inspect,
    /// The whole records of a bucket.
    ExportRecords,
    /// A whole record in its stored form.
    ExportRecord,
    /// The same, merged into what is there.
    ImportRecord,
    ImportRecords,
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
    /// What a change would move.
    Plan,
    /// A change of the members.
    Change,
    /// Calls it off.
    Abort,
    /// What a rescue would remove.
    PlanRescue,
    /// Founds the cluster group anew.
    Rescue,
    /// Whether this node may stop.
    MayStop,
    /// Whether all nodes of its machine may.
    MachineMayStop,
    /// All users.
    ListUsers,
    /// A new user.
    CreateUser,
    /// Deletes a user.
    DropUser,
    /// Another key for a user.
    AddKey,
    /// Revokes one.
    RevokeKey,
    /// Gives or revokes grants.
    ChangeGrants,
    /// The certificate authorities for clients.
    ShowAuthorities,
    /// Replaces them.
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
    /// Calls the job off.
    CancelBackup,
    /// The backups at the target.
    ListBackups,
    /// Begins to verify one.
    VerifyBackup,
    /// What a restore would do.
    PlanRestore,
    /// Begins it.
    Restore,
    /// Where a key lives.
    Ring,
    /// Where every partition of a bucket lives.
    Partitions,
    /// This node.
    Status,
    /// Its requests, second by second.
    Stats,
    /// Its last slow requests.
    Slow,
    /// Its check of its machine.
    Checkup,
    /// The pace of a kind of background work.
    ShowPace(Work),
    /// Changes it.
    SetPace(Work),
    /// The faults in force.
    ShowFaults,
    /// Other faults.
    SetFaults,
    /// Alive.
    Healthz,
    /// Safe to rely on.
    Readyz,
    /// Prometheus text.
    Metrics,
    /// The OpenAPI document.
    OpenApi,
}

impl Endpoint {
    /// Its `operationId`.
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
            Self::DynamoDb => "dynamoDb",
            Self::Inspect => "inspect",
            Self::ExportRecords => "exportRecords",
            Self::ExportRecord => "exportRecord",
            Self::ImportRecord => "importRecord",
            Self::ImportRecords => "importRecords",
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
    /// Nothing.
    Nothing,
    /// A bucket's name.
    Bucket,
    /// A bucket's name, `/`, and a key of any bytes, slashes included.
    BucketAndKey,
    /// A user's name, and this.
    User(&'static str),
    /// A user's name, `/keys/`, and the id of a key.
    UserAndKey,
    /// The name of one of DynamoDB's operations.
    Operation,
}

/// A path and what can be asked of it.
#[derive(Debug)]
pub(crate) struct Resource {
    /// The fixed part.
    pub prefix: &'static str,
    /// What follows.
    pub tail: Tail,
    /// By method. HEAD is answered wherever GET is.
    pub operations: &'static [Operation],
}

/// A header that a request may carry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RequestHeader {
    /// What the client has seen.
    Context,
    /// For safe retries.
    RequestId,
    /// Kept and returned.
    ContentType,
    /// JSON or raw.
    Accept,
    /// Consistent buckets only.
    IfMatch,
    /// Consistent buckets only.
    IfNoneMatch,
    /// Only change a bucket.
    IfExists,
    /// Only create a bucket.
    IfNew,
    /// Where a watch goes on.
    LastEventId,
    /// Whether a batch yields to other requests.
    Priority,
}

/// A header that an answer may carry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReplyHeader {
    /// To be given back with the next write.
    Context,
    /// The key's revision, in a consistent bucket.
    ETag,
    /// The bucket's revision, likewise.
    Revision,
    /// `answered/n`.
    Answered,
    /// Fallbacks counted.
    Sloppy,
    /// When the value expires.
    Expires,
    /// An import did not use the record.
    Skipped,
    /// The request's id.
    RequestId,
    /// The form depends on `Accept`.
    Vary,
    /// Siblings are not to be kept.
    CacheControl,
    /// A browser does not run a stored value.
    Sandbox,
    /// Nor does it guess a type.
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

/// One way to succeed.
#[derive(Debug)]
pub(crate) struct Answer {
    pub status: u16,
    pub about: &'static str,
    /// With what headers.
    pub headers: &'static [ReplyHeader],
    /// And what body.
    pub content: Content,
}

/// One method of a resource.
#[derive(Debug)]
pub(crate) struct Operation {
    pub method: Method,
    pub endpoint: Endpoint,
    /// In one line.
    pub summary: &'static str,
    /// Query parameters; all others are refused.
    pub parameters: &'static [Parameter],
    /// Headers that it looks at.
    pub headers: &'static [RequestHeader],
    /// What it is sent.
    pub body: Content,
    /// How it succeeds.
    pub answers: &'static [Answer],
    /// How it fails.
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

/// The resource of a path, with the bucket and key still percent-encoded. The bucket ends at the first `/`; all after
/// it is the key. A user and the id of its key take the same places.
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
