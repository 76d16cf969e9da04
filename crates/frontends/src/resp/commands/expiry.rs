//! Turns the expiry arguments of Redis commands into wall-clock times: EX, PX, EXAT and PXAT, and those of the EXPIRE
//! family.

use torc_core::base::time::Wall;
use torc_redis::options::{ExpiryOption, TimeUnit};

use crate::resp::commands::call::Call;
use crate::resp::wire::refused::Refused;

/// The expiry time given by the argument after the key in EXPIRE, PEXPIRE, EXPIREAT or PEXPIREAT.
///
/// # Errors
/// Redis's error text, if it is not a number or not a valid time.
pub(crate) fn moment(call: &Call<'_>) -> Result<Wall, Refused> {
    let unit = TimeUnit::of_command(call.args.at(0));
    let now = call.host.now();
    Ok(date(unit, unit.parse(&call.args, 2, now.0)?, now))
}

/// The expiry time given by an option such as EX, for commands that refuse a value of zero or less.
///
/// # Errors
/// Redis's error text.
pub(crate) fn later(call: &Call<'_>, ExpiryOption { unit, at }: ExpiryOption) -> Result<Wall, Refused> {
    let now = call.host.now();
    Ok(date(unit, unit.parse_positive(&call.args, at, now.0)?, now))
}

/// Converts `ms` to a wall-clock time. A time before 1970 is clamped to 1970.
fn date(unit: TimeUnit, ms: i64, now: Wall) -> Wall {
    let origin = if unit.is_date { 0 } else { now.0 };
    Wall(origin.saturating_add_signed(ms))
}
