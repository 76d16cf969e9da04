//! The headers by which an SDK says that a request repeats an earlier one.

use http::{HeaderMap, HeaderName};

static INVOCATION_ID: HeaderName = HeaderName::from_static("amz-sdk-invocation-id");
static REQUEST: HeaderName = HeaderName::from_static("amz-sdk-request");
static RETRY: HeaderName = HeaderName::from_static("amz-sdk-retry");

/// Identifies a request as one attempt at an SDK call. All attempts at a call have the same `invocation_id`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Try<'a> {
    pub invocation_id: &'a [u8],
    /// The attempt's number; the first is 1.
    pub number: u32,
}

impl<'a> Try<'a> {
    /// `None` unless the headers have both the id and the number: without a number, a retry looks like a new request
    /// with a repeated id.
    #[must_use]
    pub fn of(headers: &'a HeaderMap) -> Option<Self> {
        let text = |name: &HeaderName| headers.get(name)?.to_str().ok();
        let invocation_id = headers.get(&INVOCATION_ID)?.as_bytes();
        let number = (text(&REQUEST).and_then(attempt)).or_else(|| after_retries(text(&RETRY)?))?;
        (!invocation_id.is_empty() && number > 0).then_some(Self { invocation_id, number })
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

/// The older SDKs for Java send `RETRIES/DELAY/CAPACITY`.
fn after_retries(header: &str) -> Option<u32> {
    header.split('/').next()?.trim().parse::<u32>().ok()?.checked_add(1)
}
