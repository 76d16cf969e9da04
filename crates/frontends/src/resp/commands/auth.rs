//! Authentication: AUTH, and the option AUTH of HELLO. No reply repeats their arguments, which may be secret. Here a
//! *key* is a user's secret, which Redis clients send as their password. An *unsecured* node authenticates nobody.

use crate::resp::access;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::wire::refused::Refused;

/// After this many wrong keys in a row the connection is closed.
const TRIES_MAX: u8 = 3;
const WRONG_KEY: &str = "WRONGPASS invalid username-password pair or user is disabled.";
pub(crate) const HELLO_WITHOUT_KEY: &str = "NOAUTH HELLO must be called with the client already authenticated, \
    otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP \
    protocol version at the same time";

/// `AUTH [user] key`. An unsecured node answers as a Redis without a password.
pub(crate) fn auth(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let (user, key) = match call.args.len() {
        2 => (None, call.args.at(1)),
        3 => (Some(call.args.at(1)), call.args.at(2)),
        _ => return Err(Refused::SYNTAX),
    };
    if access::is_open(call.host) {
        check_default_user(user.ok_or(Refused::of(
            "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
             configuration is correct?",
        ))?)?;
    } else if let Some(refused) = authenticate(call, user, key) {
        return Ok(refused);
    }
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

/// At an unsecured node the default user needs no password, and there is no other.
///
/// # Errors
/// WRONGPASS.
pub(crate) fn check_default_user(user: &[u8]) -> Result<(), Refused> {
    (user == b"default").then_some(()).ok_or(Refused::of(WRONG_KEY))
}

/// Checks a key at a secured node. Returns `None` on success; otherwise the error is written, and the plan ends the
/// command.
pub(crate) fn authenticate(call: &mut Call<'_>, user: Option<&[u8]>, key: &[u8]) -> Option<CommandPlan> {
    let before = call.host.identity().clone();
    let fits = call.host.authenticate(user, key);
    let session = &mut *call.session;
    let identity = call.host.identity();
    if (&identity.user, &identity.rights) != (&before.user, &before.rights) {
        session.mailbox.on_new_user();
        if let Some(tracking) = session.tracking.as_mut() {
            tracking.begin_anew();
        }
    }
    // If the new user may not keep the subscriptions, the connection is closed: the client could not tell that some had
    // ended.
    let has_lost = (session.subscriber.as_ref()).is_some_and(|subscriber| !subscriber.pass_to(&identity.rights));
    if has_lost {
        session.subscriber = None;
    }
    if !fits {
        session.wrong_keys += 1;
        call.reply.error(WRONG_KEY);
        let is_last = has_lost || session.wrong_keys >= TRIES_MAX;
        return Some(if is_last {
            CommandPlan::RepliedLast
        } else {
            CommandPlan::Replied
        });
    }
    session.wrong_keys = 0;
    session.unauthenticated_bytes = 0;
    session.channels.roster.record_user(session.id, Some(&identity.user));
    has_lost.then(|| {
        call.reply.error(
            "NOPERM the connection has subscriptions or a MONITOR that its new user may not have, so it is closed",
        );
        CommandPlan::RepliedLast
    })
}
