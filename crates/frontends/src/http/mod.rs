//! The HTTP API, version 1: a request's method, target, headers and body become a [`Route`], and an outcome becomes an
//! [`HttpReply`]. There is no socket, clock or async here. Start at `route.rs`: it finds the request in the route table
//! (`table/`), which also yields the OpenAPI document, and hands it to `data/`, `admin/` or `watch/`.

mod access;
mod admin;
pub mod api;
mod data;
mod encoding;
mod openapi;
mod reply;
mod request;
mod route;
mod table;
pub mod watch;

#[cfg(test)]
mod tests;

pub use access::{Admitted, Credentials, admit, credentials, is_about_data, is_about_one_node, path_for_log};
pub use admin::backups::BackupRequest;
pub use admin::cluster::{BucketChange, Order, machine_may_stop, may_stop};
pub use admin::security::{SecurityRequest, WantedKey};
pub use api::{
    ActorView, AntiEntropyView, BlockView, BucketGroupView, BucketView, BucketsView, CacheView, ClockView, ClusterView,
    FaultSet, FsyncFault, GroupView, HintsForView, HintsView, HotKey, MovesView, PaceView, PeerQueue, PlanView,
    QueuesView, RescueRequest, RescueView, RingView, ScalingView, ScrubView, StatusView, StoreView, TombstoneGcView,
    TransferView, WaitView,
};
pub use data::inspect::inspect_context;
pub use data::redis::RedisCommands;
pub use data::rendering::Planned;
pub use encoding::dates::rfc3339;
pub use encoding::percent::{decode as percent_decode, encode as percent_encode, encode_into as percent_encode_into};
pub use reply::HttpReply;
pub use reply::problem::{Code, Problem};
pub use reply::warnings::with_warning;
pub use request::origin::refuse_foreign;
pub use request::query::Parameter;
pub use request::raw::parse as parse_raw;
pub use route::{NodeRequest, Route, limits_of, route, too_large};
