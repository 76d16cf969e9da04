//! Pub/sub commands. Channels belong to no bucket. Messages reach all nodes, and counts cover all nodes.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::Need;
use torc_redis::{SHARD_CHANNEL_PREFIX, refusal_of_channel, refusal_of_length};

use crate::resp::access;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::cluster;
use crate::resp::matcher::keep_matching;
use crate::resp::pubsub::channels::{SubscriptionKind, VISIT_STEPS};
use crate::resp::pubsub::grants::{bucket_shown_by, may_hear};
use crate::resp::pubsub::subscriber::Subscriber;
use crate::resp::wire::refused::Refused;

/// `SUBSCRIBE channel …`, `PSUBSCRIBE pattern …`, `SSUBSCRIBE channel …`: all of them, or none.
pub(crate) fn subscribe(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    for name in call.args.words().skip(1) {
        check_name(name)?;
        if let Some(bucket) = bucket_shown_by(name, None, call.host.catalog()) {
            call.need(Need::Read(&bucket))?;
        }
    }
    with_subscriber(call, |call, subscriber, kind| {
        let mut added = Vec::new();
        for name in call.args.words().skip(1) {
            match subscriber.add(kind, name) {
                Ok(is_new) => added.extend(is_new.then_some(name)),
                Err(refused) => {
                    added.iter().for_each(|name| subscriber.remove(kind, name));
                    return Err(refused);
                }
            }
            confirm(call, subscriber, kind, Some(name));
        }
        Ok(CommandPlan::Replied)
    })
}

/// `UNSUBSCRIBE [channel …]`, `PUNSUBSCRIBE [pattern …]`, `SUNSUBSCRIBE [channel …]`
pub(crate) fn unsubscribe(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    with_subscriber(call, |call, subscriber, kind| {
        let mut names = call.words_from(1);
        if names.is_empty() {
            names.extend(subscriber.names(kind).iter().cloned());
        }
        if names.is_empty() {
            confirm(call, subscriber, kind, None);
        }
        for name in &names {
            subscriber.remove(kind, name);
            // Write waiting messages first: after the confirmation, a client would take one for the reply to its next
            // command.
            subscriber.write_messages(&mut call.reply, usize::MAX);
            confirm(call, subscriber, kind, Some(name));
        }
        Ok(CommandPlan::Replied)
    })
}

/// Runs `change` on the session's subscriber, which exists only while the connection has subscriptions or monitors.
pub(super) fn with_subscriber<T>(
    call: &mut Call<'_>,
    change: impl FnOnce(&mut Call<'_>, &mut Subscriber, SubscriptionKind) -> T,
) -> T {
    let kind = match call.spec.name {
        "psubscribe" | "punsubscribe" => SubscriptionKind::Pattern,
        "ssubscribe" | "sunsubscribe" => SubscriptionKind::Shard,
        _ => SubscriptionKind::Channel,
    };
    let rights = call.host.identity().rights.clone();
    let mut subscriber = match call.session.subscriber.take() {
        Some(known) => {
            known.set_rights(rights);
            known
        }
        None => Subscriber::new(call.session.id, Arc::clone(&call.session.channels), rights),
    };
    let result = change(call, &mut subscriber, kind);
    call.session.subscriber = (!subscriber.is_over()).then_some(subscriber);
    result
}

/// Writes the confirmation of one (un)subscription, with the number of subscriptions that the client now has.
fn confirm(call: &mut Call<'_>, subscriber: &Subscriber, kind: SubscriptionKind, name: Option<&[u8]>) {
    let count = match kind {
        SubscriptionKind::Channel | SubscriptionKind::Pattern => {
            subscriber.names(SubscriptionKind::Channel).len() + subscriber.names(SubscriptionKind::Pattern).len()
        }
        SubscriptionKind::Shard => subscriber.names(SubscriptionKind::Shard).len(),
    };
    call.reply.push(3);
    call.reply.bulk(call.spec.name.as_bytes());
    call.reply.bulk_or_nil(name);
    call.reply.integer(count as i64);
}

fn check_name(name: &[u8]) -> Result<(), Refused> {
    refusal_of_length(name).map_or(Ok(()), |refusal| Err(Refused::of(refusal)))
}

/// `PUBLISH channel message`, `SPUBLISH channel message`
pub(crate) fn publish(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let name = call.args.at(1);
    check_name(name)?;
    if let Some(refusal) = refusal_of_channel(name) {
        return Err(Refused::of(refusal));
    }
    let (kind, prefix) = match call.spec.name {
        "spublish" => (SubscriptionKind::Shard, SHARD_CHANNEL_PREFIX),
        _ => (SubscriptionKind::Channel, &b""[..]),
    };
    let channel = Bytes::from([prefix, name].concat());
    if !call.host.publish(&channel, call.args.at(2)) {
        return Err(Refused::of(
            "BUSY messages come faster than the node passes them on; send it again in a moment",
        ));
    }
    let bucket = bucket_shown_by(&channel, None, call.host.catalog());
    let delivered = call
        .session
        .channels
        .deliver(&channel, call.args.at(2), bucket.as_ref());
    call.session.steps += call.session.channels.delivery_steps(delivered.visited);
    call.session.lead_bytes += delivered.lead_bytes;
    let registry = &call.session.channels.roster;
    let elsewhere = registry.receivers(kind, name, &mut call.session.steps);
    call.reply.integer((delivered.subscribers + elsewhere) as i64);
    Ok(CommandPlan::Replied)
}

/// `PUBSUB CHANNELS|SHARDCHANNELS [pattern]`, `PUBSUB NUMSUB|SHARDNUMSUB [channel …]`, `PUBSUB NUMPAT`. Channels that
/// the client has no grant for are shown as having no subscribers.
pub(crate) fn pubsub(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let subcommand = call.args.at(1).to_ascii_lowercase();
    let kind = if subcommand.starts_with(b"shard") {
        SubscriptionKind::Shard
    } else {
        SubscriptionKind::Channel
    };
    let channels = &call.session.channels;
    let host = &*call.host;
    let is_counted = !cluster::leaves_counts_to_primary(call);
    let is_shown = |name: &[u8]| {
        let bucket = bucket_shown_by(name, None, host.catalog());
        is_counted && may_hear(&host.identity().rights, name, bucket.as_deref())
    };
    match (subcommand.as_slice(), call.args.len()) {
        (b"channels" | b"shardchannels", 2 | 3) => {
            let mut names = channels.names(kind);
            let pattern = call.args.words().nth(2).unwrap_or(b"*");
            call.session.steps += names.len() * VISIT_STEPS;
            names.retain(|name| is_shown(name));
            keep_matching(&mut names, |name| name, &[pattern], &mut call.session.steps).map_err(Refused::of)?;
            call.reply.array(names.len());
            for name in &names {
                call.reply.bulk(name);
            }
        }
        (b"numsub" | b"shardnumsub", words) => {
            call.reply.array((words - 2) * 2);
            for name in call.args.words().skip(2) {
                call.reply.bulk(name);
                call.reply.integer(if is_shown(name) {
                    channels.subscribers(kind, name) as i64
                } else {
                    0
                });
            }
        }
        (b"numpat", 2) => {
            let patterns = channels.names(SubscriptionKind::Pattern);
            call.session.steps += patterns.len() * VISIT_STEPS;
            let granted = patterns
                .iter()
                .filter(|pattern| is_counted && access::has(host, Need::Pattern(pattern)));
            call.reply.integer(granted.count() as i64);
        }
        (b"help", 2) => {
            call.reply.array(3);
            call.reply.simple("PUBSUB (CHANNELS|SHARDCHANNELS) [<pattern>]");
            call.reply.simple("PUBSUB (NUMSUB|SHARDNUMSUB) [<channel> ...]");
            call.reply.simple("PUBSUB NUMPAT");
        }
        (b"channels" | b"shardchannels" | b"numpat" | b"help", _) => return Err(call.subcommand_arity()),
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(CommandPlan::Replied)
}
