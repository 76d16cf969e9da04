//! The library `math` (Lua 5.1 Reference Manual, section 5.6).

use std::rc::Rc;

use crate::library::native::{self, Functions, none, one};
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;

const FUNCTIONS: Functions = &[
    ("abs", |call| one(call.number(1)?.abs())),
    ("acos", |call| one(call.number(1)?.acos())),
    ("asin", |call| one(call.number(1)?.asin())),
    ("atan", |call| one(call.number(1)?.atan())),
    ("atan2", |call| one(call.number(1)?.atan2(call.number(2)?))),
    ("ceil", |call| one(call.number(1)?.ceil())),
    ("cos", |call| one(call.number(1)?.cos())),
    ("cosh", |call| one(call.number(1)?.cosh())),
    ("deg", |call| one(call.number(1)?.to_degrees())),
    ("exp", |call| one(call.number(1)?.exp())),
    ("floor", |call| one(call.number(1)?.floor())),
    ("fmod", |call| one(call.number(1)? % call.number(2)?)),
    ("frexp", split_exponent),
    ("ldexp", |call| one(scaled(call.number(1)?, call.integer(2)?))),
    ("log", |call| one(call.number(1)?.ln())),
    ("log10", |call| one(call.number(1)?.log10())),
    ("max", |call| best(call, f64::gt)),
    ("min", |call| best(call, f64::lt)),
    ("mod", |call| one(call.number(1)? % call.number(2)?)),
    ("modf", split_fraction),
    ("pow", |call| one(call.number(1)?.powf(call.number(2)?))),
    ("rad", |call| one(call.number(1)?.to_radians())),
    ("random", random),
    ("randomseed", seed),
    ("sin", |call| one(call.number(1)?.sin())),
    ("sinh", |call| one(call.number(1)?.sinh())),
    ("sqrt", |call| one(call.number(1)?.sqrt())),
    ("tan", |call| one(call.number(1)?.tan())),
    ("tanh", |call| one(call.number(1)?.tanh())),
];

pub(crate) fn library() -> Rc<Table> {
    let table = native::library(FUNCTIONS);
    table.set("pi", std::f64::consts::PI);
    table.set("huge", f64::INFINITY);
    table
}

fn best(call: &Call, is_better: fn(&f64, &f64) -> bool) -> Results {
    let mut best = call.number(1)?;
    for index in 2..=call.count() {
        let number = call.number(index)?;
        if is_better(&number, &best) {
            best = number;
        }
    }
    one(best)
}

/// `number` × 2^`exponent`, in three steps because the power alone may not fit.
fn scaled(number: f64, exponent: i64) -> f64 {
    let exponent = exponent.clamp(-3000, 3000) as i32;
    let third = 2f64.powi(exponent / 3);
    number * third * third * 2f64.powi(exponent - exponent / 3 * 2)
}

fn split_exponent(call: &Call) -> Results {
    let number = call.number(1)?;
    let bits = number.abs().to_bits();
    let exponent = match bits >> 52 {
        0x7ff => 0,
        0 => bits.checked_ilog2().map_or(0, |highest| i64::from(highest) - 1073),
        biased => biased as i64 - 1022,
    };
    Ok(vec![scaled(number, -exponent).into(), exponent.into()])
}

fn split_fraction(call: &Call) -> Results {
    let number = call.number(1)?;
    let fraction = if number.is_infinite() { 0.0 } else { number.fract() };
    Ok(vec![number.trunc().into(), fraction.copysign(number).into()])
}

/// POSIX's `srand48`. Redis uses this generator too, so a seed gives the same numbers.
fn seed(call: &Call) -> Results {
    call.vm
        .context
        .random_state
        .set(u64::from(call.integer(1)? as u32) << 16 | 0x330E);
    none()
}

fn random(call: &Call) -> Results {
    const HIGHEST: u64 = (1 << 31) - 1;
    let random_state = &call.vm.context.random_state;
    random_state.set(random_state.get().wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) % (1 << 48));
    let fraction = ((random_state.get() >> 17) % HIGHEST) as f64 / HIGHEST as f64;
    let (low, high) = match call.count() {
        0 => return one(fraction),
        1 => (1, call.integer(1)?),
        2 => (call.integer(1)?, call.integer(2)?),
        _ => return Err(call.error("wrong number of arguments")),
    };
    call.check(low <= high, call.count(), "interval is empty")?;
    one((fraction * (high - low + 1) as f64).floor() + low as f64)
}
