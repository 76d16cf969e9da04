//! The command shapes of the sweep: what applications send, each with the data that it works on.

use crate::base::draw::Draw;

/// Makes commands. They are separated by `; `, and their words by spaces.
pub type Commands = fn(&mut Call) -> String;

pub struct Shape {
    pub name: &'static str,
    /// The usual [`Call::size`].
    pub size: u64,
    /// Prepares one key.
    pub fill: Commands,
    pub operation: Commands,
    /// How many keys take turns.
    pub keys: u64,
    /// Lua, whose SHA-1 is then in [`Call::script`].
    pub script: Option<&'static str>,
}

/// What the commands of one operation are made of.
pub struct Call {
    pub key: String,
    pub size: u64,
    /// How many operations this key has had.
    pub turn: u64,
    pub script: String,
    pub draw: Draw,
}

impl Call {
    /// A random number below the size.
    fn any(&mut self) -> u64 {
        self.draw.below(self.size)
    }

    fn any_member(&mut self) -> String {
        member(self.any())
    }

    fn text(&mut self, bytes: u64) -> String {
        let mut text = String::new();
        while (text.len() as u64) < bytes {
            text += &format!("{:016x}", self.draw.below(u64::MAX));
        }
        text.truncate(bytes as usize);
        text
    }

    /// Longitude and latitude within one square degree.
    fn point(&mut self) -> String {
        format!("2.{:04} 48.{:04}", self.draw.below(10_000), self.draw.below(10_000))
    }

    /// The command `name` on the key, with these arguments.
    fn on(&self, name: &str, arguments: impl std::fmt::Display) -> String {
        format!("{name} {} {arguments}", self.key)
    }

    /// The command `name` on the key, with arguments for each number below the size.
    fn with_each(&mut self, name: &str, arguments: fn(&mut Self, u64) -> String) -> String {
        let all = self.each(" ", arguments);
        self.on(name, all)
    }

    fn each(&mut self, between: &str, words: fn(&mut Self, u64) -> String) -> String {
        Vec::from_iter((0..self.size).map(|at| words(self, at))).join(between)
    }
}

fn member(number: u64) -> String {
    format!("user:{number:08}")
}

const fn shape(name: &'static str, size: u64, fill: Commands, operation: Commands) -> Shape {
    Shape {
        name,
        size,
        fill,
        operation,
        keys: 16,
        script: None,
    }
}

impl Shape {
    /// For large keys, so that all data fit the cache.
    const fn on_keys(mut self, keys: u64) -> Self {
        self.keys = keys;
        self
    }

    const fn calling(mut self, script: &'static str) -> Self {
        self.script = Some(script);
        self
    }
}

const NOTHING: Commands = |_| "PING".to_owned();
const STRING: Commands = |c| format!("SET {} {}", c.key.clone(), c.text(c.size));
const STRINGS: Commands = |c| {
    let pairs = c.each(" ", |c, at| format!("{}:{at} {}", c.key.clone(), c.text(100)));
    format!("MSET {pairs}")
};
const HASH: Commands = |c| c.with_each("HSET", |c, at| format!("{} {}", member(at), c.text(30)));
const MESSAGES: Commands = |c| c.with_each("RPUSH", |c, _| c.text(200));
const IDS: Commands = |c| c.with_each("RPUSH", |_, at| member(at));
const SET: Commands = |c| c.with_each("SADD", |_, at| member(at));
const RANKING: Commands = |c| c.with_each("ZADD", |_, at| format!("{at} {}", member(at)));
const NAMES: Commands = |c| c.with_each("ZADD", |_, at| format!("0 {}", member(at)));
const PLACES: Commands = |c| c.with_each("GEOADD", |c, at| format!("{} {}", c.point(), member(at)));
const SKETCH: Commands = |c| c.with_each("PFADD", |_, at| member(at));
const STREAM: Commands = |c| c.each("; ", |c, _| format!("XADD {} * body {}", c.key.clone(), c.text(100)));
const GROUP: Commands = |c| c.on("XGROUP CREATE", "workers 0 MKSTREAM");
const NEW_ENTRIES: Commands = |c| c.on("XREADGROUP GROUP workers first STREAMS", ">");
const PENDING: Commands = |c| [GROUP(c), STREAM(c), NEW_ENTRIES(c)].join("; ");
const DOCUMENT: Commands = |c| {
    let rows = c.each(",", |c, at| format!(r#"{{"id":{at},"name":"{}"}}"#, c.text(12)));
    c.on("SET", format!(r#"{{"visits":0,"rows":[{rows}]}}"#))
};
const SCRIPT: Commands = |c| format!("EVALSHA {} 1 {} {}", c.script, c.key, c.size);

/// Fills the key, and a second one that shares half of its members.
fn pair(call: &mut Call, name: &str, fill: Commands, arguments: fn(&mut Call, u64) -> String) -> String {
    let first = fill(call);
    let second = call.each(" ", arguments);
    format!("{first}; {name} {}-b {second}", call.key)
}

const TWO_SETS: Commands = |c| pair(c, "SADD", SET, |c, at| member(at + c.size / 2));
const TWO_RANKINGS: Commands = |c| pair(c, "ZADD", RANKING, |c, at| format!("{at} {}", member(at + c.size / 2)));
const TWO_SKETCHES: Commands = |c| pair(c, "PFADD", SKETCH, |c, at| member(at + c.size / 2));
const TWO_STRINGS: Commands = |c| format!("{}; SET {}-b {}", STRING(c), c.key.clone(), c.text(c.size));

const READ_FIELDS: &str = "for at = 1, ARGV[1] do redis.call('HGET', KEYS[1], ('user:%08d'):format(at - 1)) end";
const COUNT_VISIT: &str = "local page = cjson.decode(redis.call('GET', KEYS[1])) page.visits = page.visits + 1 \
    redis.call('SET', KEYS[1], cjson.encode(page))";
const SORT_NUMBERS: &str = "local all = {} for at = 1, ARGV[1] do all[at] = at * 613 % 997 end \
    table.sort(all, function(a, b) return a > b end) return all[1]";

/// The walks over all keys come first, while the database has only their own.
#[rustfmt::skip]
pub const SHAPES: &[Shape] = &[
    shape("KEYS", 1_000, STRINGS, |_| "KEYS session:*".to_owned()).on_keys(1),
    shape("SCAN MATCH", 100, NOTHING, |c| format!("SCAN 0 MATCH session:* COUNT {}", c.size)),
    shape("SCAN", 100, NOTHING, |c| format!("SCAN 0 COUNT {}", c.size)),

    shape("SET", 100, NOTHING, STRING),
    shape("SET EX", 100, NOTHING, |c| STRING(c) + " EX 3600"),
    shape("SET, long", 10_000, NOTHING, STRING),
    shape("SET, DEL", 100, NOTHING, |c| format!("{}; DEL {}", STRING(c), c.key)),
    shape("GET", 100, STRING, |c| c.on("GET", "")),
    shape("GET, long", 10_000, STRING, |c| c.on("GET", "")),
    shape("MSET", 20, NOTHING, STRINGS),
    shape("MGET", 20, STRINGS, |c| format!("MGET {}", c.each(" ", |c, at| format!("{}:{at}", c.key)))),
    shape("EXPIRE", 5_000, STRING, |c| c.on("EXPIRE", 3_600 + c.turn)),
    shape("TTL", 5_000, STRING, |c| c.on("TTL", "")),
    shape("APPEND", 20_000, STRING, |c| c.on("APPEND", "a-line-of-a-log")),
    shape("MULTI INCR EXPIRE", 100, NOTHING, |c| {
        format!("MULTI; INCR {0}:{1}; EXPIRE {0}:{1} 3600; EXEC", c.key, c.turn % c.size)
    }),
    shape("SETBIT", 100_000, STRING, |c| format!("SETBIT {} {} 1", c.key.clone(), 8 * c.any())),
    shape("GETBIT", 100_000, STRING, |c| format!("GETBIT {} {}", c.key.clone(), 8 * c.any())),
    shape("BITCOUNT", 100_000, STRING, |c| c.on("BITCOUNT", "")).on_keys(2),
    shape("BITOP", 10_000, TWO_STRINGS, |c| format!("BITOP AND {0}-c {0} {0}-b", c.key)),
    shape("PFADD", 500, SKETCH, |c| c.on("PFADD", c.turn)),
    shape("PFCOUNT", 500, SKETCH, |c| c.on("PFCOUNT", "")),
    shape("PFMERGE", 500, TWO_SKETCHES, |c| format!("PFMERGE {0}-c {0} {0}-b", c.key)),

    shape("HSET", 100, HASH, |c| format!("HSET {} {} {}", c.key.clone(), c.any_member(), c.text(30))),
    shape("HINCRBY", 100, HASH, |c| c.on("HINCRBY", "visits 1")),
    shape("HGET", 100, HASH, |c| format!("HGET {} {}", c.key.clone(), c.any_member())),
    shape("HMGET", 10, HASH, |c| c.with_each("HMGET", |_, at| member(at))),
    shape("HGETALL", 20, HASH, |c| c.on("HGETALL", "")),
    shape("HSCAN", 1_000, HASH, |c| c.on("HSCAN", format!("0 COUNT {}", c.size / 10))).on_keys(2),
    shape("HEXPIRE", 100, HASH, |c| format!("HEXPIRE {} 3600 FIELDS 1 {}", c.key.clone(), c.any_member())),

    shape("LPUSH, RPOP", 100, MESSAGES, |c| format!("LPUSH {0} {1}; RPOP {0}", c.key.clone(), c.text(200))),
    shape("LPUSH, LTRIM", 100, IDS, |c| format!("LPUSH {0} {1}; LTRIM {0} 0 {2}", c.key, c.turn, c.size - 1)),
    shape("LMOVE", 100, MESSAGES, |c| format!("LMOVE {0} {0} LEFT RIGHT", c.key)),
    shape("LRANGE", 100, IDS, |c| c.on("LRANGE", "0 -1")),
    shape("LRANGE, long", 100, MESSAGES, |c| c.on("LRANGE", "0 -1")),
    shape("LINDEX", 1_000, IDS, |c| format!("LINDEX {} {}", c.key.clone(), c.any())).on_keys(4),
    shape("LPOS", 1_000, MESSAGES, |c| format!("LPOS {} {}", c.key.clone(), c.text(200))).on_keys(2),
    shape("LREM, RPUSH", 1_000, IDS, |c| {
        format!("LREM {0} 0 {1}; RPUSH {0} {1}", c.key.clone(), c.any_member())
    }).on_keys(4),

    shape("SADD, SREM", 500, SET, |c| {
        format!("SADD {0} {1}; SREM {0} {2}", c.key, member(c.size + c.turn), member(c.turn))
    }),
    shape("SISMEMBER", 1_000, SET, |c| format!("SISMEMBER {} {}", c.key.clone(), c.any_member())).on_keys(4),
    shape("SMEMBERS", 100, SET, |c| c.on("SMEMBERS", "")),
    shape("SRANDMEMBER", 1_000, SET, |c| c.on("SRANDMEMBER", 10)).on_keys(4),
    shape("SINTER", 500, TWO_SETS, |c| format!("SINTER {0} {0}-b", c.key)).on_keys(2),
    shape("SUNIONSTORE", 200, TWO_SETS, |c| format!("SUNIONSTORE {0}-c {0} {0}-b", c.key)),
    shape("SORT", 200, SET, |c| c.on("SORT", "ALPHA LIMIT 0 20")).on_keys(4),

    shape("ZINCRBY", 500, RANKING, |c| format!("ZINCRBY {} {} {}", c.key.clone(), c.any(), c.any_member())),
    shape("ZREVRANK", 1_000, RANKING, |c| format!("ZREVRANK {} {}", c.key.clone(), c.any_member())).on_keys(4),
    shape("ZREVRANGE", 200, RANKING, |c| c.on("ZREVRANGE", format!("0 {} WITHSCORES", c.size / 10 - 1))),
    shape("ZRANGEBYLEX", 1_000, NAMES, |c| {
        format!("ZRANGEBYLEX {} [{} + LIMIT 0 10", c.key.clone(), c.any_member())
    }).on_keys(2),
    shape("ZADD, ZPOPMIN", 500, RANKING, |c| format!("ZADD {0} {1} {1}; ZPOPMIN {0}", c.key, c.size + c.turn)),
    shape("a sliding window", 100, RANKING, |c| {
        let trim = c.on("ZREMRANGEBYSCORE", format!("0 {}", c.turn));
        format!("MULTI; {trim}; ZADD {0} {1} {1}; ZCARD {0}; EXPIRE {0} 3600; EXEC", c.key, c.size + c.turn)
    }),
    shape("ZUNIONSTORE", 200, TWO_RANKINGS, |c| format!("ZUNIONSTORE {0}-c 2 {0} {0}-b", c.key)),
    shape("ZINTERSTORE", 200, TWO_RANKINGS, |c| format!("ZINTERSTORE {0}-c 2 {0} {0}-b", c.key)),
    shape("GEOSEARCH", 2_000, PLACES, |c| {
        format!("GEOSEARCH {} FROMLONLAT {} BYRADIUS 5 km ASC COUNT 10", c.key.clone(), c.point())
    }).on_keys(1),

    shape("XADD MAXLEN", 100, STREAM, |c| format!("XADD {} MAXLEN ~ {} * n {}", c.key, c.size, c.turn)),
    shape("XRANGE", 50, STREAM, |c| c.on("XRANGE", "- +")).on_keys(4),
    shape("XADD, XREADGROUP, XACK", 1, GROUP, |c| {
        let added = c.each("; ", |c, at| c.on("XADD", format!("{}-{at} n {at}", c.turn + 1)));
        let ids = c.each(" ", |c, at| format!("{}-{at}", c.turn + 1));
        [added, NEW_ENTRIES(c), c.on("XACK", format!("workers {ids}"))].join("; ")
    }),
    shape("XREADGROUP, empty", 100, PENDING, NEW_ENTRIES).on_keys(4),
    shape("XPENDING", 100, PENDING, |c| c.on("XPENDING", "workers IDLE 3600000 - + 10")).on_keys(4),
    shape("XAUTOCLAIM", 100, PENDING, |c| c.on("XAUTOCLAIM", "workers second 3600000 0")).on_keys(4),

    shape("Lua: calls", 10, HASH, SCRIPT).calling(READ_FIELDS),
    shape("Lua: cjson", 10, DOCUMENT, SCRIPT).calling(COUNT_VISIT),
    shape("Lua: a sort", 100, NOTHING, SCRIPT).calling(SORT_NUMBERS),
];
