//! The library `string` (Lua 5.1 Reference Manual, section 5.4).

mod format;
mod pattern;
pub(super) mod search;

use crate::library::buffer::{Buffer, PIECE_BYTES};
use crate::library::native::{Functions, one};
use crate::metering::meter;
use crate::vm::call::{Call, Results};

pub(crate) const FUNCTIONS: Functions = &[
    ("byte", codes),
    ("char", from_codes),
    // There is no bytecode. As in Redis, a dump is a string that nothing loads.
    ("dump", |call| call.function(1).and_then(|_| one("\x1bLua"))),
    ("find", search::find),
    ("format", format::format),
    ("gfind", search::all_matches),
    ("gmatch", search::all_matches),
    ("gsub", search::substitute),
    ("len", |call| one(call.text(1)?.len())),
    ("lower", |call| {
        joined(call, call.text(1)?.chunks(PIECE_BYTES), <[u8]>::make_ascii_lowercase)
    }),
    ("match", search::first_match),
    ("rep", repeat),
    ("reverse", |call| {
        joined(call, call.text(1)?.rchunks(PIECE_BYTES), <[u8]>::reverse)
    }),
    ("sub", |call| {
        one(part(&call.text(1)?, call.integer(2)?, call.integer_or(3, -1)?))
    }),
    ("upper", |call| {
        joined(call, call.text(1)?.chunks(PIECE_BYTES), <[u8]>::make_ascii_uppercase)
    }),
];

/// The substring from `first` to `last`. Positions count from 1, or from the end if they are negative.
pub(crate) fn part(text: &[u8], first: i64, last: i64) -> &[u8] {
    let length = text.len() as i64;
    let [first, last] = [first, last].map(|position| if position < 0 { length + position + 1 } else { position });
    text.get(first.max(1) as usize - 1..last.clamp(0, length) as usize)
        .unwrap_or_default()
}

fn codes(call: &Call) -> Results {
    let text = call.text(1)?;
    let first = call.integer_or(2, 1)?;
    let bytes = part(&text, first, call.integer_or(3, first)?);
    call.check_results(bytes.len(), "stack overflow (string slice too long)")?;
    meter::work(bytes.len());
    Ok(bytes.iter().map(|&byte| i32::from(byte).into()).collect())
}

fn from_codes(call: &Call) -> Results {
    let mut out = Buffer::new(call.vm);
    for index in 1..=call.count() {
        out.push([u8::try_from(call.integer(index)?).map_err(|_| call.bad(index, "invalid value"))?])?;
    }
    one(out)
}

fn joined<'a>(call: &Call, pieces: impl Iterator<Item = &'a [u8]>, change: fn(&mut [u8])) -> Results {
    let mut out = Buffer::new(call.vm);
    for mut piece in pieces.map(<[u8]>::to_vec) {
        change(&mut piece);
        out.push(piece)?;
    }
    one(out)
}

fn repeat(call: &Call) -> Results {
    let mut out = Buffer::new(call.vm);
    out.repeat(&call.text(1)?, call.integer(2)?.max(0) as usize)?;
    one(out)
}
