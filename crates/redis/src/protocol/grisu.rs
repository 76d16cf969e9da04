//! The decimal digits of a double by Grisu2 (Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with
//! Integers", 2010). They always read back as the same double, but now and then they are not the fewest that do. Redis
//! uses this algorithm, so Rust's shortest digits would spell some scores differently.

/// The number `digits` × 10^`exponent`.
pub(super) struct Decimal {
    pub digits: u64,
    pub exponent: i32,
}

/// The number `mantissa` × 2^`exponent`.
#[derive(Clone, Copy)]
struct Binary {
    mantissa: u64,
    exponent: i32,
}

/// The bits of a double's mantissa that are stored.
const STORED_BITS: u32 = 52;
/// A scaled number has at most this many bits behind its point, which leaves room for multiplying them by 10.
const FRACTION_BITS_MAX: i32 = 60;
const FIRST_POWER: i32 = -348;
const POWER_STEP: i32 = 8;
/// Every eighth power of ten from 10^`FIRST_POWER` on, rounded to 64 bits.
const POWERS: [Binary; 87] = {
    let mut powers = [power_of_ten(0); 87];
    let mut index = 0;
    while index < powers.len() {
        powers[index] = power_of_ten(FIRST_POWER + POWER_STEP * index as i32);
        index += 1;
    }
    powers
};

/// The digits of a positive, finite double.
pub(super) fn decimal(value: f64) -> Decimal {
    let stored = value.to_bits() & ((1 << STORED_BITS) - 1);
    let (mantissa, exponent) = match (value.to_bits() >> STORED_BITS) as i32 {
        0 => (stored, -1074),
        biased => (stored | (1 << STORED_BITS), biased - 1075),
    };
    // The value, and the points half-way to its neighbours, in quarters of its last bit. Below a power of two the
    // neighbour is half as far away.
    let middle = mantissa << 2;
    let high = middle + 2;
    let low = middle - if stored == 0 { 1 } else { 2 };
    let shift = high.leading_zeros();
    let exponent = exponent - 2 - shift as i32;

    let fraction_bits = |power: &Binary| -(exponent + power.exponent + 64);
    let index = POWERS.partition_point(|power| fraction_bits(power) > FRACTION_BITS_MAX);
    let power = POWERS[index];
    let scaled = |number: u64| (u128::from(number << shift) * u128::from(power.mantissa) + (1 << 63)) >> 64;
    // Scaling errs by less than one unit, so all numbers between these bounds read back as the value.
    let high = scaled(high) - 1;
    let low = scaled(low) + 1;
    let mut decimal = within(high, high - low, high - scaled(middle), fraction_bits(&power) as u32);
    decimal.exponent -= FIRST_POWER + POWER_STEP * index as i32;
    decimal
}

/// The shortest decimal that is at most `width` below `high`; of several, the one nearest to `high - distance`. All
/// three have `fraction_bits` bits behind their point.
fn within(high: u128, mut width: u128, mut distance: u128, fraction_bits: u32) -> Decimal {
    let mut exponent = (high >> fraction_bits).ilog10() as i32;
    // The worth of the last digit, and by how much the digits so far are below `high`.
    let mut unit = 10_u128.pow(exponent as u32) << fraction_bits;
    let mut rest = high;
    let mut digits = 0;
    loop {
        digits = digits * 10 + (rest / unit) as u64;
        rest %= unit;
        if rest < width || (rest == width && exponent >= 0) {
            break;
        } else if exponent > 0 {
            unit /= 10;
        } else {
            rest *= 10;
            width *= 10;
            distance *= 10;
        }
        exponent -= 1;
    }
    while rest + unit <= width && (rest + unit).abs_diff(distance) < rest.abs_diff(distance) {
        digits -= 1;
        rest += unit;
    }
    Decimal { digits, exponent }
}

/// Computed with 124 bits, so that the errors of all steps stay far below the last of the 64.
const fn power_of_ten(mut power: i32) -> Binary {
    const SPARE_BITS: u32 = 4;
    let mut mantissa = 1_u128 << (127 - SPARE_BITS);
    let mut exponent = SPARE_BITS as i32 - 127;
    while power != 0 {
        mantissa = if power > 0 {
            mantissa * 10
        } else {
            (mantissa << SPARE_BITS) / 10
        };
        let excess = SPARE_BITS - mantissa.leading_zeros();
        mantissa >>= excess;
        exponent += excess as i32 - if power > 0 { 0 } else { SPARE_BITS as i32 };
        power -= power.signum();
    }
    let dropped = 64 - SPARE_BITS;
    Binary {
        mantissa: ((mantissa + (1 << (dropped - 1))) >> dropped) as u64,
        exponent: exponent + dropped as i32,
    }
}
