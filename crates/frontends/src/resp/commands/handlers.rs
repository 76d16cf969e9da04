//! The handler of each command in the command table (`resp/table/`).

use std::sync::LazyLock;

use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::{
    acl, auth, client, cluster, config, counters, databases, hashes, info, introspection, keys, monitor, pubsub, scans,
    sentinel, server, sets, statistics, strings, torc, transactions,
};
use crate::resp::table::{COMMANDS, CommandSpec};
use crate::resp::wire::refused::Refused;

/// Runs a command that is not sent to a consistent bucket's leader, and says what the connection does next.
pub(crate) type Handler = fn(&mut Call<'_>) -> Result<CommandPlan, Refused>;

/// The data commands that available buckets support.
#[rustfmt::skip]
static AVAILABLE: &[(&str, Handler)] = &[
    ("append", strings::append), ("get", strings::get), ("getdel", strings::getdel),
    ("getex", strings::getex), ("getrange", strings::getrange), ("getset", strings::getset),
    ("mget", strings::mget), ("mset", strings::mset), ("psetex", strings::setex),
    ("set", strings::set), ("setex", strings::setex), ("setrange", strings::setrange),
    ("strlen", strings::strlen), ("substr", strings::getrange),
    ("hdel", hashes::hdel), ("hexists", hashes::hexists), ("hget", hashes::hget),
    ("hgetall", hashes::hgetall), ("hkeys", hashes::hkeys), ("hlen", hashes::hlen),
    ("hmget", hashes::hmget), ("hmset", hashes::hset), ("hrandfield", hashes::hrandfield),
    ("hscan", hashes::hscan), ("hset", hashes::hset), ("hstrlen", hashes::hstrlen),
    ("hvals", hashes::hvals),
    ("del", keys::del), ("exists", keys::exists), ("expire", keys::expire),
    ("expireat", keys::expire), ("expiretime", keys::expiretime), ("object", keys::object),
    ("persist", keys::persist), ("pexpire", keys::expire), ("pexpireat", keys::expire),
    ("pexpiretime", keys::pexpiretime), ("pttl", keys::pttl), ("touch", keys::exists),
    ("ttl", keys::ttl), ("type", keys::kind), ("unlink", keys::del),
    ("keys", scans::keys), ("randomkey", scans::randomkey), ("scan", scans::scan),
    ("dbsize", scans::dbsize), ("flushall", databases::flushall), ("flushdb", scans::flush),
    ("function", server::function),
    ("copy", databases::copy), ("memory", keys::memory),
];

/// The further data commands of merging buckets.
#[rustfmt::skip]
static MERGING: &[(&str, Handler)] = &[
    ("decr", counters::decr), ("decrby", counters::decr), ("hincrby", counters::hincrby),
    ("incr", counters::incr), ("incrby", counters::incr),
    ("sadd", sets::sadd), ("scard", sets::scard), ("sismember", sets::sismember),
    ("smembers", sets::smembers), ("smismember", sets::smismember), ("srandmember", sets::srandmember),
    ("srem", sets::srem), ("sscan", sets::sscan),
];

/// The commands that a connection runs itself, in any bucket.
static OWN: &[(&str, Handler)] = &[
    ("move", databases::move_key),
    ("migrate", databases::migrate),
    ("swapdb", databases::swapdb),
    ("slowlog", statistics::slowlog),
    ("latency", statistics::latency),
    ("wait", server::wait),
    ("waitaof", server::wait),
    ("command", introspection::command),
    ("config", config::config),
    ("debug", server::debug),
    ("info", info::info),
    ("time", server::time),
    ("role", sentinel::role),
    ("sentinel", sentinel::sentinel),
    ("cluster", cluster::cluster),
    ("asking", cluster::asking),
    ("readonly", cluster::readonly),
    ("readwrite", cluster::readwrite),
    ("acl", acl::acl),
    ("module", server::module),
    ("monitor", monitor::monitor),
    ("auth", auth::auth),
    ("client", client::client),
    ("echo", server::echo),
    ("hello", client::hello),
    ("ping", server::ping),
    ("quit", server::quit),
    ("reset", client::reset),
    ("select", client::select),
    ("discard", transactions::discard),
    ("exec", transactions::exec),
    ("multi", transactions::multi),
    ("unwatch", transactions::unwatch),
    ("watch", transactions::watch),
    ("torc.get", torc::get),
    ("torc.put", torc::put),
    ("torc.quorum", torc::quorum),
    ("torc.ready", sentinel::ready),
    ("torc.use", torc::use_bucket),
    ("publish", pubsub::publish),
    ("spublish", pubsub::publish),
    ("pubsub", pubsub::pubsub),
    ("subscribe", pubsub::subscribe),
    ("psubscribe", pubsub::subscribe),
    ("ssubscribe", pubsub::subscribe),
    ("unsubscribe", pubsub::unsubscribe),
    ("punsubscribe", pubsub::unsubscribe),
    ("sunsubscribe", pubsub::unsubscribe),
];

/// The handler of a command; `None` if not every available bucket supports it.
#[inline]
pub(crate) fn handler_of(spec: &CommandSpec) -> Option<Handler> {
    static BY_NUMBER: LazyLock<Vec<Option<Handler>>> = LazyLock::new(|| by_number(&[OWN, AVAILABLE].concat()));
    BY_NUMBER[usize::from(spec.number)]
}

/// The handler of a command that, of the available buckets, only merging ones support.
pub(crate) fn merging_handler_of(spec: &CommandSpec) -> Option<Handler> {
    static BY_NUMBER: LazyLock<Vec<Option<Handler>>> = LazyLock::new(|| by_number(MERGING));
    BY_NUMBER[usize::from(spec.number)]
}

fn by_number(handlers: &[(&str, Handler)]) -> Vec<Option<Handler>> {
    let find = |spec: &CommandSpec| {
        let (_, handler) = handlers.iter().find(|(name, _)| *name == spec.name)?;
        Some(*handler)
    };
    COMMANDS.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::table::{DATA, find};

    #[test]
    fn every_handler_of_available_buckets_has_its_command() {
        for (name, _) in AVAILABLE.iter().chain(MERGING) {
            assert!(find(name.as_bytes()).is_some_and(|spec| spec.has(DATA)), "{name}");
        }
    }

    #[test]
    fn the_commands_that_a_connection_runs_itself_are_exactly_those_with_own_handlers() {
        let in_table = COMMANDS.iter().filter(|spec| !spec.has(DATA)).map(|spec| spec.name);
        let with_handler = OWN.iter().map(|(name, _)| *name);
        assert_eq!(Vec::from_iter(in_table), Vec::from_iter(with_handler));
    }
}
