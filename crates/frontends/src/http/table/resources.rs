//! The route table itself: every path of the HTTP API, with the methods, parameters, replies and errors of each. The
//! rows about keys and about the node are written here, and the others come from the neighbouring files.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::request::query::Parameter as P;
use crate::http::table::errors::{DELETE_ERRORS, GET_ERRORS, IMPORT_ERRORS, PUT_ERRORS, READ_ERRORS};
use crate::http::table::{
    Answer, Content, Endpoint, Operation, ReplyHeader, RequestHeader, Resource, Tail, activity, background, backups,
    cluster, locks, security, watch,
};

const WRITTEN: &[Answer] = &[Answer {
    status: 204,
    about: "Acknowledged by w replicas, or by a majority in a consistent bucket.",
    headers: &[
        ReplyHeader::Context,
        ReplyHeader::ETag,
        ReplyHeader::Answered,
        ReplyHeader::Sloppy,
        ReplyHeader::Skipped,
        ReplyHeader::RequestId,
    ],
    content: Content::Nothing,
}];
const FOUND_HEADERS: &[ReplyHeader] = &[
    ReplyHeader::Context,
    ReplyHeader::ETag,
    ReplyHeader::Answered,
    ReplyHeader::Sloppy,
    ReplyHeader::Revision,
    ReplyHeader::Expires,
    ReplyHeader::Vary,
    ReplyHeader::CacheControl,
    ReplyHeader::RequestId,
];
const LIST_HEADERS: &[ReplyHeader] = &[ReplyHeader::Answered, ReplyHeader::Sloppy];

pub(super) const RELAY_ERRORS: &[Code] = &[Code::BadRequest, Code::NotFound, Code::ChangeRefused, Code::Unavailable];

/// A GET that takes no parameters and answers with one JSON document.
pub(super) const fn show(
    endpoint: Endpoint,
    summary: &'static str,
    answers: &'static [Answer],
    errors: &'static [Code],
) -> Operation {
    Operation {
        method: Method::GET,
        endpoint,
        summary,
        parameters: &[],
        headers: &[],
        body: Content::Nothing,
        answers,
        errors,
    }
}

/// A GET about one node, which any other one relays to it.
pub(super) const fn show_of_node(endpoint: Endpoint, summary: &'static str, answers: &'static [Answer]) -> Operation {
    Operation {
        method: Method::GET,
        endpoint,
        summary,
        parameters: &[P::Node],
        headers: &[],
        body: Content::Nothing,
        answers,
        errors: RELAY_ERRORS,
    }
}

pub(super) const fn ok(about: &'static str, headers: &'static [ReplyHeader], content: Content) -> Answer {
    Answer {
        status: 200,
        about,
        headers,
        content,
    }
}

/// All resources, the most requested first.
pub(crate) static RESOURCES: &[Resource] = &[
    Resource {
        prefix: "/v1/kv/",
        tail: Tail::BucketAndKey,
        operations: &[
            Operation {
                method: Method::GET,
                endpoint: Endpoint::GetValue,
                summary: "Read one key.",
                parameters: &[P::Sort, P::R, P::Strict, P::Consistency, P::Stale, P::TimeoutMs],
                headers: &[
                    RequestHeader::Accept,
                    RequestHeader::RequestId,
                    RequestHeader::IfMatch,
                    RequestHeader::IfNoneMatch,
                ],
                body: Content::Nothing,
                answers: &[
                    ok(
                        "One value: raw, or as JSON if Accept is application/json alone (then also for several).",
                        FOUND_HEADERS,
                        Content::RawOr("Siblings"),
                    ),
                    Answer {
                        status: 300,
                        about: "Several siblings.",
                        headers: FOUND_HEADERS,
                        content: Content::Json("Siblings"),
                    },
                    Answer {
                        status: 304,
                        ..ok("If-None-Match names the revision.", FOUND_HEADERS, Content::Nothing)
                    },
                ],
                errors: GET_ERRORS,
            },
            Operation {
                method: Method::PUT,
                endpoint: Endpoint::PutValue,
                summary: "Write one key.",
                parameters: &[P::Sort, P::W, P::Strict, P::Ttl, P::TimeoutMs],
                headers: &[
                    RequestHeader::Context,
                    RequestHeader::RequestId,
                    RequestHeader::ContentType,
                    RequestHeader::IfMatch,
                    RequestHeader::IfNoneMatch,
                ],
                body: Content::Raw,
                answers: WRITTEN,
                errors: PUT_ERRORS,
            },
            Operation {
                method: Method::DELETE,
                endpoint: Endpoint::DeleteValue,
                summary: "Delete one key, or what the context has seen of it.",
                parameters: &[P::Sort, P::W, P::Strict, P::TimeoutMs, P::Blind],
                headers: &[
                    RequestHeader::Context,
                    RequestHeader::RequestId,
                    RequestHeader::IfMatch,
                    RequestHeader::IfNoneMatch,
                ],
                body: Content::Nothing,
                answers: WRITTEN,
                errors: DELETE_ERRORS,
            },
        ],
    },
    Resource {
        prefix: "/v1/kv/",
        tail: Tail::Bucket,
        operations: &[Operation {
            method: Method::GET,
            endpoint: Endpoint::ListSortKeys,
            summary: "The sort keys of one key, in byte order, with their values.",
            parameters: &[
                P::Key,
                P::Prefix,
                P::StartSort,
                P::Limit,
                P::R,
                P::Strict,
                P::Consistency,
                P::TimeoutMs,
            ],
            headers: &[],
            body: Content::Nothing,
            answers: &[ok("A page.", LIST_HEADERS, Content::Json("SortKeysPage"))],
            errors: READ_ERRORS,
        }],
    },
    Resource {
        prefix: "/v1/keys/",
        tail: Tail::Bucket,
        operations: &[Operation {
            method: Method::GET,
            endpoint: Endpoint::ListKeys,
            summary: "The keys of a bucket, in ring order.",
            parameters: &[
                P::Match,
                P::StartCursor,
                P::Limit,
                P::R,
                P::Strict,
                P::Consistency,
                P::Stale,
                P::TimeoutMs,
            ],
            headers: &[],
            body: Content::Nothing,
            answers: &[ok(
                "A page.",
                &[ReplyHeader::Answered, ReplyHeader::Sloppy, ReplyHeader::Revision],
                Content::Json("KeysPage"),
            )],
            errors: READ_ERRORS,
        }],
    },
    Resource {
        prefix: "/v1/batch",
        tail: Tail::Nothing,
        operations: &[Operation {
            method: Method::POST,
            endpoint: Endpoint::Batch,
            summary: "Several puts, gets and deletes; each has its own result, and there is no atomicity.",
            parameters: &[],
            headers: &[RequestHeader::Priority],
            body: Content::Json("BatchRequest"),
            answers: &[ok(
                "One result for each operation, in order.",
                LIST_HEADERS,
                Content::Json("BatchResults"),
            )],
            errors: &[Code::BadRequest, Code::BodyTooLarge, Code::Busy, Code::Unavailable],
        }],
    },
    locks::LOCK,
    watch::WATCH,
    super::redis::COMMANDS,
    super::dynamodb::OPERATION,
    super::etcd::LOAD,
    super::snapshots::SNAPSHOT,
    super::snapshots::REVISION,
    super::snapshots::FOLLOW,
    Resource {
        prefix: "/v1/inspect/",
        tail: Tail::BucketAndKey,
        operations: &[Operation {
            method: Method::GET,
            endpoint: Endpoint::Inspect,
            summary: "What each replica holds for a key.",
            parameters: &[P::Sort, P::TimeoutMs],
            headers: &[],
            body: Content::Nothing,
            answers: &[ok("Per replica, and merged.", &[], Content::Json("Inspected"))],
            errors: &[
                Code::BadRequest,
                Code::NoSuchBucket,
                Code::KeyTooLarge,
                Code::Busy,
                Code::WrongMode,
                Code::Unavailable,
            ],
        }],
    },
    Resource {
        prefix: "/v1/records/",
        tail: Tail::Bucket,
        operations: &[
            Operation {
                method: Method::GET,
                endpoint: Endpoint::ExportRecords,
                summary: "The whole records of a bucket in their stored form, in ring order.",
                parameters: &[P::StartCursor, P::Limit, P::R, P::Strict, P::Consistency, P::TimeoutMs],
                headers: &[],
                body: Content::Nothing,
                answers: &[ok("A page.", LIST_HEADERS, Content::Json("RecordsPage"))],
                errors: READ_ERRORS,
            },
            Operation {
                method: Method::POST,
                endpoint: Endpoint::ImportRecords,
                summary: "Merges several whole records, as a page gave them; there is no atomicity.",
                parameters: &[P::W, P::TimeoutMs],
                headers: &[],
                body: Content::Json("ImportRequest"),
                answers: &[ok("What was not merged.", LIST_HEADERS, Content::Json("ImportResult"))],
                errors: IMPORT_ERRORS,
            },
        ],
    },
    Resource {
        prefix: "/v1/records/",
        tail: Tail::BucketAndKey,
        operations: &[
            Operation {
                method: Method::GET,
                endpoint: Endpoint::ExportRecord,
                summary: "A whole record in its stored form, merged from all replicas that answer.",
                parameters: &[P::Sort, P::TimeoutMs],
                headers: &[],
                body: Content::Nothing,
                answers: &[ok("The record.", LIST_HEADERS, Content::Raw)],
                errors: GET_ERRORS,
            },
            Operation {
                method: Method::PUT,
                endpoint: Endpoint::ImportRecord,
                summary: "Merges a whole record, as GET gave it, into what is there; again changes nothing.",
                parameters: &[P::Sort, P::W, P::TimeoutMs],
                headers: &[],
                body: Content::Raw,
                answers: WRITTEN,
                errors: IMPORT_ERRORS,
            },
        ],
    },
    Resource {
        prefix: "/v1/inspect",
        tail: Tail::Nothing,
        operations: &[Operation {
            method: Method::GET,
            endpoint: Endpoint::InspectContext,
            summary: "What a context token says.",
            parameters: &[P::Context],
            headers: &[],
            body: Content::Nothing,
            answers: &[ok("Its parts.", &[], Content::Json("ContextParts"))],
            errors: &[Code::BadRequest, Code::BadContext],
        }],
    },
    Resource {
        prefix: "/v1/buckets",
        tail: Tail::Nothing,
        operations: &[show(
            Endpoint::ListBuckets,
            "All buckets.",
            &[ok("All of them.", &[], Content::Json("Buckets"))],
            &[Code::BadRequest, Code::Busy],
        )],
    },
    cluster::BUCKET,
    Resource {
        prefix: "/v1/cluster",
        tail: Tail::Nothing,
        operations: &[show_of_node(
            Endpoint::Cluster,
            "The members and how this node sees them.",
            &[ok("The cluster.", &[], Content::Json("Cluster"))],
        )],
    },
    cluster::DATABASES,
    cluster::PLAN,
    cluster::CHANGES,
    cluster::RESCUE,
    cluster::HOLD_UPGRADE,
    cluster::FINALIZE_UPGRADE,
    cluster::MAY_STOP,
    cluster::MACHINE_MAY_STOP,
    security::SECURE,
    security::NODE,
    security::USERS,
    security::USER,
    security::KEYS,
    security::KEY,
    security::GRANTS,
    security::AUTHORITIES,
    security::ROTATE,
    Resource {
        prefix: "/v1/ring",
        tail: Tail::Nothing,
        operations: &[Operation {
            method: Method::GET,
            endpoint: Endpoint::Ring,
            summary: "Where a key lives.",
            parameters: &[P::Key, P::Bucket],
            headers: &[],
            body: Content::Nothing,
            answers: &[ok("Replicas, then fallbacks.", &[], Content::Json("Ring"))],
            errors: &[Code::BadRequest, Code::NoSuchBucket, Code::KeyTooLarge],
        }],
    },
    cluster::PARTITIONS,
    activity::STATS,
    activity::SLOW,
    activity::ACCOUNTS,
    activity::TOP,
    activity::CHECKUP,
    backups::BACKUP,
    backups::LIST,
    backups::VERIFY,
    backups::PLAN_RESTORE,
    backups::RESTORE,
    Resource {
        prefix: "/v1/status",
        tail: Tail::Nothing,
        operations: &[show_of_node(
            Endpoint::Status,
            "This node.",
            &[ok("Its state.", &[], Content::Json("Status"))],
        )],
    },
    background::HINTS,
    background::ANTI_ENTROPY,
    background::SCRUB,
    background::LOST,
    background::REAPING,
    background::TRANSFERS,
    Resource {
        prefix: "/v1/faults",
        tail: Tail::Nothing,
        operations: &[
            show(
                Endpoint::ShowFaults,
                "The faults in force (only with --allow-faults).",
                &[ok("The set in force.", &[], Content::Json("Faults"))],
                &[Code::BadRequest, Code::NotFound],
            ),
            Operation {
                method: Method::POST,
                endpoint: Endpoint::SetFaults,
                summary: "Replaces the faults in force (only with --allow-faults); {} heals.",
                parameters: &[],
                headers: &[],
                body: Content::Json("Faults"),
                answers: &[ok("The set in force.", &[], Content::Json("Faults"))],
                errors: &[Code::BadRequest, Code::NotFound, Code::BodyTooLarge],
            },
        ],
    },
    Resource {
        prefix: "/healthz",
        tail: Tail::Nothing,
        operations: &[show_of_node(
            Endpoint::Healthz,
            "Whether the process answers.",
            &[ok("It does.", &[], Content::Json("State"))],
        )],
    },
    Resource {
        prefix: "/readyz",
        tail: Tail::Nothing,
        operations: &[show_of_node(
            Endpoint::Readyz,
            "Whether this node's data can be relied on.",
            &[ok("It can.", &[], Content::Json("State"))],
        )],
    },
    Resource {
        prefix: "/metrics",
        tail: Tail::Nothing,
        operations: &[show_of_node(
            Endpoint::Metrics,
            "Prometheus text.",
            &[ok("The metrics.", &[], Content::Text)],
        )],
    },
    Resource {
        prefix: "/openapi.json",
        tail: Tail::Nothing,
        operations: &[show(
            Endpoint::OpenApi,
            "This document.",
            &[ok("OpenAPI 3.1.", &[], Content::Json("Document"))],
            &[Code::BadRequest],
        )],
    },
];
