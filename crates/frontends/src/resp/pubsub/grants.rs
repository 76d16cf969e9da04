//! The *grant* (a user's right, such as `channels:news`) that a subscription needs. For Sentinel's events it is enough
//! to be authenticated, which is `Need::Key`. Keyspace notifications also need the right to read their bucket.

use std::sync::Arc;

use torc_core::access::{Denied, Need, Permit, Rights, allows, is_sentinel_channel};
use torc_core::base::id::BucketId;
use torc_core::model::bucket::Catalog;
use torc_redis::database_of_channel;

use crate::resp::pubsub::registry::SubscriptionRegistry;

/// Lettuce and node-redis listen to these events of Sentinel without their `+`, so on ordinary channels.
const MISNAMED_EVENTS: [&[u8]; 4] = [
    b"switch-master",
    b"fix-slave-config",
    b"failover-end",
    b"failover-end-for-timeout",
];

/// The grant needed to subscribe to a channel. Sentinel's events need none, because its clients don't connect if a
/// subscription is refused. A subscriber still gets only the messages that its grants cover.
pub(crate) fn need_of_channel(channel: &[u8]) -> Need<'_> {
    if MISNAMED_EVENTS.contains(&channel) {
        Need::Key
    } else {
        Need::Subscribe(channel)
    }
}

/// The grant needed to subscribe to a pattern. Patterns for Sentinel's events need none: node-redis sends `[-+]sdown`
/// and the like, and older releases of Lettuce send `*`.
pub(crate) fn need_of_pattern<'a>(pattern: &'a [u8], registry: &SubscriptionRegistry) -> Need<'a> {
    let is_for_events = match pattern {
        b"*" => registry.has_sentinel_clients(),
        [b'[', b'-', b'+', b']', event @ ..] => is_sentinel_channel(&[b"+", event].concat()),
        [b'+' | b'-', ..] => is_sentinel_channel(pattern),
        _ => MISNAMED_EVENTS.contains(&pattern),
    };
    if is_for_events {
        Need::Key
    } else {
        Need::Pattern(pattern)
    }
}

/// The bucket whose keys a channel or pattern shows, if it is one of keyspace notifications. That is the bucket whose
/// job has published the message, if known: the database in the channel's name may have another one by now.
#[must_use]
pub fn bucket_shown_by(channel: &[u8], source: Option<BucketId>, catalog: &Catalog) -> Option<Arc<str>> {
    let database = database_of_channel(channel)?;
    let Some(source) = source else {
        return catalog.database(database).cloned();
    };
    // Only a grant on all buckets covers one whose name is not known.
    Some((catalog.bucket(source)).map_or_else(|| "*".into(), |bucket| Arc::clone(&bucket.name)))
}

/// True if a client may see a channel and its messages, which show the keys of `bucket`.
pub(crate) fn may_hear(rights: &Rights, channel: &[u8], bucket: Option<&str>) -> bool {
    let may_read = |bucket| allows(rights, Need::Read(bucket)).is_ok();
    allows(rights, Need::Subscribe(channel)).is_ok() && bucket.is_none_or(may_read)
}

/// Decides MONITOR, which shows the keys, values and messages of all clients. Only a grant on all buckets includes
/// the name `*`.
///
/// # Errors
/// The first grant that is lacking.
pub(crate) fn allows_all_traffic(rights: &Rights) -> Result<Permit, Denied> {
    allows(rights, Need::Monitor)
        .and(allows(rights, Need::Read("*")))
        .and(allows(rights, Need::Pattern(b"*")))
}
