//! The meta protocol: `mg`, `ms`, `md`, `ma` and `me`. Each flag is a letter, perhaps with a value.

use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use crate::execution::tx::Tx;
use crate::memcached::item::{Item, Mode, NOT_A_NUMBER, NotWritten, Store};
use crate::memcached::{Answer, BAD_LINE, KEY_BYTES_MAX, PLAIN_GET, number};
use crate::protocol::error::{Error, Result};

/// The known flags. memcached accepts each of them in any command. `P` and `L` are for proxies.
const FLAGS: &[u8] = b"bcfkqstuvxCDEFIJLMNOPRT";
const OPAQUE_BYTES_MAX: usize = 32;

struct Request<'a> {
    /// The second letter of the command's name.
    verb: u8,
    /// The key as the client wrote it, which may be in base 64.
    key_word: &'a [u8],
    key: Vec<u8>,
    flags: &'a [&'a [u8]],
}

pub(super) async fn run(tx: &Tx, verb: u8, words: &[&[u8]], data: &Bytes, answer: &mut Answer) -> Result<()> {
    let request = match (verb, words) {
        (b's', [key, _, flags @ ..]) | (b'g' | b'd' | b'a' | b'e', [key, flags @ ..]) => {
            Request::new(verb, key, flags)?
        }
        _ => return Err(BAD_LINE),
    };
    let done = match verb {
        b'g' if request.has(b'u') => return Box::pin(tx.without_touch(get(tx, &request, answer))).await,
        b'g' => return get(tx, &request, answer).await,
        b'e' => return tx.without_touch(describe(tx, &request, answer)).await,
        b's' => {
            answer.sets += 1;
            let data_bytes = number(words[1]).ok_or(BAD_LINE)?;
            set(tx, &request, data, data_bytes).await?.map(Some)
        }
        b'd' => delete(tx, &request).await?.map(|()| None),
        _ => count(tx, &request).await?.map(Some),
    };
    match done {
        Ok(_) if request.has(b'q') => {}
        Ok(Some(item)) if verb == b'a' && request.has(b'v') => request.answer_value(tx, &item, "", answer),
        Ok(item) => request.answer(tx, "HD", item.as_ref(), "", answer),
        Err(NotWritten::NoRoom(error)) => answer.refusal = Some(error),
        Err(NotWritten::NotStored) => request.answer(tx, "NS", None, "", answer),
        Err(NotWritten::Exists) => request.answer(tx, "EX", None, "", answer),
        Err(NotWritten::NotFound) => request.answer(tx, "NF", None, "", answer),
    }
    Ok(())
}

impl<'a> Request<'a> {
    fn new(verb: u8, key_word: &'a [u8], flags: &'a [&'a [u8]]) -> Result<Self> {
        for (at, flag) in flags.iter().enumerate() {
            let flaw = match flag[0] {
                b'h' | b'l' => "invalid flag: Torc does not store when an item was fetched",
                letter if !FLAGS.contains(&letter) => "invalid flag",
                letter if flags[..at].iter().any(|earlier| earlier[0] == letter) => "duplicate flag",
                b'O' if flag.len() > OPAQUE_BYTES_MAX => "opaque token too long",
                _ => continue,
            };
            return Err(Error::new(format!("CLIENT_ERROR {flaw}")));
        }
        let mut request = Self {
            verb,
            key_word,
            key: key_word.to_vec(),
            flags,
        };
        if request.has(b'b') {
            request.key = STANDARD
                .decode(key_word)
                .map_err(|_| Error::fixed("CLIENT_ERROR error decoding key"))?;
        }
        (request.key.len() <= KEY_BYTES_MAX).then_some(request).ok_or(BAD_LINE)
    }

    fn word(&self, letter: u8) -> Option<&[u8]> {
        self.flags.iter().find_map(|flag| flag.strip_prefix(&[letter]))
    }

    fn has(&self, letter: u8) -> bool {
        self.word(letter).is_some()
    }

    /// True if both flags are given, in this order. memcached applies flags in their order, which shows in the TTL.
    fn precedes(&self, first: u8, second: u8) -> bool {
        let mut letters = self.flags.iter().map(|flag| flag[0]);
        letters.any(|letter| letter == first) && letters.any(|letter| letter == second)
    }

    fn number<T: FromStr>(&self, letter: u8) -> Result<Option<T>> {
        let bad = || Error::fixed("CLIENT_ERROR bad token in command line format");
        self.word(letter).map(|word| number(word).ok_or_else(bad)).transpose()
    }

    /// Writes a response line: the code, the values that the flags ask for in their order, and `more`.
    fn answer(&self, tx: &Tx, code: &str, item: Option<&Item>, more: &str, answer: &mut Answer) {
        let mut line = code.as_bytes().to_vec();
        for flag in self.flags {
            let value = match (flag[0], item) {
                (b'O', _) => flag[1..].to_vec(),
                (b'k', _) => [self.key_word, if self.has(b'b') { b" b" } else { b"" }].concat(),
                (b'c', Some(item)) => item.cas().to_string().into(),
                (b'c', None) if self.verb == b's' => b"0".to_vec(),
                (b'f', Some(item)) => item.flags.to_string().into(),
                (b's', Some(item)) => item.head.body.len().to_string().into(),
                (b't', Some(item)) => item.ttl_seconds(tx).to_string().into(),
                _ => continue,
            };
            line.extend([b' ', flag[0]].into_iter().chain(value));
        }
        answer.line(&[&line, more.as_bytes()]);
    }

    fn answer_value(&self, tx: &Tx, item: &Item, more: &str, answer: &mut Answer) {
        self.answer(tx, &format!("VA {}", item.head.body.len()), Some(item), more, answer);
        answer.line(&[&item.head.body]);
    }

    /// Reads the item, unless the flag `C` gives another CAS value than it has. For `ma`, 0 stands for any.
    async fn compared(&self, tx: &Tx) -> Result<std::result::Result<Item, NotWritten>> {
        let compare = self.number::<u64>(b'C')?.filter(|cas| *cas != 0 || self.verb != b'a');
        Ok(match Item::find(tx, &self.key).await? {
            Some(item) if compare.is_some_and(|compare| compare != item.cas()) => Err(NotWritten::Exists),
            item => item.ok_or(NotWritten::NotFound),
        })
    }
}

/// Runs `mg`. The first client to find an item missing, stale or about to expire wins the right to recompute it.
async fn get(tx: &Tx, request: &Request<'_>, answer: &mut Answer) -> Result<()> {
    let key = &request.key;
    let time = request.number(b'T')?;
    let recache = request.number::<i64>(b'R')?;
    let (mut item, is_new) = match (Item::find(tx, key).await?, request.number(b'N')?) {
        (Some(item), _) => (item, false),
        (None, Some(time)) if tx.head(key).await?.is_none() => (Item::new(tx, Bytes::new(), time)?, true),
        (None, _) => {
            answer.misses += 1;
            if !request.has(b'q') {
                request.answer(tx, "EN", None, "", answer);
            }
            return Ok(());
        }
    };
    let earlier_expiry = item.head.expiry;
    if request.precedes(b'T', b'R') {
        time.inspect(|time| item.set_time(tx, *time));
    }
    let is_ending = recache.is_some_and(|seconds| (0..seconds).contains(&item.ttl_seconds(tx)));
    // An `mg` that was sent as `TORC.MCREAD` may claim a stale item too, although a read may be run twice. The second
    // run then finds the item claimed, which only delays its recomputation.
    let may_claim =
        !tx.context().is_unlogged && tx.check_open().is_ok() && !request.flags.contains(&PLAIN_GET.as_bytes());
    let has_won = may_claim && !item.is_claimed && (is_new || is_ending || item.is_stale);
    let states = [(item.is_claimed, " Z"), (item.is_stale, " X"), (has_won, " W")];
    let more = String::from_iter(states.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)));
    item.is_claimed |= has_won;
    time.inspect(|time| item.set_time(tx, *time));
    if is_new {
        item.write(tx, key, request.number(b'E')?).await?;
    } else if has_won || time.is_some() {
        item.amend(tx, key).await?;
    }
    if request.precedes(b't', b'T') {
        item.head.expiry = earlier_expiry;
    }
    answer.hits += 1;
    if request.has(b'v') {
        request.answer_value(tx, &item, &more, answer);
    } else {
        request.answer(tx, "HD", Some(&item), &more, answer);
    }
    Ok(())
}

async fn describe(tx: &Tx, request: &Request<'_>, answer: &mut Answer) -> Result<()> {
    match Item::find(tx, &request.key).await? {
        Some(item) => {
            let facts = format!(
                " exp={} cas={} size={}",
                item.ttl_seconds(tx),
                item.cas(),
                item.head.body.len()
            );
            answer.line(&[b"ME ", request.key_word, facts.as_bytes()]);
        }
        None => answer.line(&[b"EN"]),
    }
    Ok(())
}

async fn set(
    tx: &Tx,
    request: &Request<'_>,
    data: &Bytes,
    data_bytes: usize,
) -> Result<std::result::Result<Item, NotWritten>> {
    let mode = match &request.word(b'M').unwrap_or(b"S").to_ascii_uppercase()[..] {
        b"S" => Mode::Set,
        b"E" => Mode::Add,
        b"R" => Mode::Replace,
        b"A" => Mode::Append,
        b"P" => Mode::Prepend,
        _ => return Err(Error::fixed("CLIENT_ERROR invalid mode for ms M token")),
    };
    let store = Store {
        mode,
        data,
        data_bytes,
        drops_outdated: mode == Mode::Set,
        flags: request.number::<u32>(b'F')?.unwrap_or(0).into(),
        time: request.number(b'T')?.unwrap_or(0),
        compare: request.number(b'C')?,
        may_be_stale: request.has(b'I'),
        time_if_absent: request.number(b'N')?,
        chosen_cas: request.number(b'E')?,
    };
    store.run(tx, &request.key).await
}

async fn delete(tx: &Tx, request: &Request<'_>) -> Result<std::result::Result<(), NotWritten>> {
    if !b"CIx".iter().any(|letter| request.has(*letter)) {
        // Like `delete`, this removes a key of any type.
        let was_there = tx.remove(&request.key).await?;
        return Ok(if was_there { Ok(()) } else { Err(NotWritten::NotFound) });
    }
    let mut item = match request.compared(tx).await? {
        Ok(item) => item,
        Err(reason) => return Ok(Err(reason)),
    };
    if request.has(b'x') {
        item.head.body = Bytes::new();
        item.flags = 0;
    }
    if request.has(b'I') {
        item.is_stale = true;
        item.is_claimed = false;
        request.number(b'T')?.inspect(|time| item.set_time(tx, *time));
    }
    if request.has(b'x') || request.has(b'I') {
        item.write(tx, &request.key, request.number(b'E')?).await?;
    } else {
        tx.remove(&request.key).await?;
    }
    Ok(Ok(()))
}

async fn count(tx: &Tx, request: &Request<'_>) -> Result<std::result::Result<Item, NotWritten>> {
    let is_up = match request.word(b'M').unwrap_or(b"+") {
        b"I" | b"i" | b"+" => true,
        b"D" | b"d" | b"-" => false,
        _ => return Err(Error::fixed("CLIENT_ERROR invalid mode for ma M token")),
    };
    let step = request.number(b'D')?.unwrap_or(1);
    let first = request.number::<u64>(b'J')?.unwrap_or(0);
    if Item::find(tx, &request.key)
        .await?
        .is_some_and(|item| item.head.body.is_empty())
    {
        // memcached reports an empty value before it compares CAS values.
        return Err(Error::fixed(NOT_A_NUMBER));
    }
    let mut item = match (request.compared(tx).await?, request.number(b'N')?) {
        (Ok(mut item), _) => item.count(is_up, step).map(|()| item)?,
        (Err(NotWritten::NotFound), Some(_)) if tx.head(&request.key).await?.is_some() => {
            // The key is of another type.
            return Ok(Err(NotWritten::NotStored));
        }
        (Err(NotWritten::NotFound), Some(time)) => Item::new(tx, first.to_string().into(), time)?,
        (Err(reason), _) => return Ok(Err(reason)),
    };
    let earlier_expiry = item.head.expiry;
    request.number(b'T')?.inspect(|time| item.set_time(tx, *time));
    item.write(tx, &request.key, request.number(b'E')?).await?;
    if request.precedes(b't', b'T') {
        item.head.expiry = earlier_expiry;
    }
    Ok(Ok(item))
}
