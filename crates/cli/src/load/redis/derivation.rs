//! Writes that Torc lacks, but whose effect follows from what their keys hold. Each becomes reads, and then writes that
//! Torc has.

use bytes::Bytes;
use torc_redis::number;

use super::translation::{Command, Read, is};

/// The commands with the same effect; `None` if the write is malformed, or a read has failed.
pub(crate) fn derive(words: &[Bytes], read: Read) -> Option<Vec<Command>> {
    let [name, key, second, rest @ ..] = words else {
        return None;
    };
    match &name.to_ascii_lowercase()[..] {
        b"lmovem" => move_elements(key, second, rest, read),
        b"zmove" => Some(move_scored(key, second, &read(range_to_move(key, rest)?)?)),
        b"zmovemember" => Some(move_scored(key, second, &members_to_move(key, second, rest, read)?)),
        b"xnack" => give_back(key, second, rest, read),
        b"hpexpireat" => shorten_expiry(key, second, rest, read),
        _ => None,
    }
}

fn with(name: &'static str, key: &Bytes, rest: impl IntoIterator<Item = Bytes>) -> Command {
    [name.into(), key.clone()].into_iter().chain(rest).collect()
}

fn digits(number: i64) -> Bytes {
    number.to_string().into()
}

fn positive(word: &[u8]) -> Option<i64> {
    number::integer(word).filter(|count| *count > 0)
}

/// Splits `… KEYWORD count item…` into the items, and the options before and after them.
fn listed<'a>(words: &'a [Bytes], keyword: &str) -> Option<(&'a [Bytes], Vec<Bytes>)> {
    let at = words.iter().position(|word| is(word, keyword))?;
    let count = usize::try_from(positive(words.get(at + 1)?)?).ok()?;
    let (items, after) = words[at + 2..].split_at_checked(count)?;
    Some((items, [&words[..at], after].concat()))
}

/// `LMOVEM source target from to [COUNT|EXACTLY count OBO|BULK]`. EXACTLY has held, since the command was sent.
fn move_elements(source: &Bytes, target: &Bytes, rest: &[Bytes], read: Read) -> Option<Vec<Command>> {
    let [from, to, _, count, order] = rest else {
        return Some(vec![with("LMOVE", source, [target].into_iter().chain(rest).cloned())]);
    };
    let count = positive(count)?;
    let is_from_left = is(from, "left");
    let is_to_left = is(to, "left");
    let range = if is_from_left { [0, count - 1] } else { [-count, -1] };
    let mut elements = read(with("LRANGE", source, range.map(digits)))?;
    if elements.is_empty() {
        return Some(Vec::new());
    }
    // One by one, they are pushed as they were popped. In bulk, they keep their order from left to right.
    if if is(order, "obo") { !is_from_left } else { is_to_left } {
        elements.reverse();
    }
    let mut writes = vec![
        with(if is_from_left { "LPOP" } else { "RPOP" }, source, [digits(count)]),
        with(if is_to_left { "LPUSH" } else { "RPUSH" }, target, elements),
    ];
    // A list that is moved onto itself keeps its expiry, even if the pop empties it.
    if source == target
        && let Some(ms) = positive(read(with("PEXPIRETIME", source, []))?.first()?)
    {
        writes.push(with("PEXPIREAT", source, [digits(ms)]));
    }
    Some(writes)
}

/// The ZRANGE for what follows the keys of ZMOVE: `MIN|MAX|BYSCORE low high [COUNT count]`.
fn range_to_move(source: &Bytes, rest: &[Bytes]) -> Option<Command> {
    let (selection, count) = match rest {
        [selection @ .., name, count] if is(name, "count") => (selection, Some(positive(count)?)),
        selection => (selection, None),
    };
    let ranks = [0, count.unwrap_or(1) - 1].map(digits);
    let range = match selection {
        [end] if is(end, "min") => ranks.to_vec(),
        [end] if is(end, "max") => [&ranks[..], &["REV".into()]].concat(),
        [by, low, high] if is(by, "byscore") => {
            let limit = ["LIMIT".into(), digits(0), digits(count.unwrap_or(-1))];
            [&[low.clone(), high.clone(), by.clone()][..], &limit].concat()
        }
        _ => return None,
    };
    Some(with("ZRANGE", source, range.into_iter().chain(["WITHSCORES".into()])))
}

/// Members and their scores, for what follows the keys of ZMOVEMEMBER: `[NX|XX] MEMBERS count member…`.
fn members_to_move(source: &Bytes, target: &Bytes, rest: &[Bytes], read: Read) -> Option<Vec<Bytes>> {
    let (members, conditions) = listed(rest, "members")?;
    let scores = read(with("ZMSCORE", source, members.to_vec()))?;
    let scores_there = read(with("ZMSCORE", target, members.to_vec()))?;
    let mut scored = Vec::new();
    for ((member, score), there) in members.iter().zip(scores).zip(scores_there) {
        let condition = if there.is_empty() { "nx" } else { "xx" };
        if !score.is_empty() && conditions.iter().all(|word| is(word, condition)) {
            scored.extend([member.clone(), score]);
        }
    }
    Some(scored)
}

fn move_scored(source: &Bytes, target: &Bytes, scored: &[Bytes]) -> Vec<Command> {
    if scored.is_empty() || source == target {
        return Vec::new();
    }
    vec![
        with("ZREM", source, scored.iter().step_by(2).cloned()),
        with("ZADD", target, scored.iter().rev().cloned()),
    ]
}

/// `XNACK key group SILENT|FAIL|FATAL IDS count id… [RETRYCOUNT count] [FORCE]`. As in a snapshot, the entries go to a
/// consumer with an empty name.
fn give_back(key: &Bytes, group: &Bytes, rest: &[Bytes], read: Read) -> Option<Vec<Command>> {
    let (ids, options) = listed(rest, "ids")?;
    let has = |name: &str| options.iter().any(|word| is(word, name));
    let given = options.iter().skip_while(|word| !is(word, "retrycount")).nth(1);
    let mut claims = Vec::new();
    for id in ids {
        let pending = read(with(
            "XPENDING",
            key,
            [group.clone(), id.clone(), id.clone(), digits(1)],
        ))?;
        let before = match pending.get(3) {
            Some(deliveries) => number::integer(deliveries)?,
            None if has("force") => 0,
            None => continue,
        };
        let deliveries = match given {
            Some(given) => given.clone(),
            None if has("fatal") => digits(i64::MAX),
            None => digits(before.saturating_sub(has("silent").into()).max(0)),
        };
        let options = ["TIME", "0", "FORCE", "JUSTID", "RETRYCOUNT"].map(Bytes::from);
        let claim = [group.clone(), Bytes::new(), digits(0), id.clone()];
        claims.push(with(
            "XCLAIM",
            key,
            claim.into_iter().chain(options).chain([deliveries]),
        ));
    }
    Some(claims)
}

/// Valkey's `HPEXPIREAT key time XX LT FIELDS count field…`, which spares the fields that never expire.
fn shorten_expiry(key: &Bytes, ms: &Bytes, rest: &[Bytes], read: Read) -> Option<Vec<Command>> {
    let (fields, _) = listed(rest, "fields")?;
    let mut writes = Vec::new();
    for field in fields {
        let named = ["FIELDS".into(), digits(1), field.clone()];
        if positive(read(with("HPEXPIRETIME", key, named.clone()))?.first()?).is_some() {
            writes.push(with(
                "HPEXPIREAT",
                key,
                [ms.clone(), "LT".into()].into_iter().chain(named),
            ));
        }
    }
    Some(writes)
}
