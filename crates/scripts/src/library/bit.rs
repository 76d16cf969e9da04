//! The library `bit` (LuaBitOp): operations on signed numbers of 32 bits.

use crate::library::native::{Functions, one};
use crate::vm::Result;
use crate::vm::call::{Call, Results};

pub(crate) const FUNCTIONS: Functions = &[
    ("tobit", |call| one(bits(call, 1)?)),
    ("bnot", |call| one(!bits(call, 1)?)),
    ("bswap", |call| one(bits(call, 1)?.swap_bytes())),
    ("band", |call| fold(call, |a, b| a & b)),
    ("bor", |call| fold(call, |a, b| a | b)),
    ("bxor", |call| fold(call, |a, b| a ^ b)),
    ("lshift", |call| shift(call, |bits, by| bits << by)),
    ("rshift", |call| shift(call, |bits, by| (bits as u32 >> by) as i32)),
    ("arshift", |call| shift(call, |bits, by| bits >> by)),
    ("rol", |call| shift(call, i32::rotate_left)),
    ("ror", |call| shift(call, i32::rotate_right)),
    ("tohex", to_hex),
];

/// Converts an argument to 32 bits. Adding 1.5 × 2⁵² rounds the number into the lowest bits of the double, as LuaBitOp
/// does. Scripts that compute hashes rely on its results for larger numbers too.
fn bits(call: &Call, index: usize) -> Result<i32> {
    Ok((call.number(index)? + (3u64 << 51) as f64).to_bits() as i32)
}

fn fold(call: &Call, join: fn(i32, i32) -> i32) -> Results {
    one((2..=call.count()).try_fold(bits(call, 1)?, |all, index| Ok(join(all, bits(call, index)?)))?)
}

fn shift(call: &Call, shift: fn(i32, u32) -> i32) -> Results {
    one(shift(bits(call, 1)?, bits(call, 2)? as u32 % 32))
}

fn to_hex(call: &Call) -> Results {
    let number = bits(call, 1)?;
    let digits = call.optional(2, bits)?.unwrap_or(8);
    let text = if digits < 0 {
        format!("{number:08X}")
    } else {
        format!("{number:08x}")
    };
    one(&text[8 - digits.unsigned_abs().min(8) as usize..])
}
