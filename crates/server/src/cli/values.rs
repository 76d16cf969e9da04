//! Parsers for flag values. A value that no cluster would accept is a usage error, so no node is asked.

use torc_core::base::limits::TTL_SECONDS_MAX;
use torc_core::model::quorum::QuorumSize;
use torc_frontends::http::Parameter;

/// What `--consistency` can be.
pub const CONSISTENCIES: [&str; 3] = ["eventual", "quorum", "strong"];

/// Reads `--r` or `--w`.
pub fn quorum(text: &str) -> Result<String, String> {
    let size = QuorumSize::parse(text).map(|_| text.to_owned());
    size.ok_or_else(|| format!("it can be {}", Parameter::R.shape()))
}

/// Reads a time to live in seconds.
pub fn ttl(text: &str) -> Result<u64, String> {
    let seconds = text
        .parse()
        .ok()
        .filter(|seconds| (1..=TTL_SECONDS_MAX).contains(seconds));
    seconds.ok_or_else(|| format!("it can be {}", Parameter::Ttl.shape()))
}
