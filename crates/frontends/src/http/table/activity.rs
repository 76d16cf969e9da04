//! The route table's rows for how a node has fared lately: its requests, and its machine.

use http::Method;

use crate::http::request::query::Parameter;
use crate::http::table::resources::{RELAY_ERRORS, ok, show, show_of_node};
use crate::http::table::{Content, Endpoint, Operation, Resource, Tail};

pub(super) const STATS: Resource = Resource {
    prefix: "/v1/stats",
    tail: Tail::Nothing,
    operations: &[Operation {
        method: Method::GET,
        endpoint: Endpoint::Stats,
        summary: "This node's requests, second by second, for the last ten minutes.",
        parameters: &[Parameter::Samples, Parameter::Node],
        headers: &[],
        body: Content::Nothing,
        answers: &[ok("The samples.", &[], Content::Json("Stats"))],
        errors: RELAY_ERRORS,
    }],
};

pub(super) const SLOW: Resource = Resource {
    prefix: "/v1/slow",
    tail: Tail::Nothing,
    operations: &[show_of_node(
        Endpoint::Slow,
        "This node's last slow requests.",
        &[ok("The newest first.", &[], Content::Json("Slow"))],
    )],
};

pub(super) const ACCOUNTS: Resource = Resource {
    prefix: "/v1/accounts",
    tail: Tail::Nothing,
    operations: &[show_of_node(
        Endpoint::Accounts,
        "What this node holds of each bucket and table, and who asks it most.",
        &[ok("The accounts.", &[], Content::Json("Accounts"))],
    )],
};

pub(super) const TOP: Resource = Resource {
    prefix: "/v1/top",
    tail: Tail::Nothing,
    operations: &[show(
        Endpoint::Top,
        "The accounts of all nodes, added up.",
        &[ok("The accounts.", &[], Content::Json("Accounts"))],
        &[],
    )],
};

pub(super) const CHECKUP: Resource = Resource {
    prefix: "/v1/checkup",
    tail: Tail::Nothing,
    operations: &[show_of_node(
        Endpoint::Checkup,
        "Has this node check its files, its disk and the target of backups.",
        &[ok("What it has found.", &[], Content::Json("Checkup"))],
    )],
};
