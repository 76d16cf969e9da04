//! The route table's row for DynamoDB's operations.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::table::cluster::order;
use crate::http::table::resources::ok;
use crate::http::table::{Content, Endpoint, Resource, Tail};

pub(super) const OPERATION: Resource = Resource {
    prefix: "/v1/dynamodb/",
    tail: Tail::Operation,
    operations: &[order(
        Method::POST,
        Endpoint::DynamoDb,
        "Runs an operation of DynamoDB's API. Its own errors have DynamoDB's status and JSON.",
        Content::Json("Document"),
        &[ok("DynamoDB's response.", &[], Content::Json("Document"))],
        &[Code::BadRequest, Code::BodyTooLarge, Code::Busy],
    )],
};
