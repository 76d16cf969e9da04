//! Fixed answers to operations that mean nothing for Torc, and that tools call all the same.

use crate::protocol::caller::Caller;
use crate::protocol::reply::Reply;

const ENDPOINT_CACHE_MINUTES: u64 = 1_440;
/// AWS's default quotas.
const ACCOUNT_UNITS: u64 = 80_000;
const TABLE_UNITS: u64 = 40_000;

pub(super) fn empty(list: &str) -> Reply {
    Reply::new().with(list, Vec::<Reply>::new())
}

pub(super) fn endpoints(caller: &Caller<'_>) -> Reply {
    let endpoint = Reply::new().with("Address", caller.host);
    let endpoint = endpoint.with("CachePeriodInMinutes", ENDPOINT_CACHE_MINUTES);
    Reply::new().with("Endpoints", vec![endpoint])
}

pub(super) fn limits() -> Reply {
    Reply::new()
        .with("AccountMaxReadCapacityUnits", ACCOUNT_UNITS)
        .with("AccountMaxWriteCapacityUnits", ACCOUNT_UNITS)
        .with("TableMaxReadCapacityUnits", TABLE_UNITS)
        .with("TableMaxWriteCapacityUnits", TABLE_UNITS)
}
