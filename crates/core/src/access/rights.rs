//! The access decision: whether a client's rights meet what a request needs.

use std::sync::Arc;

use crate::access::grant::TABLE_BUCKET_BYTES_MAX;
use crate::access::{Grant, TABLE_PREFIX};

/// How much of a name an error repeats: the longest that a grant can have.
const SHOWN_CHARS_MAX: usize = TABLE_BUCKET_BYTES_MAX;

/// What a client may do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Rights {
    /// The client has not authenticated.
    Unauthenticated,
    /// The client of an unsecured node may do everything.
    Open,
    /// A client without a key, at a node that allows that. It may do what an unsecured node offers, but nothing that
    /// only a secured cluster has.
    Anonymous,
    Granted(Arc<[Grant]>),
}

/// The right that a route or a command requires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Need<'a> {
    /// Even an unauthenticated client may do it.
    Nothing,
    /// The client needs a valid key, but no grant.
    Key,
    /// These three name a bucket, which need not exist.
    Read(&'a str),
    Write(&'a str),
    Manage(&'a str),
    Publish(&'a [u8]),
    Subscribe(&'a [u8]),
    /// To subscribe to a glob pattern.
    Pattern(&'a [u8]),
    Monitor,
    Admin,
    /// To see or change users and certificate authorities: `admin`, and never without a key.
    Security,
}

/// Proof that [`allows`] has agreed. Whatever runs a request takes one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub struct Permit(());

/// Why nothing was run.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Denied {
    #[error("this needs a key")]
    Unauthenticated,
    /// The smallest grant that would do.
    #[error("this needs the grant '{0}'; `torc user grant` gives it")]
    Forbidden(String),
    #[error("no client may publish to Sentinel's channels")]
    SentinelChannel,
}

/// Decides a request.
///
/// # Errors
/// What the client lacks.
#[inline]
pub fn allows(rights: &Rights, need: Need<'_>) -> Result<Permit, Denied> {
    let is_met = match (rights, need) {
        (Rights::Open, _) | (_, Need::Nothing) => true,
        (Rights::Unauthenticated, _) | (Rights::Anonymous, Need::Security) => return Err(Denied::Unauthenticated),
        // Otherwise a client could announce a false primary in Redis Sentinel's name, and other clients would take
        // their keys there.
        (_, Need::Publish(channel)) if is_sentinel_channel(channel) => return Err(Denied::SentinelChannel),
        (Rights::Anonymous, _) | (_, Need::Key) => true,
        (_, Need::Subscribe(channel)) if is_sentinel_channel(channel) => true,
        (Rights::Granted(grants), need) => grants.iter().any(|grant| meets(grant, need)),
    };
    if is_met { Ok(Permit(())) } else { Err(lack(need)) }
}

#[inline]
fn meets(grant: &Grant, need: Need<'_>) -> bool {
    match (grant, need) {
        (Grant::Admin, _) | (Grant::Monitor, Need::Monitor) => true,
        (Grant::Read(names), Need::Read(bucket))
        | (Grant::Write(names), Need::Read(bucket) | Need::Write(bucket))
        | (Grant::Manage(names), Need::Read(bucket) | Need::Write(bucket) | Need::Manage(bucket)) => {
            names.include(bucket.as_bytes())
        }
        (Grant::Channels(names), Need::Publish(channel) | Need::Subscribe(channel)) => names.include(channel),
        (Grant::Channels(names), Need::Pattern(pattern)) => names.include_matches_of(pattern),
        (Grant::Read(_) | Grant::Write(_) | Grant::Manage(_) | Grant::Channels(_) | Grant::Monitor, _) => false,
    }
}

#[cold]
fn lack(need: Need<'_>) -> Denied {
    let shown = |name: &[u8]| -> String {
        let text = String::from_utf8_lossy(name);
        let printable = text.chars().map(|c| if c.is_control() { '?' } else { c });
        printable.take(SHOWN_CHARS_MAX).collect()
    };
    Denied::Forbidden(match need {
        // The refusal goes into the audit log, which must not get the key that such a channel names.
        Need::Publish(channel) | Need::Subscribe(channel) | Need::Pattern(channel)
            if channel.starts_with(b"__keyspace@")
                && let Some(colon) = channel.iter().position(|byte| *byte == b':') =>
        {
            format!("channels:{}*", shown(&channel[..=colon]))
        }
        Need::Read(bucket) => format!("read:{}", shown(bucket.as_bytes())),
        Need::Write(bucket) => format!("write:{}", shown(bucket.as_bytes())),
        Need::Manage(bucket) => format!("admin:{}", shown(bucket.as_bytes())),
        Need::Publish(channel) | Need::Subscribe(channel) => format!("channels:{}", shown(channel)),
        Need::Pattern(pattern) => match pattern.iter().position(|byte| b"*?[\\".contains(byte)) {
            Some(literal) => format!("channels:{}*", shown(&pattern[..literal])),
            None => format!("channels:{}", shown(pattern)),
        },
        Need::Monitor => "monitor".into(),
        Need::Nothing | Need::Key | Need::Admin | Need::Security => "admin".into(),
    })
}

/// True for the channels on which a Sentinel announces events, such as `+switch-master` and `-sdown`.
#[must_use]
pub fn is_sentinel_channel(channel: &[u8]) -> bool {
    match channel {
        [b'+' | b'-', event @ ..] => {
            !event.is_empty() && event.iter().all(|byte| byte.is_ascii_lowercase() || *byte == b'-')
        }
        _ => channel.starts_with(b"__sentinel__:"),
    }
}

impl Rights {
    /// True if lists may show a bucket: the client may read it, or has the right to monitor the cluster.
    #[must_use]
    pub fn may_see(&self, bucket: &str) -> bool {
        allows(self, Need::Read(bucket)).is_ok() || allows(self, Need::Monitor).is_ok()
    }

    /// The tables of which [`Self::may_see`] is true: each a name, and whether that is a prefix. `None` for all.
    #[must_use]
    pub fn visible_tables(&self) -> Option<Vec<(&str, bool)>> {
        if allows(self, Need::Monitor).is_ok() {
            return None;
        }
        Some(self.readable_tables())
    }

    /// The tables that the client may read: each a name, and whether that is a prefix.
    #[must_use]
    pub fn readable_tables(&self) -> Vec<(&str, bool)> {
        match self {
            _ if allows(self, Need::Admin).is_ok() => vec![("", true)],
            Self::Granted(grants) => {
                let tables = grants.iter().filter_map(|grant| grant.buckets()?.below(TABLE_PREFIX));
                tables.collect()
            }
            Self::Unauthenticated | Self::Open | Self::Anonymous => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_of_a_keyspace_channel_names_no_key() {
        let denied = lack(Need::Subscribe(b"__keyspace@0__:session:secret"));
        assert_eq!(denied, Denied::Forbidden("channels:__keyspace@0__:*".into()));
    }
}
