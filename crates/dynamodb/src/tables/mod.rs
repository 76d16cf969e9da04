//! Operations on tables. Each is one job, and is complete when it is answered. Work that takes longer, such as a
//! backfill, is left to a background task (`sweep::tasks`).

mod create;
mod definition;
mod delete;
mod describe;
mod description;
mod list;
mod messages;
mod numbers;
mod policy;
mod recovery;
mod restore;
mod settings;
mod stubs;
mod tags;
mod target;
mod throughput;
mod time_to_live;
mod update;
mod update_backups;
mod update_policy;
mod update_tags;

pub(crate) use list::Inventory;
pub use restore::{Restore, RestoreStep, Schemas};

use crate::command::{Compile, commands};
use crate::protocol::reply::Reply;

pub(crate) const OPERATIONS: &[(&str, Compile<Request>)] = &[
    ("CreateTable", |json, caller| {
        create::compile(json, caller).map(Request::from)
    }),
    ("DescribeTable", |json, _| {
        describe::compile(json).map(Request::Describe)
    }),
    ("UpdateTable", |json, caller| {
        update::compile(json, caller).map(Request::from)
    }),
    ("DeleteTable", |json, _| delete::compile(json).map(Request::Delete)),
    ("ListTables", |json, caller| {
        list::compile(json, caller).map(Request::List)
    }),
    ("UpdateTimeToLive", |json, _| {
        time_to_live::compile(json).map(Request::TimeToLive)
    }),
    ("DescribeTimeToLive", |json, _| {
        describe::time_to_live(json).map(Request::Describe)
    }),
    ("TagResource", |json, _| update_tags::tag(json).map(Request::Tags)),
    ("UntagResource", |json, _| update_tags::untag(json).map(Request::Tags)),
    ("ListTagsOfResource", |json, _| {
        describe::tags(json).map(Request::Describe)
    }),
    ("GetResourcePolicy", |json, _| {
        describe::policy(json).map(Request::Describe)
    }),
    ("PutResourcePolicy", |json, caller| {
        update_policy::put(json, caller).map(Request::Policy)
    }),
    ("DeleteResourcePolicy", |json, caller| {
        update_policy::delete(json, caller).map(Request::Policy)
    }),
    ("UpdateContinuousBackups", |json, caller| {
        update_backups::compile(json, caller).map(Request::Backups)
    }),
    ("DescribeContinuousBackups", |json, _| {
        describe::backups(json).map(Request::Describe)
    }),
    ("DescribeContributorInsights", |json, _| {
        describe::insights(json).map(Request::Describe)
    }),
    ("DescribeKinesisStreamingDestination", |json, _| {
        describe::kinesis(json).map(Request::Describe)
    }),
];

/// The operations whose answer depends on no table.
pub(crate) const STUBS: &[(&str, Compile<Reply>)] = &[
    ("DescribeEndpoints", |_, caller| Ok(stubs::endpoints(caller))),
    ("DescribeLimits", |_, _| Ok(stubs::limits())),
    ("ListBackups", |_, _| Ok(stubs::empty("BackupSummaries"))),
    ("ListBulkOperations", |_, _| {
        Ok(stubs::empty("BulkOperationsSummaryList"))
    }),
    ("ListContributorInsights", |_, _| {
        Ok(stubs::empty("ContributorInsightsSummaries"))
    }),
    ("ListExports", |_, _| Ok(stubs::empty("ExportSummaries"))),
    ("ListGlobalTables", |_, _| Ok(stubs::empty("GlobalTables"))),
    ("ListImports", |_, _| Ok(stubs::empty("ImportSummaryList"))),
];

commands! {
    Request {
        Create(create::CreateTable),
        Describe(describe::Describe),
        Update(update::UpdateTable),
        Delete(delete::DeleteTable),
        List(list::ListTables),
        Inventory(list::Inventory),
        TimeToLive(time_to_live::UpdateTimeToLive),
        Tags(update_tags::UpdateTags),
        Policy(update_policy::UpdatePolicy),
        Backups(update_backups::UpdateBackups),
        CreateWithStream(create::CreateWithStream),
        UpdateWithStream(update::UpdateWithStream),
        Restore(restore::Restore),
    }
}

impl From<create::Create> for Request {
    fn from(compiled: create::Create) -> Self {
        match compiled {
            create::Create::Plain(create) => Self::Create(create),
            create::Create::WithStream(create) => Self::CreateWithStream(create),
        }
    }
}

impl From<update::Update> for Request {
    fn from(compiled: update::Update) -> Self {
        match compiled {
            update::Update::Plain(update) => Self::Update(update),
            update::Update::WithStream(update) => Self::UpdateWithStream(update),
        }
    }
}
