//! The route table's rows by which commands move a consistent bucket: its snapshot, its revision, and following.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::table::{Answer, Content, Endpoint, Operation, Parameter, Resource, Tail};

const ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NoSuchBucket,
    Code::WrongMode,
    Code::RevisionGone,
    Code::BodyTooLarge,
    Code::Busy,
    Code::NotEnoughReplicas,
    Code::Unavailable,
    Code::Deadline,
    Code::DiskFull,
];

pub(super) const SNAPSHOT: Resource = Resource {
    prefix: "/v1/snapshot/",
    tail: Tail::Bucket,
    operations: &[Operation {
        method: Method::POST,
        endpoint: Endpoint::ReadSnapshot,
        summary: "A part of a snapshot of a consistent bucket or of tables. The body is the `next` of the part before.",
        parameters: &[Parameter::TimeoutMs],
        headers: &[],
        body: Content::Raw,
        answers: &[Answer {
            status: 200,
            about: "A part.",
            headers: &[],
            content: Content::Json("SnapshotPart"),
        }],
        errors: ERRORS,
    }],
};

pub(super) const REVISION: Resource = Resource {
    prefix: "/v1/revision/",
    tail: Tail::Bucket,
    operations: &[Operation {
        method: Method::PUT,
        endpoint: Endpoint::RaiseRevision,
        summary: "Makes a consistent bucket's later revisions and fencing tokens higher than `from`.",
        parameters: &[Parameter::From, Parameter::TimeoutMs],
        headers: &[],
        body: Content::Nothing,
        answers: &[Answer {
            status: 204,
            about: "The revision is at least that high.",
            headers: &[],
            content: Content::Nothing,
        }],
        errors: ERRORS,
    }],
};

pub(super) const FOLLOW: Resource = Resource {
    prefix: "/v1/follow/",
    tail: Tail::Bucket,
    operations: &[Operation {
        method: Method::POST,
        endpoint: Endpoint::Follow,
        summary: "A step of `torc load --from`, `torc bucket switch` or `torc bucket convert`, in their own encoding.",
        parameters: &[],
        headers: &[],
        body: Content::Raw,
        answers: &[Answer {
            status: 200,
            about: "The step's result.",
            headers: &[],
            content: Content::Raw,
        }],
        errors: &[
            Code::BadRequest,
            Code::NoSuchBucket,
            Code::WrongMode,
            Code::ChangeRefused,
            Code::BodyTooLarge,
            Code::Busy,
            Code::NotEnoughReplicas,
            Code::Unavailable,
            Code::Deadline,
            Code::DiskFull,
        ],
    }],
};
