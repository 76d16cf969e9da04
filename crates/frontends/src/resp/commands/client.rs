//! Connection commands: protocol version, client name and bucket.

use torc_core::access::{Denied, Need};
use torc_core::base::features;
use torc_redis::number;

use crate::resp::access;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::info::{REDIS_VERSION, mode};
use crate::resp::commands::{auth, other_clients, tracking};
use crate::resp::pubsub::channels::SubscriptionKind;
use crate::resp::session::Replying;
use crate::resp::session::choice::BucketChoice;
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Protocol;

/// Longest name of a client or its library.
const NAME_BYTES_MAX: usize = 1_024;

/// `SELECT index`
pub(crate) fn select(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.session
        .choose(BucketChoice::database(call.args)?, call.host.catalog())?;
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

/// `HELLO [protover [AUTH username password] [SETNAME clientname]]`
pub(crate) fn hello(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let mut protocol = call.session.protocol;
    let mut name = None;
    let mut credentials = None;
    let is_open = access::is_open(call.host);
    if call.args.len() > 1 {
        protocol = match number::integer(call.args.at(1)) {
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return Err(Refused::of("NOPROTO unsupported protocol version")),
            None => {
                return Err(Refused::of("ERR Protocol version is not an integer or out of range"));
            }
        };
        let mut index = 2;
        while index < call.args.len() {
            let left = call.args.len() - index - 1;
            if call.args.is(index, "auth") && left >= 2 {
                if is_open {
                    auth::check_default_user(call.args.at(index + 1))?;
                } else {
                    credentials = Some((call.args.at(index + 1), call.args.at(index + 2)));
                }
                index += 3;
            } else if call.args.is(index, "setname") && left >= 1 {
                name = Some(name_at(call, index + 1)?);
                index += 2;
            } else if is_open {
                let option = call.args.shown(index);
                return Err(Refused::of(format!("ERR Syntax error in HELLO option '{option}'")));
            } else {
                // The error does not repeat the word, which may be a secret key.
                return Err(Refused::of(
                    "ERR Syntax error in HELLO option; it takes AUTH <user> <key> and SETNAME <name>",
                ));
            }
        }
    }
    if let Some((user, key)) = credentials {
        if let Some(refused) = auth::authenticate(call, Some(user), key) {
            return Ok(refused);
        }
    } else if !access::has(call.host, Need::Key) {
        call.host.on_denied(call.spec.name, &Denied::Unauthenticated);
        return Err(Refused::of(auth::HELLO_WITHOUT_KEY));
    }
    call.session.protocol = protocol;
    if let Some(name) = name {
        set_name(call, name);
    }
    let mode = mode(call);
    let reply = &mut call.reply;
    reply.protocol = protocol;
    reply.map(7);
    for (key, value) in [("server", "redis"), ("version", REDIS_VERSION)] {
        reply.bulk(key.as_bytes());
        reply.bulk(value.as_bytes());
    }
    reply.bulk(b"proto");
    reply.integer(if protocol == Protocol::Resp3 { 3 } else { 2 });
    reply.bulk(b"id");
    reply.integer(call.session.id as i64);
    for (key, value) in [("mode", mode), ("role", "master")] {
        reply.bulk(key.as_bytes());
        reply.bulk(value.as_bytes());
    }
    reply.bulk(b"modules");
    reply.array(0);
    Ok(CommandPlan::Replied)
}

/// `RESET`
pub(crate) fn reset(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.session.reset();
    call.host.forget_identity();
    call.session.channels.roster.record_user(call.session.id, None);
    set_name(call, String::new());
    call.reply.protocol = Protocol::Resp2;
    call.reply.simple("RESET");
    Ok(CommandPlan::Replied)
}

/// `CLIENT subcommand …`
pub(crate) fn client(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let words = call.args.len();
    let subcommand = call.args.at(1).to_ascii_lowercase();
    let expected = match subcommand.as_slice() {
        b"id" | b"info" | b"getname" | b"getredir" | b"trackinginfo" | b"help" => 2..=2,
        b"setname" | b"reply" | b"caching" | b"no-evict" | b"no-touch" => 3..=3,
        b"setinfo" => 4..=4,
        b"list" => 2..=usize::MAX,
        b"unblock" => 3..=4,
        b"kill" | b"tracking" => 3..=usize::MAX,
        _ => return Err(call.unknown_subcommand()),
    };
    if !expected.contains(&words) {
        return Err(call.subcommand_arity());
    }
    match subcommand.as_slice() {
        b"kill" => return other_clients::kill(call),
        b"reply" => {
            let choices = [
                ("on", Replying::On),
                ("off", Replying::Off),
                ("skip", Replying::SkipsNext),
            ];
            let wanted = choices
                .into_iter()
                .find(|choice| call.args.is(2, choice.0))
                .ok_or(Refused::SYNTAX)?;
            return Ok(CommandPlan::Replying(wanted.1));
        }
        b"unblock" => other_clients::unblock(call)?,
        b"tracking" => return tracking::tracking(call),
        b"caching" => tracking::caching(call)?,
        b"getredir" => call.reply.integer(tracking::redirect_of(call)),
        b"trackinginfo" => call.reply.reply(&tracking::info(call)),
        b"id" => call.reply.integer(call.session.id as i64),
        b"info" => {
            let line = own_line(call);
            call.reply.verbatim(&line);
        }
        b"list" => {
            let text = other_clients::list(call)?;
            call.reply.verbatim(&text);
        }
        b"getname" if call.session.name.is_empty() => call.reply.nil(),
        b"getname" => call.reply.bulk(call.session.name.as_bytes()),
        b"setname" => {
            set_name(call, name_at(call, 2)?);
            call.reply.ok();
        }
        b"setinfo" => {
            let value = name_at(call, 3).map_err(|_| {
                let option = call.args.shown(2);
                Refused::of(format!(
                    "ERR {option} cannot contain spaces, newlines or special characters."
                ))
            })?;
            if call.args.is(2, "lib-name") {
                call.session.library = value;
            } else if call.args.is(2, "lib-ver") {
                call.session.library_version = value;
            } else {
                let option = call.args.shown(2);
                return Err(Refused::of(format!("ERR Unrecognized option '{option}'")));
            }
            call.reply.ok();
        }
        b"no-evict" | b"no-touch" if !call.args.is(2, "on") && !call.args.is(2, "off") => return Err(Refused::SYNTAX),
        // No client is ever evicted, so this option has no effect.
        b"no-evict" => call.reply.ok(),
        b"no-touch" => {
            // Older leaders can't read a no-touch job.
            call.session.is_no_touch = call.args.is(2, "on") && call.host.has_feature(features::RELEASE_0_6);
            call.reply.ok();
        }
        _ => {
            let lines = [
                "CLIENT CACHING (YES|NO)",
                "CLIENT GETNAME",
                "CLIENT GETREDIR",
                "CLIENT ID",
                "CLIENT INFO",
                "CLIENT KILL (ID|ADDR|TYPE|USER|SKIPME) <value> ...",
                "CLIENT LIST",
                "CLIENT NO-EVICT (ON|OFF)",
                "CLIENT NO-TOUCH (ON|OFF)",
                "CLIENT REPLY (ON|OFF|SKIP)",
                "CLIENT SETINFO (LIB-NAME|LIB-VER) <value>",
                "CLIENT SETNAME <name>",
                "CLIENT TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix>] [OPTIN] [OPTOUT] [NOLOOP]",
                "CLIENT TRACKINGINFO",
                "CLIENT UNBLOCK <id> [TIMEOUT|ERROR]",
            ];
            call.reply.lines(&lines);
        }
    }
    Ok(CommandPlan::Replied)
}

fn set_name(call: &mut Call<'_>, name: String) {
    call.host.on_name(call.session.id, &name);
    call.session.name = name;
}

fn name_at(call: &Call<'_>, index: usize) -> Result<String, Refused> {
    let word = call.args.at(index);
    if word.len() > NAME_BYTES_MAX {
        return Err(Refused::of(format!(
            "TOOLARGE a client's name may have {NAME_BYTES_MAX} bytes"
        )));
    }
    let text = std::str::from_utf8(word)
        .ok()
        .filter(|text| text.bytes().all(|byte| byte.is_ascii_graphic()));
    text.map(str::to_owned)
        .ok_or_else(|| Refused::of("ERR Client names cannot contain spaces, newlines or special characters."))
}

pub(super) fn own_line(call: &Call<'_>) -> String {
    let session = &*call.session;
    let count = |kind| {
        session
            .subscriber
            .as_ref()
            .map_or(0, |subscriber| subscriber.names(kind).len())
    };
    format!(
        "id={} addr={} laddr= fd=0 name={} age={} idle=0 flags={} db={} sub={} psub={} multi={} qbuf=0 qbuf-free=0 \
         events=r cmd={} user={} resp={} lib-name={} lib-ver={} tot-cmds={}\n",
        session.id,
        session.address,
        session.name,
        call.host
            .activity_of(session.id)
            .map_or(0, |activity| activity.age_seconds),
        if session.is_no_touch { 'T' } else { 'N' },
        session.database(),
        count(SubscriptionKind::Channel),
        count(SubscriptionKind::Pattern),
        session
            .transaction
            .as_ref()
            .map_or(-1, |transaction| transaction.commands.len() as i64),
        call.spec.name,
        call.host.identity().user,
        if session.protocol == Protocol::Resp3 { 3 } else { 2 },
        session.library,
        session.library_version,
        session.commands,
    )
}
