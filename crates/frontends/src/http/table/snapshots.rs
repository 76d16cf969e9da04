//! The route table's rows by which exports and imports move a consistent bucket: its snapshot, and its revision.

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
