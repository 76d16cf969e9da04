//! The route table's rows for users, certificate authorities and securing a cluster.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::table::cluster::order;
use crate::http::table::resources::{ok, show, show_of_node};
use crate::http::table::{Answer, Content, Endpoint, Resource, Tail};

const ABOUT_CHANGED: &str = "The user as it is now, and the members that have not confirmed that.";
const CHANGED: &[Answer] = &[ok(ABOUT_CHANGED, &[], Content::Json("UserChanged"))];
const CREATED: &[Answer] = &[Answer {
    status: 201,
    ..ok(
        "The user, and its new key, which is never shown again.",
        &[],
        Content::Json("UserChanged"),
    )
}];
const PLANNED: &[Answer] = &[ok("The members.", &[], Content::Json("SecurePlan"))];

const SHOW_ERRORS: &[Code] = &[Code::BadRequest, Code::ChangeRefused];
const CHANGE_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::RingChanged,
    Code::ChangeRefused,
    Code::BodyTooLarge,
    Code::Unavailable,
];
const USER_ERRORS: &[Code] = &[
    Code::BadRequest,
    Code::NotFound,
    Code::NoSuchUser,
    Code::ChangeRefused,
    Code::BodyTooLarge,
    Code::Unavailable,
];

pub(super) const USERS: Resource = Resource {
    prefix: "/v1/users",
    tail: Tail::Nothing,
    operations: &[
        show(
            Endpoint::ListUsers,
            "All users, with their grants and the ids of their keys.",
            &[ok("All of them.", &[], Content::Json("Users"))],
            SHOW_ERRORS,
        ),
        order(
            Method::POST,
            Endpoint::CreateUser,
            "Creates a user with one key.",
            Content::Json("NewUser"),
            CREATED,
            CHANGE_ERRORS,
        ),
    ],
};

pub(super) const USER: Resource = Resource {
    prefix: "/v1/users/",
    tail: Tail::User(""),
    operations: &[order(
        Method::DELETE,
        Endpoint::DropUser,
        "Deletes a user, and closes its connections.",
        Content::Nothing,
        CHANGED,
        USER_ERRORS,
    )],
};

pub(super) const KEYS: Resource = Resource {
    prefix: "/v1/users/",
    tail: Tail::User("/keys"),
    operations: &[order(
        Method::POST,
        Endpoint::AddKey,
        "Gives a user another key.",
        Content::Json("NewKey"),
        CREATED,
        USER_ERRORS,
    )],
};

pub(super) const KEY: Resource = Resource {
    prefix: "/v1/users/",
    tail: Tail::UserAndKey,
    operations: &[order(
        Method::DELETE,
        Endpoint::RevokeKey,
        "Revokes a key, and closes the connections that have shown it.",
        Content::Nothing,
        CHANGED,
        USER_ERRORS,
    )],
};

pub(super) const GRANTS: Resource = Resource {
    prefix: "/v1/users/",
    tail: Tail::User("/grants"),
    operations: &[order(
        Method::POST,
        Endpoint::ChangeGrants,
        "Gives a user grants, or revokes some and closes its connections.",
        Content::Json("GrantChange"),
        CHANGED,
        USER_ERRORS,
    )],
};

pub(super) const AUTHORITIES: Resource = Resource {
    prefix: "/v1/tls/ca",
    tail: Tail::Nothing,
    operations: &[show(
        Endpoint::ShowAuthorities,
        "The certificate authorities that clients are to trust.",
        &[ok("A bundle in PEM.", &[], Content::Text)],
        SHOW_ERRORS,
    )],
};

pub(super) const ROTATE: Resource = Resource {
    prefix: "/v1/tls/rotate",
    tail: Tail::Nothing,
    operations: &[order(
        Method::POST,
        Endpoint::Rotate,
        "Adds a second authority to the bundle, or makes it the only one.",
        Content::Json("Rotation"),
        &[ok("The cluster group has decided it.", &[], Content::Json("Rotated"))],
        CHANGE_ERRORS,
    )],
};

pub(super) const SECURE: Resource = Resource {
    prefix: "/v1/cluster/secure",
    tail: Tail::Nothing,
    operations: &[
        show(
            Endpoint::PlanSecure,
            "The members, and what keeps each from being ready for the cluster's secrets.",
            PLANNED,
            SHOW_ERRORS,
        ),
        order(
            Method::POST,
            Endpoint::Secure,
            "Makes the certificate authority for clients, and permits users. It can't be undone.",
            Content::Json("SecureRequest"),
            PLANNED,
            CHANGE_ERRORS,
        ),
    ],
};

pub(super) const NODE: Resource = Resource {
    prefix: "/v1/security",
    tail: Tail::Nothing,
    operations: &[show_of_node(
        Endpoint::ShowSecurity,
        "How this node is protected, and which of its clients lack a key or TLS.",
        &[ok("Its state.", &[], Content::Json("NodeSecurity"))],
    )],
};
