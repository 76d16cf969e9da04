//! Access control: checks a command against the client's *grants* (rights such as `write:carts`), and makes Redis's
//! errors for a client that lacks one. `torc_core::access::allows` decides. A bucket is checked by its name, so it need
//! not exist.

use torc_core::access::{Denied, Grant, Need, Permit, Rights, allows};
use torc_redis::Caller;

use crate::resp::host::Host;
use crate::resp::pubsub::grants::{allows_all_traffic, need_of_channel, need_of_pattern};
use crate::resp::pubsub::registry::SubscriptionRegistry;
use crate::resp::table::CommandSpec;
use crate::resp::table::needs::Needs;
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::Refused;

/// The error for an unauthenticated client. It is Redis's own text, because some clients compare more than the prefix.
pub(crate) const NO_KEY: &str = "NOAUTH Authentication required.";

/// True at an unsecured node, which authenticates nobody and allows everything.
pub(crate) fn is_open(host: &dyn Host) -> bool {
    matches!(host.identity().rights, Rights::Open)
}

/// True if the client has this right. For listings and advice, which silently leave out what the client may not see.
pub(crate) fn has(host: &dyn Host, need: Need<'_>) -> bool {
    allows(&host.identity().rights, need).is_ok()
}

/// Checks a command against the client's rights. The caller has checked its arity.
///
/// # Errors
/// What the client lacks.
#[inline]
pub(crate) fn check(
    spec: &CommandSpec,
    args: Args<'_>,
    rights: &Rights,
    bucket: &str,
    registry: &SubscriptionRegistry,
) -> Result<Permit, Denied> {
    let each = |decide: &dyn Fn(&[u8]) -> Result<Permit, Denied>| {
        let mut others = args.words().skip(2);
        others.try_fold(decide(args.at(1))?, |_, name| decide(name))
    };
    match spec.needs {
        Needs::Nothing => allows(rights, Need::Nothing),
        Needs::Key => allows(rights, Need::Key),
        Needs::Read => allows(rights, Need::Read(bucket)),
        Needs::Write => allows(rights, Need::Write(bucket)),
        Needs::Manage => allows(rights, Need::Manage(bucket)),
        Needs::NamedBucket => allows(rights, Need::Read(&bucket_named_in(args))),
        Needs::Publish => allows(rights, Need::Publish(args.at(1))),
        Needs::Subscribe => each(&|channel| allows(rights, need_of_channel(channel))),
        Needs::Patterns => each(&|pattern| allows(rights, need_of_pattern(pattern, registry))),
        Needs::Monitor => allows(rights, Need::Monitor),
        Needs::AllTraffic => allows_all_traffic(rights),
        Needs::Admin => allows(rights, Need::Admin),
    }
}

/// Reports a denied command to the node, and returns the error for the client.
#[cold]
pub(crate) fn refusal(spec: &CommandSpec, denied: &Denied, host: &mut dyn Host) -> Refused {
    host.on_denied(spec.name, denied);
    match (denied, spec.needs) {
        (Denied::Unauthenticated, _) => Refused::of(NO_KEY),
        (_, Needs::Publish | Needs::Subscribe | Needs::Patterns) => {
            Refused::of(format!("NOPERM No permissions to access a channel: {denied}"))
        }
        _ => Refused::of(format!(
            "NOPERM User {} has no permissions to run the '{}' command: {denied}",
            host.identity().user,
            spec.name
        )),
    }
}

/// Reports a command that is about to run to the audit log, if this form of the command is audited.
#[cold]
pub(crate) fn audit(spec: &CommandSpec, args: Args<'_>, bucket: &str, host: &mut dyn Host) {
    let command = match spec.name {
        _ if is_open(host) => return,
        // Its handler writes a line for each bucket, once it has checked all grants.
        "flushall" if host.flushall_empties_all() => return,
        "function" if args.is(1, "flush") => "function flush",
        "script" if args.is(1, "flush") => "script flush",
        "torc.mcwrite" if args.at(1).trim_ascii_start().starts_with(b"flush_all") => "flush_all",
        "function" | "script" | "torc.mcwrite" => return,
        name => name,
    };
    host.audit(command, bucket);
}

/// What the leader needs to know of a client to run its script: its rights, and the database that it has selected.
pub(crate) fn caller(bucket: &str, database: Option<u64>, host: &dyn Host) -> Option<Caller> {
    let rights = rights_of_caller(bucket, host);
    match database {
        Some(number) => Some(rights.unwrap_or(Caller::OPEN).in_database(number)),
        None => rights,
    }
}

/// `None` if the script needs no restriction.
fn rights_of_caller(bucket: &str, host: &dyn Host) -> Option<Caller> {
    if is_open(host) {
        return None;
    }
    let has_all_channels = has(host, Need::Pattern(b"*"));
    let may_write = has(host, Need::Write(bucket));
    Some(match &host.identity().rights {
        Rights::Granted(grants) if !has_all_channels => Caller::new(may_write, grants.iter().filter_map(channels_of)),
        _ => Caller::new(may_write, has_all_channels.then_some("*")),
    })
}

fn channels_of(grant: &Grant) -> Option<String> {
    let text = matches!(grant, Grant::Channels(_)).then(|| grant.to_string())?;
    text.split_once(':').map(|(_, names)| names.to_owned())
}

/// The bucket name in `TORC.USE bucket`.
pub(crate) fn bucket_named_in(args: Args<'_>) -> String {
    args.shown(1)
}
