//! Finds the writes whose result Redis leaves open. It logs them as they were sent, but what they store may depend on
//! the server's sort algorithm or encodings, so running them again may give another result.
//!
//! Such a write is certain all the same unless its keys hold ties at the wrong place, so those are read first.

use bytes::Bytes;
use torc_redis::number;

use super::translation::{Command, Read, is};

/// A key to which a write may give another value than at the source.
#[derive(Debug, PartialEq)]
pub(crate) struct Open {
    pub key: Bytes,
    pub why: &'static str,
    /// Torc can't run the write at all.
    pub is_unknown: bool,
}

/// Call this before the write is applied. If a read fails, the result counts as open.
pub(crate) fn examine(words: &[Bytes], read: Read) -> Option<Open> {
    let name = words.first()?;
    if is(name, "sort") {
        sort(words, read)
    } else if is(name, "zremrangebylex") {
        lexical_range(words.get(1)?, words.get(1..4)?, read)
    } else if is(name, "zrangestore") && words.iter().skip(5).any(|word| is(word, "bylex")) {
        lexical_range(&words[1], &words[2..5], read)
    } else if is(name, "geosearchstore") {
        search("GEOSEARCH", words.get(1), words.get(2..3)?, &words[3..], read)
    } else if is(name, "georadius") {
        search("GEORADIUS_RO", None, words.get(1..6)?, &words[6..], read)
    } else if is(name, "georadiusbymember") {
        search("GEORADIUSBYMEMBER_RO", None, words.get(1..5)?, &words[5..], read)
    } else {
        None
    }
}

fn open(key: &Bytes, why: &'static str) -> Open {
    Open {
        key: key.clone(),
        why,
        is_unknown: false,
    }
}

/// Redis breaks a tie of numbers by the elements themselves, but no tie of `BY … ALPHA`.
fn sort(words: &[Bytes], read: Read) -> Option<Open> {
    let mut query: Command = vec!["SORT_RO".into(), words.get(1)?.clone()];
    let mut by = None;
    let mut target = None;
    let mut gets = Vec::new();
    let mut page = 0..usize::MAX;
    let mut rest = &words[2..];
    while let Some(name) = rest.split_off_first() {
        if is(name, "by") {
            // A pattern without a star turns sorting off.
            by = Some(rest.split_off_first().filter(|pattern| pattern.contains(&b'*'))?);
        } else if is(name, "get") {
            gets.push(rest.split_off_first()?.clone());
        } else if is(name, "store") {
            target = rest.split_off_first();
        } else if is(name, "limit") {
            let start = usize::try_from(number::integer(rest.split_off_first()?)?).unwrap_or(0);
            let count = usize::try_from(number::integer(rest.split_off_first()?)?).unwrap_or(usize::MAX);
            page = start..start.saturating_add(count);
        } else {
            query.push(name.clone());
        }
    }
    if !query[2..].iter().any(|word| is(word, "alpha")) {
        return None;
    }
    let target = target?;
    let by = by?;
    if gets.is_empty() {
        gets.push("#".into());
    }
    query.extend(["BY".into(), by.clone()]);
    query.extend(
        [by].into_iter()
            .chain(&gets)
            .flat_map(|pattern| ["GET".into(), pattern.clone()]),
    );
    let is_certain = read(query).is_some_and(|texts| {
        // Each row is a weight, and what is stored for its element.
        let rows = Vec::from_iter(texts.chunks(1 + gets.len()));
        let mut end = 0;
        rows.chunk_by(|one, next| one[0] == next[0]).all(|tied| {
            let start = end;
            end += tied.len();
            start.max(page.start) >= end.min(page.end) || tied.iter().all(|row| *row == tied[0])
        })
    });
    (!is_certain).then(|| open(target, "it sorts elements of equal weight"))
}

/// A range of names is defined only if the set is in their order, as it is if all scores are equal. `range` is the
/// set's key and the two bounds.
fn lexical_range(target: &Bytes, range: &[Bytes], read: Read) -> Option<Open> {
    let [key, bounds @ ..] = range else { return None };
    let mut ranks = |from: &'static str, to: &'static str| {
        read(vec![
            "ZRANGE".into(),
            key.clone(),
            from.into(),
            to.into(),
            "WITHSCORES".into(),
        ])
    };
    let mut is_certain = || {
        let has_one_score = ranks("0", "0")?.pop() == ranks("-1", "-1")?.pop();
        Some(has_one_score || ranks("0", "-1")?.iter().step_by(2).is_sorted())
    };
    let is_unbounded = bounds.iter().all(|bound| bound == "-" || bound == "+");
    (!is_unbounded && is_certain() != Some(true)).then(|| open(target, "it selects by name among different scores"))
}

/// COUNT cuts a search off. That is open with ANY, and between two places at the same distance. `reader` is the command
/// that only reads, and `start` its words before the options.
fn search(
    reader: &'static str,
    target: Option<&Bytes>,
    start: &[Bytes],
    options: &[Bytes],
    read: Read,
) -> Option<Open> {
    let mut query = [&[reader.into()], start].concat();
    let has_target = target.is_some();
    let mut target = target;
    let mut count = None;
    let mut is_any = false;
    let mut rest = options;
    while let Some(name) = rest.split_off_first() {
        let width = match &name.to_ascii_lowercase()[..] {
            b"bypolygon" => {
                let open = open(target?, "Torc can't search by polygon");
                return Some(Open {
                    is_unknown: true,
                    ..open
                });
            }
            b"store" | b"storedist" if !has_target => {
                target = rest.split_off_first();
                continue;
            }
            b"count" => {
                count = usize::try_from(number::integer(rest.split_off_first()?)?).ok();
                continue;
            }
            b"any" | b"storedist" => {
                is_any |= is(name, "any");
                continue;
            }
            b"frommember" => 1,
            b"fromlonlat" | b"byradius" => 2,
            b"bybox" => 3,
            _ => 0,
        };
        query.push(name.clone());
        query.extend_from_slice(rest.split_off(..width)?);
    }
    let count = count.filter(|count| *count > 0)?;
    let target = target?;
    let one_more = count.saturating_add(1).min(i64::MAX as usize);
    query.extend(["WITHDIST".into(), "COUNT".into(), one_more.to_string().into()]);
    let is_certain = read(query).is_some_and(|texts| {
        let distances = Vec::from_iter(texts.iter().skip(1).step_by(2));
        distances.len() <= count || (!is_any && distances[count - 1] != distances[count])
    });
    (!is_certain).then(|| open(target, "its COUNT chooses among places that qualify equally"))
}
