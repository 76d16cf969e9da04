//! The route table's row for copies of an etcd.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::table::cluster::order;
use crate::http::table::{Answer, Content, Endpoint, ReplyHeader, Resource, Tail};

pub(super) const LOAD: Resource = Resource {
    prefix: "/v1/etcd/",
    tail: Tail::Bucket,
    operations: &[order(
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
    )],
};
