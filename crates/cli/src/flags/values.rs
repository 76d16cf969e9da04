//! Parsers for flag values. A value that no cluster would accept is a usage error, so no node is asked.

use std::time::Duration;

use torc_core::base::limits::{TIMEOUT_MS_MAX, TTL_SECONDS_MAX};
use torc_core::model::quorum::QuorumSize;
use torc_frontends::http::Parameter;
use torc_frontends::http::api::PlacementView;
use torc_host::config::ByteSize;
use torc_host::config::duration::Unit;

/// What `--consistency` can be.
pub(crate) const CONSISTENCIES: [&str; 3] = ["eventual", "quorum", "strong"];

/// Reads `--r` or `--w`.
pub(crate) fn quorum(text: &str) -> Result<String, String> {
    let size = QuorumSize::parse(text).map(|_| text.to_owned());
    size.ok_or_else(|| format!("it can be {}", Parameter::R.shape()))
}

/// Reads a time to live, and returns its seconds.
pub(crate) fn ttl(text: &str) -> Result<u64, String> {
    let seconds = Some(Unit::Seconds.count(text)?).filter(|seconds| (1..=TTL_SECONDS_MAX).contains(seconds));
    seconds.ok_or_else(|| format!("it can be {}", Parameter::Ttl.shape()))
}

/// Reads a duration. A bare number is in seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    Unit::Seconds.parse(text)
}

/// Reads a request's timeout, and returns its milliseconds.
pub(crate) fn timeout_ms(text: &str) -> Result<u32, String> {
    let ms = u32::try_from(Unit::Milliseconds.count(text)?).ok();
    ms.filter(|ms| (1..=TIMEOUT_MS_MAX).contains(ms))
        .ok_or_else(|| format!("it can be 1 to {TIMEOUT_MS_MAX} milliseconds"))
}

/// Reads a size, and returns its bytes.
pub(crate) fn bytes<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    T::try_from(ByteSize::parse(text)?.0).map_err(|_| "that is far too large".into())
}

/// Reads bytes a second, also with the `/s` that they are printed with.
pub(crate) fn rate(text: &str) -> Result<ByteSize, String> {
    ByteSize::parse(text.strip_suffix("/s").unwrap_or(text))
}

/// Reads `NAME=NUMBER`.
pub(crate) fn pair(text: &str) -> Result<(String, u32), String> {
    let parts = text.rsplit_once('=');
    let pair = parts.and_then(|(name, number)| Some((name.to_owned(), number.parse().ok()?)));
    pair.ok_or_else(|| "write a name, `=` and a number".into())
}

pub(crate) fn placement(text: &str) -> Result<PlacementView, String> {
    if text == "spread" {
        return Ok(PlacementView::Named(text.into()));
    }
    // A count above 255 is sent as 255: the node's limit is far lower, and its refusal names that limit.
    let copies = |text| pair(text).map(|(dc, n)| (dc, u8::try_from(n).unwrap_or(u8::MAX)));
    text.split(',')
        .map(copies)
        .collect::<Result<_, _>>()
        .map(PlacementView::ByDc)
}
