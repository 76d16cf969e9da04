//! Pub/sub: the subscriptions and inboxes of this node, and the counts of subscribers at the other nodes.
//!
//! PUBLISH (`commands/pubsub.rs`) delivers to local subscribers through [`channels::Channels`], and hands the message
//! to [`Host::publish`](crate::resp::Host::publish). The server sends it to the other nodes, at most once, and each of
//! them delivers it to its own subscribers in the same way. The count that PUBLISH replies with includes the other
//! nodes' subscribers, which the [`registry`] knows. A subscriber that may have missed a message is disconnected.

pub(crate) mod channels;
pub(crate) mod grants;
pub(crate) mod registry;
pub(crate) mod subscriber;
