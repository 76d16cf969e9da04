//! The routes of a node's background work.

use http::Method;
use torc_core::protocol::work::Work;

use crate::http::reply::problem::Code;
use crate::http::table::resources::{ok, show_of_node};
use crate::http::table::{Answer, Content, Endpoint, Operation, Resource, Tail};

pub(super) const HINTS: Resource = Resource {
    prefix: "/v1/admin/hints",
    tail: Tail::Nothing,
    operations: &pace(
        Work::Hints,
        "How the delivery of hints goes at this node.",
        "Pauses the delivery of hints at this node, bounds its rate, or starts a run at once.",
    ),
};

pub(super) const ANTI_ENTROPY: Resource = Resource {
    prefix: "/v1/admin/anti_entropy",
    tail: Tail::Nothing,
    operations: &pace(
        Work::AntiEntropy,
        "How the comparison of trees goes at this node.",
        "Pauses the comparison of trees at this node, bounds its rate, or starts a run at once.",
    ),
};

pub(super) const SCRUB: Resource = Resource {
    prefix: "/v1/admin/scrub",
    tail: Tail::Nothing,
    operations: &pace(
        Work::Scrub,
        "How the scrub goes at this node.",
        "Pauses the scrub at this node, bounds its rate, or starts a run at once.",
    ),
};

pub(super) const LOST: Resource = Resource {
    prefix: "/v1/admin/lost",
    tail: Tail::Nothing,
    operations: &[Operation {
        method: Method::DELETE,
        endpoint: Endpoint::DropLost,
        summary: "Removes this node's records of which no replica has a good copy.",
        parameters: &[],
        headers: &[],
        body: Content::Nothing,
        answers: &[ok(
            "The removal has begun. The scrub's settings.",
            &[],
            Content::Json("Pace"),
        )],
        errors: &[Code::BadRequest],
    }],
};

pub(super) const REAPING: Resource = Resource {
    prefix: "/v1/admin/reaping",
    tail: Tail::Nothing,
    operations: &pace(
        Work::TombstoneGc,
        "How the forgetting of deleted records goes at this node.",
        "Pauses the forgetting of deleted records at this node, bounds the rate at which they are looked for, or \
             looks at once.",
    ),
};

pub(super) const TRANSFERS: Resource = Resource {
    prefix: "/v1/admin/transfers",
    tail: Tail::Nothing,
    operations: &pace(
        Work::Transfers,
        "How fast this node copies partitions from others.",
        "Pauses moves to this node, or bounds the rate at which it copies partitions for moves and rebuilds.",
    ),
};

/// What can be asked of a kind of background work.
const fn pace(work: Work, shown: &'static str, set: &'static str) -> [Operation; 2] {
    const SETTINGS: &[Answer] = &[ok("The settings in force.", &[], Content::Json("Pace"))];
    [
        show_of_node(Endpoint::ShowPace(work), shown, SETTINGS),
        Operation {
            method: Method::POST,
            endpoint: Endpoint::SetPace(work),
            summary: set,
            parameters: &[],
            headers: &[],
            body: Content::Json("PaceChange"),
            answers: SETTINGS,
            errors: &[Code::BadRequest, Code::BodyTooLarge],
        },
    ]
}
