//! The kinds of pub/sub channels, and the names that have a special meaning in Torc.

/// What a connection can subscribe to. Each kind has its own names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubscriptionKind {
    /// SUBSCRIBE.
    Channel,
    /// PSUBSCRIBE.
    Pattern,
    /// SSUBSCRIBE.
    Shard,
}

/// The longest channel or pattern that a client may name.
pub const CHANNEL_BYTES_MAX: usize = 1_024;

/// SPUBLISH puts this before its channel, because shard channels are separate from the others.
pub const SHARD_CHANNEL_PREFIX: &[u8] = b"\xffshard\xff";

/// On this channel a node asks the others to close or unblock some of their clients.
pub const CLIENTS_CHANNEL: &[u8] = b"\xffclients\xff";

const SENTINEL_CHANNEL_REFUSAL: &str =
    "ERR this channel is Sentinel's: a message on it could send other clients to any address; publish to another one";

/// Sentinel's events, without the `+` or `-` before them. Some clients reconnect when they get any of them.
#[rustfmt::skip]
const SENTINEL_EVENTS: &[&str] = &[
    "switch-master", "sdown", "odown", "slave", "sentinel", "dup-sentinel", "reboot", "reset-master", "role-change",
    "tilt",
    "convert-to-slave", "fix-slave-config", "promoted-slave", "selected-slave", "elected-leader", "try-failover",
    "new-epoch",
    "redirect-to-master", "config-update-from", "sentinel-address-switch", "sentinel-address-update",
];
/// Every event that begins with one of these is Sentinel's too.
const SENTINEL_PREFIXES: &[&str] = &["failover-end", "failover-state-", "failover-abort-", "slave-reconf-"];

/// True if Sentinel's clients act on messages of this channel. Other names may begin with `+` too, such as phone
/// numbers.
pub fn is_sentinel_channel(channel: &[u8]) -> bool {
    match channel {
        [b'+' | b'-', event @ ..] => {
            SENTINEL_EVENTS.iter().any(|known| known.as_bytes() == event)
                || SENTINEL_PREFIXES
                    .iter()
                    .any(|prefix| event.starts_with(prefix.as_bytes()))
        }
        _ => channel == b"__sentinel__:hello",
    }
}

/// The error for a client that publishes to a reserved channel; `None` if the channel is not reserved.
pub fn refusal_of_channel(channel: &[u8]) -> Option<&'static str> {
    if channel == CLIENTS_CHANNEL {
        return Some("ERR this channel is for messages between nodes; publish to another one");
    }
    is_sentinel_channel(channel).then_some(SENTINEL_CHANNEL_REFUSAL)
}

/// The error for a channel or pattern that is too long; `None` if it is not.
pub fn refusal_of_length(name: &[u8]) -> Option<String> {
    let bytes = name.len();
    (bytes > CHANNEL_BYTES_MAX)
        .then(|| format!("TOOLARGE the channel or pattern has {bytes} bytes; {CHANNEL_BYTES_MAX} are allowed"))
}

/// The database whose keyspace notifications a channel or pattern stands for, as in `__keyspace@3__:cart` and
/// `__keyevent@3__:*`. Such a channel or its messages show the names of keys.
pub fn database_of_channel(name: &[u8]) -> Option<u64> {
    let rest = (name.strip_prefix(b"__keyspace@")).or_else(|| name.strip_prefix(b"__keyevent@"))?;
    let (number, rest) = rest.split_at(rest.iter().position(|byte| !byte.is_ascii_digit())?);
    let number = std::str::from_utf8(number).ok()?.parse().ok()?;
    rest.starts_with(b"__:").then_some(number)
}
