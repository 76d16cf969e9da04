//! The route table's rows for buckets and members.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::request::query::Parameter;
use crate::http::table::errors::{CHANGE_ERRORS, DROP_BUCKET_ERRORS, PUT_BUCKET_ERRORS};
use crate::http::table::resources::{ok, show, show_of_node};
use crate::http::table::{Answer, Content, Endpoint, Operation, RequestHeader, Resource, Tail};

const DECIDED: &[Answer] = &[Answer {
    status: 204,
    ..ok("The cluster group has decided it.", &[], Content::Nothing)
}];
const PLANNED: &[Answer] = &[ok("What moves.", &[], Content::Json("Plan"))];
const UPGRADE: &[Answer] = &[ok("The state of the upgrade.", &[], Content::Json("Upgrade"))];
const RESCUED: &[Answer] = &[ok(
    "The members that go, and what can be lost.",
    &[],
    Content::Json("RescuePlan"),
)];

/// An operation without query parameters or special headers.
pub(super) const fn order(
    method: Method,
    endpoint: Endpoint,
    summary: &'static str,
    body: Content,
    answers: &'static [Answer],
    errors: &'static [Code],
) -> Operation {
    Operation {
        method,
        endpoint,
        summary,
        parameters: &[],
        headers: &[],
        body,
        answers,
        errors,
    }
}

pub(super) const BUCKET: Resource = Resource {
    prefix: "/v1/buckets/",
    tail: Tail::Bucket,
    operations: &[
        show(
            Endpoint::ShowBucket,
            "One bucket, table or global index.",
            &[ok("Its settings.", &[], Content::Json("Bucket"))],
            &[Code::BadRequest, Code::NoSuchBucket, Code::Unavailable],
        ),
        Operation {
            method: Method::PUT,
            endpoint: Endpoint::PutBucket,
            summary: "Creates a bucket, or changes the settings that the body names.",
            parameters: &[Parameter::From],
            headers: &[RequestHeader::IfExists, RequestHeader::IfNew],
            body: Content::Json("BucketChange"),
            answers: &[
                ok("It is changed.", &[], Content::Json("Bucket")),
                Answer {
                    status: 201,
                    ..ok("It is created.", &[], Content::Json("Bucket"))
                },
            ],
            errors: PUT_BUCKET_ERRORS,
        },
        order(
            Method::DELETE,
            Endpoint::DropBucket,
            "Deletes a bucket with all its records.",
            Content::Nothing,
            DECIDED,
            DROP_BUCKET_ERRORS,
        ),
    ],
};

pub(super) const DATABASES: Resource = Resource {
    prefix: "/v1/cluster/databases",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::SetDatabases,
        "Sets the buckets of the Redis databases that the body names.",
        Content::Json("Databases"),
        DECIDED,
        &[
            Code::BadRequest,
            Code::NotFound,
            Code::NoSuchBucket,
            Code::RingChanged,
            Code::BodyTooLarge,
            Code::Unavailable,
        ],
    )],
};

pub(super) const PLAN: Resource = Resource {
    prefix: "/v1/cluster/plan",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::Plan,
        "What a change of the members would move. Nothing changes.",
        Content::Json("Change"),
        PLANNED,
        CHANGE_ERRORS,
    )],
};

pub(super) const CHANGES: Resource = Resource {
    prefix: "/v1/cluster/changes",
    tail: Tail::Nothing,
    operations: &[
        order(
            Method::POST,
            Endpoint::Change,
            "Begins a change; an empty one goes on after an abort.",
            Content::Json("Change"),
            PLANNED,
            CHANGE_ERRORS,
        ),
        order(
            Method::DELETE,
            Endpoint::Abort,
            "Calls off the change that is under way.",
            Content::Nothing,
            DECIDED,
            CHANGE_ERRORS,
        ),
    ],
};

pub(super) const RESCUE: Resource = Resource {
    prefix: "/v1/cluster/rescue",
    tail: Tail::Nothing,
    operations: &[
        show(
            Endpoint::PlanRescue,
            "Which members a rescue would remove, and which consistent buckets it would found anew.",
            RESCUED,
            &[Code::BadRequest, Code::ChangeRefused],
        ),
        order(
            Method::POST,
            Endpoint::Rescue,
            "Founds the cluster group anew, without the members that are out of reach, and the buckets that the body \
             names.",
            Content::Json("Rescue"),
            RESCUED,
            CHANGE_ERRORS,
        ),
    ],
};

pub(super) const HOLD_UPGRADE: Resource = Resource {
    prefix: "/v1/cluster/upgrade/hold",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::HoldUpgrade,
        "Keeps the previous release's features and formats, so that every node can go back to it.",
        Content::Nothing,
        UPGRADE,
        CHANGE_ERRORS,
    )],
};

pub(super) const FINALIZE_UPGRADE: Resource = Resource {
    prefix: "/v1/cluster/upgrade/finalize",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::FinalizeUpgrade,
        "Ends the hold. The upgrade is final once all members run the new release.",
        Content::Nothing,
        UPGRADE,
        CHANGE_ERRORS,
    )],
};

pub(super) const MAY_STOP: Resource = Resource {
    prefix: "/v1/cluster/may_stop",
    tail: Tail::Nothing,
    operations: &[show_of_node(
        Endpoint::MayStop,
        "Whether the other nodes make every bucket's quorums without this one.",
        &[ok("They do.", &[], Content::Json("State"))],
    )],
};

pub(super) const MACHINE_MAY_STOP: Resource = Resource {
    prefix: "/v1/cluster/machine_may_stop",
    tail: Tail::Nothing,
    operations: &[show_of_node(
        Endpoint::MachineMayStop,
        "Whether the other machines make every bucket's quorums without this node's.",
        &[ok("They do.", &[], Content::Json("State"))],
    )],
};

pub(super) const PARTITIONS: Resource = Resource {
    prefix: "/v1/partitions",
    tail: Tail::Nothing,
    operations: &[Operation {
        method: Method::GET,
        endpoint: Endpoint::Partitions,
        summary: "Where every partition of a bucket lives, and which ones move.",
        parameters: &[Parameter::BucketOrDefault],
        headers: &[],
        body: Content::Nothing,
        answers: &[ok("In the order of the ring.", &[], Content::Json("Partitions"))],
        errors: &[Code::BadRequest, Code::NoSuchBucket],
    }],
};
