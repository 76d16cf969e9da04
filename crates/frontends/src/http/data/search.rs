//! The parameter `match` of a listing of keys. The node that was asked reads an ordinary page and drops the keys that
//! don't match. So a request does bounded work however few match, and replicas of any release can serve it.

use bytes::Bytes;
use torc_core::base::limits::PAGE_ITEMS_MAX;
use torc_redis::glob;

use crate::http::reply::problem::Problem;
use crate::http::request::query::Query;

/// The most steps of matching for one page, each of which looks at one byte of the pattern. A page has about 1 MiB of
/// keys, and a usual pattern takes two steps for each byte.
const STEPS_MAX: usize = 4 << 20;

/// A Redis glob pattern for keys.
#[derive(Debug)]
pub(crate) struct Search(Bytes);

impl Search {
    pub(crate) fn of(query: &Query) -> Option<Self> {
        query.pattern.clone().map(Self)
    }

    /// How many keys a page reads. A search reads as many as it may, unless the client says otherwise.
    pub(crate) fn limit(query: &Query) -> u32 {
        match query.pattern {
            Some(_) => query.limit.unwrap_or(PAGE_ITEMS_MAX),
            None => query.limit(),
        }
    }

    /// Keeps the items whose key matches, and returns how many there were before.
    pub(crate) fn filter<T>(&self, items: &mut Vec<T>, key: impl Fn(&T) -> &[u8]) -> Result<usize, Problem> {
        let examined = items.len();
        let mut steps = STEPS_MAX;
        let mut is_decided = true;
        items.retain(|item| {
            let is_match = glob::matches_within(&self.0, key(item), &mut steps);
            is_decided &= is_match.is_some();
            is_match == Some(true)
        });
        is_decided.then_some(examined).ok_or_else(|| {
            Problem::bad_request(format!(
                "matching this page takes more than {STEPS_MAX} steps; use a simpler 'match', or a smaller 'limit'"
            ))
        })
    }
}

/// The share of an available bucket that lies before the record with this name. A name begins with the bucket's id and
/// the key's placement hash, and listings go by that hash.
pub(crate) fn share_before(name: &[u8]) -> f64 {
    let top = name.get(4..).and_then(<[u8]>::first_chunk).copied();
    f64::from(top.map_or(0, u32::from_be_bytes)) / (f64::from(u32::MAX) + 1.0)
}
