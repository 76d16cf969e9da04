//! How floats are read and written. The expected texts are those of Redis 8.8.

use proptest::prelude::{any, proptest};
use torc_redis::number::{argument_text, double_text, strtod};
use torc_redis::{Memory, Reply};

use crate::lines::tell;

#[test]
fn doubles_are_written_as_redis_writes_them() {
    for (value, text) in [
        (1.5, "1.5"),
        (-0.0, "-0"),
        (f64::NEG_INFINITY, "-inf"),
        (1e17, "100000000000000000"),
        (2_f64.powi(62), "4611686018427387904"),
        (2_f64.powi(62).next_up(), "4611686018427389000"),
        (5e18, "5e+18"),
        (-1.234_567_890_123_456_7e23, "-123456789012345670000000"),
        (1.234_567_890_123_456_8e24, "1.2345678901234568e+24"),
        (f64::MAX, "1.7976931348623157e+308"),
        (-1.5e-5, "-0.000015"),
        (1.5e-6, "1.5e-6"),
        (1e-7, "1e-7"),
        (0.001_234_567_8, "0.0012345678"),
        (0.000_123_456_78, "1.2345678e-4"),
        (1_234.567_890_123_456_7, "1234.5678901234567"),
        (5e-324, "5e-324"),
        // Here Grisu2 misses the fewest digits.
        (1e23, "99999999999999990000000"),
        (40.913_138, "40.913137999999996"),
        (1_774_244_002.840_186, "1.7742440028401861e+9"),
    ] {
        assert_eq!(double_text(value), text);
    }
    let arguments = [19.99, 1e18, -0.0, -f64::NAN].map(argument_text);
    assert_eq!(arguments, ["19.99", "1000000000000000000", "0", "-nan"]);
}

proptest! {
    #[test]
    fn a_written_double_reads_back_as_itself(bits in any::<u64>(), zeros in 0..=52_u32) {
        let value = f64::from_bits(bits >> zeros << zeros);
        let read = strtod(double_text(value).as_bytes()).expect("a number");
        assert!(read.to_bits() == value.to_bits() || value.is_nan());
    }

    #[test]
    fn no_text_makes_the_parser_panic(text in "[-+]?(0[xX])?[0-9a-f.]{0,40}([eEpP][-+]?[0-9]{0,12})?") {
        assert!(!strtod(text.as_bytes()).is_some_and(f64::is_nan));
    }
}

#[test]
fn a_bound_beyond_the_doubles_is_infinity_or_zero_but_no_score() {
    tell(
        &mut Memory::new(None),
        "zadd z -1 a 0 b 1 c -> 3
         zrangebyscore z -1.79769313486232E+308 1.79769313486232E+308; zcount z (1e-400 1e400 -> [a b c] 1
         zrange z 1e999 (0 byscore rev; zremrangebyscore z -1e999 (-1e-999 -> [c] 1
         zcount z nan 1; zcount z 0 1x -> ERR min or max is not a float ERR min or max is not a float
         zadd z 1e400 d; zadd z 1e-400 d -> ERR value is not a valid float ERR value is not a valid float
         zadd z 0xfp1024 d; zadd z 0xep-1080 d -> ERR value is not a valid float ERR value is not a valid float
         rpush l 1e400; sort l -> 1 ERR One or more scores can't be converted into double",
    );
}

#[test]
fn a_float_may_be_hexadecimal_or_long() {
    let mut memory = Memory::new(None);
    tell(
        &mut memory,
        "zadd z 0x10 a -0X1.8p-1 b 0x0e0 c 0x0p9999 d; zcount z (0x0 0x1p4 -> 4 1
         rpush l 0x10 9; sort l; blpop l 0x1 -> 2 [9 0x10] [l 0x10]
         incrbyfloat f 0x.8; incrbyfloat f 1e-400; hincrbyfloat h f -0x1e -> 0.5 0.5 -30
         set f 0.2; incrbyfloat f 0.100000000000000000000000000000000000000000001 -> OK 0.3",
    );
    assert_eq!(memory.run(&["zscore", "z", "b"]), Reply::Double(-0.75));
    let one = format!("1{}e-6000", "0".repeat(6_000));
    assert_eq!(memory.run(&["zincrby", "z", &one, "a"]), Reply::Double(17.0));
    assert!(matches!(memory.run(&["incrbyfloat", "f", &one]), Reply::Error(_)));
}
