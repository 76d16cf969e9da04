//! What a command in a replication stream or an append-only file means for the copy. A server writes such a command
//! only after it has had an effect, and in forms that it would refuse from a client.

use std::ops::RangeInclusive;

use bytes::Bytes;
use torc_redis::number;

pub(crate) type Command = Vec<Bytes>;
/// Runs a read on the copy as it stands before a write. Returns all strings and numbers of the reply in their order,
/// with an empty string for nil, or `None` if the read has failed.
pub(crate) type Read<'a> = &'a mut dyn FnMut(Command) -> Option<Vec<Bytes>>;

#[derive(Debug, PartialEq)]
pub(crate) enum Effect {
    /// No data changes.
    Nothing,
    Select(u64),
    BeginTransaction,
    EndTransaction,
    /// Commands that Torc has, for the selected database.
    Writes(Vec<Command>),
    /// A write that Torc lacks, and whose effect depends on what its keys hold.
    Derived(Command),
    FlushDatabase,
    FlushAll,
    /// A shard of a cluster deletes the keys of these slots, as after it has given them away.
    FlushSlots(Vec<RangeInclusive<u16>>),
    /// A shard of Valkey begins or ends the import of this name. In between it hides the keys that arrive.
    Import {
        name: Bytes,
        is_over: bool,
    },
    /// A change of the libraries of functions. It may run twice, as each shard of a cluster sends it.
    Libraries(Command),
    /// A change of the cache of scripts, which only Redis 6 sends.
    Scripts(Command),
    Transfer(Transfer),
    Swap([u64; 2]),
    /// Torc has no such command.
    Unknown(Command),
    /// The first words of a command that no node would take.
    TooLarge(Command),
}

/// MOVE, or COPY with a database.
#[derive(Debug, PartialEq)]
pub(crate) struct Transfer {
    pub key: Bytes,
    pub new_key: Bytes,
    pub database: u64,
    pub is_move: bool,
}

pub(crate) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

pub(crate) fn translate(words: Command) -> Effect {
    let name = words.first().map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    let database = |at: usize| number::cursor(words.get(at)?);
    let one = |words: Command| Some(Effect::Writes(vec![words]));
    let effect = match &name[..] {
        b"ping" | b"replconf" | b"publish" | b"spublish" => Some(Effect::Nothing),
        // These change only a HyperLogLog's encoding, or how a stream recognises a repeated XADD.
        b"pfcount" | b"pfdebug" | b"xcfgset" | b"xidmprecord" => Some(Effect::Nothing),
        // These keep a key from eviction, and compress a bitmap, which is a string in Torc.
        b"bless" | b"bitconvert" => Some(Effect::Nothing),
        b"bitroarop" => one([&["BITOP".into()], &words[1..]].concat()),
        b"lmovem" | b"zmove" | b"zmovemember" | b"xnack" => return Effect::Derived(words),
        b"trimslots" => words.get(3..).and_then(flush_of_ranges),
        b"sflush" => flush_of_ranges(&words[1..]),
        b"cluster" => cluster_write(&words[1..]),
        b"select" => database(1).map(Effect::Select),
        b"multi" => Some(Effect::BeginTransaction),
        b"exec" => Some(Effect::EndTransaction),
        b"flushdb" => Some(Effect::FlushDatabase),
        b"flushall" => Some(Effect::FlushAll),
        b"function" => Some(Effect::Libraries(repeatable(&words))),
        b"script" => return Effect::Scripts(words),
        b"swapdb" => database(1).zip(database(2)).map(|pair| Effect::Swap(pair.into())),
        b"move" => database(2).map(|database| transfer(&words[1], &words[1], database, true)),
        b"copy" => match words.iter().skip(3).rposition(|word| is(word, "db")) {
            Some(at) => database(at + 4).map(|database| transfer(&words[1], &words[2], database, false)),
            None => one(words.clone()),
        },
        b"msetex" => sets_of(&words).map(Effect::Writes),
        b"xadd" | b"xtrim" => stream_write(&words),
        b"hsetex" => options_first(&words, 2).and_then(one),
        b"hpexpireat" => options_first(&words, 1).map(field_expiry),
        _ if torc_redis::find(&name).is_some() => return Effect::Writes(vec![words]),
        _ => None,
    };
    effect.unwrap_or(Effect::Unknown(words))
}

fn transfer(key: &Bytes, new_key: &Bytes, database: u64, is_move: bool) -> Effect {
    Effect::Transfer(Transfer {
        key: key.clone(),
        new_key: new_key.clone(),
        database,
        is_move,
    })
}

/// Pairs of a first and a last slot, and perhaps SYNC or ASYNC.
fn flush_of_ranges(words: &[Bytes]) -> Option<Effect> {
    let ranges = words
        .as_chunks()
        .0
        .iter()
        .map(|[first, last]| Some(slot(first)?..=slot(last)?));
    ranges.collect::<Option<_>>().map(Effect::FlushSlots)
}

fn slot(word: &[u8]) -> Option<u16> {
    number::cursor(word)?.try_into().ok()
}

/// What follows CLUSTER. The keys that a migration moves come as ordinary writes.
fn cluster_write(words: &[Bytes]) -> Option<Effect> {
    match words {
        [action, number, ..] if is(action, "flushslot") => flush_of_ranges(&[number.clone(), number.clone()]),
        [action, step, rest @ ..] if is(action, "syncslots") && (is(step, "establish") || is(step, "finish")) => {
            Some(Effect::Import {
                name: rest.iter().skip_while(|word| !is(word, "name")).nth(1)?.clone(),
                is_over: is(step, "finish"),
            })
        }
        [action, ..] if is(action, "syncslots") || is(action, "setslot") => Some(Effect::Nothing),
        _ => None,
    }
}

/// A FUNCTION command that replaces a library instead of failing because it exists.
fn repeatable(words: &[Bytes]) -> Command {
    match words {
        [name, action, .., text] if is(action, "load") => {
            vec![name.clone(), action.clone(), "REPLACE".into(), text.clone()]
        }
        [name, action, dump, policy @ ..] if is(action, "restore") && !policy.iter().any(|word| is(word, "flush")) => {
            vec![name.clone(), action.clone(), dump.clone(), "REPLACE".into()]
        }
        _ => words.to_vec(),
    }
}

/// `MSETEX count key value… options` as one SET for each key. NX or XX has held, since the command was sent.
fn sets_of(words: &[Bytes]) -> Option<Vec<Command>> {
    let count = usize::try_from(number::cursor(words.get(1)?)?).ok()?;
    let (pairs, options) = words[2..].split_at_checked(count.checked_mul(2)?)?;
    let expiry = Vec::from_iter(
        options
            .iter()
            .filter(|word| !is(word, "nx") && !is(word, "xx"))
            .cloned(),
    );
    let set = |pair: &[Bytes]| [&["SET".into()], pair, &expiry].concat();
    (expiry.len() <= 2).then(|| pairs.chunks(2).map(set).collect())
}

/// XADD or XTRIM without the options that only the server had a use for. It has turned a trim with `~` into an exact
/// one, and left its LIMIT standing.
fn stream_write(words: &[Bytes]) -> Option<Effect> {
    let (start, mut rest) = words.split_at_checked(2)?;
    let mut kept = start.to_vec();
    let mut is_rough = false;
    loop {
        let (length, is_kept) = match rest {
            [name, sign, _, ..] if (is(name, "maxlen") || is(name, "minid")) && (is(sign, "=") || is(sign, "~")) => {
                is_rough = is(sign, "~");
                (3, true)
            }
            [name, _, ..] if is(name, "maxlen") || is(name, "minid") => (2, true),
            [name, ..] if ["nomkstream", "delref", "acked"].iter().any(|known| is(name, known)) => (1, true),
            [name, ..] if is(name, "keepref") => (1, false),
            [name, _, ..] if is(name, "limit") || is(name, "idmpauto") => (2, false),
            [name, _, _, ..] if is(name, "idmp") => (3, false),
            _ => break,
        };
        let option = rest.split_off(..length)?;
        kept.extend_from_slice(if is_kept { option } else { &[] });
    }
    // An entry that was added has its id. Redis also sends an XADD that it has recognised as repeated, with `*`.
    if rest.first().is_some_and(|id| is(id, "*")) {
        return Some(Effect::Nothing);
    }
    kept.extend_from_slice(rest);
    // What a rough trim removes depends on the server's blocks, so it can't be repeated here.
    (!is_rough).then(|| Effect::Writes(vec![kept]))
}

/// Moves the options that follow `FIELDS count field…` before it. Each field has `width` words.
fn options_first(words: &[Bytes], width: usize) -> Option<Command> {
    let at = 2 + words.get(2..)?.iter().position(|word| is(word, "fields"))?;
    let count = usize::try_from(number::cursor(words.get(at + 1)?)?).ok()?;
    let (fields, options) = words[at..].split_at_checked(count.checked_mul(width)?.checked_add(2)?)?;
    Some([&words[..at], options, fields].concat())
}

/// HPEXPIREAT with its options first. Valkey takes XX beside GT, which implies it, and beside LT.
fn field_expiry(mut words: Command) -> Effect {
    let conditions = words.get(3..5).unwrap_or_default();
    let has = |name: &str| conditions.iter().any(|word| is(word, name));
    if has("xx") && has("lt") {
        return Effect::Derived(words);
    } else if has("xx") && has("gt") {
        words.splice(3..5, ["GT".into()]);
    }
    Effect::Writes(vec![words])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Command {
        line.split(' ').map(|word| word.to_owned().into()).collect()
    }

    #[test]
    fn what_only_a_replica_accepts_becomes_what_a_client_may_send() {
        for (sent, applied) in [
            ("XADD s MAXLEN = 5 LIMIT 9 1-0 limit 2", "XADD s MAXLEN = 5 1-0 limit 2"),
            ("XADD limit KEEPREF IDMP p i 1-0 f v", "XADD limit 1-0 f v"),
            (
                "XADD s IDMPAUTO p ACKED MINID 1 2-0 f v",
                "XADD s ACKED MINID 1 2-0 f v",
            ),
            ("xtrim s minid = 3-0 limit 9 delref", "xtrim s minid = 3-0 delref"),
            ("MSETEX 2 a nx b 2 NX PXAT 7", "SET a nx PXAT 7; SET b 2 PXAT 7"),
            ("HSETEX fields FIELDS 1 f v PXAT 7", "HSETEX fields PXAT 7 FIELDS 1 f v"),
            ("HPEXPIREAT h 7 FIELDS 1 f GT", "HPEXPIREAT h 7 GT FIELDS 1 f"),
            ("HPEXPIREAT h 7 XX GT FIELDS 1 f", "HPEXPIREAT h 7 GT FIELDS 1 f"),
            ("BITROAROP OR a b c", "BITOP OR a b c"),
            ("COPY db db REPLACE", "COPY db db REPLACE"),
        ] {
            let applied = applied.split("; ").map(words).collect();
            assert_eq!(translate(words(sent)), Effect::Writes(applied));
        }
        assert_eq!(translate(words("XADD s IDMP p i * f v")), Effect::Nothing);
    }

    #[test]
    fn what_torc_lacks_or_is_malformed_is_unknown() {
        for sent in [
            "JSON.SET k $ 1",
            "MSETEX 9 a 1",
            "MOVE k",
            "TRIMSLOTS RANGES 1 0 65536",
            "CLUSTER RESET",
            "SELECT x",
            "XTRIM s MAXLEN ~ 1",
            "HSETEX",
        ] {
            assert_eq!(translate(words(sent)), Effect::Unknown(words(sent)));
        }
    }
}
