//! The HTTP API, version 1: a request's method, target, headers and body become a [`Route`], and an outcome becomes an
//! [`HttpReply`]. No socket, no clock, no async. The routes, their parameters and the OpenAPI document all come from
//! one table (`table/`).

mod access;
mod admin;
pub mod api;
mod backups;
mod batch;
mod cluster;
mod consistent;
mod dates;
mod documents;
mod faults;
mod import;
mod inspect;
mod json;
mod names;
mod object;
mod openapi;
mod origin;
mod percent;
mod plan;
mod problem;
mod query;
mod raw;
mod rendering;
mod reply;
mod route;
mod security;
mod table;
mod warnings;
pub mod watch;

#[cfg(test)]
mod tests;

pub use access::{Admitted, Credentials, admit, credentials, is_about_data, is_about_one_node};
pub use api::{
    ActorView, AntiEntropyView, BlockView, BucketGroupView, BucketView, BucketsView, CacheView, ClockView, ClusterView,
    FaultSet, FsyncFault, GroupView, HintsForView, HintsView, HotKey, MovesView, PaceView, PeerQueue, PlanView,
    QueuesView, RescueRequest, RescueView, RingView, ScalingView, ScrubView, StatusView, StoreView, TombstoneGcView,
    TransferView, WaitView,
};
pub use backups::BackupRequest;
pub use cluster::{BucketChange, MACHINES_UNKNOWN, Order, machine_may_stop, may_stop};
pub use dates::rfc3339;
pub use inspect::inspect_context;
pub use origin::refuse_foreign;
pub use percent::{decode as percent_decode, encode as percent_encode, encode_into as percent_encode_into};
pub use problem::{Code, Problem};
pub use query::Parameter;
pub use raw::parse as parse_raw;
pub use reply::HttpReply;
pub use route::{NodeRequest, Planned, Route, limits_of, route, too_large};
pub use security::{SecurityRequest, WantedKey};
pub use warnings::with_warning;
