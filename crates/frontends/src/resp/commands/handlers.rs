//! Finds the handler of a command.

use std::sync::LazyLock;

use crate::resp::commands::all::{COMMANDS, OWN};
use crate::resp::commands::call::Handler;
use crate::resp::commands::{counters, databases, hashes, keys, scans, scripts, server, sets, strings};
use crate::resp::table::CommandSpec;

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
    ("eval", scripts::eval), ("eval_ro", scripts::eval), ("evalsha", scripts::eval_sha),
    ("evalsha_ro", scripts::eval_sha), ("script", scripts::script),
];

/// The handler of a command; `None` if not every available bucket supports it.
#[inline]
pub(crate) fn handler_of(spec: &CommandSpec) -> Option<Handler> {
    static BY_NUMBER: LazyLock<Vec<Option<Handler>>> = LazyLock::new(|| {
        let mut handlers = Vec::from_iter(OWN.iter().map(|own| (own.spec.name, own.handler)));
        handlers.extend_from_slice(AVAILABLE);
        by_number(&handlers)
    });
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
    use crate::resp::commands::all::find;
    use crate::resp::table::DATA;

    #[test]
    fn every_handler_of_available_buckets_has_its_command() {
        for (name, _) in AVAILABLE.iter().chain(MERGING) {
            assert!(find(name.as_bytes()).is_some_and(|spec| spec.has(DATA)), "{name}");
        }
    }
}
