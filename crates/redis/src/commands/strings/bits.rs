//! Strings as arrays of bits. Bit 0 is the highest bit of the first byte.

use std::ops::Range;

use bytes::Bytes;
use torc_txn::{Head, Kind, StringEditor};

use crate::commands::strings::values::{read, span};
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// This many bytes are processed between two calls of `Tx::work`.
const CHUNK_BYTES: usize = 4096;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("bitcount", -2, READ, ONE, "bitmap", bitcount, "How many bits are set"),
    spec!("bitop", -4, WRITE | GROWS, (2, -1, 1), "bitmap", bitop, "Combines the bits of strings, as with AND or XOR"),
    spec!("bitpos", -3, READ, ONE, "bitmap", bitpos, "The first bit that is set, or clear"),
    spec!("getbit", 3, READ | FAST, ONE, "bitmap", getbit, "One bit"),
    spec!("setbit", 4, WRITE | GROWS, ONE, "bitmap", setbit, "Writes one bit, answers the old one"),
];

/// Parses the offset of a bit, which is given in units of `step` bits.
pub(crate) fn offset(word: &[u8], step: u32) -> Result<usize> {
    let offset = number::integer(word).and_then(|number| u32::try_from(number).ok()?.checked_mul(step));
    Ok(offset.ok_or(Error::fixed("ERR bit offset is not an integer or out of range"))? as usize)
}

/// Bits beyond the end are clear.
pub(crate) fn bit(value: &[u8], offset: usize) -> bool {
    value
        .get(offset / 8)
        .is_some_and(|byte| byte & (0x80 >> (offset % 8)) != 0)
}

pub(crate) fn set_bit(value: &mut [u8], offset: usize, is_set: bool) {
    if bit(value, offset) != is_set {
        value[offset / 8] ^= 0x80 >> (offset % 8);
    }
}

async fn getbit(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let offset = offset(&words[2], 1)?;
    let mut byte = [0];
    StringEditor::open(tx, &words[1])
        .await?
        .read(offset / 8, &mut byte)
        .await?;
    Ok(Reply::flag(bit(&byte, offset % 8)))
}

async fn setbit(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let offset = offset(&words[2], 1)?;
    if !words[3].is("0") && !words[3].is("1") {
        return Err(Error::fixed("ERR bit is not an integer or out of range"));
    }
    let mut string = StringEditor::open(tx, &words[1]).await?;
    let mut byte = [0];
    string.read(offset / 8, &mut byte).await?;
    let was_set = bit(&byte, offset % 8);
    if offset / 8 >= string.length() || was_set != words[3].is("1") {
        set_bit(&mut byte, offset % 8, words[3].is("1"));
        string.write(offset / 8, &byte).await?;
        string.save()?;
    }
    Ok(Reply::flag(was_set))
}

/// The bytes of a string that hold these bits, and where the bits lie in them.
async fn bytes_with(tx: &Tx, head: &Head, bits: &Range<usize>) -> Result<(Bytes, Range<usize>)> {
    let bytes = tx.substring(head, bits.start / 8..bits.end.div_ceil(8)).await?;
    Ok((bytes, bits.start % 8..bits.start % 8 + bits.len()))
}

/// The bits that `[first [last [BYTE | BIT]]]` names.
fn bits_of(words: &[Bytes], head: &Head) -> Result<Range<usize>> {
    if words.len() > 3 {
        return Err(Error::SYNTAX);
    }
    let first = words.first().map_or(Ok(0), |word| word.integer())?;
    let step = match words.get(2) {
        Some(word) if word.is("bit") => 1,
        Some(word) if !word.is("byte") => return Err(Error::SYNTAX),
        Some(_) | None => 8,
    };
    let last = words.get(1).map_or(Ok(-1), |word| word.integer())?;
    let positions = span(first, last, head.value_bytes() * 8 / step);
    Ok(positions.start * step..positions.end * step)
}

/// Cuts a range of bits into chunks, between which the command may pause.
fn chunks(bits: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    bits.clone()
        .step_by(CHUNK_BYTES * 8)
        .map(move |start| start..bits.end.min(start + CHUNK_BYTES * 8))
}

/// Counts the set bits in a range: those of all bytes that it touches, less those outside it at both edges.
fn ones(value: &[u8], bits: &Range<usize>) -> usize {
    let start = bits.start / 8;
    let end = bits.end.div_ceil(8);
    let (words, rest) = value[start..end].as_chunks();
    let in_words = words.iter().map(|word| u64::from_ne_bytes(*word).count_ones());
    let all = in_words.sum::<u32>() + rest.iter().map(|byte| byte.count_ones()).sum::<u32>();
    let outside = (start * 8..bits.start).chain(bits.end..end * 8);
    all as usize - outside.filter(|&offset| bit(value, offset)).count()
}

async fn bitcount(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let Some(head) = tx.head_of(&words[1], Kind::String).await? else {
        return Ok(Reply::Integer(0));
    };
    match &words[2..] {
        [_] => return Err(Error::SYNTAX),
        [first, last] | [first, last, _] if last.integer()? < first.integer()? && first.integer()? < 0 => {
            return Ok(Reply::Integer(0));
        }
        _ => {}
    }
    let mut count = 0;
    let (value, within) = bytes_with(tx, &head, &bits_of(&words[2..], &head)?).await?;
    for chunk in chunks(within) {
        tx.work(1).await;
        count += ones(&value, &chunk);
    }
    Ok(Reply::count(count))
}

async fn bitpos(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let wanted = match words[2].integer()? {
        number @ (0 | 1) => number == 1,
        _ => return Err(Error::fixed("ERR The bit argument must be 1 or 0.")),
    };
    let Some(head) = tx.head_of(&words[1], Kind::String).await? else {
        return Ok(Reply::Integer(-i64::from(wanted)));
    };
    let bits = bits_of(&words[3..], &head)?;
    let (value, within) = bytes_with(tx, &head, &bits).await?;
    for mut chunk in chunks(within) {
        tx.work(1).await;
        let ones_if_absent = if wanted { 0 } else { chunk.len() };
        if ones(&value, &chunk) != ones_if_absent
            && let Some(offset) = chunk.find(|&offset| bit(&value, offset) == wanted)
        {
            return Ok(Reply::count(bits.start / 8 * 8 + offset));
        }
    }
    // Without an end of the range, the string counts as padded with zeros.
    let is_beyond = !wanted && words.len() < 5 && !bits.is_empty();
    Ok(if is_beyond {
        Reply::count(bits.end)
    } else {
        Reply::Integer(-1)
    })
}

/// Combines the bytes of the second slice into those of the first. Where the second ends, it counts as zeros.
type Combine = fn(&mut [u8], &[u8]);

/// Makes a [`Combine`] of a rule for one byte. Each gets its own loop, which the compiler can vectorise.
macro_rules! bytewise {
    ($rule:expr) => {
        |result, value| {
            let rule: fn(u8, u8) -> u8 = $rule;
            let (shared, rest) = result.split_at_mut(value.len().min(result.len()));
            shared
                .iter_mut()
                .zip(value)
                .for_each(|(byte, other)| *byte = rule(*byte, *other));
            rest.iter_mut().for_each(|byte| *byte = rule(*byte, 0));
        }
    };
}

async fn combine_into(tx: &Tx, result: &mut [u8], value: &[u8], combine: Combine) {
    let mut source = value.chunks(CHUNK_BYTES);
    for chunk in result.chunks_mut(CHUNK_BYTES) {
        tx.work(1).await;
        combine(chunk, source.next().unwrap_or_default());
    }
}

async fn bitop(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let operation = &words[1];
    let sources = &words[3..];
    // These set the first source against the union of the others.
    let with_first: Option<Combine> = match operation {
        word if word.is("diff") => Some(bytewise!(|others, first| first & !others)),
        word if word.is("diff1") => Some(bytewise!(|others, first| !first & others)),
        word if word.is("andor") => Some(bytewise!(|others, first| first & others)),
        _ => None,
    };
    let combine: Combine = match operation {
        word if word.is("and") => bytewise!(|left, right| left & right),
        word if word.is("xor") => bytewise!(|left, right| left ^ right),
        word if word.is("not") && sources.len() == 1 => bytewise!(|_, right| !right),
        word if word.is("not") => return Err(Error::fixed("ERR BITOP NOT must be called with a single source key.")),
        word if with_first.is_some() && sources.len() == 1 => {
            let name = word.shown().to_uppercase();
            return Err(Error::new(format!(
                "ERR BITOP {name} must be called with at least two source keys."
            )));
        }
        word if word.is("or") || word.is("one") || with_first.is_some() => bytewise!(|left, right| left | right),
        _ => return Err(Error::SYNTAX),
    };
    // `repeated` is for ONE: the bits that several sources have.
    let mut result = Vec::new();
    let mut repeated = Vec::new();
    for (position, key) in sources.iter().enumerate().rev() {
        let value = read(tx, key).await?.unwrap_or_default();
        let is_start = position + 1 == sources.len();
        let filler = if is_start && operation.is("and") { 0xff } else { 0 };
        result.resize(result.len().max(value.len()), filler);
        if operation.is("one") {
            let mut shared = result.clone();
            combine_into(tx, &mut shared, &value, bytewise!(|left, right| left & right)).await;
            combine_into(tx, &mut shared, &repeated, combine).await;
            repeated = shared;
        }
        let combine = if position == 0 {
            with_first.unwrap_or(combine)
        } else {
            combine
        };
        combine_into(tx, &mut result, &value, combine).await;
    }
    if operation.is("one") {
        combine_into(tx, &mut result, &repeated, bytewise!(|any, several| any & !several)).await;
    }
    let length = result.len();
    if length == 0 {
        tx.remove(&words[2]).await?;
    } else {
        tx.put_head(&words[2], &tx.new_string(result.into())?).await?;
    }
    Ok(Reply::count(length))
}
