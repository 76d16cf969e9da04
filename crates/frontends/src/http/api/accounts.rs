//! The documents about who uses the cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::HotKey;

/// So many users, clients and keys are shown.
pub const BUSIEST_MAX: usize = 20;

/// `GET /v1/accounts` for one node, and `GET /v1/top` for all. Rates are of the last 10 to 20 seconds.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Accounts")]
pub struct AccountsView {
    /// Buckets and tables, the busiest first.
    pub buckets: Vec<AccountView>,
    /// The busiest users.
    pub users: Vec<CallerView>,
    /// The busiest clients. Connections with the same host, client name and user are one client.
    pub clients: Vec<CallerView>,
    /// The busiest keys of the last 30 to 60 seconds. Those of consistent buckets and tables are sampled.
    pub keys: Vec<HotKey>,
    /// The members that have not answered, and are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent: Vec<String>,
}

/// What a bucket or a table holds, and what its clients ask for.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Account")]
pub struct AccountView {
    pub name: String,
    /// About how many keys it has; null until they are counted.
    pub keys: Option<u64>,
    /// About the bytes of one copy of its keys and values, before compression.
    pub bytes: Option<u64>,
    /// In one node's account of an available bucket: `keys` and `bytes` are those of so many partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<u32>,
    pub requests_per_second: f64,
    /// The requests that the cluster has failed, or refused for a quota.
    pub errors_per_second: f64,
    /// The seconds that its requests take in each second, all together.
    pub seconds_per_second: f64,
    /// The bytes of its requests that wait for their answers.
    pub bytes_in_flight: u64,
}

/// A user, or a client.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Caller")]
pub struct CallerView {
    pub user: String,
    /// A client's host, and after a space the name that it has given itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    pub requests_per_second: f64,
}
