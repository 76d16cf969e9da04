//! The headers by which an SDK says that a request repeats an earlier one. `docs/reference/dynamodb.md` lists which SDK
//! sends which.

use http::header::USER_AGENT;
use http::{HeaderMap, HeaderName};

static INVOCATION_ID: HeaderName = HeaderName::from_static("amz-sdk-invocation-id");
static REQUEST: HeaderName = HeaderName::from_static("amz-sdk-request");
static RETRY: HeaderName = HeaderName::from_static("amz-sdk-retry");
// The SDKs for PHP and Android spell these two with `aws`.
static OTHER_INVOCATION_ID: HeaderName = HeaderName::from_static("aws-sdk-invocation-id");
static OTHER_RETRY: HeaderName = HeaderName::from_static("aws-sdk-retry");

/// Identifies a request as one attempt at an SDK call. All attempts at a call have the same `invocation_id`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Try<'a> {
    pub invocation_id: &'a [u8],
    /// The attempt's number; the first is 1. It may be [`Self::UNCOUNTED`].
    pub number: u32,
}

impl<'a> Try<'a> {
    /// The number of an attempt that may be the first or any later one.
    pub(crate) const UNCOUNTED: u32 = u32::MAX;

    /// `None` unless the headers have both the id and the number: without a number, a retry looks like a new request
    /// with a repeated id.
    ///
    /// The SDK for Ruby is the exception. It sends no number in its legacy mode, and otherwise counts from 0 or from 1,
    /// by its version. But it takes each id from the system's random source, so not even a forked process repeats one.
    #[must_use]
    pub fn of(headers: &'a HeaderMap) -> Option<Self> {
        let text = |name: &HeaderName| headers.get(name)?.to_str().ok();
        let id = (headers.get(&INVOCATION_ID)).or_else(|| headers.get(&OTHER_INVOCATION_ID));
        let invocation_id = id?.as_bytes();
        let number = if (headers.get(USER_AGENT)).is_some_and(|agent| agent.as_bytes().starts_with(b"aws-sdk-ruby")) {
            Self::UNCOUNTED
        } else {
            let retries = || text(&RETRY).or_else(|| text(&OTHER_RETRY));
            (text(&REQUEST).and_then(attempt)).or_else(|| after_retries(retries()?))?
        };
        (!invocation_id.is_empty() && number > 0).then_some(Self { invocation_id, number })
    }

    /// A number that tells this attempt from the others at its call. An uncounted attempt draws one of 2^31 that are
    /// all above 1, so the leader treats it as a retry.
    pub fn distinct_number(self, random: impl FnOnce() -> u64) -> u32 {
        match self.number {
            Self::UNCOUNTED => random() as u32 | 1 << 31,
            number => number,
        }
    }
}

/// `attempt=2; max=3`, in any order, with or without spaces, perhaps with `ttl=…`.
fn attempt(header: &str) -> Option<u32> {
    let mut names = header
        .split(';')
        .filter_map(|pair| pair.trim_ascii_start().strip_prefix("attempt"));
    let value = names.find_map(|rest| rest.trim_ascii_start().strip_prefix('='))?;
    value.trim_ascii().parse().ok()
}

/// `RETRIES/DELAY`, to which the older SDKs for Java add `/CAPACITY`.
fn after_retries(header: &str) -> Option<u32> {
    header.split('/').next()?.trim().parse::<u32>().ok()?.checked_add(1)
}
