//! Every command with every grant, with none, and with another bucket's. The lists here say what each command is, and
//! owe nothing to the server's tables.

use super::{Secured, is_forbidden};
use crate::harness::{Reply, Resp};

const OF_THE_CONNECTION: &str = "acl asking auth client cluster command config discard echo exec hello info module \
    multi ping pubsub punsubscribe quit readonly readwrite reset role select sentinel sunsubscribe time \
    torc.quorum torc.ready unsubscribe unwatch wait waitaof";
const BEFORE_AUTH: &str = "auth hello quit";
const READS: &str = "bitcount bitfield_ro bitpos dbsize digest dump eval_ro evalsha_ro exists expiretime fcall_ro \
    geodist geohash geopos georadius_ro georadiusbymember_ro geosearch get getbit getrange hexists hexpiretime hget \
    hgetall hkeys hlen hmget hpexpiretime hpttl hrandfield hscan hstrlen httl hvals keys lcs lindex llen lpos lrange \
    memory mget object pexpiretime pfcount pttl randomkey scan scard sdiff sinter sintercard sismember smembers \
    smismember sort_ro srandmember sscan strlen substr sunion torc.changed torc.export torc.get torc.keyspace \
    torc.kvget torc.kvkeys torc.mcread torc.revision torc.use torc.watch torc.xlast touch ttl type watch xinfo xlen \
    xpending xrange xread xrevrange zcard zcount zdiff zinter zintercard zlexcount zmscore zrandmember zrange \
    zrangebylex zrangebyscore zrank zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion";
const WATCHING: &str = "latency slowlog";
const WRITES: &str = "append bitfield bitop blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin copy decr \
    decrby del delex delifeq eval evalsha expire expireat fcall flushall flushdb function geoadd georadius \
    georadiusbymember geosearchstore getdel getex getset hdel hexpire hexpireat hgetdel hgetex hincrby hincrbyfloat \
    hmset hpersist hpexpire hpexpireat hset hsetex hsetnx incr incrby incrbyfloat linsert lmove lmpop lpop lpush \
    lpushx lrem lset ltrim move mset msetex msetnx persist pexpire pexpireat pfadd pfmerge psetex rename renamenx \
    restore \
    restore-asking rpop rpoplpush rpush rpushx sadd script sdiffstore set setbit setex setnx setrange sinterstore \
    smove sort spop srem sunionstore torc.kvdel torc.kvput torc.lock torc.mcwrite torc.put torc.renew torc.unlock \
    unlink xack xackdel xadd xautoclaim xclaim xdel xdelex xgroup xreadgroup xsetid xtrim zadd zdiffstore zincrby \
    zinterstore zmpop zpopmax zpopmin zrangestore zrem zremrangebylex zremrangebyrank zremrangebyscore zunionstore";
const IMPORTS: &str = "torc.holdexpiry torc.import";
const ON_CHANNELS: &str = "psubscribe publish spublish ssubscribe subscribe";
const OF_THE_NODE: &str = "debug migrate swapdb";
const ON_ALL_TRAFFIC: &str = "monitor";
const ALL: &[&str] = &[
    OF_THE_CONNECTION,
    READS,
    WATCHING,
    WRITES,
    IMPORTS,
    ON_CHANNELS,
    OF_THE_NODE,
    ON_ALL_TRAFFIC,
];

/// Grants, and what they allow beside the connection's commands, in the buckets `redis` and `strong` and on channel
/// `k`.
const USERS: &[(&str, &[&str])] = &[
    ("", &[]),
    ("monitor", &[WATCHING]),
    ("admin:default admin:redi admin:strong.* channels:kk", &[]),
    ("read:redis read:str*", &[READS]),
    ("write:redis write:strong", &[READS, WRITES]),
    ("admin:*", &[READS, WRITES, IMPORTS]),
    ("channels:k", &[ON_CHANNELS]),
    (
        "monitor read:* channels:*",
        &[WATCHING, READS, ON_CHANNELS, ON_ALL_TRAFFIC],
    ),
    ("admin", ALL),
];

fn is_among(name: &str, lists: &[&str]) -> bool {
    lists.iter().flat_map(|list| list.split(' ')).any(|known| known == name)
}

/// The name of each command that the node has, and a line with as many words as it takes.
fn commands(client: &mut Resp, bucket: &str) -> Vec<(String, String)> {
    let Reply::Array(rows) = client.call("COMMAND") else {
        panic!("COMMAND gives rows")
    };
    let command = |row: &Reply| {
        let text = row.text();
        let (name, rest) = text.split_once(' ').expect("a name");
        let arity: isize = rest
            .split(' ')
            .next()
            .and_then(|word| word.parse().ok())
            .expect("an arity");
        let first = if name == "torc.use" { bucket } else { "k" };
        // As a timeout this is short.
        let words = [name, first].into_iter().chain(std::iter::repeat("0.001"));
        (
            name.to_owned(),
            Vec::from_iter(words.take(arity.unsigned_abs())).join(" "),
        )
    };
    rows.iter().map(command).collect()
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn every_command_runs_with_its_grant_and_changes_nothing_without() {
    let cluster = Secured::start(1);
    let keys = Vec::from_iter(USERS.iter().map(|user| cluster.user(user.0)));
    let admin = keys.last().expect("the admin's");
    for (database, bucket) in [(0, "redis"), (1, "strong")] {
        let connect = |key: &str| cluster.client(0, key, database);
        let commands = commands(&mut connect(admin), bucket);
        assert_eq!(commands.len(), ALL.iter().flat_map(|list| list.split(' ')).count());
        let state = || ["GET k", "PTTL k", "DBSIZE", "TORC.WATCH k"].map(|line| connect(admin).call(line));
        assert_eq!(connect(admin).call("SET k kept"), Reply::ok());
        let before = state();

        let mut allowed = Vec::new();
        for (name, line) in &commands {
            assert!(is_among(name, ALL), "no list has {name}");
            let told = cluster.unauthenticated(0).call(line).text();
            assert_eq!(
                told == "NOAUTH Authentication required.",
                !is_among(name, &[BEFORE_AUTH]),
                "{line}: {told}"
            );
            for (key, (grants, lists)) in keys.iter().zip(USERS) {
                if is_among(name, &[OF_THE_CONNECTION]) || is_among(name, lists) {
                    allowed.push((key, grants, line));
                    continue;
                }
                let mut client = connect(key);
                assert!(is_forbidden(&client.call(line)), "{line} with '{grants}' in {bucket}");
                client.call("MULTI");
                assert!(
                    is_forbidden(&client.call(line)),
                    "{line} with '{grants}' in a transaction in {bucket}"
                );
                assert!(client.call("EXEC").text().starts_with("EXECABORT"));
            }
        }
        assert_eq!(state(), before);

        for (key, grants, line) in allowed {
            let told = connect(key).call(line).text();
            let has_run = !told.starts_with("NOPERM") && !told.starts_with("NOAUTH");
            assert!(has_run, "{line} with '{grants}' in {bucket}: {told}");
        }
    }
}
