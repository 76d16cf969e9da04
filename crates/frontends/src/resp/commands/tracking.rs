//! The commands of client-side caching: CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. `resp/tracking/` sends the
//! invalidations.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::Need;
use torc_redis::Reply;

use crate::resp::answer::Answer;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::tracking::{Tracking, TrackingOptions};
use crate::resp::wire::refused::Refused;

/// The most bytes of all prefixes of a connection together.
const PREFIX_BYTES_MAX: usize = 16 << 10;
/// Each prefix counts this much beyond its length.
const PREFIX_BYTES: usize = 16;

/// `CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix]… [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`
pub(super) fn tracking(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let mut options = options(call)?;
    if call.args.is(2, "off") {
        call.session.tracking = None;
        call.reply.ok();
        return Ok(CommandPlan::Replied);
    } else if !call.args.is(2, "on") {
        return Err(Refused::SYNTAX);
    }
    let session = &*call.session;
    let host = &*call.host;
    let mailbox = match options.redirect {
        Some(id) => {
            if host.user_of(id) == host.user_of(session.id) {
                session.shared.mailboxes.find(id)
            } else {
                None
            }
        }
        None => Some(Arc::clone(&session.mailbox)),
    };
    let mailbox = mailbox.ok_or(Refused::of(
        "ERR The client ID you want redirect to does not exist. It must be connected to the same node, as the same \
         user",
    ))?;
    if let Some(before) = session.tracking.as_ref().map(|tracking| &tracking.options) {
        if before.prefixes.is_some() != options.prefixes.is_some()
            || before
                .by_default
                .zip(options.by_default)
                .is_some_and(|(old, new)| old != new)
        {
            return Err(Refused::of(
                "ERR You can't switch BCAST, OPTIN or OPTOUT before disabling tracking for this client",
            ));
        }
        options
            .prefixes
            .iter_mut()
            .zip(&before.prefixes)
            .for_each(|(new, old)| new.extend_from_slice(old));
    }
    options.prefixes.as_mut().map(check_prefixes).transpose()?;
    let bucket = if options.prefixes.is_some() {
        call.consistent_bucket()
    } else {
        None
    };
    if options.prefixes.is_some() && bucket.is_none() {
        // BCAST needs a consistent bucket. In any other, the client would wait for invalidations that never come.
        let name = call.session.bucket_name(call.host.catalog()).to_owned();
        call.need(Need::Read(&name))?;
        return Err(call.needs_agreement("client tracking bcast"));
    }
    let session = &mut *call.session;
    if !Arc::ptr_eq(&mailbox, &session.mailbox) {
        mailbox.accept_redirection();
    }
    let tracking = session.tracking.get_or_insert_with(|| {
        Box::new(Tracking::new(
            TrackingOptions::default(),
            Arc::clone(&mailbox),
            Arc::clone(&session.shared.tracker),
        ))
    });
    tracking.see(call.host.catalog());
    tracking.change(options, mailbox);
    if let Some(bucket) = bucket
        && let Some(first) = tracking.follow(bucket)
    {
        return Ok(CommandPlan::Barrier(first, Answer::Following { bucket, says_ok: true }));
    }
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

fn options(call: &Call<'_>) -> Result<TrackingOptions, Refused> {
    let mut options = TrackingOptions::default();
    let mut prefixes = Vec::new();
    let mut is_broadcast = false;
    let args = call.args;
    let mut indexes = 3..call.args.len();
    while let Some(index) = indexes.next() {
        match args.at(index).to_ascii_lowercase().as_slice() {
            b"redirect" => {
                options.redirect = Some(args.integer(indexes.next().ok_or(Refused::SYNTAX)?)?.cast_unsigned())
            }
            b"prefix" => prefixes.push(Bytes::copy_from_slice(args.at(indexes.next().ok_or(Refused::SYNTAX)?))),
            b"bcast" => is_broadcast = true,
            b"noloop" => options.is_noloop = true,
            word @ (b"optin" | b"optout") => {
                if options.by_default.replace(word == b"optout") == Some(word == b"optin") {
                    return Err(Refused::of("ERR You can't use both OPTIN and OPTOUT"));
                }
            }
            _ => return Err(Refused::SYNTAX),
        }
    }
    match (is_broadcast, prefixes.is_empty()) {
        (false, false) => Err(Refused::of("ERR PREFIX option requires BCAST mode to be enabled")),
        (false, true) => Ok(options),
        _ if options.by_default.is_some() => Err(Refused::of("ERR OPTIN and OPTOUT are not compatible with BCAST")),
        (true, is_for_all) => {
            prefixes.extend(is_for_all.then(Bytes::new));
            Ok(TrackingOptions {
                prefixes: Some(prefixes),
                ..options
            })
        }
    }
}

/// Sorts the prefixes, and checks their total size and that none overlaps another.
fn check_prefixes(prefixes: &mut Vec<Bytes>) -> Result<(), Refused> {
    prefixes.sort();
    prefixes.dedup();
    if prefixes.iter().map(|prefix| PREFIX_BYTES + prefix.len()).sum::<usize>() > PREFIX_BYTES_MAX {
        return Err(Refused::of(format!(
            "TOOLARGE a client's prefixes may have {PREFIX_BYTES_MAX} bytes; use fewer and shorter ones"
        )));
    }
    match prefixes.windows(2).find(|pair| pair[1].starts_with(&pair[0])) {
        Some(pair) => Err(Refused::of(format!(
            "ERR Prefix '{}' overlaps with another provided prefix '{}'. Prefixes for a single client must not \
             overlap.",
            pair[1].escape_ascii(),
            pair[0].escape_ascii()
        ))),
        None => Ok(()),
    }
}

/// `CLIENT CACHING YES|NO`
pub(super) fn caching(call: &mut Call<'_>) -> Result<(), Refused> {
    let wanted = call.args.is(2, "yes");
    let Some(tracking) = call
        .session
        .tracking
        .as_mut()
        .filter(|tracking| tracking.options.by_default.is_some())
    else {
        return Err(Refused::of(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode \
             enabled",
        ));
    };
    if !wanted && !call.args.is(2, "no") {
        return Err(Refused::SYNTAX);
    } else if tracking.options.by_default == Some(wanted) {
        let (word, mode) = if wanted { ("YES", "OPTIN") } else { ("NO", "OPTOUT") };
        return Err(Refused::of(format!(
            "ERR CLIENT CACHING {word} is only valid when tracking is enabled in {mode} mode."
        )));
    }
    tracking.caching = Some(wanted);
    call.reply.ok();
    Ok(())
}

/// `CLIENT GETREDIR`
pub(super) fn redirect_of(call: &Call<'_>) -> i64 {
    let tracking = call.session.tracking.as_ref();
    tracking.map_or(-1, |tracking| tracking.options.redirect.unwrap_or(0).cast_signed())
}

/// `CLIENT TRACKINGINFO`
pub(super) fn info(call: &Call<'_>) -> Reply {
    let tracking = call.session.tracking.as_deref();
    let (options, caching) = tracking
        .map(|tracking| (tracking.options.clone(), tracking.caching))
        .unwrap_or_default();
    let flags = [
        ("off", tracking.is_none()),
        ("on", tracking.is_some()),
        ("bcast", options.prefixes.is_some()),
        ("optin", options.by_default == Some(false)),
        ("caching-yes", caching == Some(true)),
        ("optout", options.by_default == Some(true)),
        ("caching-no", caching == Some(false)),
        ("noloop", options.is_noloop),
        (
            "broken_redirect",
            options
                .redirect
                .is_some_and(|id| call.session.shared.mailboxes.find(id).is_none()),
        ),
    ];
    let flags = flags
        .into_iter()
        .filter_map(|(name, is_set)| is_set.then_some(Reply::bulk(name)));
    Reply::fields([
        ("flags", Reply::Set(flags.collect())),
        ("redirect", Reply::Integer(redirect_of(call))),
        (
            "prefixes",
            Reply::Array(options.prefixes.into_iter().flatten().map(Reply::Bulk).collect()),
        ),
    ])
}
