//! Operations on tables. Each is one job, and is complete when it is answered. Work that takes longer, such as a
//! backfill, is left to a background task (`sweep::tasks`).

mod attachments;
pub(crate) mod backups;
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
mod saved;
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

pub(crate) use describe::Describe;
pub(crate) use list::Inventory;
pub use restore::{Restore, RestoreStep, Schemas};
pub use saved::{SavedTable, SavedTables};
pub(crate) use settings::region_of;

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
    ("TagResource", |json, _| update_tags::tag(json).map(Request::from)),
    ("UntagResource", |json, _| update_tags::untag(json).map(Request::from)),
    ("ListTagsOfResource", |json, _| describe::tags(json).map(Request::from)),
    ("GetResourcePolicy", |json, _| describe::policy(json).map(Request::from)),
    ("PutResourcePolicy", |json, caller| {
        update_policy::put(json, caller).map(Request::from)
    }),
    ("DeleteResourcePolicy", |json, caller| {
        update_policy::delete(json, caller).map(Request::from)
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
    /// Commands about a stream's tags and policy have variants of their own, so that a node which knows only those of
    /// tables can't decode them. It would apply them to the table.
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
        DescribeOfStream(describe::Describe),
        TagsOfStream(update_tags::UpdateTags),
        PolicyOfStream(update_policy::UpdatePolicy),
    }
}

impl Request {
    /// The API's name of the operation; `None` for Torc's own commands.
    pub(crate) fn operation(&self) -> Option<&'static str> {
        Some(match self {
            Self::Create(_) | Self::CreateWithStream(_) => "CreateTable",
            Self::Describe(describe) | Self::DescribeOfStream(describe) => describe.operation(),
            Self::Update(_) | Self::UpdateWithStream(_) => "UpdateTable",
            Self::Delete(_) => "DeleteTable",
            Self::List(_) => "ListTables",
            Self::TimeToLive(_) => "UpdateTimeToLive",
            Self::Tags(update) | Self::TagsOfStream(update) => update.operation(),
            Self::Policy(update) | Self::PolicyOfStream(update) => update.operation(),
            Self::Backups(_) => "UpdateContinuousBackups",
            Self::Inventory(_) | Self::Restore(_) => return None,
        })
    }
}

impl From<describe::Describe> for Request {
    fn from(describe: describe::Describe) -> Self {
        if describe.is_of_stream() {
            Self::DescribeOfStream(describe)
        } else {
            Self::Describe(describe)
        }
    }
}

impl From<update_tags::UpdateTags> for Request {
    fn from(update: update_tags::UpdateTags) -> Self {
        if target::is_stream(&update.resource.arn) {
            Self::TagsOfStream(update)
        } else {
            Self::Tags(update)
        }
    }
}

impl From<update_policy::UpdatePolicy> for Request {
    fn from(update: update_policy::UpdatePolicy) -> Self {
        if target::is_stream(&update.resource.arn) {
            Self::PolicyOfStream(update)
        } else {
            Self::Policy(update)
        }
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
