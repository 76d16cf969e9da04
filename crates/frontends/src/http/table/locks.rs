//! The route table's row for locks.

use http::Method;

use crate::http::request::query::Parameter as P;
use crate::http::table::errors::LOCK_ERRORS;
use crate::http::table::resources::ok;
use crate::http::table::{Answer, Content, Endpoint, Operation, ReplyHeader, Resource, Tail};

const HELD: &[Answer] = &[Answer {
    status: 204,
    ..ok("The token held the lock.", &[ReplyHeader::Answered], Content::Nothing)
}];

pub(super) const LOCK: Resource = Resource {
    prefix: "/v1/locks/",
    tail: Tail::BucketAndKey,
    operations: &[
        lock(
            Method::POST,
            Endpoint::AcquireLock,
            "Takes a lock in a consistent bucket.",
            &[P::TtlMs, P::Owner, P::TimeoutMs],
            &[ok(
                "Its token, greater than all before.",
                &[ReplyHeader::Answered],
                Content::Json("Lock"),
            )],
        ),
        lock(
            Method::PUT,
            Endpoint::RenewLock,
            "Gives a lock a new time to live.",
            &[P::Token, P::TtlMs, P::TimeoutMs],
            HELD,
        ),
        lock(
            Method::DELETE,
            Endpoint::ReleaseLock,
            "Frees a lock.",
            &[P::Token, P::TimeoutMs],
            HELD,
        ),
    ],
};

const fn lock(
    method: Method,
    endpoint: Endpoint,
    summary: &'static str,
    parameters: &'static [P],
    answers: &'static [Answer],
) -> Operation {
    Operation {
        method,
        endpoint,
        summary,
        parameters,
        headers: &[],
        body: Content::Nothing,
        answers,
        errors: LOCK_ERRORS,
    }
}
