//! The route table's row for copies of an etcd.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::table::cluster::order;
use crate::http::table::{Answer, Content, Endpoint, Operation, Parameter, ReplyHeader, Resource, Tail};

pub(super) const LOAD: Resource = Resource {
    prefix: "/v1/etcd/",
    tail: Tail::Bucket,
    operations: &[
        Operation {
            method: Method::GET,
            endpoint: Endpoint::DumpEtcd,
            summary: "A part of an etcd bucket: its keys at one revision, and then its leases.",
            parameters: &[Parameter::StartCursor, Parameter::TimeoutMs],
            headers: &[],
            body: Content::Nothing,
            answers: &[Answer {
                status: 200,
                about: "A part.",
                headers: &[ReplyHeader::Revision],
                content: Content::Json("EtcdDump"),
            }],
            errors: &[
                Code::BadRequest,
                Code::NoSuchBucket,
                Code::WrongMode,
                Code::Busy,
                Code::NotEnoughReplicas,
                Code::Unavailable,
                Code::Deadline,
            ],
        },
        order(
            Method::PUT,
            Endpoint::LoadEtcd,
            "Stores a part of a copy of an etcd in a new etcd bucket; again changes nothing.",
            Content::Json("EtcdPart"),
            &[Answer {
                status: 204,
                about: "The part is stored.",
                headers: &[ReplyHeader::Revision],
                content: Content::Nothing,
            }],
            &[
                Code::BadRequest,
                Code::NoSuchBucket,
                Code::WrongMode,
                Code::PreconditionFailed,
                Code::ValueTooLarge,
                Code::BodyTooLarge,
                Code::Busy,
                Code::NotEnoughReplicas,
                Code::Unavailable,
                Code::Deadline,
                Code::DiskFull,
            ],
        ),
    ],
};
