//! The route table's rows for backups and restores.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::table::cluster::order;
use crate::http::table::errors::CHANGE_ERRORS;
use crate::http::table::resources::{ok, show};
use crate::http::table::{Answer, Content, Endpoint, Resource, Tail};

const BEGUN: &[Answer] = &[Answer {
    status: 202,
    ..ok(
        "The job has begun. GET /v1/backup follows it.",
        &[],
        Content::Json("BackupJob"),
    )
}];

pub(super) const BACKUP: Resource = Resource {
    prefix: "/v1/backup",
    tail: Tail::Nothing,
    operations: &[
        show(
            Endpoint::ShowBackup,
            "The last good backup, the job that runs, and the last one of each kind.",
            &[ok("As this node knows them.", &[], Content::Json("BackupStatus"))],
            &[Code::BadRequest],
        ),
        order(
            Method::POST,
            Endpoint::BeginBackup,
            "Begins a backup.",
            Content::Json("NewBackup"),
            BEGUN,
            CHANGE_ERRORS,
        ),
        order(
            Method::DELETE,
            Endpoint::CancelBackup,
            "Calls off the backup, verification or restore that runs.",
            Content::Nothing,
            &[ok("The job, which has ended.", &[], Content::Json("BackupJob"))],
            CHANGE_ERRORS,
        ),
    ],
};

pub(super) const LIST: Resource = Resource {
    prefix: "/v1/backup/list",
    tail: Tail::Nothing,
    operations: &[show(
        Endpoint::ListBackups,
        "The backups at the target.",
        &[ok("The newest of each cluster first.", &[], Content::Json("Backups"))],
        &[Code::BadRequest, Code::ChangeRefused, Code::Unavailable],
    )],
};

pub(super) const VERIFY: Resource = Resource {
    prefix: "/v1/backup/verify",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::VerifyBackup,
        "Begins to read all files of a backup.",
        Content::Json("Verification"),
        BEGUN,
        CHANGE_ERRORS,
    )],
};

pub(super) const PLAN_RESTORE: Resource = Resource {
    prefix: "/v1/restore/plan",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::PlanRestore,
        "What a restore would do. Nothing is changed.",
        Content::Json("Restore"),
        &[ok(
            "The backup, and what comes of it.",
            &[],
            Content::Json("RestorePlan"),
        )],
        CHANGE_ERRORS,
    )],
};

pub(super) const RESTORE: Resource = Resource {
    prefix: "/v1/restore",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::Restore,
        "Begins a restore.",
        Content::Json("Restore"),
        BEGUN,
        CHANGE_ERRORS,
    )],
};
