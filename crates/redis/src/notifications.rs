//! Keyspace notifications: Redis's events for what a command has done to each key. They are published with the commit.

use bytes::Bytes;
use torc_txn::{KeyChange, KeyEvent};

use crate::execution::flags::READ;
use crate::execution::spec::Spec;
use crate::execution::tx::Tx;
use crate::protocol::reserved_keys::STAGING_PREFIX;
use crate::protocol::word::Word;

/// The letters of `notify-keyspace-events`, from the lowest bit up. The cluster stores the bits, so the order is fixed.
const LETTERS: &[u8] = b"g$lshzxetdnKEm";
/// The bits that the letter `A` stands for.
const ALL: u16 = (1 << 10) - 1;

#[derive(Clone, Copy, PartialEq)]
struct Event<'a> {
    /// The letter of `notify-keyspace-events` that turns it on.
    class: u8,
    name: &'a str,
}

impl Event<'_> {
    const SET: Self = Self {
        class: b'$',
        name: "set",
    };
}

/// Parses a value of `notify-keyspace-events` into its bits.
pub fn parse_events(letters: &[u8]) -> Option<u16> {
    let bits_of = |letter: u8| if letter == b'A' { Some(ALL) } else { bit_of(letter) };
    letters
        .iter()
        .try_fold(0, |bits, letter| Some(bits | bits_of(*letter)?))
}

/// Formats the bits of `notify-keyspace-events` as Redis does.
pub fn events_text(bits: u16) -> String {
    let (all, rest) = if bits & ALL == ALL {
        ("A", bits & !ALL)
    } else {
        ("", bits)
    };
    let letters = LETTERS.iter().filter(|letter| has(rest, **letter));
    all.chars().chain(letters.map(|letter| char::from(*letter))).collect()
}

fn bit_of(letter: u8) -> Option<u16> {
    LETTERS.iter().position(|known| *known == letter).map(|at| 1 << at)
}

fn has(bits: u16, letter: u8) -> bool {
    bit_of(letter).is_some_and(|bit| bits & bit != 0)
}

/// Publishes `keymiss` for each missing key that a command is about to read.
pub(crate) async fn on_read(tx: &Tx, spec: &Spec, words: &[Bytes]) {
    let (first, last, _) = spec.keys;
    if !has(tx.context().events, b'm') || !spec.has(READ) || first == 0 {
        return;
    }
    let end = if last < 0 { words.len() } else { last as usize + 1 };
    for key in words.iter().take(end).skip(first as usize) {
        if tx.head_front(key).await == Ok(None) {
            publish(tx, b'm', "keymiss", key);
        }
    }
}

/// Publishes the changes of keys since the last call. Each that is no expiry or eviction is attributed to this command.
pub(crate) fn notify(tx: &Tx, command: &str, words: &[Bytes]) {
    let mut events = merged(tx.take_events());
    let is_move = matches!(command, "lmove" | "blmove" | "rpoplpush" | "brpoplpush");
    let is_rename = matches!(command, "rename" | "renamenx");
    // For a move between lists, Redis announces the push before the pop.
    events.sort_by_key(|event| is_move && event.key == words[1] && event.change != KeyChange::Expired);
    for KeyEvent {
        key,
        change,
        has_new_expiry,
    } in events
    {
        let send = |class: u8, name: &str| publish(tx, class, name, &key);
        match change {
            KeyChange::Expired => send(b'x', "expired"),
            KeyChange::Evicted => send(b'e', "evicted"),
            KeyChange::Removed => {
                if is_rename {
                    publish(tx, b'n', "new", &words[2]);
                }
                removal_of(command, words, &key).inspect(|event| send(event.class, event.name));
                if !is_rename {
                    send(b'g', "del");
                }
            }
            KeyChange::Created | KeyChange::Written => {
                // To Redis, a key that is replaced as a whole is new.
                if (change == KeyChange::Created && !is_rename) || matches!(command, "copy" | "restore") {
                    send(b'n', "new");
                }
                let write = write_of(command, words, &key, has_new_expiry);
                for Event { class, name } in write.into_iter().chain(removal_of(command, words, &key)) {
                    send(class, name);
                }
                if (has_new_expiry || names_expiry(command, words)) && write == Some(Event::SET) {
                    send(b'g', "expire");
                }
            }
        }
    }
}

/// True for a SET with an expiry. That may equal the key's old one, in which case the write shows no new expiry.
fn names_expiry(command: &str, words: &[Bytes]) -> bool {
    let is_expiry = |word: &Bytes| ["ex", "px", "exat", "pxat"].iter().any(|option| word.is(option));
    let options_at = match command {
        "setex" | "psetex" => return true,
        "set" => 3,
        "msetex" => (words[1].integer().unwrap_or_default() as usize)
            .saturating_add(1)
            .saturating_mul(2),
        _ => return false,
    };
    words.iter().skip(options_at).any(is_expiry)
}

/// Merges consecutive writes of one key into one event, and drops the events of an import's staging keys.
fn merged(mut events: Vec<KeyEvent>) -> Vec<KeyEvent> {
    events.retain(|event| !event.key.starts_with(STAGING_PREFIX));
    events.dedup_by(|later, earlier| {
        let is_own = |event: &KeyEvent| !matches!(event.change, KeyChange::Expired | KeyChange::Evicted);
        let is_same = later.key == earlier.key && is_own(later) && is_own(earlier);
        if is_same {
            earlier.has_new_expiry |= later.has_new_expiry;
            earlier.change = match (earlier.change, later.change) {
                (_, KeyChange::Removed) => KeyChange::Removed,
                (KeyChange::Removed, _) => KeyChange::Written,
                (first, _) => first,
            };
        }
        is_same
    });
    events
}

/// The event of a command that takes elements from this key.
fn removal_of<'a>(command: &'a str, words: &[Bytes], key: &Bytes) -> Option<Event<'a>> {
    let is_source = || *key == words[1];
    // The direction comes after the keys, which may have any name.
    let last_is = |this: &str, other: &str| {
        words
            .iter()
            .rfind(|word| word.is(this) || word.is(other))
            .is_some_and(|word| word.is(this))
    };
    let (class, name) = match command {
        "lpop" | "rpop" | "lrem" | "ltrim" => (b'l', command),
        "blpop" | "brpop" => (b'l', &command[1..]),
        "lmpop" | "blmpop" => (b'l', if last_is("left", "right") { "lpop" } else { "rpop" }),
        "lmove" | "blmove" if is_source() => (b'l', if words[3].is("left") { "lpop" } else { "rpop" }),
        "rpoplpush" | "brpoplpush" if is_source() => (b'l', "rpop"),
        "srem" | "spop" => (b's', command),
        "smove" if is_source() => (b's', "srem"),
        "hdel" | "hgetdel" => (b'h', "hdel"),
        "hexpired" => (b'h', command),
        "zrem" | "zpopmin" | "zpopmax" | "zremrangebyrank" | "zremrangebyscore" | "zremrangebylex" => (b'z', command),
        "bzpopmin" | "bzpopmax" => (b'z', &command[1..]),
        "zmpop" | "bzmpop" => (b'z', if last_is("min", "max") { "zpopmin" } else { "zpopmax" }),
        "rename" | "renamenx" if is_source() => (b'g', "rename_from"),
        _ => return None,
    };
    Some(Event { class, name })
}

/// The event of a command that writes this key, other than by taking elements from it.
fn write_of<'a>(command: &'a str, words: &[Bytes], key: &Bytes, has_new_expiry: bool) -> Option<Event<'a>> {
    let is_target = || *key == words[2];
    let has_word = |option: &str| words[2..].iter().any(|word| word.is(option));
    let (class, name) = match command {
        "set" | "setex" | "psetex" | "setnx" | "getset" | "mset" | "msetex" | "msetnx" | "bitop" => (b'$', "set"),
        "torc.kvput" | "torc.lock" | "torc.mcwrite" => (b'$', "set"),
        "append" | "setrange" | "incrbyfloat" => (b'$', command),
        "setbit" | "bitfield" => (b'$', "setbit"),
        "incr" | "incrby" | "decr" | "decrby" => (b'$', "incrby"),
        "pfadd" | "pfmerge" => (b'$', "pfadd"),
        "getex" if !has_new_expiry && has_word("persist") => (b'g', "persist"),
        "expire" | "expireat" | "pexpire" | "pexpireat" | "getex" | "torc.renew" => (b'g', "expire"),
        "persist" => (b'g', command),
        "rename" | "renamenx" => (b'g', "rename_to"),
        "copy" => (b'g', "copy_to"),
        "restore" | "restore-asking" | "torc.import" => (b'g', "restore"),
        "lpush" | "lpushx" | "rpush" | "rpushx" => (b'l', &command[..5]),
        "linsert" | "lset" => (b'l', command),
        "lmove" | "blmove" if is_target() => (b'l', if words[4].is("left") { "lpush" } else { "rpush" }),
        "rpoplpush" | "brpoplpush" if is_target() => (b'l', "lpush"),
        "sort" => (b'l', "sortstore"),
        "sadd" | "sunionstore" | "sinterstore" | "sdiffstore" => (b's', command),
        "smove" if is_target() => (b's', "sadd"),
        "hset" | "hmset" | "hsetnx" | "hsetex" => (b'h', "hset"),
        "hincrby" | "hincrbyfloat" | "hpersist" => (b'h', command),
        "hgetex" if words[2].is("persist") => (b'h', "hpersist"),
        "hexpire" | "hexpireat" | "hpexpire" | "hpexpireat" | "hgetex" => (b'h', "hexpire"),
        "zincrby" => (b'z', "zincr"),
        "zadd"
            if words[2..]
                .iter()
                .take_while(|word| word.float().is_err())
                .any(|word| word.is("incr")) =>
        {
            (b'z', "zincr")
        }
        "zadd" | "geoadd" => (b'z', "zadd"),
        "zunionstore" | "zinterstore" | "zdiffstore" | "zrangestore" | "geosearchstore" => (b'z', command),
        "georadius" | "georadiusbymember" => (b'z', "georadiusstore"),
        "xadd" | "xtrim" | "xdel" | "xsetid" => (b't', command),
        "xdelex" | "xackdel" => (b't', "xdel"),
        "xgroup" => (
            b't',
            GROUP_EVENTS
                .into_iter()
                .find(|event| words[1].is(&event["xgroup-".len()..]))?,
        ),
        _ => return None,
    };
    Some(Event { class, name })
}

const GROUP_EVENTS: [&str; 4] = ["xgroup-create", "xgroup-delconsumer", "xgroup-destroy", "xgroup-setid"];

/// Publishes one event, if `notify-keyspace-events` turns its class on.
pub(crate) fn publish(tx: &Tx, class: u8, event: &str, key: &[u8]) {
    let context = tx.context();
    if !has(context.events, class) {
        return;
    }
    for database in (0..u16::BITS).filter(|number| context.databases >> number & 1 == 1) {
        for (letter, space, name, message) in [
            (b'K', "keyspace", key, event.as_bytes()),
            (b'E', "keyevent", event.as_bytes(), key),
        ] {
            if has(context.events, letter) {
                let channel = [format!("__{space}@{database}__:").as_bytes(), name].concat();
                tx.publish(channel.into(), Bytes::copy_from_slice(message));
            }
        }
    }
}
